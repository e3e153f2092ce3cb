//! The commands that loop over records, or that open a node's files. The crate `cli` has the others.

pub(crate) mod log;
pub(crate) mod recover;
pub(crate) mod restore;
pub(crate) mod topic;
