//! Whether a cluster can run transactions.
//!
//! `transaction.version` does not tell: it chooses the protocol, and Millstream finalized level 2 before its brokers could
//! take markers. The registrations decide instead. Fenced brokers count, because they may return and lead a partition.

use std::fmt;

use model::BrokerId;

use super::Image;

/// Some registered brokers cannot take transaction markers. The text says what the operator must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionsDisabled {
    /// In ascending order, and never empty.
    brokers: Vec<BrokerId>,
}

impl Image {
    /// Checks that transactions are enabled. It reads one flag for each broker, and allocates only for the error.
    ///
    /// # Errors
    /// If a registered broker cannot take markers.
    pub fn check_transactions(&self) -> Result<(), TransactionsDisabled> {
        let outdated = self.cluster.brokers.values().filter(|broker| !broker.takes_markers());
        let brokers: Vec<BrokerId> = outdated.map(|broker| broker.id).collect();
        if brokers.is_empty() {
            return Ok(());
        }
        Err(TransactionsDisabled { brokers })
    }
}

impl fmt::Display for TransactionsDisabled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<String> = self.brokers.iter().map(ToString::to_string).collect();
        let (subject, id) = match ids.as_slice() {
            [id] => (format!("broker {id} is"), id.as_str()),
            _ => (format!("brokers {} are", ids.join(", ")), "ID"),
        };
        write!(
            f,
            "transactions are not enabled until {subject} upgraded to a Millstream version that supports them; remove a \
             broker that is gone for good with `millstream cluster drain {id}` and `millstream cluster unregister {id}`"
        )
    }
}

impl std::error::Error for TransactionsDisabled {}
