//! Why a request about modules, processors, pipelines or topic plugins fails.

use deployment::ProcessorName;
use deployment::operation::FieldError;
use deployment::running::DeploymentError;
use model::TopicName;
use pipeline::file::FileError;
use plugin::Digest;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error(transparent)]
    Deployment(#[from] DeploymentError),
    /// The plugin in a field of a topic's binding does not start.
    #[error("{cause}")]
    TopicPlugin {
        field: &'static str,
        cause: DeploymentError,
    },
    #[error("cannot write to {input}: {cause}; the next redrive sends the missing records")]
    RedriveIncomplete {
        input: TopicName,
        cause: client::RecordError,
    },
    #[error("{}", first_error(.0))]
    InvalidPipeline(Vec<FileError>),
    #[error("{detail}")]
    Refused {
        kind: Refusal,
        /// The part of the request that is the cause.
        field: Option<&'static str>,
        detail: String,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    ChangelogExists,
    ChangelogMissing,
    CompactedInput,
    ConcurrentChange,
    ConnectionFailed,
    InPipeline,
    InternalError,
    IsShadow,
    ModuleDeleted,
    ModuleInUse,
    NameInUse,
    NeedsReplay,
    NoPreviousVersion,
    NoProgress,
    NoShadow,
    NoTopicPlugins,
    NothingToSkip,
    NotFollowed,
    NotReady,
    NotRunning,
    OffsetNotAvailable,
    OutdatedBrokers,
    OutputInUse,
    RepartitionedInput,
    TooManyProcessors,
    UnfinishedChange,
    UnknownConnection,
    UnknownModule,
    UnknownModuleInField,
    UnknownPipeline,
    UnknownProcessor,
    UnknownSink,
    UnknownSource,
    UnknownTopic,
    WrongWorld,
}

impl Error {
    #[must_use]
    pub fn unknown_processor(name: &ProcessorName) -> Self {
        Error::new(Refusal::UnknownProcessor, format!("processor {name} does not exist"))
    }

    #[must_use]
    pub fn unknown_module(digest: &Digest) -> Self {
        Error::new(Refusal::UnknownModule, format!("module {digest} does not exist"))
    }

    pub(crate) fn new(kind: Refusal, detail: impl Into<String>) -> Self {
        Error::Refused {
            kind,
            field: None,
            detail: detail.into(),
        }
    }

    pub(crate) fn field(field: &'static str, reason: impl Into<String>) -> Self {
        FieldError::new(field, reason.into()).into()
    }

    pub(crate) fn of_field(mut self, name: &'static str) -> Self {
        if let Error::Refused { field, .. } = &mut self {
            *field = Some(name);
        }
        self
    }
}

fn first_error(errors: &[FileError]) -> String {
    errors.first().map(ToString::to_string).unwrap_or_default()
}

impl From<FieldError> for Error {
    fn from(error: FieldError) -> Self {
        Error::Deployment(error.into())
    }
}

impl From<tokio::task::JoinError> for Error {
    fn from(error: tokio::task::JoinError) -> Self {
        Error::new(Refusal::InternalError, format!("background task failed: {error}"))
    }
}

/// Runs disk-bound or CPU-bound work on a blocking thread.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    Ok(tokio::task::spawn_blocking(work).await?)
}
