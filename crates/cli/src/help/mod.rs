//! The help of every command: what it does, examples, and then its arguments or its commands in sections.
//!
//! **Invariant:** only the help is changed here, and only when it is asked for. Arguments are read by the plain parser.

mod elsewhere;
pub(crate) mod examples;
mod sections;
#[cfg(test)]
pub(crate) mod tests;

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::{Arg, Args as _, Command, Parser, error::ErrorKind};

use crate::admin::connect::ConnectArgs;

/// The heading of the flags that say where a cluster is.
pub(crate) const CONNECTION: &str = "Connection options";
/// The heading of the flags for TLS and credentials.
pub(crate) const SECURITY: &str = "Security options";

/// Reads the arguments of the program `name`, or prints the help or the mistake and exits.
pub(crate) fn parse<P: Parser>(name: &str, arguments: &[OsString]) -> P {
    P::try_parse_from(arguments).unwrap_or_else(|error| {
        let is_help = matches!(
            error.kind(),
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        );
        let shown = is_help.then(|| arranged(P::command(), name).try_get_matches_from(arguments));
        let error = shown.and_then(Result::err).unwrap_or(error);
        let pointer = || {
            let words = arguments.iter().skip(1).filter_map(|it| it.to_str());
            elsewhere::note(&error, &words.collect::<Vec<_>>()).filter(|_| name == "rocketmq")
        };
        if error.use_stderr()
            && let Some(note) = crate::mistyped::note(&error.to_string()).or_else(pointer)
        {
            let _ = error.print();
            crate::say::say!("\nnote: {note}");
            std::process::exit(error.exit_code());
        }
        error.exit()
    })
}

/// `rocketmq options`: the flags that the help of the other commands folds away.
pub(crate) fn print_options() -> anyhow::Result<()> {
    let help = ConnectArgs::augment_args(Command::new("options"))
        .mut_args(|arg| {
            let is_shown = is_folded(&arg);
            arg.hide(!is_shown)
        })
        .disable_help_flag(true)
        .help_template(
            "`admin`, `migrate` and `archive replay` take all of these. `console` takes the security \
             options, `bench` also --context, and `health` those for TLS.\n\n{all-args}",
        )
        .render_help();
    crate::say::answer(help.to_string().as_bytes()).map(drop)
}

fn is_folded(arg: &Arg) -> bool {
    matches!(arg.get_help_heading(), Some(CONNECTION | SECURITY))
}

/// The command at `path`, and all below it, with their help laid out.
fn arranged(command: Command, path: &str) -> Command {
    arranged_below(command, path, false)
}

fn arranged_below(command: Command, path: &str, inherits_folded: bool) -> Command {
    let has_folded = inherits_folded || command.get_arguments().any(is_folded);
    let style = *command.get_styles().get_header();
    let heading = |text: &str| format!("{style}{text}:{style:#}");
    let mut template = format!("{{about-with-newline}}\n{}\n", heading("Examples"));
    template.push_str(&examples::text(&command, path, "  "));
    template.push_str("\n\n{usage-heading} {usage}\n\n");
    let sections = sections::of(&command, path);
    for section in &sections {
        let _ = writeln!(template, "{}\n{}", heading(section.heading), section.list());
    }
    if sections.is_empty() {
        template.push_str("{all-args}");
    } else {
        let _ = write!(template, "{}\n{{options}}", heading("Options"));
    }
    if has_folded {
        template.push_str(
            "\n\nFor the options of the connection, TLS and credentials, run `rocketmq options`.",
        );
    }
    template.push_str("{after-help}");
    command
        .help_template(template)
        .mut_args(|arg| if is_folded(&arg) { arg.hide(true) } else { arg })
        .mut_subcommands(|child| {
            let path = format!("{path} {}", child.get_name());
            arranged_below(child, &path, has_folded)
        })
}
