//! Why a call, a step or a query has failed.

use plugin::{CallError, ColumnsError, Failure, Trap};

use crate::changelog::ChangelogError;
use crate::store::StoreError;

/// Why a query has no answer.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("the processor has no store {0:?}")]
    UnknownStore(String),
    #[error("the cursor does not belong to this store")]
    Cursor,
    #[error("the module cannot compute the results")]
    Plugin(#[from] CallError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The reason a step ended early. Outcomes that were already applied are kept.
pub(super) enum Halt {
    /// The effects or the cache have reached their size limit.
    Yield,
    BackOff(String),
    /// Like `BackOff`, without a limit on the retries. The plugin has started before, so the cause can pass, as a lack of memory does.
    Wait(String),
    Stop(String),
    /// The local store cannot be read.
    Store(String),
}

/// The reason a call failed.
pub(super) enum Setback {
    Trap(Trap),
    /// The state or the results of these rows are too large.
    TooLarge(String),
    /// A row has no valid event time, and the task is to stop there.
    Invalid(String),
    Halt(Halt),
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        Halt::Store(format!("{error}: {}", error.0))
    }
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Retry(reason) => Halt::BackOff(reason),
            Failure::Fatal(reason) => Halt::Stop(reason),
        }
    }
}

impl From<StoreError> for Setback {
    fn from(error: StoreError) -> Self {
        Setback::Halt(error.into())
    }
}

impl From<ChangelogError> for Setback {
    fn from(error: ChangelogError) -> Self {
        StoreError::from(error).into()
    }
}

impl From<CallError> for Setback {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Failure(failure) => Setback::Halt(failure.into()),
            CallError::Trap(trap) => Setback::Trap(trap),
        }
    }
}

impl From<Trap> for Setback {
    fn from(trap: Trap) -> Self {
        Setback::Trap(trap)
    }
}

impl From<ColumnsError> for Setback {
    fn from(error: ColumnsError) -> Self {
        Setback::Trap(error.into())
    }
}

impl From<Setback> for QueryError {
    fn from(setback: Setback) -> Self {
        let reason = match setback {
            Setback::Trap(trap) => return QueryError::Plugin(trap.into()),
            Setback::TooLarge(reason)
            | Setback::Invalid(reason)
            | Setback::Halt(Halt::BackOff(reason) | Halt::Wait(reason) | Halt::Stop(reason) | Halt::Store(reason)) => {
                reason
            }
            Setback::Halt(Halt::Yield) => unreachable!("a query has no step that could yield"),
        };
        StoreError(reason.into()).into()
    }
}
