//! Gives every master the default quota of users.
//!
//! **Invariant:** the status has an entry from the first attempt until every group has dropped the quota again.
//! Without the field and the entry, no broker is asked.

use crate::execute::Hands;
use crate::live::masters::on_every_master;
use crate::model::held;
use crate::resources::quota::QuotaWish;
use rmq_operator_api::DefaultUserQuotaStatus;

/// Returns what the status should say.
pub(super) async fn align(hands: &Hands<'_>) -> Option<DefaultUserQuotaStatus> {
    let Hands {
        parts,
        desired,
        observed,
    } = *hands;
    let status = parts.cluster.status.as_ref();
    let before = status.and_then(|status| status.default_user_quota.as_ref());
    let rests = desired.paused || desired.hibernated || desired.is_let_go();
    if rests || held(observed, desired).is_some() {
        return before.cloned();
    }
    let quota = parts.cluster.spec.default_user_quota.as_deref();
    let wish = match QuotaWish::of_default(quota, before.is_some()) {
        Ok(wish) => wish?,
        Err(why) => {
            return Some(DefaultUserQuotaStatus {
                summary: format!("0/{}", desired.groups.len()),
                message: Some(why),
            });
        }
    };
    let (wish, admin, tables) = (&wish, &hands.admin(), &parts.context.quota_tables);
    let apply = |master: String| async move { wish.apply(admin, &master, tables).await.map(drop) };
    let outcome = on_every_master(parts, apply).await;
    let (is_done, _, why) = outcome.verdict();
    (quota.is_some() || !is_done).then(|| DefaultUserQuotaStatus {
        summary: outcome.summary(),
        message: (!is_done).then(|| why.chars().take(1024).collect()),
    })
}
