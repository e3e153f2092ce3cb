//! No transaction is torn. Its markers, its group offset and the answer to its producer all show the same outcome, and it
//! commits only after its producer has written everything and asked for that.

#[derive(Default)]
pub(crate) struct WholeTransactions(Vec<Transaction>);

#[derive(Default)]
struct Transaction {
    may_commit: bool,
    commits: Option<bool>,
}

impl WholeTransactions {
    /// Returns the number of a new transaction.
    pub(crate) fn begin(&mut self) -> usize {
        self.0.push(Transaction::default());
        self.0.len() - 1
    }

    pub(crate) fn on_end_sent(&mut self, number: usize, commits: bool) {
        self.0[number].may_commit = commits;
    }

    pub(super) fn on_outcome(&mut self, number: usize, commits: bool, witness: &str) {
        let transaction = &mut self.0[number];
        assert!(
            transaction.may_commit || !commits,
            "{witness} commits transaction {number}, but its producer does not"
        );
        assert!(
            *transaction.commits.get_or_insert(commits) == commits,
            "transaction {number} is torn: {witness} shows another outcome"
        );
    }

    /// How many are known to have this outcome.
    pub(crate) fn count(&self, commits: bool) -> u64 {
        self.0.iter().filter(|it| it.commits == Some(commits)).count() as u64
    }
}
