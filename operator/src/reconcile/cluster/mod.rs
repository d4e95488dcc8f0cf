//! One pass over a cluster.
//!
//! **Invariant:** a pass asks and writes, and never waits for something to happen: what is not there
//! yet brings the next pass by its own change. What to do is decided by the plan and the guard; here
//! steps are taken in their order, and one that fails holds up those of its own part only. The
//! status is written last and says what was seen in this pass.

mod archive_change;
mod catalog;
mod default_quota;
mod default_retention;
mod layout;
mod manifest;
pub(crate) mod preview;
pub(crate) mod report;
mod roster;
mod scratch_volumes;
pub(crate) mod security;
pub(crate) mod stand_in;
mod state_format;

use crate::apply::Class;
use crate::build::{Build, KeyClass, Names};
use crate::execute::{Hands, StepError, finalize};
use crate::guard;
use crate::live::objects::Parts;
use crate::live::{migration, restore};
use crate::model::{Desired, Observed, Step, Wait, WaitKind};
use crate::observe::{self, backlog};
use crate::plan::{self, Plan};
use crate::runtime::context::{Context, ReconcileError, key};
use crate::runtime::control::{Again, Reconcile};
use crate::spec::{config_files, config_keys, ha_keys};
use kube::Resource as _;
use rmq_operator_api::{
    DefaultUserQuotaStatus, EventReason, Field, ListenerSpec, Problem, Reason, RocketMQCluster,
};
use rmq_types::{Clock as _, SystemClock, Timestamp};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

/// Between two looks at a cluster in which nothing is left to do.
const AT_REST: Duration = Duration::from_secs(30);
/// The same with an archive: its failures are to be in the status within a minute, and no watch tells of them.
const ARCHIVING: Duration = Duration::from_secs(15);
/// Between two looks while something is done.
const BUSY: Duration = Duration::from_secs(2);
/// Between two looks while something is waited for that may not bring a look by itself.
const WAITING: Duration = Duration::from_secs(5);

/// What a pass came to.
pub(crate) struct Pass<'a> {
    pub(crate) desired: &'a Desired,
    pub(crate) observed: &'a Observed,
    pub(crate) plan: &'a Plan,
    /// Groups whose opening was begun: no watch has told yet what was written into their status.
    pub(crate) opened: &'a BTreeSet<i32>,
    /// What is wrong with the manifest.
    pub(crate) problems: &'a [Problem],
    pub(crate) default_user_quota: Option<&'a DefaultUserQuotaStatus>,
    pub(crate) now: Timestamp,
}

impl Reconcile for RocketMQCluster {
    async fn reconcile(&self, context: &Context) -> Result<Again, ReconcileError> {
        let (named, missing) = Box::pin(catalog::resolve(self, context)).await?;
        let named = restore::recorded(config_files::merged(&named), context);
        let (cluster, controllers) = with_controllers(&named, context);
        let parts = Parts {
            context,
            cluster: &cluster,
        };
        let mut problems = problems(&named, context);
        problems.extend(missing);
        problems.extend(Box::pin(default_retention::problem(parts)).await);
        problems.extend(Box::pin(archive_change::problem(parts)).await);
        // Boxed, like the calls below, to keep the future of a reconcile small.
        let mut desired = Box::new(desired(parts));
        desired.controllers.target = controllers;
        desired.faulty = !problems.is_empty();
        if desired.deletion_blocked && finalize::release_with_namespace(context, self).await? {
            context.forget(self);
            return Ok(None);
        }
        let Some(security) = Box::pin(security::reconcile(parts, &desired)).await? else {
            return Ok(context.succeeded(self, Some(BUSY)));
        };
        let mut observed = Box::new(Box::pin(observe::look(parts)).await);
        observed.security = security;
        observed.archive = Box::pin(observe::archive::look(parts, &observed)).await;
        observed.migration = Box::pin(observe::migration::look(parts, &observed)).await;
        plan::finish_removals(&observed, &mut desired);
        backlog::steady(parts, &mut observed);
        Box::pin(state_format::update(parts, &observed, &mut desired)).await;
        let now = SystemClock.now();
        let mut plan = plan::plan(&observed, &desired, now);
        let hands = Hands {
            parts,
            desired: &desired,
            observed: &observed,
        };
        Box::pin(roster::align(&hands)).await;
        Box::pin(manifest::store(&hands)).await;
        let default_user_quota = Box::pin(default_quota::align(&hands)).await;
        let (failures, opened) = Box::pin(carry_out(&hands, &plan)).await;
        if ends(&plan, &failures) {
            context.forget(self);
            return Ok(None);
        }
        let refused = !failures.is_empty();
        plan.waits.splice(0..0, failures.iter().filter_map(told_of));
        let api = failures
            .into_iter()
            .filter_map(|(step, error)| match error {
                // Steps that went on need their next look sooner than the backoff of an error brings it.
                StepError::Reconcile(error) if step.holds_up_others() => Some(error),
                _ => None,
            });
        // What is to be tried again at once does not wait for the backoff of another part.
        let api = api.min_by_key(|error| error.class() != Class::Conflict);
        let pass = Pass {
            desired: &desired,
            observed: &observed,
            plan: &plan,
            opened: &opened,
            problems: &problems,
            default_user_quota: default_user_quota.as_ref(),
            now,
        };
        Box::pin(report::write(parts, &pass)).await?;
        if !desired.paused && !desired.is_let_go() {
            Box::pin(scratch_volumes::annotate(parts)).await;
        }
        if let Some(error) = api {
            return Err(error);
        }
        if refused {
            return Ok(Some(context.refused(self)));
        }
        let quiet_millis = desired.scale_in.quiet_millis;
        Ok(context.succeeded(self, Some(again(&plan, &observed, now, quiet_millis))))
    }
}

