//! The rules that every command's help and flags follow.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory as _};

use super::{arranged, examples, sections};

fn programs() -> [(&'static str, Command); 2] {
    [
        ("rocketmq", crate::Cli::command()),
        ("kubectl rmq", crate::kubectl::Cli::command()),
    ]
}

/// Every visible command with its path, as the help has it.
fn commands() -> Vec<(String, Command)> {
    let roots = programs().map(|(name, root)| (name.to_owned(), arranged(root, name)));
    let mut pending = Vec::from(roots);
    for (_, root) in &mut pending {
        root.build();
    }
    let mut all = Vec::new();
    while let Some((path, command)) = pending.pop() {
        let children = command.get_subcommands();
        let children = children.filter(|it| !it.is_hide_set() && it.get_name() != "help");
        pending.extend(children.map(|it| (format!("{path} {}", it.get_name()), it.clone())));
        all.push((path, command));
    }
    all
}

#[test]
fn the_help_of_every_command_begins_with_what_it_does_and_an_example() {
    let mut lacking = Vec::new();
    for (path, mut command) in commands() {
        let help = command.render_help().to_string();
        let (beginning, _) = help.split_once("\nUsage: ").expect(&path);
        let (about, shown) = beginning.split_once("\nExamples:\n").expect(&path);
        assert!(!about.trim().is_empty(), "{help}");
        let examples = examples::of(&path, command.has_subcommands());
        assert!(examples.iter().all(|it| shown.contains(it.line)), "{help}");
        if examples.is_empty() {
            lacking.push(path);
        }
    }
    assert!(lacking.is_empty(), "add to help/examples.sh: {lacking:#?}");
}

#[test]
fn every_example_is_accepted_and_uses_no_hidden_flag() {
    let commands = commands();
    let mut faults = Vec::new();
    for example in examples::all() {
        let line = example.line;
        let call = example.call().trim_end_matches(')');
        let (name, program) = programs()
            .into_iter()
            .find(|(name, _)| call.starts_with(name))
            .expect(line);
        let words = shlex::split(&call[name.len()..]).expect(line).into_iter();
        let words = words.take_while(|word| !["|", ">", "<"].contains(&word.as_str()));
        let words: Vec<_> = words.collect();
        if let Err(error) = program.no_binary_name(true).try_get_matches_from(&words) {
            faults.push(format!("{line}\n{error}"));
        }
        let own = commands.iter().filter(|(path, _)| call.starts_with(path));
        let (_, command) = own.max_by_key(|(path, _)| path.len()).expect(line);
        let flags = words.iter().take_while(|word| *word != "--");
        for flag in flags.filter_map(|word| word.strip_prefix("--")) {
            let mut shown = command.get_arguments();
            if !shown.any(|it| {
                it.get_long() == Some(flag) && (!it.is_hide_set() || super::is_folded(it))
            }) {
                faults.push(format!("{line}\nthe help does not show --{flag}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[test]
fn a_long_list_of_commands_is_sorted_into_sections() {
    for (path, command) in commands() {
        let sections = sections::of(&command, &path);
        let is_short = command.get_subcommands().count() <= 12;
        assert!(is_short || !sections.is_empty(), "{path} needs sections");
        let unsorted = sections
            .iter()
            .filter(|it| it.heading == sections::UNSORTED);
        let unsorted = unsorted.flat_map(|it| &it.commands).map(|it| it.get_name());
        let unsorted: Vec<_> = unsorted.filter(|name| *name != "help").collect();
        assert!(
            unsorted.is_empty(),
            "add to help/sections.rs: {path} {unsorted:?}"
        );
    }
}

#[test]
fn no_help_shows_the_flags_of_the_connection() {
    for (path, command) in commands() {
        let shown = command.get_arguments().filter(|it| !it.is_hide_set());
        for flag in shown.filter_map(Arg::get_long) {
            assert!(
                !flag.starts_with("tls") || path == "rocketmq context set",
                "{path} --{flag}"
            );
        }
    }
}

#[test]
fn the_help_lists_group_as_a_spelling_of_both_kinds_of_group() {
    for (path, command) in commands() {
        let flags = command.get_arguments();
        for flag in flags.filter(|it| it.get_id() == "group" && !it.is_positional()) {
            let aliases = flag.get_visible_aliases().unwrap_or_default();
            assert!(
                aliases.contains(&"group"),
                "{path}: add visible_alias = \"group\""
            );
        }
    }
}

/// The flags, values and subcommands that `command` accepts, and that neither its help nor `rocketmq options` lists.
fn unlisted(command: &Command) -> BTreeSet<String> {
    let mut accepted = BTreeSet::new();
    let mut listed = BTreeSet::new();
    for arg in command.get_arguments() {
        let longs = |names: Option<Vec<&str>>| {
            let names = names.into_iter().flatten().chain(arg.get_long());
            names.map(|it| format!("--{it}")).collect::<Vec<_>>()
        };
        let shorts = |names: Option<Vec<char>>| {
            let names = names.into_iter().flatten().chain(arg.get_short());
            names.map(|it| format!("-{it}")).collect::<Vec<_>>()
        };
        accepted.extend(longs(arg.get_all_aliases()));
        accepted.extend(shorts(arg.get_all_short_aliases()));
        if !arg.is_hide_set() || super::is_folded(arg) {
            listed.extend(longs(arg.get_visible_aliases()));
            listed.extend(shorts(arg.get_visible_short_aliases()));
        }
        for value in arg.get_possible_values() {
            accepted.extend(value.get_name_and_aliases().map(str::to_owned));
            listed.extend((!value.is_hide_set()).then(|| value.get_name().to_owned()));
        }
    }
    for child in command.get_subcommands() {
        let names = child.get_all_aliases().chain([child.get_name()]);
        accepted.extend(names.map(str::to_owned));
        if !child.is_hide_set() {
            let names = child.get_name_and_visible_aliases().into_iter();
            listed.extend(names.map(str::to_owned));
        }
    }
    &accepted - &listed
}

#[test]
fn the_help_hides_only_the_options_of_java_and_those_for_child_processes() {
    let of_java = "--configFile --namesrvAddr --printConfigItem --printImportantConfig -m";
    let server = format!("{of_java} --stop-with-stdin");
    let expected = |path: &str| match path {
        "rocketmq broker" => server.clone(),
        "rocketmq namesrv" | "rocketmq controller" => format!("{server} -n"),
        "rocketmq proxy" => format!("{server} --proxyMode --brokerConfigPath"),
        "rocketmq console" => "--in-container --stop-with-stdin".to_owned(),
        "rocketmq bench floor" => "--until-stdin-ends".to_owned(),
        _ => String::new(),
    };
    let mut faults = Vec::new();
    for (path, command) in commands() {
        let allowed = expected(&path);
        let allowed: BTreeSet<_> = allowed.split_whitespace().map(str::to_owned).collect();
        let found = unlisted(&command);
        if found != allowed {
            faults.push(format!("{path} hides {found:?}, and not {allowed:?}"));
        }
    }
    assert!(
        faults.is_empty(),
        "list each spelling in the help, or remove it: {faults:#?}"
    );
}
