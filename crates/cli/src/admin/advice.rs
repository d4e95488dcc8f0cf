//! What to do about an error, in one line after it.
//!
//! **Invariant:** every variant is looked at, so that a new kind of error needs a decision here.

use std::io::ErrorKind;

use rmq_admin::{
    AskError, ControllerError, FollowError, NameServerError, OffsetError, ReadError, SendError,
    TargetError,
};
use rmq_net::{CallError, SendError as FrameError};
use rmq_protocol::remoting::{request_code, response_code};

/// An error that may know what to do next.
pub(crate) trait Advice: std::fmt::Display {
    /// The error with its advice.
    fn advised(&self) -> String;
}

/// For `map_err`.
#[expect(
    clippy::needless_pass_by_value,
    reason = "map_err hands the error over"
)]
pub(crate) fn advise<E: Advice>(error: E) -> anyhow::Error {
    anyhow::anyhow!(error.advised())
}

fn with(error: &dyn std::fmt::Display, advice: &str) -> String {
    if advice.is_empty() {
        error.to_string()
    } else {
        format!("{error}; {advice}")
    }
}

impl Advice for NameServerError {
    fn advised(&self) -> String {
        match self {
            Self::NoneAnswers { addresses, causes } => {
                let advice = causes
                    .iter()
                    .find_map(tls_advice)
                    .unwrap_or("start one with `rocketmq up`, or pass its address with --namesrv");
                let causes: Vec<_> = causes.iter().map(ToString::to_string).collect();
                format!(
                    "no NameServer is reachable at {}: {advice} ({})",
                    addresses.join(", "),
                    causes.join("; ")
                )
            }
            // Whatever is asked of NameServers here, all of them know.
            Self::Refused(AskError::Refused {
                addr,
                request,
                code: response_code::REQUEST_CODE_NOT_SUPPORTED,
                ..
            }) => format!(
                "{addr} is not a NameServer and may be a broker or a proxy: it does not support \
                 request {request}; pass a NameServer's address with --namesrv"
            ),
            Self::Refused(error) => with(self, advice_for(error)),
            Self::NoSuchTopic { topic, .. } if rmq_types::light::is_light(topic.as_str()) => {
                with(self, "no broker has a light queue of this name")
            }
            Self::NoSuchTopic { topic, .. } => with(
                self,
                &format!(
                    "create it with `rocketmq admin topic create {topic}`, or see `rocketmq admin \
                     topic list`; if it existed before, its brokers may be down: see `rocketmq \
                     admin status`"
                ),
            ),
        }
    }
}

impl Advice for TargetError {
    fn advised(&self) -> String {
        match self {
            Self::NameServer(error) => error.advised(),
            Self::NoBroker { .. } => with(
                self,
                "start a broker that uses this NameServer (see `rocketmq broker --help`)",
            ),
            Self::SeveralClusters { .. } => with(self, "choose one with --cluster"),
            Self::NoSuchCluster { .. } | Self::NoSuchBroker { .. } => self.to_string(),
        }
    }
}

impl Advice for ControllerError {
    fn advised(&self) -> String {
        match self {
            Self::NoLeader { .. } => with(
                self,
                "a majority of the controllers must run and agree: `rocketmq admin controller` shows why they do not",
            ),
            Self::Leader(_) => self.to_string(),
        }
    }
}

impl Advice for AskError {
    fn advised(&self) -> String {
        with(self, advice_for(self))
    }
}

impl Advice for SendError {
    fn advised(&self) -> String {
        match self {
            Self::NameServer(error) => error.advised(),
            Self::Broker(AskError::NoMaster { .. }) => with(
                self,
                "an election takes a few seconds, so try again; if it lasts, see `rocketmq admin status`",
            ),
            Self::Broker(error) if error.is_unsent() && tls_advice(error).is_none() => with(
                self,
                "if the master has just failed, try again after its election; otherwise see `rocketmq admin status`, \
                 and check that it is running and reachable from this host",
            ),
            Self::Broker(error) => error.advised(),
            Self::NoQueue { topic, have, .. } if have.is_empty() => with(
                self,
                &format!(
                    "check its permission with `rocketmq admin topic route {topic}` and allow \
                     sends with `rocketmq admin topic alter {topic} --perm rw`"
                ),
            ),
            Self::NoQueue { topic, .. } => with(
                self,
                &format!("see `rocketmq admin topic route {topic}`, or choose another queue"),
            ),
            Self::NoHome { .. } => with(
                self,
                "try again when `rocketmq admin status` shows it back; in a topic with keep.order=true, only the \
                 message groups of that broker group have to wait",
            ),
            Self::Property { .. } | Self::PropertiesTooLong { .. } | Self::Unknown(_) => {
                self.to_string()
            }
        }
    }
}

impl Advice for ReadError {
    fn advised(&self) -> String {
        match self {
            Self::NameServer(error) => error.advised(),
            Self::Broker(error) => error.advised(),
            Self::Id { .. } => with(
                self,
                "use the ID that the broker assigned (`offsetId` in `rocketmq admin send -o \
                 json`); to search by a unique ID, use --unique-id",
            ),
            Self::SeveralBrokers { .. } => with(self, "choose one with --broker-group"),
            Self::NoQueue { .. } | Self::NoMessage { .. } => self.to_string(),
        }
    }
}

