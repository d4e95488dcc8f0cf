//! The operator's CA, and the steps from the certificate that servers have to the one that they should have.
//!
//! **Invariant:** no server presents a certificate before all others trust its CA, and no CA is dropped while a
//! server presents its certificate. Times are seconds since 1970.

use super::files::{CA_CERT, CA_KEY, TLS_CERT, TLS_KEY};
use rmq_net::tls::{ClientTls, ClientTlsOptions, Pem, TlsError, Verify};
use rmq_net::x509::{self, Certificate, Issued, Validity, X509Error};
use rmq_operator_api::CertificatesSpec;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// Begins the name of each CA that the operator creates.
const CA_NAME: &str = "RocketMQ cluster CA";

/// The texts of a Secret or directory, by key or file name.
pub type Files = BTreeMap<String, String>;

/// A certificate with its key, and the CAs to trust.
#[derive(Clone)]
pub struct Material {
    trust: Vec<Certificate>,
    leaf: Certificate,
    issued: Issued,
}

/// The next change to the servers' [`Material`].
pub(crate) enum Change {
    /// Adds the new CA. Always safe.
    Trust(Material),
    /// Switches the certificate. Safe once every server accepts the new one.
    Present(Material),
    /// Drops the old CA. Safe once every server presents the new certificate.
    Retire(Material),
}

impl std::fmt::Debug for Material {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Material").finish_non_exhaustive()
    }
}

impl Material {
    /// Reads material that makes a peer now. The error says why it does not.
    pub fn read(files: &Files, peer_name: &str, now: i64) -> Result<Self, String> {
        let (issued, leaf) = pair(files, TLS_CERT, TLS_KEY)?;
        if !leaf.names.iter().any(|name| name == peer_name) {
            return Err(format!("{TLS_CERT} lacks the name {peer_name}"));
        }
        if leaf.validity.not_after <= now {
            return Err(format!("{TLS_CERT} has expired"));
        }
        let trust = parse(files, CA_CERT)?;
        Ok(Self {
            trust,
            leaf,
            issued,
        })
    }

    pub(crate) fn files(&self) -> Files {
        Files::from([
            (CA_CERT.to_owned(), self.bundle()),
            (TLS_CERT.to_owned(), self.issued.certificate.clone()),
            (TLS_KEY.to_owned(), self.issued.key.clone()),
        ])
    }

    pub(crate) fn bundle(&self) -> String {
        self.trust.iter().map(Certificate::to_pem).collect()
    }

    pub(crate) fn ca_fingerprints(&self) -> BTreeSet<String> {
        self.trust.iter().map(Certificate::fingerprint).collect()
    }

    /// Whether one of the operator's CAs has issued the certificate, rather than cert-manager.
    pub(crate) fn is_from_operator(&self) -> bool {
        let mut own = self.trust.iter().filter(|ca| ca.subject.contains(CA_NAME));
        own.any(|ca| self.leaf.is_issued_by(ca))
    }

    pub(crate) fn expires_at(&self) -> i64 {
        self.leaf.validity.not_after
    }

    /// Connects as a server with this material would.
    pub fn peer(&self, peer_name: &str) -> Result<ClientTls, TlsError> {
        ClientTls::new(ClientTlsOptions {
            trust: Some(Pem::Text(self.bundle())),
            identity: Some(self.issued.identity()),
            verify: Verify::Name(peer_name.to_owned()),
        })
    }

    /// The next change toward `wanted`, or none if that is reached.
    pub(crate) fn change_toward(&self, wanted: &Self) -> Option<Change> {
        let known = self.ca_fingerprints();
        let mut trust = self.trust.clone();
        let unknown = wanted
            .trust
            .iter()
            .filter(|ca| !known.contains(&ca.fingerprint()));
        trust.extend(unknown.cloned());
        if trust.len() > self.trust.len() {
            Some(Change::Trust(Self {
                trust,
                ..self.clone()
            }))
        } else if self.issued.certificate != wanted.issued.certificate {
            Some(Change::Present(Self {
                trust,
                ..wanted.clone()
            }))
        } else {
            (known != wanted.ca_fingerprints()).then(|| Change::Retire(wanted.clone()))
        }
    }

    /// When the overlap ends for a CA that was published at `since`. It takes at most half of this certificate's
    /// remaining life, which leaves the other half for the switch.
    pub(crate) fn overlap_end(&self, since: i64, overlap: Duration) -> i64 {
        let end = since.saturating_add_unsigned(overlap.as_secs());
        end.min(since.midpoint(self.expires_at()))
    }
}

/// Brings the operator's CA and the certificate that it has issued for `names` up to date. Each is replaced if it
/// is missing, unusable or past two thirds of its life.
pub fn renew(
    files: &mut Files,
    spec: &CertificatesSpec,
    names: &[String],
    now: i64,
) -> Result<(), X509Error> {
    let is_fresh = |certificate: &Certificate| {
        let Validity {
            not_before,
            not_after,
        } = certificate.validity;
        now < not_after - (not_after - not_before) / 3
    };
    let lasting =
        |days: i32| Validity::starting(now, Duration::from_hours(24) * days.unsigned_abs());
    let (ca, ca_validity) = match pair(files, CA_CERT, CA_KEY) {
        Ok((ca, parsed)) if is_fresh(&parsed) => (ca, parsed.validity),
        _ => {
            files.remove(TLS_CERT);
            let validity = lasting(spec.ca_validity_days);
            // Some clients look up a CA by its subject alone, so each gets another one.
            (
                x509::authority(&format!("{CA_NAME} {now}"), validity)?,
                validity,
            )
        }
    };
    let leaf = pair(files, TLS_CERT, TLS_KEY);
    if leaf.is_ok_and(|(_, leaf)| is_fresh(&leaf) && canonical(&leaf.names) == canonical(names)) {
        return Ok(());
    }
    let mut validity = lasting(spec.validity_days);
    validity.not_after = validity.not_after.min(ca_validity.not_after);
    let leaf = x509::issue(&ca, "RocketMQ server", names, validity)?;
    files.extend([
        (CA_CERT.to_owned(), ca.certificate),
        (CA_KEY.to_owned(), ca.key),
        (TLS_CERT.to_owned(), leaf.certificate),
        (TLS_KEY.to_owned(), leaf.key),
    ]);
    Ok(())
}

