//! Issuing and reading certificates.

use super::*;

#[test]
fn an_issued_certificate_reads_back_and_belongs_to_its_ca_and_key_only() {
    let (ca, namesake) = (authority("CA"), authority("CA"));
    let names = ["*.mq.svc", "10.0.0.7", "fd00::7"].map(str::to_owned);
    // Times from 2050 on have another encoding.
    let validity = Validity::starting(2_524_607_000, Duration::from_hours(24));
    let own = x509::issue(&ca, "broker", &names, validity).unwrap();
    let bundle = [&own, &ca, &namesake]
        .map(|it| it.certificate.as_str())
        .concat();
    let all = x509::parse(&bundle).unwrap();
    assert_eq!(all[0].subject, "CN=broker");
    assert_eq!(all[0].names, names);
    assert_eq!(all[0].validity, validity);
    assert_eq!(all[0].to_pem(), own.certificate);
    assert!(!all[0].is_ca && all[1].is_ca);
    assert!(all[0].is_issued_by(&all[1]) && !all[0].is_issued_by(&all[2]));
    assert!(all[0].matches_key(&own.key) && !all[0].matches_key(&ca.key));
    assert_ne!(all[1].fingerprint(), all[2].fingerprint());
    assert!(!format!("{own:?} {:?}", own.identity()).contains("PRIVATE"));
}

#[test]
fn every_truncation_of_a_certificate_is_an_error() {
    let pem = authority("CA").certificate;
    for end in 0..pem.trim_end().len() {
        assert!(x509::parse(&pem[..end]).is_err(), "{end}");
    }
}

#[test]
fn an_endless_validity_is_an_error() {
    assert!(x509::authority("CA", Validity::starting(0, Duration::MAX)).is_err());
}

#[test]
fn joined_files_give_every_certificate_or_an_error() {
    let [first, second] = ["A", "B"].map(|name| authority(name).certificate);
    let count = |text: String| x509::parse(&text).map(|all| all.len()).ok();
    for joint in [
        "",
        " ",
        "\r",
        "\n\u{feff}",
        "\u{feff}",
        "\n\t",
        "subject=CN=B\n",
    ] {
        assert_eq!(
            count(format!("{}{joint}{second}", first.trim_end())),
            Some(2),
            "{joint:?}"
        );
    }
    let commented = format!("# {}", second.replace('\n', "\n# "));
    assert_eq!(count(format!("{first}{commented}")), Some(1));
    for damaged in [
        second.replacen("-----BEGIN", "----BEGIN", 1),
        second.replacen("-----BEGIN CERTIFICATE-----", "", 1),
        second.replace("CERTIFICATE", "TRUSTED CERTIFICATE"),
    ] {
        assert_eq!(count(format!("{first}{damaged}")), None, "{damaged}");
    }
}
