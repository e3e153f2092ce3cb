//! The commit point of a task.

use std::pin::Pin;

use client::conditional::{Append, ConditionalBatch};
use client::{CallContext, Client};

pub type Committing<'a> = Pin<Box<dyn Future<Output = Result<Append, client::Error>> + Send + 'a>>;

pub trait Committer: Send + Sync {
    /// Appends a task's state and positions to its changelog. [`Append::Conflict`] means that another task has taken over.
    ///
    /// A commit that ends a transaction does not come here. It has the same condition.
    fn commit<'a>(&'a self, context: &'a CallContext, batch: &'a ConditionalBatch) -> Committing<'a>;
}

/// A conditional append. Apache Kafka ignores the condition, so there it does not fence an earlier task.
impl Committer for Client {
    fn commit<'a>(&'a self, context: &'a CallContext, batch: &'a ConditionalBatch) -> Committing<'a> {
        Box::pin(self.append_at(context, batch))
    }
}
