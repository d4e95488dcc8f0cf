//! Java's multi-letter options with one hyphen, which clap would read as several one-letter options.
//!
//! **Invariant:** only the arguments of a proxy, or of a broker with a proxy, are rewritten.

use std::ffi::OsString;

const PROXY: &[(&str, &str)] = &[
    ("-pc", "--config"),
    ("--proxyConfigPath", "--config"),
    ("-pm", "--proxyMode"),
    ("-bc", "--brokerConfigPath"),
];
const BROKER_WITH_PROXY: &[(&str, &str)] = &[
    ("-pc", "--proxy-config"),
    ("--proxyConfigPath", "--proxy-config"),
    ("-bc", "--config"),
    ("--brokerConfigPath", "--config"),
];

/// The process's arguments, with Java's options in our spelling.
pub(crate) fn translate(mut args: Vec<OsString>) -> Vec<OsString> {
    let options = match args.get(1).and_then(|role| role.to_str()) {
        Some("proxy") => PROXY,
        Some("broker") if args.iter().any(|arg| arg == "--enable-proxy") => BROKER_WITH_PROXY,
        _ => return args,
    };
    for arg in &mut args {
        let text = arg.to_str().unwrap_or_default();
        let (name, value) = text.split_at(text.find('=').unwrap_or(text.len()));
        if let Some((_, ours)) = options.iter().find(|(java, _)| *java == name) {
            *arg = format!("{ours}{value}").into();
        }
    }
    args
}
