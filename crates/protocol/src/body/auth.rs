//! Users and ACLs as they travel. `rmq-auth` validates and interprets them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::json_body;
use crate::json::{self, JsonError};

/// A user. In an update, an absent field keeps its value.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UserInfo {
    /// Only Java brokers return it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The second password during a rotation; by default the one that is replaced. Unknown to Java.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_password: Option<String>,
    /// When the second password stops working, in milliseconds. Unknown to Java.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_password_expires_at: Option<i64>,
    /// `enable` or `disable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_status: Option<String>,
    /// `Super` or `Normal`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_type: Option<String>,
    /// The access key.
    pub username: String,
}

impl fmt::Debug for UserInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserInfo")
            .field("username", &self.username)
            .field("user_type", &self.user_type)
            .field("user_status", &self.user_status)
            .finish_non_exhaustive()
    }
}

/// The permissions of one user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AclInfo {
    /// Its policies.
    pub policies: Vec<PolicyInfo>,
    /// `User:` and the name.
    pub subject: String,
}

/// A list of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PolicyInfo {
    /// Their order has no meaning.
    pub entries: Vec<PolicyEntryInfo>,
    /// `Custom`, which is assumed, or `Default`, which applies where no custom entry matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_type: Option<String>,
}

/// Allows or denies actions on a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PolicyEntryInfo {
    /// Such as `Pub` and `Sub`.
    pub actions: Vec<String>,
    /// `Allow` or `Deny`.
    pub decision: String,
    /// Such as `Topic:orders`, `Group:eu-*` or `*`.
    pub resource: String,
    /// Addresses and CIDR blocks; empty for any.
    pub source_ips: Vec<String>,
}

/// Response to `AUTHENTICATE`: who signed, and what that user may do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Grants {
    /// The user may do everything.
    pub is_super: bool,
    /// `None` if the request named the current version.
    pub policies: Option<Vec<PolicyInfo>>,
    /// The access key.
    pub username: String,
    /// A digest of the policies.
    pub version: String,
}

json_body!(UserInfo: REQUEST_ENTRIES_MAX, AclInfo: BATCH_ENTRIES_MAX, Grants);

macro_rules! json_list {
    ($($name:ident),+) => {$(
        impl $name {
            /// The body of a list response.
            #[must_use]
            pub fn list_to_json(list: &[Self]) -> Vec<u8> {
                json::to_vec(list)
            }

            /// Reads a list response. Java sends no body for an empty list.
            pub fn list_from_json(body: &[u8]) -> Result<Vec<Self>, JsonError> {
                if body.is_empty() {
                    return Ok(Vec::new());
                }
                json::from_slice(body)
            }
        }
    )+};
}
json_list!(UserInfo, AclInfo);
