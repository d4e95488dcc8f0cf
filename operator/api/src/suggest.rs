//! The nearest known word to a misspelt one.
//!
//! **Invariant:** no suggestion rather than a far one: at most a third of the letters differ.

/// The word of `known` nearest to `word`, if one is near.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let limit = (word.chars().count() / 3).max(1);
    known
        .into_iter()
        .map(|candidate| (rank(word, candidate), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// A beginning of the known word (`replica` for `replicasPerGroup`) is as near as one edit.
fn rank(word: &str, candidate: &str) -> usize {
    let (lower, known) = (word.to_lowercase(), candidate.to_lowercase());
    let edits = strsim::levenshtein(&lower, &known);
    if lower.len() >= 4 && known.starts_with(&lower) {
        edits.min(1)
    } else {
        edits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_word_finds_its_neighbour() {
        let known = ["replicas", "config", "groups", "namePrefix"];
        assert_eq!(nearest("replica", known), Some("replicas"));
        assert_eq!(nearest("nameprefix", known), Some("namePrefix"));
        assert_eq!(nearest("gruops", known), Some("groups"));
        assert_eq!(
            nearest("replica", ["groups", "replicasPerGroup"]),
            Some("replicasPerGroup")
        );
    }

    #[test]
    fn a_far_word_finds_nothing() {
        assert_eq!(nearest("affinity", ["replicas", "config"]), None);
    }
}