/// Whether `files` hold a CA with its key.
pub(crate) fn has_ca(files: &Files) -> bool {
    pair(files, CA_CERT, CA_KEY).is_ok()
}

/// Until when a lost CA is waited for, if the servers' certificate expires at `expires_at`. That is halfway between
/// the renewal that is due and the expiry, so that the clients still get their overlap.
pub(crate) fn lost_ca_deadline(spec: &CertificatesSpec, expires_at: i64) -> i64 {
    expires_at.saturating_sub(i64::from(spec.validity_days) * 86_400 / 6)
}

/// An IPv6 address has many spellings, and a certificate keeps none of them.
fn canonical(names: &[String]) -> BTreeSet<String> {
    let spell = |name: &String| {
        name.parse()
            .map_or_else(|_| name.clone(), |ip: IpAddr| ip.to_string())
    };
    names.iter().map(spell).collect()
}

fn text<'a>(files: &'a Files, file: &str) -> Result<&'a String, String> {
    files.get(file).ok_or_else(|| format!("{file} is missing"))
}

fn parse(files: &Files, file: &str) -> Result<Vec<Certificate>, String> {
    x509::parse(text(files, file)?).map_err(|error| format!("{file}: {error}"))
}

fn pair(files: &Files, certificate: &str, key: &str) -> Result<(Issued, Certificate), String> {
    let issued = Issued {
        certificate: text(files, certificate)?.clone(),
        key: text(files, key)?.clone(),
    };
    let first = parse(files, certificate)?.into_iter().next();
    let parsed = first.filter(|parsed| parsed.matches_key(&issued.key));
    Ok((
        issued,
        parsed.ok_or_else(|| format!("{key} does not belong to {certificate}"))?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: &str = "peer.test";
    const START: i64 = 1_800_000_000;
    const DAY: i64 = 86_400;

    fn renewed(mut files: Files, day: i64) -> Files {
        let names = [PEER, "*.brokers.test", "fd00:0::1"].map(str::to_owned);
        renew(
            &mut files,
            &CertificatesSpec::default(),
            &names,
            START + day * DAY,
        )
        .unwrap();
        files
    }

    fn material(files: &Files) -> Material {
        Material::read(files, PEER, START).unwrap()
    }

    #[test]
    fn the_certificate_and_the_ca_are_each_renewed_after_two_thirds_of_their_life() {
        let first = renewed(Files::new(), 0);
        assert_eq!(renewed(first.clone(), 243), first);
        assert_ne!(renewed(first.clone(), 244)[TLS_CERT], first[TLS_CERT]);
        let late = renewed(first.clone(), 1216);
        assert_eq!(late[CA_CERT], first[CA_CERT]);
        let replaced = renewed(late.clone(), 1217);
        assert_ne!(replaced[CA_CERT], late[CA_CERT]);
        assert_ne!(replaced[TLS_CERT], late[TLS_CERT]);
    }

    #[test]
    fn servers_on_both_sides_of_each_step_of_a_rotation_accept_each_other() {
        let accepts = |a: &Material, b: &Material| a.trust.iter().any(|ca| b.leaf.is_issued_by(ca));
        let old = material(&renewed(Files::new(), 0));
        let wanted = material(&renewed(Files::new(), 1));
        let mut installed = old.clone();
        for _ in 0..3 {
            let (Change::Trust(next) | Change::Present(next) | Change::Retire(next)) =
                installed.change_toward(&wanted).unwrap();
            assert!(accepts(&installed, &next) && accepts(&next, &installed));
            installed = material(&next.files());
        }
        assert!(installed.change_toward(&wanted).is_none());
        assert!(!accepts(&installed, &old));
    }

    #[test]
    fn an_overlap_ends_well_before_the_old_certificate_does() {
        let old = material(&renewed(Files::new(), 0));
        let (week, end) = (Duration::from_hours(168), old.expires_at());
        assert_eq!(old.overlap_end(START, week), START + 7 * DAY);
        assert_eq!(old.overlap_end(end - 2 * DAY, week), end - DAY);
    }

    #[test]
    fn expired_foreign_and_half_written_material_is_refused_with_its_cause() {
        let mut files = renewed(Files::new(), 0);
        let cause = |files: &Files, name, day| {
            Material::read(files, name, START + day * DAY)
                .err()
                .unwrap()
        };
        assert_eq!(cause(&files, PEER, 366), "tls.crt has expired");
        assert_eq!(cause(&files, "other", 0), "tls.crt lacks the name other");
        files.remove(CA_CERT);
        assert_eq!(cause(&files, PEER, 0), "ca.crt is missing");
        files.insert(TLS_KEY.to_owned(), files[CA_KEY].clone());
        assert_eq!(cause(&files, PEER, 0), "tls.key does not belong to tls.crt");
    }
}
