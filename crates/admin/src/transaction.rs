//! Transactions: listing them, and resuming one that was abandoned.

use rmq_protocol::{
    body::TransactionList,
    header::{LIST_TRANSACTIONS, ListTransactions, ResumeTransaction},
    remoting::request_code,
};
use rmq_types::TopicName;

use crate::{AdminClient, Answers, AskError, Scope, TargetError, client::request};

/// Which transactions to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionQuery {
    /// Only those of this topic.
    pub topic: Option<TopicName>,
    /// The newest abandoned ones instead of the oldest open ones.
    pub abandoned: bool,
    /// How many each broker lists, up to 1,000; 0 for the counts alone.
    pub max: u16,
}

impl AdminClient {
    /// The transactions of each master. Java brokers refuse this request.
    pub async fn transactions(
        &self,
        scope: &Scope,
        query: &TransactionQuery,
    ) -> Result<Answers<TransactionList>, TargetError> {
        let work = |addr: String| async move { self.transactions_at(&addr, query).await };
        self.ask_scope(scope, work).await
    }

    pub(crate) async fn transactions_at(
        &self,
        addr: &str,
        query: &TransactionQuery,
    ) -> Result<TransactionList, AskError> {
        let header = ListTransactions {
            topic: query.topic.as_ref().map(|topic| topic.as_str().into()),
            abandoned: query.abandoned,
            max: query.max.into(),
        };
        let request = request(LIST_TRANSACTIONS, &header);
        self.fetch(addr, request, TransactionList::from_json).await
    }

    /// Has the master at `addr` check an abandoned transaction again (code 323).
    pub async fn resume_transaction(&self, addr: &str, offset_id: &str) -> Result<(), AskError> {
        let header = ResumeTransaction {
            msg_id: offset_id.into(),
        };
        let code = request_code::RESUME_CHECK_HALF_MESSAGE;
        self.tell(addr, request(code, &header)).await
    }
}
