//! `kubectl rmq teams`: each team's use against its grant. It needs no right in the teams' namespaces.

use crate::text_table;
use rmq_operator::teams::{MEASURES, ceilings};
use rmq_operator_api::{RocketMQCluster, team_problems};

pub(super) fn show(cluster: &RocketMQCluster) -> String {
    let accepted = cluster.status.as_ref().map_or(&[][..], |it| &it.teams);
    let mut lines: Vec<_> = team_problems(cluster)
        .iter()
        .map(ToString::to_string)
        .collect();
    let mut rows = Vec::new();
    for grant in &cluster.spec.teams {
        let Some(team) = accepted.iter().find(|it| it.prefix == grant.prefix) else {
            lines.push(format!("{}: the grant is not in force yet", grant.prefix));
            continue;
        };
        let (prefix, namespaces) = (&team.prefix, &team.namespaces.join(","));
        for (name, most) in MEASURES.into_iter().zip(ceilings(grant)) {
            let used = team.used.get(name).copied().unwrap_or(0);
            if used > 0 || most.is_some() {
                let most = most.map_or_else(|| "no limit".to_owned(), |it| it.to_string());
                rows.push([
                    prefix.clone(),
                    namespaces.clone(),
                    name.to_owned(),
                    used.to_string(),
                    most,
                ]);
            }
        }
    }
    lines.extend(
        accepted
            .iter()
            .filter_map(|it| Some(format!("{}: {}", it.prefix, it.message.as_ref()?))),
    );
    let table = text_table::render(
        &["PREFIX", "NAMESPACES", "CEILING", "USED", "GRANTED"],
        rows,
    );
    format!("{table}\n\n{}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn use_is_shown_against_the_grant_with_what_is_unseen_or_not_in_force() {
        let cluster = serde_json::json!({
            "metadata": {"name": "shop"},
            "spec": {"version": "0.3.0", "teams": [
                {"namespaces": ["a"], "prefix": "a-", "maxTopics": 5}, {"namespaces": ["b"], "prefix": "a-b-"},
            ]},
            "status": {"teams": [
                {"namespaces": ["a"], "prefix": "a-", "used": {"maxTopics": 2, "maxQueues": 16}, "message": "unseen"},
            ]},
        });
        let text = super::show(&serde_json::from_value(cluster).unwrap());
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "a- a maxTopics 2 5",
            "maxQueues 16 no limit",
            "a-: unseen",
            "overlaps a-",
            "a-b-: the grant is not",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
