//! What signatures, TLS and many policies cost a send.
//!
//! **Invariant:** signed sends come from a normal user, so they are authorized too. Plain sends go to
//! a broker without access control. The settings take turns.

use crate::Options;
use crate::alone::{Alone, Side, each_side};
use crate::results::{Figure, Figures, Row};
use crate::turns::bench;
use rmq_e2e::access::{APPLICATION, Login, ROOT, broker_keys};

pub(crate) const NAMES: [&str; 2] = [
    "security: 1 KiB, 64 connections",
    "security: 1 KiB, 8 × 32 in flight",
];
const PLAIN: &str = "plain";
const TLS: &str = "signed, over TLS";
const MANY: &str = "signed, 10,000 policies";
const SETTINGS: [&str; 4] = [PLAIN, "signed", TLS, MANY];

const MANY_POLICIES: Login = Login {
    user: "many-policies",
    ..APPLICATION
};

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let send = if name == NAMES[0] {
        "send"
    } else {
        "send -c8 -w32"
    };
    let names = SETTINGS.map(|setting| format!("{name}, {setting}"));
    let (names, goal) = (
        names.each_ref().map(String::as_str),
        Figure::MessagesPerSecond.goal(1.0),
    );
    each_side(&names, options, &[goal], |side| runs(side, send, options))
}

fn runs(side: Side<'_>, send: &str, options: &Options) -> anyhow::Result<Vec<Vec<Figures>>> {
    let open = Alone::start(side)?;
    let mut keys = broker_keys(open.folder())?;
    // A self-signed certificate, which is Java's default.
    keys.push(("tls.test.mode.enable", "true".to_owned()));
    let secured = Alone::start_with(side, &keys, ROOT.security())?;
    APPLICATION.create(&secured.address, &resources(10), "Pub,Create,Update,Get")?;
    MANY_POLICIES.create(
        &secured.address,
        &resources(10_000),
        "Pub,Create,Update,Get",
    )?;
    let password = open.folder().join("password");
    std::fs::write(&password, APPLICATION.password)?;
    let signed = |login: Login| {
        format!(
            "{send} --access-key={} --secret-key-file={}",
            login.user,
            password.display()
        )
    };
    let run = |setting: &str| {
        let (broker, load) = match setting {
            PLAIN => (&open, send.to_owned()),
            TLS => (&secured, signed(APPLICATION) + " --tls-insecure"),
            MANY => (&secured, signed(MANY_POLICIES)),
            _ => (&secured, signed(APPLICATION)),
        };
        anyhow::Ok(bench(&broker.address, &load, options.window())?.figures())
    };
    // This lets a JVM compile each path.
    for setting in SETTINGS {
        run(setting)?;
    }
    let series = options.turns().take(&SETTINGS, run)?;
    Ok(series.into_iter().map(|it| it.runs).collect())
}

/// Names and prefixes in equal parts. Only one prefix matches the load's topic.
fn resources(count: usize) -> String {
    let others = (1..count).map(|number| format!("Topic:bench{number}{}", "*".repeat(number % 2)));
    others
        .chain(["Topic:ben*".to_owned()])
        .collect::<Vec<_>>()
        .join(" ")
}
