//! Generates `docs/reference/cli.md` from the parsers, and checks that the committed page is current.
//!
//! It is a child of `kubectl` because both private parsers are visible from here.

use clap::{Arg, Command, CommandFactory as _};
use std::fmt::Write as _;
use std::path::Path;

const REGENERATE: &str = "cargo xtask generate";

const INTRODUCTION: &str = "\
# Command-line reference

Every command of [`rocketmq`](#rocketmq) and of the [`kubectl rmq`](#kubectl-rmq) plugin. The plugin is the same binary,
installed in the `PATH` under the name `kubectl-rmq`.

Every command accepts `--help` and `--version`. An argument marked *global* also applies to all subcommands. The exit code
is 0 on success, 1 on failure and 2 for invalid arguments.

## Positions and times

`--from` says where to start, and `--to` where to end or to reset to. They take the same forms in every command.

| Form | Meaning |
|---|---|
| `earliest` or `first` | The oldest message |
| `latest` or `last` | After the newest message |
| `10m`, `1h30m`, `'2 days ago'` | That long ago |
| `2026-01-31T12:00:00Z`, `'2026-01-31 12:00'`, `1769860800000` | That time; without an offset, in this host's time zone |
| `offset:42` | That offset of a queue |
| `last:10` | Ten messages before the end; for `consume`, of each queue. A reset does not take it |

An argument shown as `<TIME>` takes only the first four forms. Some commands also take `--since`, `--until` or `--offset`, as
other tools do; their tables list these.

## The two kinds of group

`--consumer-group` names a group of consumers, and `--broker-group` a master with its replicas. Where a command takes only one
of them, `--group` is also accepted.

## Server defaults

Arguments override the [configuration file](config-keys.md). If neither sets a value, servers listen on all addresses and use:

| Command | `--listen` port | `--http` port | `--data` |
|---|---|---|---|
| `namesrv` | 9876 | 9976 | `~/namesrv` |
| `broker` | 10911 | 5557 | `~/store` |
| `controller` | that of its own entry in `--peers` | 9978 | `~/DledgerController` |
| `proxy` | 8081 | 5557 | `~/proxy` |
";

/// Variables that the parsers do not read: name, commands, meaning.
const VARIABLES: &[(&str, &str, &str)] = &[
    (
        crate::role::NAMESRV_VARIABLE,
        "`broker`, `proxy`, `admin`, `archive replay`",
        "NameServer addresses, if neither an argument nor the configuration file sets them",
    ),
    (
        crate::broker::ZONE_VARIABLE,
        "`broker`",
        "Default for the `zoneName` key",
    ),
    (
        crate::broker::MEMBERS_VARIABLE,
        "`broker`",
        "Default for the `expectedMembers` key",
    ),
    (
        crate::proxy::ACCESS_ADDR,
        "`proxy`, `broker --enable-proxy`",
        "Default for the `remotingAccessAddr` key",
    ),
    (
        rmq_operator::build::security_keys::EXTRA_CONFIG_VARIABLE,
        "servers",
        "Configuration keys that override the file, one `key=value` per line",
    ),
    (
        "AWS_ACCESS_KEY_ID",
        "`broker`, `up`, `archive`",
        "With the other [credentials of an object store](object-stores.md#credentials), if no folder holds them",
    ),
    (
        "RUST_LOG",
        "servers, `operator`, `console`",
        "Log filter, such as `debug` or `info,rmq_broker=debug`; the default is `info`",
    ),
    (
        "HOME",
        "servers",
        "Parent of the data directory, if neither `--data` nor the configuration file sets one",
    ),
    (
        "XDG_CONFIG_HOME",
        "`context`, `admin`, `migrate`, `archive replay`",
        "Parent of `rocketmq/contexts.yaml`, the file of [contexts](../everyday/contexts.md); the default is `~/.config`",
    ),
    (
        "KUBECONFIG",
        "`operator`, `kubectl rmq`",
        "Path of the kubeconfig; the default is `~/.kube/config`",
    ),
];

fn page() -> String {
    let mut page = format!("<!-- Generated from the parsers: {REGENERATE} -->\n{INTRODUCTION}");
    page.push_str("\n## Environment variables\n\n");
    page.push_str("Variables that stand in for an argument are listed with that argument.\n\n");
    page.push_str("| Variable | Read by | Meaning |\n|---|---|---|\n");
    for (name, commands, meaning) in VARIABLES {
        writeln!(page, "| `{name}` | {commands} | {meaning} |").unwrap();
    }
    for (name, root) in [
        ("rocketmq", crate::Cli::command()),
        ("kubectl rmq", super::Cli::command()),
    ] {
        let mut root = root.disable_help_subcommand(true);
        root.build();
        section(&mut page, name, &root, &[]);
    }
    page
}

/// Appends a command and its subcommands. `inherited` are the global arguments of its parent.
fn section(page: &mut String, path: &str, command: &Command, inherited: &[&Arg]) {
    let is_root = matches!(path, "rocketmq" | "kubectl rmq");
    let level = if is_root { "##" } else { "###" };
    let about = command.get_long_about().or(command.get_about());
    let about = about.unwrap_or_else(|| panic!("`{path}` has no description"));
    let about = about.to_string();
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    writeln!(page, "\n{level} {path}\n\n{}.", about.trim_end_matches('.')).unwrap();
    writeln!(page, "\n```text\n{usage}\n```").unwrap();

    let is_own = |arg: &&Arg| {
        !arg.is_hide_set()
            && !matches!(arg.get_id().as_str(), "help" | "version")
            && !inherited.iter().any(|other| other.get_id() == arg.get_id())
    };
    let rows: String = command.get_arguments().filter(is_own).map(row).collect();
    if !rows.is_empty() {
        page.push_str("\n| Argument | Default | Description |\n|---|---|---|\n");
        page.push_str(&rows);
    }
    if !command.has_subcommands() {
        let examples = crate::help::examples::text(command, path, "");
        writeln!(page, "\n```sh\n{examples}\n```").unwrap();
    }
    if let Some(text) = command.get_after_help() {
        writeln!(page, "\n```text\n{text}\n```").unwrap();
    }

    let children = || command.get_subcommands().filter(|one| !one.is_hide_set());
    if command.has_subcommands() {
        page.push_str("\n| Command | Description |\n|---|---|\n");
    }
    for child in children() {
        let name = child.get_name();
        let anchor = format!("{path} {name}").replace(' ', "-");
        let about = child.get_about().map(ToString::to_string);
        let about = cell(&about.unwrap_or_default());
        writeln!(page, "| [`{name}`](#{anchor}) | {about} |").unwrap();
    }
    let globals = command.get_arguments().filter(|arg| arg.is_global_set());
    let globals: Vec<&Arg> = globals.collect();
    for child in children() {
        let path = format!("{path} {}", child.get_name());
        section(page, &path, child, &globals);
    }
}

fn row(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help.unwrap_or_else(|| panic!("`{arg}` has no help text"));
    let help = help.to_string();
    // A default that depends on other settings is described at the end of the help text.
    let (help, described) = help.split_once(" [default: ").unwrap_or((&help, ""));
    let takes_values = arg.get_action().takes_values();
    let default = match arg.get_default_values() {
        _ if arg.is_required_set() => "*required*".to_owned(),
        [value] if takes_values => format!("`{}`", value.display()),
        _ => described.trim_end_matches(']').to_owned(),
    };

    let mut description = format!("{}.", help.trim_end_matches('.'));
    let values = arg.get_possible_values();
    let values = values.iter().map(|value| match value.get_help() {
        Some(help) => format!("<br>`{}`: {help}", value.get_name()),
        None => format!("<br>`{}`", value.get_name()),
    });
    if takes_values {
        description.extend(values);
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        write!(description, " Also spelled `--{alias}`.").unwrap();
    }
    if let Some(variable) = arg.get_env() {
        write!(description, " Environment: `{}`.", variable.display()).unwrap();
    }

    let short = arg.get_short().map(|short| format!("`-{short}`, "));
    let global = if arg.is_global_set() { " *global*" } else { "" };
    let name = format!("{}`{arg}`{global}", short.unwrap_or_default());
    let cells = [name, default, description].map(|text| cell(&text));
    format!("| {} |\n", cells.join(" | "))
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ")
}

#[test]
fn the_cli_reference_matches_the_parsers() {
    let page = page();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cli.md");
    if std::env::var_os("RMQ_GOLDEN").is_some_and(|value| value == "write") {
        std::fs::write(&file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).unwrap() == page;
    assert!(is_current, "run: {REGENERATE}");
}
