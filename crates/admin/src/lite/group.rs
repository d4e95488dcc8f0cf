//! A group of lite consumers: where it lags most, what one client subscribes to, and its offset in one lite topic.
//!
//! **Invariant:** a broker that lacks the group or its parent reports `None`, which is no failure: a parent may be on
//! some broker groups only. A group's name from a user is looked up first, because a Java broker creates a group whose
//! lite topics are asked for.

use std::cmp::Reverse;

use rmq_protocol::{
    body::{LiteClientInfo, LiteGroupInfo, LiteLag},
    header::{GetLiteClientInfo, GetLiteGroupInfo, ResetOffset, SearchOffset},
    remoting::{request_code, response_code},
};
use rmq_types::{GroupName, light};
use serde::Serialize;

use super::{LiteName, OnBroker, known_time};
use crate::{
    AdminClient, Answers, AskError, ResetTo, Scope, TargetError, client::request, offset::wire,
};

/// A group's lag over all brokers that responded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteLags {
    /// The parent topic.
    pub parent: String,
    /// Unconsumed messages in all lite topics.
    pub lag: i64,
    /// When the oldest of them was stored, in milliseconds.
    pub oldest_unconsumed_at: Option<i64>,
    /// The lite topics that lag most, worst first.
    pub lite_topics: Vec<LaggingLiteTopic>,
}

/// A group's lag in one lite topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LaggingLiteTopic {
    /// The lite topic.
    pub lite_topic: String,
    /// The broker group that holds it.
    pub broker: String,
    /// Unconsumed messages.
    pub lag: i64,
    /// When the oldest of them was stored, in milliseconds.
    pub oldest_unconsumed_at: Option<i64>,
}

impl LiteLags {
    /// Merges the responses of [`AdminClient::lite_lags`], and keeps the `top` lite topics with the most messages
    /// or, `by_age`, with the oldest. `None` if no broker has the group.
    #[must_use]
    pub fn of(answers: &Answers<Option<LiteGroupInfo>>, top: u16, by_age: bool) -> Option<Self> {
        let reports = answers.successes();
        let reports = reports.filter_map(|(target, info)| Some((target.label(), info.as_ref()?)));
        Self::merge(reports, top, by_age)
    }

    fn merge<'a>(
        reports: impl Iterator<Item = (&'a str, &'a LiteGroupInfo)>,
        top: u16,
        by_age: bool,
    ) -> Option<Self> {
        let mut merged: Option<Self> = None;
        for (broker, info) in reports {
            let all = merged.get_or_insert_default();
            all.parent.clone_from(&info.parent_topic);
            all.lag = all.lag.saturating_add(info.total_lag_count.max(0));
            let times = [
                all.oldest_unconsumed_at,
                known_time(info.earliest_unconsumed_timestamp),
            ];
            all.oldest_unconsumed_at = times.into_iter().flatten().min();
            let worst = if by_age {
                &info.lag_timestamp_top_k
            } else {
                &info.lag_count_top_k
            };
            all.lite_topics
                .extend(worst.iter().map(|it: &LiteLag| LaggingLiteTopic {
                    lite_topic: it.lite_topic.clone(),
                    broker: broker.to_owned(),
                    lag: it.lag_count,
                    oldest_unconsumed_at: known_time(it.earliest_unconsumed_timestamp),
                }));
        }
        let mut all = merged?;
        all.lite_topics.sort_by_key(|it| {
            let age = it.oldest_unconsumed_at.unwrap_or(i64::MAX);
            (by_age.then_some(age), Reverse(it.lag), age)
        });
        all.lite_topics.truncate(top.into());
        Some(all)
    }
}

/// A client's subscriptions on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteClient {
    /// The parent topic.
    pub parent: String,
    /// How many lite topics it subscribes to.
    pub subscriptions: i32,
    /// As many of them as were asked for.
    pub lite_topics: Vec<String>,
    /// When it last asked for messages, in milliseconds.
    pub last_poll_at: Option<i64>,
}

/// How a reset moves a group in a lite topic on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteMove {
    /// The parent topic.
    pub parent: String,
    /// The offset that the group consumes next.
    pub from: i64,
    /// That offset after the reset, within the bounds of the lite topic.
    pub to: i64,
}

/// Why a lite topic cannot be reset to an offset.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LiteOffsetError {
    /// Each broker numbers its messages of a lite topic by itself.
    #[error(
        "the lite topic has messages on several brokers, whose offsets differ; choose one broker, or reset to a time"
    )]
    SeveralBrokers,
    /// It has no such offset.
    #[error("the offset is outside the lite topic; the nearest valid offset is {0}")]
    Outside(i64),
}

