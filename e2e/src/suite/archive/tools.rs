//! What `rocketmq archive` does without a new cluster, and the manual's drill.
//!
//! **Invariant:** the drill is read from the manual, so the page cannot say anything that was not run.

use super::lab::{GROUP, Lab, json_lines, moment};
use super::lone::Lone;
use crate::cluster::{program, project_root};
use crate::java::{self, JavaTools, path_text};
use crate::poll::patience;
use crate::process::{output, tail};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::fs::{self, File};

const DRILL_SECONDS: u32 = 180;

pub(super) fn replay(lab: &Lab) -> anyhow::Result<String> {
    let source = Lone::source(lab)?;
    let admin = |line: &str| {
        source
            .group
            .admin_verb(&line.split(' ').collect::<Vec<_>>())
    };
    let read = |topic: &str| {
        let messages = json_lines(&admin(&format!(
            "consume {topic} --from first --no-follow"
        ))?)?;
        let parts =
            |it: &Value| json!([it["keys"], it["tags"], it["properties"]["step"], it["body"]]);
        let mut messages: Vec<_> = messages.iter().map(parts).collect();
        // A stable sort, which keeps the order of each key.
        messages.sort_by_key(|message| message[0].to_string());
        anyhow::Ok(messages)
    };
    admin("topic create orders -q 2")?;
    admin("topic create recovered -q 2")?;
    admin("send orders before --count 3")?;
    let from = moment()?;
    for step in 0..10 {
        let queue = step % 2;
        admin(&format!(
            "send orders wanted-{step} -q {queue} -k order-{queue} --tags tag-{step} -p step={step}"
        ))?;
        admin(&format!("send failover other-{step}"))?;
    }
    let until = moment()?;
    admin("send orders after --count 3")?;
    let mut wanted = read("orders")?;
    wanted.retain(|message| message[2].is_string());
    admin("topic delete orders")?;
    source.group.flush_archive()?;

    let (state, name_server) = (
        lab.folder("replay")?.path().join("state"),
        source.name_server(),
    );
    let replay = |more: &[&str]| {
        let topics = ["replay", "--topic", "orders", "--to-topic", "recovered"];
        let range = ["--from", &from, "--until", &until, "-n", &name_server];
        lab.archive_json(&[&topics[..], &range[..], more].concat())
    };
    let counted = replay(&["--dry-run"])?;
    ensure!(
        counted.first().is_some_and(|it| it["messages"] == 10) && read("recovered")?.is_empty(),
        "a dry run counts and sends nothing: {counted:?}"
    );
    for run in ["first", "resumed"] {
        replay(&["--state", path_text(&state)?, "--rate", "100"])?;
        let found = read("recovered")?;
        ensure!(
            found.len() == 10 && found == wanted,
            "after the {run} replay: {found:?}, not {wanted:?}"
        );
    }
    Ok(String::new())
}

/// The Java client notes all that it can see of our broker, and must see the same of Java's.
pub(super) fn opened_by_java(lab: &Lab) -> anyhow::Result<String> {
    let (tools, home) = (JavaTools::prepare()?, lab.folder("java")?.keep());
    let drive = |verb: &str, lone: &Lone| {
        let mut command = tools.driver(&home, "driver", &[verb, "--seed", "archive"]);
        command.args(["--namesrv", &lone.name_server(), "--ledger"]);
        output(command.arg(home.join("ledger")))
    };
    let mut source = Lone::source(lab)?;
    drive("produce", &source)?;
    source.group.flush_archive()?;
    source.destroy()?;

    let store = home.join("data");
    lab.archive(&["restore", "--group", GROUP, "--store", path_text(&store)?])?;
    let mut successor = Lone::new(lab, "successor")?;
    // A message's id holds the address of its broker.
    successor.address.clone_from(&source.address);
    for (key, value) in java::for_tests() {
        successor.set(key, &value);
    }
    let conf = home.join("broker.conf");
    fs::write(&conf, successor.conf(&store)?)?;
    let _broker = java::start_broker(&tools, &home, &conf)?;
    let said = drive("extend", &successor)?;
    Ok(said.lines().next().unwrap_or_default().to_owned())
}

pub(super) fn drill(lab: &Lab) -> anyhow::Result<String> {
    let page = fs::read_to_string(project_root().join("docs/operate/backup.md"))?;
    let script = drill_of(&page).context("the manual has no restore drill")?;
    let (home, empty) = (lab.folder("shell")?.keep(), lab.folder("drill")?.keep());
    std::os::unix::fs::symlink(program()?.canonicalize()?, home.join("rocketmq"))?;
    let (out, err) = (home.join("out.log"), home.join("err.log"));
    // `timeout` also ends what the script has started.
    let status = lab
        .bucket
        .command("timeout")
        .arg((DRILL_SECONDS * patience()).to_string())
        .args(["bash", "-e", "-c", &script])
        .env(
            "PATH",
            format!("{}:{}", home.display(), std::env::var("PATH")?),
        )
        .current_dir(&empty)
        .stdout(File::create(&out)?)
        .stderr(File::create(&err)?)
        .status()?;
    ensure!(
        status.success() && tail(&out, 1).trim() == "drill passed",
        "the drill ended with {status}: {}{}",
        tail(&out, 20),
        tail(&err, 20)
    );
    // Its bucket is in there, and the names of objects end as those of logs do.
    fs::remove_dir_all(empty)?;
    Ok(String::new())
}

/// The shell blocks of the drill's section, as one script.
fn drill_of(page: &str) -> Option<String> {
    let (_, rest) = page.split_once("\n## Restore drill\n")?;
    let blocks = rest.split("\n## ").next()?.split("```sh\n").skip(1);
    let script: String = blocks.filter_map(|it| it.split("```").next()).collect();
    (!script.is_empty()).then_some(script)
}
