//! Questions that a consumer answers, passed on over its own connection: running info (307),
//! consuming one message now (309), its offsets (223, asked with 221).
//!
//! **Invariant:** the question goes to the client that was named and to no other, and its answer
//! comes back as it is.

use std::{sync::Arc, time::Duration};

use rmq_auth::Actions;
use rmq_net::CallError;
use rmq_protocol::{
    body::ConsumerStatusBody,
    header::{
        ACTING_USER, ConsumeDirectly, GetConsumerRunningInfo, GetConsumerStatus, RELAYED_FOR,
    },
    message::OffsetId,
    remoting::{Command, request_code, response_code},
};
use rmq_store::RecordSlice;

use super::sessions::not_online;
use crate::shared::{
    Answer, Call, Channel, Failure, Shared,
    access::READ,
    namespace,
    session::{Member, Sessions},
    success,
};

/// How long one client may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long one client may take to tell its offsets.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Code 307.
pub(crate) fn running_info(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: GetConsumerRunningInfo<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let request = passed_on(call);
    let member = member_of(&shared.sessions, &header.consumer_group, &header.client_id)?;
    ask(shared, &header.consumer_group, &member, request)
}

/// Code 309.
pub(crate) fn consume_directly(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: ConsumeDirectly<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let group = header.consumer_group.as_ref();
    let missing = |field: &str| Failure::system(format!("the custom field <{field}> is null"));
    let client_id = header
        .client_id
        .as_deref()
        .ok_or_else(|| missing("clientId"))?;
    let id = header.msg_id.as_deref().ok_or_else(|| missing("msgId"))?;
    let record = record_of(shared, id)?;
    shared.authorize(call, |on| on.retained_record(&record, READ))?;
    let member = member_of(&shared.sessions, group, client_id)?;
    shared.authorize_receiver(call, &member.channel, |on| {
        on.retained_record(&record, Actions::SUB)
    })?;
    let mut request = passed_on(call).with_body(record.to_vec());
    request
        .ext
        .set("brokerName", shared.identity.name.to_string());
    if let Some(topic) = &mut header.topic {
        namespace::topic(shared, call, topic);
        if let Some(config) = shared.tables.topics().get(topic) {
            request
                .ext
                .set("topicSysFlag", config.topic_sys_flag.to_string());
        }
    }
    if let Some(config) = shared.tables.groups().get(group) {
        request
            .ext
            .set("groupSysFlag", config.group_sys_flag.to_string());
    }
    ask(shared, group, &member, request)
}

/// The record that an offset id names.
fn record_of(shared: &Shared, id: &str) -> Result<RecordSlice, Failure> {
    let id = OffsetId::parse(id).map_err(|error| {
        Failure::parameter(format!(
            "the custom field <msgId> is not an offset message id: {error}"
        ))
    })?;
    super::query::record_at(shared, id.offset)
}

/// The same request with a number of its own.
fn passed_on(call: &Call<'_>) -> Command {
    let mut request = Command::request(call.header.code);
    request.ext = call.header.ext.clone().into_owned();
    // A signature does not cover the request code, so the consumer could reuse it for other requests.
    request.ext.remove(rmq_auth::SIGNATURE);
    for field in [
        rmq_auth::ACCESS_KEY,
        "SecurityToken",
        ACTING_USER,
        RELAYED_FOR,
    ] {
        request.ext.remove(field);
    }
    request
}

fn member_of(
    sessions: &Sessions,
    group: &str,
    client_id: &str,
) -> Result<Member<Channel>, Failure> {
    let member = sessions.consumers().member(group, client_id);
    member.ok_or_else(|| {
        Failure::new(
            response_code::CONSUMER_NOT_ONLINE,
            format!("The Consumer <{group}> <{client_id}> not online"),
        )
    })
}

fn ask(shared: &Shared, group: &str, member: &Member<Channel>, request: Command) -> Answer {
    let client_id = &member.client_id;
    let answer = wait(shared, member, request, ANSWER_TIMEOUT);
    answer.map_err(|error| {
        let code = match error {
            CallError::Timeout { .. } | CallError::StillSilent { .. } => {
                response_code::CONSUME_MSG_TIMEOUT
            }
            CallError::Connect { .. }
            | CallError::ConnectTimeout { .. }
            | CallError::Closed { .. }
            | CallError::Send { .. }
            | CallError::TooManyPending { .. } => response_code::SYSTEM_ERROR,
        };
        Failure::new(code, format!("consumer <{group}> <{client_id}>: {error}"))
    })
}

fn wait(
    shared: &Shared,
    member: &Member<Channel>,
    mut request: Command,
    limit: Duration,
) -> Result<Command, CallError> {
    // A client with a namespace knows its groups and topics by their bare names.
    if let Some(own) = shared.sessions.namespace_of(&member.channel) {
        for field in ["consumerGroup", "group", "topic"] {
            if let Some(name) = request.ext.get(field) {
                let name = namespace::shown(Some(&own), name);
                request.ext.set(field, name);
            }
        }
        request.body = namespace::record(Some(&own), &request.body)
            .into_owned()
            .into();
    }
    shared.process.block_on(member.channel.call(request, limit))
}

/// Code 223: each member, or the one named, tells its offsets; those that do not answer are left out.
pub(crate) fn consumer_status(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: GetConsumerStatus<'_> = call.decode()?;
    namespace::topic(shared, call, &mut header.topic);
    namespace::group(shared, call, &mut header.group);
    let group = header.group.as_ref();
    let view = shared
        .sessions
        .consumers()
        .view(group)
        .ok_or_else(|| not_online(group))?;
    let wanted = header
        .client_addr
        .as_deref()
        .map(str::trim)
        .filter(|id| !id.is_empty());
    let members = view.members.iter();
    let mut body = ConsumerStatusBody::default();
    for member in members.filter(|member| wanted.is_none_or(|id| id == member.client_id)) {
        let request = Command::request(request_code::GET_CONSUMER_STATUS_FROM_CLIENT)
            .with_ext("topic", header.topic.to_string())
            .with_ext("group", group);
        match wait(shared, member, request, STATUS_TIMEOUT) {
            Ok(answer) if answer.code == response_code::SUCCESS => {
                let status = ConsumerStatusBody::from_json(&answer.body)?;
                body.consumer_table
                    .insert(member.client_id.clone(), status.message_queue_table);
            }
            Ok(answer) => {
                tracing::warn!(
                    group,
                    client = member.client_id,
                    code = answer.code,
                    "cannot get the consumer status from a client"
                );
            }
            Err(error) => {
                tracing::warn!(
                    group, client = member.client_id, %error,
                    "cannot get the consumer status from a client"
                );
            }
        }
    }
    Ok(success().with_body(body.to_json()))
}