impl LiteMove {
    /// Fails unless the moves of a preview lead exactly where `to` says.
    pub fn check(moves: &[OnBroker<Self>], to: ResetTo) -> Result<(), LiteOffsetError> {
        match (to, moves) {
            (ResetTo::Offset(_), [_, _, ..]) => Err(LiteOffsetError::SeveralBrokers),
            (ResetTo::Offset(offset), [one]) if one.report.to != wire(offset) => {
                Err(LiteOffsetError::Outside(one.report.to))
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn committed(info: &LiteGroupInfo) -> Option<i64> {
    let offsets = info.lite_topic_offset_wrapper.as_ref()?;
    Some(offsets.consumer_offset).filter(|offset| *offset >= 0)
}

fn unless_absent<T>(outcome: Result<T, AskError>) -> Result<Option<T>, AskError> {
    use response_code::{SUBSCRIPTION_GROUP_NOT_EXIST, TOPIC_NOT_EXIST};
    match outcome {
        Err(error)
            if matches!(
                error.code(),
                Some(SUBSCRIPTION_GROUP_NOT_EXIST | TOPIC_NOT_EXIST)
            ) =>
        {
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

impl AdminClient {
    /// A group's lag and its `top` worst lite topics on each master of `scope` (code 200078).
    pub async fn lite_lags(
        &self,
        group: &GroupName,
        top: u16,
        scope: &Scope,
    ) -> Result<Answers<Option<LiteGroupInfo>>, TargetError> {
        let work = |addr: String| async move {
            if !self.has_group_at(&addr, group).await? {
                return Ok(None);
            }
            self.lite_group_info(&addr, group.as_str(), None, top).await
        };
        self.ask_scope(scope, work).await
    }

    pub(super) async fn lite_group_info(
        &self,
        addr: &str,
        group: &str,
        lite: Option<&str>,
        top: u16,
    ) -> Result<Option<LiteGroupInfo>, AskError> {
        let header = GetLiteGroupInfo {
            group: group.into(),
            lite_topic: lite.map(Into::into),
            top_k: top.into(),
        };
        let request = request(request_code::GET_LITE_GROUP_INFO, &header);
        unless_absent(self.fetch(addr, request, LiteGroupInfo::from_json).await)
    }

    /// The parent to which a group is bound on the first master that has it, by the responses of
    /// [`AdminClient::has_group`]; `None` also if that master does not say.
    pub async fn lite_parent_among(
        &self,
        group: &GroupName,
        masters: &Answers<bool>,
    ) -> Option<String> {
        let (master, _) = masters.successes().find(|(_, has_group)| **has_group)?;
        let addr = master.addr.as_deref()?;
        self.lite_parent_of(addr, group).await.ok()?
    }

    /// The parent to which a group is bound on the master at `addr`; `None` if it is not bound. Unlike the table of
    /// groups, this needs permissions on this group only. The caller knows that the group exists there.
    pub async fn lite_parent_of(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<Option<String>, AskError> {
        // Naming any lite topic spares the broker a scan of all of them.
        match self
            .lite_group_info(addr, group.as_str(), Some("_"), 1)
            .await
        {
            Err(error) if error.code() == Some(response_code::INVALID_PARAMETER) => Ok(None),
            info => Ok(info?.map(|info| info.parent_topic)),
        }
    }

    /// At most `max` subscriptions of a client on each master of `scope`; `None` where the client is unknown (codes
    /// 200078 and 200077).
    pub async fn lite_client(
        &self,
        group: &GroupName,
        client_id: &str,
        max: u16,
        scope: &Scope,
    ) -> Result<Answers<Option<LiteClient>>, TargetError> {
        let work = |addr: String| async move {
            if !self.has_group_at(&addr, group).await? {
                return Ok(None);
            }
            let Some(parent) = self.lite_parent_of(&addr, group).await? else {
                return Ok(None);
            };
            let header = GetLiteClientInfo {
                parent_topic: parent.as_str().into(),
                group: group.as_str().into(),
                client_id: client_id.into(),
                max_count: max.into(),
            };
            let request = request(request_code::GET_LITE_CLIENT_INFO, &header);
            let info = unless_absent(self.fetch(&addr, request, LiteClientInfo::from_json).await)?;
            let short = |name: &String| {
                light::split(name)
                    .map_or(name.as_str(), |it| it.1)
                    .to_owned()
            };
            Ok(info
                .filter(|it| it.lite_topic_count >= 0)
                .map(|info| LiteClient {
                    parent,
                    subscriptions: info.lite_topic_count,
                    lite_topics: info.lite_topic_set.iter().map(short).collect(),
                    last_poll_at: known_time(info.last_access_time),
                }))
        };
        self.ask_scope(scope, work).await
    }

    /// How a reset would move a group in one lite topic on each master of `scope`; `None` where the lite topic does
    /// not exist.
    pub async fn preview_lite_reset(
        &self,
        group: &GroupName,
        lite: &LiteName,
        to: ResetTo,
        scope: &Scope,
    ) -> Result<Answers<Option<LiteMove>>, TargetError> {
        let work = |addr: String| async move { self.lite_move_at(&addr, group, lite, to).await };
        self.ask_scope(scope, work).await
    }

    /// Makes that reset (code 222).
    pub async fn reset_lite_offset(
        &self,
        group: &GroupName,
        lite: &LiteName,
        to: ResetTo,
        scope: &Scope,
    ) -> Result<Answers<Option<LiteMove>>, TargetError> {
        let work = |addr: String| async move {
            let Some(moved) = self.lite_move_at(&addr, group, lite, to).await? else {
                return Ok(None);
            };
            let header = ResetOffset {
                group: group.as_str().into(),
                topic: light::lite_queue(&moved.parent, lite.as_str()).into(),
                queue_id: 0,
                offset: Some(moved.to),
                timestamp: 0,
                is_force: true,
            };
            let reset = request(request_code::INVOKE_BROKER_TO_RESET_OFFSET, &header);
            self.tell(&addr, reset).await?;
            Ok(Some(moved))
        };
        self.ask_scope(scope, work).await
    }

    async fn lite_move_at(
        &self,
        addr: &str,
        group: &GroupName,
        lite: &LiteName,
        to: ResetTo,
    ) -> Result<Option<LiteMove>, AskError> {
        if !self.has_group_at(addr, group).await? {
            return Ok(None);
        }
        let info = self.lite_group_info(addr, group.as_str(), Some(lite.as_str()), 1);
        let Some(info) = info.await? else {
            return Ok(None);
        };
        let topic = unless_absent(self.lite_topic_info(addr, &info.parent_topic, lite).await)?;
        let Some(bounds) = topic
            .map(|it| it.topic_offset)
            .filter(|it| it.max_offset > 0)
        else {
            return Ok(None);
        };
        let wanted = match to {
            ResetTo::First => bounds.min_offset,
            ResetTo::Last => bounds.max_offset,
            ResetTo::Offset(offset) => wire(offset),
            ResetTo::BeforeEnd(count) => {
                ResetTo::before_end(count, bounds.min_offset, bounds.max_offset)
            }
            ResetTo::Timestamp(time) => {
                let header = SearchOffset {
                    topic: info.parent_topic.as_str().into(),
                    lite_topic: Some(lite.as_str().into()),
                    queue_id: 0,
                    timestamp: time.millis(),
                    boundary_type: None,
                };
                let search = request(request_code::SEARCH_OFFSET_BY_TIMESTAMP, &header);
                wire(self.ask_offset(addr, search).await?)
            }
        };
        let within = |offset: i64| offset.max(bounds.min_offset).min(bounds.max_offset);
        Ok(Some(LiteMove {
            from: within(committed(&info).unwrap_or(0)),
            to: within(wanted),
            parent: info.parent_topic,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(total: i64, lags: &[(&str, i64, i64)]) -> LiteGroupInfo {
        let lag = |(name, count, at): &(&str, i64, i64)| LiteLag {
            lite_topic: (*name).to_owned(),
            lag_count: *count,
            earliest_unconsumed_timestamp: *at,
        };
        LiteGroupInfo {
            total_lag_count: total,
            earliest_unconsumed_timestamp: lags.iter().map(|it| it.2).min().unwrap_or(-1),
            lag_count_top_k: lags.iter().map(lag).collect(),
            lag_timestamp_top_k: lags.iter().map(lag).collect(),
            ..LiteGroupInfo::default()
        }
    }

    #[test]
    fn the_worst_lite_topics_of_all_brokers_are_ranked_together_and_the_total_covers_the_rest() {
        let infos = [
            info(100, &[("a", 9, 500), ("b", 2, 100)]),
            info(0, &[]),
            info(50, &[("c", 7, 300)]),
        ];
        for (by_age, wanted) in [(false, ["a", "c"]), (true, ["b", "c"])] {
            let all = LiteLags::merge(infos.iter().map(|it| ("x", it)), 2, by_age).unwrap();
            let names: Vec<_> = all.lite_topics.iter().map(|it| &it.lite_topic).collect();
            assert_eq!(names, wanted);
            assert_eq!((all.lag, all.oldest_unconsumed_at), (150, Some(100)));
        }
        assert_eq!(LiteLags::merge(std::iter::empty(), 2, false), None);
    }
}