/// Whether the object itself was let go.
fn ends(plan: &Plan, failures: &[(Step, StepError)]) -> bool {
    failures.is_empty() && plan.steps.contains(&Step::RemoveFinalizer)
}

/// What the status says of a step that was not taken. What may be different at the next try is not
/// told: the status would change with every one of them.
fn told_of((step, error): &(Step, StepError)) -> Option<Wait> {
    let passes = match error {
        StepError::Reconcile(error) => error.class() != Class::Permanent,
        StepError::NotThere(_) => true,
        StepError::Ask(_)
        | StepError::NotTaken { .. }
        | StepError::Controllers(_)
        | StepError::Switchover(_)
        | StepError::Users(_)
        | StepError::Retain(..)
        | StepError::Name(_) => false,
    };
    (!passes).then(|| Wait {
        component: step.component(),
        pod: None,
        kind: WaitKind::Failed,
        reason: error.to_string(),
        deadline: None,
    })
}

/// When to look again although nothing changed: there is always something that no watch tells of, such as
/// a catalog of images.
fn again(plan: &Plan, observed: &Observed, now: Timestamp, quiet_millis: i64) -> Duration {
    let drains = observed.groups.values().any(|group| {
        group.backlog.as_ref().is_some_and(|backlog| {
            backlog
                .known()
                .is_none_or(|left| left.waiting_for.is_some())
                || group.may_get_sends(now, quiet_millis)
        })
    });
    // Disruption budgets follow the labels, and no watch reports that a replica has caught up.
    let mut pods = observed.groups.values().flat_map(|group| &group.pods);
    let joins = pods.any(|pod| pod.labels.role.as_deref() == Some("joining"));
    let uploads = &observed.archive.uploads;
    let begins = uploads.is_on() && uploads.window().is_none();
    // Topics and users wait for the status to say that a group has taken over.
    let migrates = (observed.groups.values()).any(|it| it.follows() || it.is_cutting_over());
    let settled = plan.waits.is_empty()
        && !(joins || drains || begins || migrates || observed.has_silent_broker());
    let usual = match (plan.steps.is_empty(), settled) {
        (false, _) => BUSY,
        (true, false) => WAITING,
        (true, true) if uploads.is_on() => ARCHIVING,
        (true, true) => AT_REST,
    };
    let until = plan.wake_at.map(|at| {
        let millis = u64::try_from(at.since(now)).unwrap_or(0);
        // A little later than asked, so that the time has come for sure.
        Duration::from_millis(millis.saturating_add(100))
    });
    until.map_or(usual, |until| until.min(usual))
}

