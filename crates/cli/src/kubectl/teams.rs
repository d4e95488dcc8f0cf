//! `kubectl rmq teams`: each team's use against its grant. It needs no right in the teams' namespaces.

use rmq_operator_api::{RocketMQCluster, team_problems};

pub(super) fn show(cluster: &RocketMQCluster) -> String {
    let accepted = || cluster.status.iter().flat_map(|it| &it.teams);
    let mut rows = Vec::new();
    for grant in &cluster.spec.teams {
        let team = accepted().find(|it| it.prefix == grant.prefix);
        for (ceiling, most) in rmq_operator::teams::ceilings(grant) {
            let name = ceiling.name();
            let used = team.and_then(|it| it.used.get(name));
            let used = used.map_or("unknown".into(), i64::to_string);
            rows.push([grant.prefix.clone(), name.into(), used, most.to_string()]);
        }
    }
    let head = ["PREFIX", "CEILING", "USED", "GRANTED"];
    let mut lines = vec![crate::text_table::render(&head, rows)];
    let notes = accepted().filter_map(|it| Some((&it.prefix, it.message.as_ref()?)));
    lines.extend(notes.map(|(prefix, note)| format!("{prefix}: {note}")));
    lines.extend(team_problems(cluster).iter().map(ToString::to_string));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn use_is_shown_against_the_grant_with_what_is_unseen_or_not_in_force() {
        let cluster = serde_json::json!({
            "metadata": {"name": "shop"},
            "spec": {"version": "0.3.0", "teams": [
                {"namespaces": ["a"], "prefix": "a-", "quota": {"topics": 5}}, {"namespaces": ["b"], "prefix": "a-b-"},
            ]},
            "status": {"teams": [
                {"namespaces": ["a"], "prefix": "a-", "used": {"topics": 2}, "message": "unseen"},
            ]},
        });
        let text = super::show(&serde_json::from_value(cluster).unwrap());
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "a- topics 2 5",
            "a-: unseen",
            "overlaps a-",
            "a-b- maxUsers unknown 10",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
