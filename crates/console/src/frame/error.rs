//! Why a request failed.

use std::fmt::Display;

use axum::http::StatusCode;
use rmq_admin::{Answers, AskError, Cause, Gap, NameServerError, ReadError, TargetError};
use rmq_protocol::remoting::response_code;
use serde::Serialize;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    Invalid,
    LoginRequired,
    Forbidden,
    NotFound,
    TooLarge,
    TooManyRequests,
    Internal,
    Unavailable,
}

#[derive(Clone, Debug, Serialize, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    pub(crate) kind: Kind,
    message: String,
}

impl Error {
    pub(crate) fn new(kind: Kind, message: impl Display) -> Self {
        Self {
            kind,
            message: message.to_string(),
        }
    }

    pub(crate) fn invalid(message: impl Display) -> Self {
        Self::new(Kind::Invalid, message)
    }

    pub(crate) fn not_found(message: impl Display) -> Self {
        Self::new(Kind::NotFound, message)
    }

    pub(crate) fn forbidden(message: impl Display) -> Self {
        Self::new(Kind::Forbidden, message)
    }

    pub(crate) fn unavailable(message: impl Display) -> Self {
        Self::new(Kind::Unavailable, message)
    }

    pub(crate) fn internal(message: impl Display) -> Self {
        Self::new(Kind::Internal, message)
    }

    /// Fails if no broker responded, since an empty page would then mislead.
    pub(crate) fn unless_any<T>(answers: &Answers<T>) -> Result<()> {
        // A denial would remain after an outage has ended, so it is the more useful reason.
        match answers
            .failures()
            .min_by_key(|(_, error)| !error.is_denial())
        {
            Some((_, error)) if answers.successes().next().is_none() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// A denial or else an outage, as `cause` says.
    pub(crate) fn caused_by(cause: &Cause, message: impl Display) -> Self {
        if cause.is_denial() {
            Self::forbidden(message)
        } else {
            Self::unavailable(message)
        }
    }

    /// For an empty result: fails if a broker denied the request, which would otherwise look like an outage.
    pub(crate) fn unless_permitted(gaps: &[Gap]) -> Result<()> {
        match gaps.iter().find(|gap| gap.reason.is_denial()) {
            Some(gap) => Err(Self::forbidden(&gap.reason)),
            None => Ok(()),
        }
    }

    pub(super) fn status(&self) -> StatusCode {
        match self.kind {
            Kind::Invalid => StatusCode::BAD_REQUEST,
            Kind::LoginRequired => StatusCode::UNAUTHORIZED,
            Kind::Forbidden => StatusCode::FORBIDDEN,
            Kind::NotFound => StatusCode::NOT_FOUND,
            Kind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Kind::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
            Kind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Kind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl From<&AskError> for Error {
    fn from(error: &AskError) -> Self {
        match error.code() {
            Some(response_code::NO_PERMISSION) => Self::forbidden(error),
            Some(response_code::TOPIC_NOT_EXIST | response_code::SUBSCRIPTION_GROUP_NOT_EXIST) => {
                Self::not_found(error)
            }
            Some(response_code::INVALID_PARAMETER) => Self::invalid(error),
            _ => Self::unavailable(error),
        }
    }
}

impl From<AskError> for Error {
    fn from(error: AskError) -> Self {
        Self::from(&error)
    }
}

impl From<NameServerError> for Error {
    fn from(error: NameServerError) -> Self {
        match error {
            NameServerError::Refused(error) => error.into(),
            NameServerError::NoSuchTopic { .. } => Self::not_found(error),
            NameServerError::NoneAnswers { .. } => Self::unavailable(error),
        }
    }
}

impl From<TargetError> for Error {
    fn from(error: TargetError) -> Self {
        match error {
            TargetError::NameServer(error) => error.into(),
            TargetError::NoSuchBroker { .. } => Self::not_found(error),
            TargetError::SeveralClusters { .. } => {
                Self::unavailable(format!("{error}; start the console with --cluster"))
            }
            _ => Self::unavailable(error),
        }
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NameServer(error) => error.into(),
            ReadError::Broker(error) => error.into(),
            ReadError::NoMessage { .. } | ReadError::NoQueue { .. } => Self::not_found(error),
            ReadError::Id { .. } | ReadError::SeveralBrokers { .. } => Self::invalid(error),
        }
    }
}