/// What the manifest asks for.
pub(crate) fn desired(parts: Parts<'_>) -> Desired {
    let keys = &parts.context.options.site.keys;
    let live = |class: Option<KeyClass>| class.map(|class| class == KeyClass::Live);
    let mut desired = Desired::of(
        parts.cluster,
        parts.build().names().name_server_addresses(),
        &|key| config_keys::broker(key, live(keys.broker(key))),
        &|key| config_keys::name_server(key, live(keys.name_server(key))),
        &keys.live_defaults(),
        &parts.build().live_replication(),
    );
    let status = parts.cluster.status.as_ref();
    if let Some(told) = status.and_then(|status| status.name_servers.as_ref()) {
        let mut defaults = keys.name_server_defaults();
        defaults.retain(|key, _| told.managed_keys.contains(key));
        desired.name_servers.managed_defaults = defaults;
    }
    desired.operator_version = Some(parts.context.options.version.clone());
    desired.unreadable_state = state_format::refusal(parts);
    desired
}

/// The manifest with the controllers that are there, and how many there shall be. Without a section they
/// stay as many as they are; those that are too many run until the others have let them go.
pub(crate) fn with_controllers<'a>(
    cluster: &'a RocketMQCluster,
    context: &Context,
) -> (Cow<'a, RocketMQCluster>, i32) {
    let set = Parts { context, cluster }.stateful_set(&Names::of(cluster).controller());
    let running = set.and_then(|set| set.spec.as_ref()?.replicas);
    // Stopped controllers have no pods; the status still knows how many there were.
    let told = cluster.status.as_ref().and_then(|s| s.controllers.as_ref());
    let running = running
        .filter(|running| *running > 0)
        .or(told.map(|controllers| controllers.desired))
        .unwrap_or_default();
    let wanted = match &cluster.spec.controller {
        None if running > 0 => running,
        _ => ha_keys::controllers(&cluster.spec),
    };
    let now = running.max(wanted);
    if now == ha_keys::controllers(&cluster.spec) {
        return (Cow::Borrowed(cluster), wanted);
    }
    let mut fixed = cluster.clone();
    fixed.spec.controller.get_or_insert_default().replicas = now;
    (Cow::Owned(fixed), wanted)
}

/// Takes the steps of a plan in their order; those that failed, and [`Pass::opened`].
async fn carry_out(hands: &Hands<'_>, plan: &Plan) -> (Vec<(Step, StepError)>, BTreeSet<i32>) {
    let mut failures: Vec<(Step, StepError)> = Vec::new();
    let (mut failed, mut opened) = (BTreeSet::new(), BTreeSet::new());
    let mut taken: Vec<Step> = Vec::new();
    for step in &plan.steps {
        let component = step.component();
        if failed.contains(&component) {
            continue;
        }
        let result = if step.needs_fresh_look() {
            with_fresh_look(hands, step, &taken, &mut opened).await
        } else {
            hands.take(step).await
        };
        match result {
            Ok(()) => {
                tracing::info!(cluster = key(hands.parts.cluster), %step, "step completed");
                report::step(hands.parts, step).await;
                taken.push(step.clone());
            }
            Err(error) => {
                tracing::warn!(cluster = key(hands.parts.cluster), %step, %error, "step failed");
                if step.holds_up_others() {
                    failed.insert(component);
                }
                failures.push((step.clone(), error));
            }
        }
    }
    (failures, opened)
}

/// Looks again right before a step that rests on what may have changed, and asks the guard once more.
async fn with_fresh_look(
    hands: &Hands<'_>,
    step: &Step,
    taken: &[Step],
    opened: &mut BTreeSet<i32>,
) -> Result<(), StepError> {
    let fresh = Box::pin(observe::look(hands.parts)).await;
    let about = hands.parts.cluster.object_ref(&());
    if let Err(refusal) = guard::check(&fresh, hands.desired, step, taken) {
        let note = refusal.to_string();
        let events = &hands.parts.context.events;
        events.tell(&about, EventReason::StepRefused, &note).await;
        return Err(StepError::NotThere(note));
    }
    if let Step::OpenGroup { group, .. } = step {
        opened.insert(*group);
    }
    let hands = Hands {
        observed: &fresh,
        ..*hands
    };
    hands.take(step).await
}

