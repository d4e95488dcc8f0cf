//! Finds a message by its offset ID, together with the broker group that holds it.
//!
//! **Invariant:** only registered brokers are asked, whatever address the ID contains.

use rmq_protocol::{header::ViewMessage, message::OffsetId, remoting::request_code};

use super::{Found, Gap, SearchError, SearchPage};
use crate::{
    AdminClient, AskError, Message, Target,
    answers::ask_all,
    client::{accepted, request},
};

impl AdminClient {
    /// Looks up an offset message ID. `None` if the text does not have that form.
    pub async fn find_by_id(&self, id: &str) -> Result<Option<SearchPage>, SearchError> {
        let Ok(id) = OffsetId::parse(id.trim()) else {
            return Ok(None);
        };
        let (_, cluster) = self.expected_brokers().await?;
        let (host, offset) = (id.host.to_string(), id.offset);
        let (named, others): (Vec<_>, Vec<_>) = cluster
            .broker_addr_table
            .into_values()
            .partition(|group| group.broker_addrs.values().any(|addr| *addr == host));
        let mut page = SearchPage::default();
        // The member that stored the message may be gone, or registered under another address.
        for groups in [named, others] {
            let mut targets = Vec::new();
            for group in &groups {
                let addr = group.broker_addrs.values().next().cloned();
                targets.push(Target {
                    addr,
                    ..Target::master(group)
                });
            }
            let answers = ask_all(targets, |addr| async move {
                self.message_in_log(&addr, offset).await
            });
            for answer in answers.await {
                let broker = answer.target.label();
                match answer.outcome {
                    Ok(Some(message)) if message.store_host == id.host => {
                        page.coverage.scanned += 1;
                        page.found.push(Found::new(broker, message));
                    }
                    Ok(_) => {}
                    Err(error) => page.coverage.gaps.push(Gap::new(broker, &error)),
                }
            }
            if !page.found.is_empty() {
                page.coverage.gaps.clear();
                break;
            }
        }
        Ok(Some(page))
    }

    /// The message that starts at an offset of a broker's commit log, if there is one.
    pub(crate) async fn message_in_log(
        &self,
        addr: &str,
        offset: i64,
    ) -> Result<Option<Message>, AskError> {
        let code = request_code::VIEW_MESSAGE_BY_ID;
        let header = ViewMessage {
            topic: None,
            offset,
        };
        let response = self.exchange(addr, request(code, &header)).await?;
        let is_missing = |remark: &str| remark.starts_with("can not find message");
        if response.remark.as_deref().is_some_and(is_missing) {
            return Ok(None);
        }
        let response = accepted(addr, code, response)?;
        let found = self.decode(addr, code, &response.body)?.pop();
        Ok(found.filter(|message| message.commit_log_offset == offset))
    }
}
