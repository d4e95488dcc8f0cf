//! Listings that are read in pages, and tables that are read again only when they have changed.
//!
//! **Invariant:** a listing is whole or an error. Java's brokers respond with one page that has everything.

use std::{collections::BTreeMap, sync::Arc};

use rmq_protocol::{
    body::{SubscriptionGroupConfig, SubscriptionGroupWrapper, TopicConfig, TopicConfigWrapper},
    header::{FIRST_PAGE, NEXT_PAGE_FIELD, PAGE_FIELD, TABLE_VERSION_FIELD},
    json::JsonError,
    remoting::{Command, request_code, response_code},
};

use crate::{AdminClient, AskError, client::body};

/// Far more than a broker's limits allow.
const PAGES_MAX: usize = 20_000;

type Read<T> = fn(&[u8]) -> Result<T, JsonError>;

/// What a caller keeps of a broker's table of topics or groups. Clones share the rows.
#[derive(Clone, Debug, Default)]
pub struct Extract<T> {
    version: Option<String>,
    rows: Arc<Vec<T>>,
}

impl<T> Extract<T> {
    /// The rows, in the order of their names.
    #[must_use]
    pub fn rows(&self) -> &[T] {
        &self.rows
    }
}

impl AdminClient {
    /// Passes each page of a listing to `add`. Returns the version of the first, if it has one.
    pub(crate) async fn each_page<T>(
        &self,
        addr: &str,
        mut request: Command,
        read: Read<T>,
        mut add: impl FnMut(T),
    ) -> Result<Option<String>, AskError> {
        let mut version = None;
        request.ext.set(PAGE_FIELD, FIRST_PAGE);
        for _ in 0..PAGES_MAX {
            let response = Box::pin(self.ask(addr, request.clone())).await?;
            add(body(addr, request.code, &response, read)?);
            version = version.or_else(|| response.ext.get(TABLE_VERSION_FIELD).map(str::to_owned));
            let Some(next) = response.ext.get(NEXT_PAGE_FIELD) else {
                return Ok(version);
            };
            if request.ext.get(PAGE_FIELD) == Some(next) {
                break;
            }
            request.ext.set(PAGE_FIELD, next.to_owned());
            // A replica may reach the caller's version meanwhile, and would then leave out the rest.
            request.ext.remove(TABLE_VERSION_FIELD);
        }
        Err(AskError::Refused {
            addr: addr.to_owned(),
            request: request.code,
            code: response_code::SYSTEM_ERROR,
            remark: "its pages do not end".to_owned(),
        })
    }

    /// A whole listing: its first page, to which `join` has added the others.
    pub(crate) async fn fetch_pages<T: Default>(
        &self,
        addr: &str,
        request: Command,
        read: Read<T>,
        join: fn(&mut T, T),
    ) -> Result<T, AskError> {
        let mut all = None;
        let add = |page| match &mut all {
            Some(all) => join(all, page),
            None => all = Some(page),
        };
        self.each_page(addr, request, read, add).await?;
        Ok(all.unwrap_or_default())
    }

    /// Brings an extract of the topics at `addr` up to date (code 21). `pick` must be the same each time.
    pub async fn refresh_topics<T>(
        &self,
        addr: &str,
        extract: &mut Extract<T>,
        pick: impl Fn(String, TopicConfig) -> Option<T>,
    ) -> Result<(), AskError> {
        let code = request_code::GET_ALL_TOPIC_CONFIG;
        self.refresh(addr, code, read_topics, extract, pick).await
    }

    /// The same for consumer groups (code 201).
    pub async fn refresh_groups<T>(
        &self,
        addr: &str,
        extract: &mut Extract<T>,
        pick: impl Fn(String, SubscriptionGroupConfig) -> Option<T>,
    ) -> Result<(), AskError> {
        let code = request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG;
        self.refresh(addr, code, read_groups, extract, pick).await
    }

    async fn refresh<V, T>(
        &self,
        addr: &str,
        code: i32,
        read: Read<BTreeMap<String, V>>,
        extract: &mut Extract<T>,
        pick: impl Fn(String, V) -> Option<T>,
    ) -> Result<(), AskError> {
        let mut request = Command::request(code);
        if let Some(known) = &extract.version {
            request.ext.set(TABLE_VERSION_FIELD, known.clone());
        }
        let mut rows = Vec::new();
        let add = |page: BTreeMap<String, V>| {
            rows.extend(page.into_iter().filter_map(|(name, row)| pick(name, row)));
        };
        let version = self.each_page(addr, request, read, add).await?;
        if version.is_none() || version != extract.version {
            rows.shrink_to_fit();
            *extract = Extract {
                version,
                rows: Arc::new(rows),
            };
        }
        Ok(())
    }
}

pub(crate) fn read_topics(body: &[u8]) -> Result<BTreeMap<String, TopicConfig>, JsonError> {
    Ok(TopicConfigWrapper::from_json(body)?.topic_config_table)
}

pub(crate) fn read_groups(body: &[u8]) -> Result<crate::Groups, JsonError> {
    Ok(SubscriptionGroupWrapper::from_json(body)?.subscription_group_table)
}
