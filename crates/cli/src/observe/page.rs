//! The health page without its socket: from a path to a response.
//!
//! **Invariant:** pure; 200 means yes, 503 means no and the body says why.

use super::{HealthSource, process};
use rmq_http::StatusCode;
use rmq_metrics::{Page, gauge};
use rmq_protocol::body::{RestorePhase, RestoreStatus};

/// What is running.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    /// Not yet: it reads its data, and this is how far it has come.
    Starting(&'a str),
    /// Not yet: it restores its data or stands by, for which no time limit holds.
    Restoring(&'a str),
    /// This.
    Running(&'a dyn HealthSource),
    /// It was asked to stop.
    Stopping(&'a dyn HealthSource),
}

/// The response to any path but `/metrics` and `/restore`.
pub(super) fn probe(path: &str, part: Part<'_>) -> (StatusCode, String) {
    match path {
        "/livez" => verdict(live(part)),
        "/readyz" => verdict(ready(part)),
        "/startupz" => verdict(startup(part)),
        "/restart-safety" => told(part, HealthSource::restart_safety),
        "/recovery" => told(part, HealthSource::recovery),
        _ => (
            StatusCode::NOT_FOUND,
            "available paths: /metrics /livez /readyz /startupz /restart-safety /recovery /restore\n"
                .to_owned(),
        ),
    }
}

pub(super) fn is_under_way(restore: &RestoreStatus) -> bool {
    restore.phase != RestorePhase::Completed
}

/// The response to `/restore`.
pub(super) fn restore(
    status: Option<&RestoreStatus>,
    source_groups: &[String],
    part: Part<'_>,
) -> (StatusCode, String) {
    match (status, part) {
        (Some(status), _) => {
            let mut body = serde_json::json!(status);
            body["sourceGroups"] = serde_json::json!(source_groups);
            (StatusCode::OK, format!("{body}\n"))
        }
        // It may not have looked at its folder yet.
        (None, Part::Starting(state)) => verdict(Err(state.to_owned())),
        (None, _) => (
            StatusCode::NOT_FOUND,
            "this server was not restored\n".to_owned(),
        ),
    }
}

fn live(part: Part<'_>) -> Result<(), String> {
    match part {
        // Long recovery is no reason to start again.
        Part::Starting(_) | Part::Restoring(_) => Ok(()),
        Part::Running(source) | Part::Stopping(source) => source.live(),
    }
}

fn ready(part: Part<'_>) -> Result<(), String> {
    match part {
        Part::Starting(state) | Part::Restoring(state) => Err(state.to_owned()),
        Part::Running(source) => source.ready(),
        Part::Stopping(_) => Err("stopping".to_owned()),
    }
}

fn startup(part: Part<'_>) -> Result<(), String> {
    match part {
        Part::Starting(state) => Err(state.to_owned()),
        // A startup probe that ran out would restart a standby again and again.
        Part::Restoring(_) => Ok(()),
        Part::Running(source) | Part::Stopping(source) => source.startup(),
    }
}

/// An answer in JSON; a part that starts or stops is in no state to be touched.
fn told(
    part: Part<'_>,
    ask: fn(&dyn HealthSource) -> Result<String, String>,
) -> (StatusCode, String) {
    let busy = |reason: &str| {
        let blocking = serde_json::json!([{"class": "recovering", "reason": reason}]);
        let text = serde_json::json!({"safe": false, "percent": 0, "blocking": blocking});
        Err(text.to_string())
    };
    let answer = match part {
        Part::Starting(state) | Part::Restoring(state) => busy(state),
        Part::Running(source) => ask(source),
        Part::Stopping(_) => busy("stopping"),
    };
    match answer {
        Ok(text) => (StatusCode::OK, format!("{text}\n")),
        Err(text) => (StatusCode::SERVICE_UNAVAILABLE, format!("{text}\n")),
    }
}

fn verdict(result: Result<(), String>) -> (StatusCode, String) {
    match result {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

/// The metrics that every role has.
pub(super) fn metrics(role: &str, part: Part<'_>) -> String {
    let mut out = String::new();
    process::metrics(role, &mut out);
    let about = gauge("rocketmq_ready", "1 if `/readyz` succeeds, otherwise 0.");
    Page::new(&mut out).series(about, &[("role", role)], ready(part).is_ok());
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fake(Result<(), String>);

    impl HealthSource for Fake {
        fn live(&self) -> Result<(), String> {
            Ok(())
        }
        fn ready(&self) -> Result<(), String> {
            self.0.clone()
        }
        fn metrics(&self, _: &mut String) {}
    }

    fn get(path: &str, part: Part<'_>) -> String {
        probe(path, part).0.as_str().to_owned()
    }

    #[test]
    fn each_stage_of_a_life_has_its_answers() {
        let (sound, lame) = (Fake(Ok(())), Fake(Err("not registered".to_owned())));
        for (part, live, ready, startup) in [
            (Part::Starting("starting"), "200", "503", "503"),
            (Part::Restoring("standby"), "200", "503", "200"),
            (Part::Running(&sound), "200", "200", "200"),
            (Part::Running(&lame), "200", "503", "200"),
            (Part::Stopping(&sound), "200", "503", "200"),
        ] {
            assert_eq!(get("/livez", part), live);
            assert_eq!(get("/readyz", part), ready);
            assert_eq!(get("/startupz", part), startup);
        }
        assert!(
            probe("/readyz", Part::Running(&lame))
                .1
                .ends_with("not registered\n")
        );
    }

    #[test]
    fn only_a_running_server_says_that_it_was_not_restored() {
        let (sound, status) = (Fake(Ok(())), RestoreStatus::default());
        assert_eq!(restore(None, &[], Part::Starting("starting")).0, 503);
        assert_eq!(restore(None, &[], Part::Running(&sound)).0, 404);
        let (code, body) = restore(Some(&status), &["a".to_owned()], Part::Restoring("standby"));
        assert!(body.contains(r#""sourceGroups":["a"]"#), "{body}");
        assert_eq!(code, 200);
        assert_eq!(RestoreStatus::from_json(body.as_bytes()).unwrap(), status);
    }

    #[test]
    fn a_part_that_starts_or_stops_is_not_to_be_stopped() {
        let sound = Fake(Ok(()));
        for path in ["/restart-safety", "/recovery"] {
            assert_eq!(get(path, Part::Running(&sound)), "200");
            assert_eq!(get(path, Part::Starting("recovering 3 %")), "503");
            assert_eq!(get(path, Part::Stopping(&sound)), "503");
        }
    }

    #[test]
    fn the_metrics_show_whether_the_part_is_ready() {
        let text = metrics("test", Part::Running(&Fake(Ok(()))));
        assert!(text.contains("rocketmq_ready{role=\"test\"} 1\n"));
        let text = metrics("test", Part::Starting("starting"));
        assert!(text.contains("rocketmq_ready{role=\"test\"} 0\n"));
    }
}
