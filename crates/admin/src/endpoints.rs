//! What a server's HTTP endpoint `/restart-safety` reports, as typed values.
//!
//! **Invariant:** pure. An objection to a restart that cannot be read is still an objection.

use serde::Deserialize;

#[derive(Deserialize)]
struct RestartSafety {
    blocking: Vec<Objection>,
}

#[derive(Deserialize)]
struct Objection {
    class: Risk,
}

/// Why a broker should not be restarted now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Risk {
    /// Acknowledged messages are on no other member.
    WouldLoseAckedData,
    /// Fewer than `minInSync` would be left.
    WouldDropBelowMinInSync,
    /// It is the last one in sync.
    LastInSync,
    /// It is master and nobody can follow it.
    MasterWithoutCandidate,
    /// It is reading its files.
    Recovering,
    /// A transaction is being checked; good to know only.
    TransactionCheckInFlight,
    /// The group has too few members to ever be safe; planned downtime.
    StructurallyUnsafe,
    /// Its endpoint does not respond, or objects for a reason that is not known here.
    #[serde(other)]
    NoAnswer,
}

impl Risk {
    /// The risks that a response of `/restart-safety` names. A broker without that endpoint has no
    /// objection.
    #[must_use]
    pub fn all_in(status: u16, body: &str) -> Vec<Self> {
        let blocking = serde_json::from_str::<RestartSafety>(body).map(|it| it.blocking);
        let mut risks: Vec<_> = blocking.iter().flatten().map(|it| it.class).collect();
        risks.sort_unstable();
        match status {
            404 => Vec::new(),
            _ if status != 200 && risks.is_empty() => vec![Self::NoAnswer],
            _ => risks,
        }
    }

    /// Whether it forbids a restart.
    #[must_use]
    pub const fn blocks(self) -> bool {
        !matches!(
            self,
            Self::TransactionCheckInFlight | Self::StructurallyUnsafe
        )
    }

    /// As the endpoint and the status spell it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::WouldLoseAckedData => "wouldLoseAckedData",
            Self::WouldDropBelowMinInSync => "wouldDropBelowMinInSync",
            Self::LastInSync => "lastInSync",
            Self::MasterWithoutCandidate => "masterWithoutCandidate",
            Self::Recovering => "recovering",
            Self::TransactionCheckInFlight => "transactionCheckInFlight",
            Self::StructurallyUnsafe => "structurallyUnsafe",
            Self::NoAnswer => "noAnswer",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn objections(classes: &[&str]) -> String {
        let objection = |class: &&str| serde_json::json!({"class": class, "reason": "recovering"});
        let blocking: Vec<_> = classes.iter().map(objection).collect();
        serde_json::json!({"safe": false, "blocking": blocking}).to_string()
    }

    #[test]
    fn a_risk_is_read_from_its_class_and_not_from_the_words_of_its_reason() {
        for risk in [
            Risk::WouldLoseAckedData,
            Risk::WouldDropBelowMinInSync,
            Risk::LastInSync,
            Risk::MasterWithoutCandidate,
            Risk::Recovering,
            Risk::TransactionCheckInFlight,
            Risk::StructurallyUnsafe,
        ] {
            assert_eq!(Risk::all_in(503, &objections(&[risk.as_str()])), [risk]);
        }
    }

    #[test]
    fn an_unknown_class_blocks_a_restart_even_beside_one_that_does_not() {
        let risks = Risk::all_in(503, &objections(&["ofALaterRelease", "structurallyUnsafe"]));
        assert_eq!(risks, [Risk::StructurallyUnsafe, Risk::NoAnswer]);
    }
}