/// Everything that is wrong with the manifest: what its own rules say, and what the programs would
/// say of their keys.
pub(crate) fn problems(cluster: &RocketMQCluster, context: &Context) -> Vec<Problem> {
    let mut problems = config_files::validate(cluster);
    let keys = &context.options.site.keys;
    let spec = &cluster.spec;
    let build = Build {
        cluster,
        site: &context.options.site,
    };
    problems.extend(too_few_node_ports(build));
    problems.extend(layout::problem(Parts { context, cluster }));
    problems.extend(build.unmounted_folders());
    problems.extend(restore::problem(cluster));
    problems.extend(migration::problem(Parts { context, cluster }));
    let mut conflicts = security::problems(Parts { context, cluster });
    conflicts.retain(|conflict| !problems.contains(conflict));
    problems.extend(conflicts);
    let mut add = |field: Field, said: Result<(), String>| {
        let Err(says) = said else { return };
        let field = config_files::origin(spec, field);
        if !problems.iter().any(|problem| problem.field == field) {
            let reason = Reason::Program { says };
            problems.push(Problem { field, reason });
        }
    };
    for (key, value) in &spec.name_server.config {
        let field = Field::NameServerConfigKey(key.clone());
        add(field, keys.check_name_server(key, value));
    }
    for (key, value) in &spec.brokers.config {
        let field = Field::BrokerConfigKey(key.clone());
        add(field, keys.check_broker(key, value));
    }
    for (at, part) in spec.brokers.group_overrides.iter().enumerate() {
        for (key, value) in &part.config {
            let path = format!("brokers.groupOverrides[{at}].config.{key}");
            add(Field::Spec(path), keys.check_broker(key, value));
        }
    }
    problems
}

/// Every member of every group needs one of its own.
fn too_few_node_ports(build: Build<'_>) -> Option<Problem> {
    let (spec, members) = (&build.cluster.spec, build.members());
    let last = spec
        .listeners
        .first()?
        .port_of_member(spec.brokers.groups - 1, members - 1);
    let fits = last <= 32_767 && spec.brokers.groups <= ListenerSpec::MEMBER_PORTS_APART;
    (build.is_node_port() && members > 1 && !fits).then(|| Problem {
        field: Field::Spec("listeners[0].port".to_owned()),
        reason: Reason::Rule {
            says: "a member's NodePort is port + group + 100 × its ordinal, so there can be at \
                 most 100 groups and the highest port must not exceed 32767",
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Answer;
    use crate::plan::tests::unread;

    #[test]
    fn a_broker_that_gave_no_answer_is_asked_again_soon() {
        let mut observed = Observed::default();
        let brokers = &mut observed.groups.entry(0).or_default().brokers;
        brokers.insert(0, Answer::Unknown("no answer in time".to_owned()));
        let now = Timestamp::from_millis(1_000);
        assert_eq!(again(&Plan::default(), &observed, now, 0), WAITING);
    }

    #[test]
    fn a_cordoned_group_is_asked_again_soon_until_nothing_is_left() {
        for (remaining, wait) in [(1, WAITING), (0, AT_REST)] {
            let mut observed = Observed::default();
            observed.groups.entry(0).or_default().backlog = Some(Answer::Known(unread(remaining)));
            let now = Timestamp::from_millis(1_000);
            assert_eq!(again(&Plan::default(), &observed, now, 0), wait);
        }
    }

    #[test]
    fn a_plan_is_looked_at_again_when_it_asks_and_never_later_than_usual() {
        let now = Timestamp::from_millis(1_000);
        let (mut plan, observed) = (Plan::default(), Observed::default());
        assert_eq!(again(&plan, &observed, now, 0), AT_REST);
        plan.wake_at = Some(Timestamp::from_millis(2_000));
        assert_eq!(
            again(&plan, &observed, now, 0),
            Duration::from_millis(1_100)
        );
        plan.wake_at = Some(Timestamp::from_millis(0));
        assert_eq!(again(&plan, &observed, now, 0), Duration::from_millis(100));
        plan.wake_at = Some(Timestamp::from_millis(1_000_000));
        assert_eq!(again(&plan, &observed, now, 0), AT_REST);
    }
}
