//! Where to find a command that was typed without `admin`, or by the name that `nats` or `rpk` gives it.
//!
//! **Invariant:** a note only points to a command, and nothing is run in its place.

use clap::{CommandFactory as _, error::ContextKind};

/// The words of other tools, and what does their job here.
const OTHER_WORDS: [(&[&str], &str); 5] = [
    (
        &["produce", "pub", "publish"],
        "`rocketmq admin send` sends messages",
    ),
    (
        &["sub", "view"],
        "`rocketmq admin tail` and `rocketmq admin consume` print messages",
    ),
    (
        &["info", "lag"],
        "see `rocketmq admin topic describe` and `rocketmq admin group describe`",
    ),
    (
        &["report"],
        "see `rocketmq admin topic top` and `rocketmq admin group top`",
    ),
    (
        &["seek"],
        "`rocketmq admin offset reset` moves a consumer group",
    ),
];
const OFFSET_DELETION: &str = "offsets are deleted only with their topic, or by `rocketmq admin group delete GROUP \
    --clean-offsets`. While a consumer group runs without subscribing to a topic, its offsets there count as no lag";
const PURGE_WORDS: [&str; 3] = ["purge", "trim", "trim-prefix"];

/// What comes closest to emptying a topic. No command does that, because the brokers keep no start of a topic apart from
/// its retention.
fn purge_note(topic: &str) -> String {
    format!(
        "a topic cannot be purged, because all topics share one log. Each of these previews an alternative:
  let one consumer group skip what it has not read:
    rocketmq admin offset reset --consumer-group GROUP --topic {topic} --to latest --dry-run
  hide old messages from everybody; they stay on the volumes until the log's retention ends:
    rocketmq admin topic alter {topic} --retention 1h --dry-run
  give up all messages and offsets, and then create the topic again:
    rocketmq admin topic delete {topic} --dry-run"
    )
}

/// The note for an error about an unknown subcommand of `rocketmq`.
pub(super) fn note(error: &clap::Error, arguments: &[&str]) -> Option<String> {
    let first_argument = *arguments.first()?;
    let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let word = word.as_str();
    if first_argument == "context" {
        return ["show", "current", "info"].contains(&word).then(|| {
            "`rocketmq context list` marks the current context; add -o json for all settings"
                .to_owned()
        });
    }
    let root = crate::Cli::command();
    let is_of_admin = root
        .find_subcommand("admin")?
        .find_subcommand(word)
        .is_some();
    if is_of_admin && [word, "admin"].contains(&first_argument) {
        return Some(format!("did you mean `rocketmq admin {word}`?"));
    }
    if word == "offset-delete" || (word == "delete" && arguments.contains(&"offset")) {
        return Some(OFFSET_DELETION.to_owned());
    }
    if PURGE_WORDS.contains(&word) {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-%".contains(it);
        let next = arguments.iter().skip_while(|it| **it != word).nth(1);
        let topic = next.filter(|it| !it.starts_with('-') && it.chars().all(is_plain));
        return Some(purge_note(topic.unwrap_or(&"TOPIC")));
    }
    let (_, note) = OTHER_WORDS
        .iter()
        .find(|(words, _)| words.contains(&word))?;
    Some((*note).to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    #[test]
    fn a_command_of_admin_or_of_another_tool_is_pointed_to() {
        for (line, said) in [
            ("rocketmq topic list", "`rocketmq admin topic`"),
            (
                "rocketmq admin topic consume orders",
                "`rocketmq admin consume`",
            ),
            ("rocketmq admin group seek billing", "offset reset"),
            ("rocketmq admin offset delete billing", "--clean-offsets"),
            ("rocketmq context current", "context list"),
        ] {
            let words: Vec<_> = line.split(' ').collect();
            let error = crate::Cli::try_parse_from(&words).unwrap_err();
            let note = super::note(&error, &words[1..]).unwrap_or_default();
            assert!(note.contains(said), "{line}: {note}");
        }
    }

    #[test]
    fn the_alternatives_to_a_purge_can_be_pasted_and_say_that_a_retention_only_hides() {
        let words = ["rocketmq", "admin", "topic", "purge", "orders"];
        let error = crate::Cli::try_parse_from(words).unwrap_err();
        let note = super::note(&error, &words[1..]).unwrap();
        assert!(note.contains("hide old messages"), "{note}");
        let commands = note.lines().filter(|it| it.starts_with("    "));
        let commands: Vec<_> = commands.collect();
        assert_eq!(commands.len(), 3);
        for command in commands {
            assert!(command.contains(" orders ") && command.ends_with("--dry-run"));
            crate::Cli::try_parse_from(command.split_whitespace()).unwrap();
        }
    }
}
