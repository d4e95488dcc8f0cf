//! A group of a Java broker and ours with access control, in which servers sign with shared credentials.
//!
//! **Invariant:** the keys and steps are those of "Groups with Java brokers" in `docs/secure/security.md`.

use super::{CLUSTER, GROUP, Keys, MOVED, Place, TOPIC};
use crate::access::{APPLICATION, Login, ROOT, broker_keys};
use crate::java::{JavaTools, path_text};
use crate::poll::until_done;

const SERVERS: Login = Login {
    user: "servers",
    password: "password-of-servers",
};
const MISTYPED: Login = Login {
    password: "mistyped",
    ..APPLICATION
};

pub(in crate::suite) fn play() -> anyhow::Result<String> {
    let secrets = tempfile::tempdir()?;
    let admins = secrets.path().join("admins.json");
    std::fs::write(&admins, format!("[{}]", ROOT.json()))?;
    let inner = ("innerClientAuthenticationCredentials", SERVERS.json());
    let mut place = Place::new(Keys {
        brokers: [broker_keys(secrets.path())?, vec![inner.clone()]].concat(),
        others: vec![
            inner,
            ("authenticationEnabled", "true".to_owned()),
            ("adminCredentialsFile", path_text(&admins)?.to_owned()),
        ],
    })?;
    let name_server = place.name_server.clone();
    let admin = |login: Login, line: &str| login.admin(&format!("-n {name_server} {line}"));
    let java = place.start_java(&JavaTools::prepare()?)?;
    place.group.await_set(1, "the Java broker as master")?;
    until_done(MOVED, "a topic", || {
        admin(ROOT, &format!("topic create {TOPIC} -q 1 -c {CLUSTER}"))
    })?;
    let own = place.start_ours()?;
    let masters = [&java, &own, &java];
    for (turn, master) in masters.into_iter().enumerate() {
        if turn > 0 {
            admin(
                ROOT,
                &format!("switchover --group {GROUP} --to {}", place.id_of(master)?),
            )?;
        }
        // Users are not copied between a Java broker and ours.
        if turn < 2 {
            APPLICATION.create(master, &format!("Topic:{TOPIC}"), "Pub")?;
        }
        until_done(MOVED, "a signed send", || {
            admin(APPLICATION, &format!("send {TOPIC} turn-{turn}"))
        })?;
        for refused in [
            admin(MISTYPED, &format!("send {TOPIC} refused")),
            admin(APPLICATION, "topic create other"),
        ] {
            let is_denied = refused
                .as_ref()
                .is_err_and(|error| error.to_string().contains("NO_PERMISSION"));
            anyhow::ensure!(is_denied, "turn {turn}: {refused:?}");
        }
        place.group.await_set(2, "both brokers in sync")?;
    }
    until_done(MOVED, "the messages of all masters", || {
        let read = admin(ROOT, &format!("consume {TOPIC} --from first --no-follow"))?;
        let has_all = (0..masters.len()).all(|turn| read.contains(&format!("turn-{turn}")));
        anyhow::ensure!(
            has_all && !read.contains("refused"),
            "the topic holds: {read}"
        );
        Ok(String::new())
    })
}
