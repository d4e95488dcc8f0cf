//! The sections into which the help sorts a long list of commands.

use clap::Command;

/// For commands that [`SECTIONS`] does not list; a test finds them.
pub(super) const UNSORTED: &str = "Other commands";

/// The parent, a heading and the commands below it, in the order in which they are shown.
#[rustfmt::skip]
pub(super) const SECTIONS: &[(&str, &str, &str)] = &[
    ("rocketmq", "Start here", "up admin context console"),
    ("rocketmq", "Servers", "namesrv broker controller proxy"),
    ("rocketmq", "Kubernetes", "operator check crd health"),
    ("rocketmq", "Tools", "archive migrate bench"),
    ("rocketmq", "This command line", "options completions"),
    ("rocketmq admin", "Overview", "status cluster connections holdings"),
    ("rocketmq admin", "Topics and consumer groups", "topic group offset lite export"),
    ("rocketmq admin", "Messages", "send tail consume find trace message dlq timer transaction"),
    ("rocketmq admin", "Access and limits", "user acl quota"),
    ("rocketmq admin", "Brokers and controllers", "config switchover elect controller advertise"),
    ("rocketmq admin", "Backup and repair", "archive verify truncated"),
    ("rocketmq bench", "Messages", "send pull pop grpc lite timer latency"),
    ("rocketmq bench", "Limits", "expire topics route heartbeat scale"),
    ("rocketmq bench", "Comparisons", "compare floor"),
    ("kubectl rmq", "Overview", "status teams logs console report"),
    ("kubectl rmq", "Topics and consumer groups", "admin reset-offsets"),
    ("kubectl rmq", "Changes of a manifest", "plan confirm pause resume"),
    ("kubectl rmq", "Brokers", "restart switchover rebalance drain uncordon elect replace"),
    ("kubectl rmq", "Standby and migration", "seal unseal promote cutover abort-cutover"),
];

pub(super) struct Section<'a> {
    pub(super) heading: &'static str,
    pub(super) commands: Vec<&'a Command>,
}

impl Section<'_> {
    /// The commands and what they do, laid out as clap does.
    pub(super) fn list(&self) -> String {
        let commands = self.commands.iter().enumerate();
        let commands = commands.map(|(index, it)| Command::clone(it).display_order(index));
        let mut list = Command::new("section")
            .subcommands(commands)
            .disable_help_subcommand(true)
            .help_template("{subcommands}");
        list.render_help().ansi().to_string()
    }
}

/// The sections of the command at `path`; none if its list is short enough as it is.
pub(super) fn of<'a>(command: &'a Command, path: &str) -> Vec<Section<'a>> {
    let rows = SECTIONS.iter().filter(|(parent, ..)| *parent == path);
    let section = |(_, heading, names): &(&str, &'static str, &str)| Section {
        heading,
        commands: names
            .split(' ')
            .filter_map(|name| command.find_subcommand(name))
            .collect(),
    };
    let mut sections: Vec<_> = rows.map(section).collect();
    let is_sorted = |child: &Command| {
        let mut sorted = sections.iter().flat_map(|section| &section.commands);
        sorted.any(|it| it.get_name() == child.get_name())
    };
    let others = command.get_subcommands();
    let others: Vec<_> = others
        .filter(|it| !it.is_hide_set() && !is_sorted(it))
        .collect();
    if !sections.is_empty() && !others.is_empty() {
        sections.push(Section {
            heading: UNSORTED,
            commands: others,
        });
    }
    sections
}