impl Advice for FollowError {
    fn advised(&self) -> String {
        match self {
            Self::NameServer(error) => error.advised(),
            Self::AllEnded { last: error, .. }
            | Self::Start(error)
            | Self::Commit { source: error, .. } => with(self, advice_for(error)),
            Self::NoQueue { topic, .. } => {
                with(self, &format!("see `rocketmq admin topic route {topic}`"))
            }
        }
    }
}

impl Advice for OffsetError {
    fn advised(&self) -> String {
        match self {
            Self::NameServer(error) => error.advised(),
            Self::QueueNeeded => with(self, "pass --broker-group and --queue"),
            Self::NotThere { .. } => self.to_string(),
        }
    }
}

/// For a server that is running, because it accepted the connection.
pub(crate) fn tls_advice(error: &AskError) -> Option<&'static str> {
    match error {
        AskError::NoAnswer(
            CallError::Closed { .. }
            | CallError::Send {
                source: FrameError::Closed,
                ..
            },
        ) => Some(
            "the server closed the connection; if it requires TLS, pass --tls or --tls-ca FILE, and otherwise see its log",
        ),
        AskError::NoAnswer(CallError::Connect { source, .. })
            if matches!(
                source.kind(),
                ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            Some("check that the --tls options match the server")
        }
        _ => None,
    }
}

/// What a broker's refusal asks for.
fn advice_for(error: &AskError) -> &'static str {
    let AskError::Refused {
        code,
        request,
        remark,
        ..
    } = error
    else {
        return match error {
            AskError::NoAnswer(_) => {
                tls_advice(error).unwrap_or("check that it is running and reachable from this host")
            }
            _ => "",
        };
    };
    match *code {
        response_code::SUBSCRIPTION_GROUP_NOT_EXIST => {
            "see `rocketmq admin group list`, or create it with `rocketmq admin group create`"
        }
        response_code::TOPIC_NOT_EXIST if *request != request_code::GET_ROUTEINFO_BY_TOPIC => {
            "the topic is not on this broker"
        }
        // The remark has the remedy, which for a limit on a count is not a lower rate.
        response_code::FLOW_CONTROL if remark.contains("has reached its quota") => {
            "see `rocketmq admin quota usage`"
        }
        response_code::SYSTEM_BUSY | response_code::FLOW_CONTROL
            if remark.ends_with("raise the limit") =>
        {
            "the metric rocketmq_state_bytes shows what each user holds"
        }
        response_code::SYSTEM_BUSY | response_code::FLOW_CONTROL => {
            "the broker is overloaded or a quota is exceeded; retry at a lower rate"
        }
        response_code::REQUEST_CODE_NOT_SUPPORTED => {
            "the server may not be a broker, or its version does not support this request"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: i32) -> AskError {
        AskError::Refused {
            addr: "127.0.0.1:10911".to_owned(),
            request: request_code::GET_ROUTEINFO_BY_TOPIC,
            code,
            remark: "why".to_owned(),
        }
    }

    #[test]
    fn a_name_server_that_accepts_the_connection_is_not_said_to_be_down() {
        let addr = || "127.0.0.1:9876".to_owned();
        let failed = |kind: ErrorKind| CallError::Connect {
            addr: addr(),
            source: kind.into(),
        };
        for (cause, is_running) in [
            (
                CallError::Closed {
                    addr: addr(),
                    code: 106,
                },
                true,
            ),
            (failed(ErrorKind::InvalidData), true),
            (failed(ErrorKind::ConnectionRefused), false),
        ] {
            let said = NameServerError::NoneAnswers {
                addresses: vec![addr()],
                causes: vec![cause.into()],
            }
            .advised();
            assert_eq!(
                (said.contains("--tls"), said.contains("start one")),
                (is_running, !is_running),
                "{said}"
            );
        }
    }

    #[test]
    fn a_refusal_that_names_a_quota_is_not_blamed_on_overload() {
        let code = response_code::FLOW_CONTROL;
        assert!(refused(code).advised().contains("overloaded"));
        let error = AskError::Refused {
            addr: "127.0.0.1:10911".to_owned(),
            request: request_code::UPDATE_AND_CREATE_TOPIC,
            code,
            remark: "the user app has reached its quota topics=1".to_owned(),
        };
        let said = error.advised();
        assert!(said.ends_with("`rocketmq admin quota usage`"), "{said}");
    }

    #[test]
    fn an_address_that_does_not_know_a_name_servers_requests_is_said_to_be_none() {
        let code = response_code::REQUEST_CODE_NOT_SUPPORTED;
        let said = NameServerError::Refused(refused(code)).advised();
        assert!(
            said.starts_with("127.0.0.1:10911 is not a NameServer"),
            "{said}"
        );
        assert!(said.contains("--namesrv"), "{said}");
        let said = refused(code).advised();
        assert!(said.ends_with("does not support this request"), "{said}");
        let said = NameServerError::Refused(refused(response_code::SYSTEM_ERROR)).advised();
        assert!(
            said.starts_with("NameServer 127.0.0.1:10911 rejected"),
            "{said}"
        );
    }
}
