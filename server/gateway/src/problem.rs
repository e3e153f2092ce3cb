//! Maps all errors to RFC 9457 problem documents.
//!
//! A handler returns its problem as a response without a body. [`crate::guard::finish`] writes the document because it
//! has the request id. It also converts framework errors, such as an unknown route or method.

mod ingestion;

use api::pipeline_plans::PipelineError;
use axum::Extension;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use deployment::running::DeploymentError;
use model::{ErrorCode, TopicName};
use pipeline::file::FileError;
use plugin::ModuleError;
use processors::coders::{ItemError, PluginUnavailable};
use serde::Serialize;
use utoipa::ToSchema;

use crate::{consumers, read};

pub const PROBLEM_JSON: &str = "application/problem+json";
/// Seconds that a client should wait before retrying.
const RETRY_AFTER_SECONDS: &str = "1";

/// A request error.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Problem(Box<Document>);

/// An error response (RFC 9457).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
#[schema(as = Problem)]
pub struct Document {
    /// Always `about:blank`. Use `code` to identify the error.
    #[serde(rename = "type")]
    kind: &'static str,
    /// The reason phrase of the HTTP status.
    title: &'static str,
    #[schema(minimum = 400, maximum = 599)]
    status: u16,
    /// A human-readable description of the error.
    detail: String,
    /// A stable error code for programs, such as `unknown_topic_or_partition`.
    #[schema(value_type = String)]
    code: Code,
    /// The underlying Kafka error, such as `UNKNOWN_TOPIC_OR_PARTITION`.
    #[serde(skip_serializing_if = "Option::is_none")]
    kafka_error: Option<&'static str>,
    /// Whether retrying the same request may succeed.
    #[serde(skip_serializing_if = "Option::is_none")]
    retryable: Option<bool>,
    /// The request field that caused the error, such as `window.size_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<String>,
    /// The line in which the first bad item of `ingest` begins, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u64>,
    /// The request id. It also appears in the node's log and the `x-request-id` header.
    request_id: String,
    /// The partition's log start offset. Present if the requested offset is out of range.
    #[serde(skip_serializing_if = "Option::is_none")]
    log_start: Option<i64>,
    /// The offset of the partition's next record. Present if the requested offset is out of range.
    #[serde(skip_serializing_if = "Option::is_none")]
    log_end: Option<i64>,
    /// The offset from which the partition has lost records that the reader had passed. New records start there.
    #[serde(skip_serializing_if = "Option::is_none")]
    truncated_to: Option<i64>,
    /// With `truncated_to` or status 410: a cursor that continues at the records that exist, and keeps its place in the other partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// The topic that has failed an atomic write.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    /// Errors of individual records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<IndexedError>,
    /// No problem has both lists. Released clients know only the other one, so the routes of pipelines describe this one.
    #[serde(rename = "errors", skip_serializing_if = "Vec::is_empty")]
    #[schema(ignore)]
    pipeline_errors: Vec<PipelineError>,
}

pub fn pipeline_error(error: FileError) -> PipelineError {
    PipelineError {
        line: error.line,
        column: error.column,
        message: error.message,
        corrected_line: error.corrected_line,
    }
}

/// The error of one record in a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
#[schema(as = PlacedError)]
pub(crate) struct IndexedError {
    /// The zero-based index of the record in the request, or among the records for `topic`.
    index: usize,
    #[serde(flatten)]
    error: RecordProblem,
}

/// The reason a record was not acknowledged.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub struct RecordProblem {
    #[schema(value_type = String)]
    pub(crate) code: Code,
    pub detail: String,
    /// With `invalid_for_schema`: the path of the field that does not fit, such as `legs[2].km`. Empty for the whole key or value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) field: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_error: Option<&'static str>,
    pub(crate) retryable: bool,
    /// True if the record may have been written despite the error.
    pub(crate) outcome_open: bool,
    /// The record may be valid. The plugin has trapped on too many others to be asked.
    #[serde(skip)]
    pub(crate) is_unchecked: bool,
    #[serde(skip)]
    pub(crate) status: StatusCode,
}

/// A stable error code: specific to the HTTP API, or a Kafka error name in lowercase.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Code {
    Own(&'static str),
    Kafka(ErrorCode),
    Registry(schemas::store::Code),
}

impl Serialize for Code {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Code::Own(name) => serializer.serialize_str(name),
            Code::Registry(code) => serializer.serialize_str(code.name()),
            Code::Kafka(code) => serializer.serialize_str(&code.name().to_ascii_lowercase()),
        }
    }
}

impl Problem {
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Problem(Box::new(Document {
            kind: "about:blank",
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            detail: detail.into(),
            code: Code::Own(code),
            kafka_error: None,
            retryable: None,
            field: None,
            line: None,
            request_id: String::new(),
            log_start: None,
            log_end: None,
            truncated_to: None,
            next: None,
            topic: None,
            errors: Vec::new(),
            pipeline_errors: Vec::new(),
        }))
    }

    pub fn not_found(code: &'static str, detail: impl Into<String>) -> Self {
        Problem::new(StatusCode::NOT_FOUND, code, detail)
    }

    pub fn conflict(code: &'static str, detail: impl Into<String>) -> Self {
        Problem::new(StatusCode::CONFLICT, code, detail)
    }

    pub fn unprocessable(code: &'static str, detail: impl Into<String>) -> Self {
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, code, detail)
    }

    /// A temporary failure, which the client may retry.
    pub fn unavailable(code: &'static str, detail: impl Into<String>) -> Self {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, code, detail).retryable()
    }

    /// An invalid parameter or field.
    pub fn invalid(detail: impl Into<String>) -> Self {
        Problem::new(StatusCode::BAD_REQUEST, "invalid_request", detail)
    }

    /// An invalid field in the request body.
    pub fn field(name: &str, reason: impl AsRef<str>) -> Self {
        let detail = format!("`{name}`: {}", reason.as_ref());
        Problem::unprocessable("invalid_field", detail).of_field(name)
    }

    pub fn of_field(mut self, name: &str) -> Self {
        self.0.field = Some(name.to_owned());
        self
    }

    /// All records failed. The first record's error becomes the request's error.
    pub(crate) fn none_written(errors: Vec<(usize, RecordProblem)>) -> Self {
        let Some((_, first)) = errors.first() else {
            return Problem::invalid("the request contains no records");
        };
        let mut problem = Problem::new(first.status, "", first.detail.clone());
        problem.0.code = first.code;
        problem.0.kafka_error = first.kafka_error;
        problem.0.retryable = Some(first.retryable);
        problem.0.errors = errors
            .into_iter()
            .map(|(index, error)| IndexedError { index, error })
            .collect();
        problem
    }

    /// Names the topic of an atomic write that has caused the error, and its first failed record.
    pub(crate) fn in_topic(mut self, topic: &TopicName) -> Self {
        let record = self.0.errors.first().map(|it| format!(", record {}", it.index));
        self.0.detail = format!("topic {topic}{}: {}", record.unwrap_or_default(), self.0.detail);
        self.0.topic = Some(topic.to_string());
        self
    }

    pub(crate) fn with_next(mut self, cursor: String) -> Self {
        self.0.next = Some(cursor);
        self
    }

    pub(crate) fn retryable(mut self) -> Self {
        self.0.retryable = Some(true);
        self
    }

    /// Whether a record may have been written despite the error.
    pub(crate) fn is_outcome_open(&self) -> bool {
        self.0.errors.iter().any(|it| it.error.outcome_open)
    }

    pub(crate) fn with_request_id(mut self, id: &str) -> Self {
        id.clone_into(&mut self.0.request_id);
        self
    }

    pub(crate) fn text(&self) -> String {
        serde_json::to_string(&self.0).expect("a problem is plain data")
    }

    /// The problem for an error response from the framework.
    pub fn of_status(status: StatusCode, detail: String) -> Self {
        let code = match status {
            StatusCode::NOT_FOUND => "route_not_found",
            StatusCode::METHOD_NOT_ALLOWED => "method_not_allowed",
            StatusCode::PAYLOAD_TOO_LARGE => "body_too_large",
            StatusCode::UNSUPPORTED_MEDIA_TYPE => "unsupported_media_type",
            StatusCode::REQUEST_TIMEOUT => "request_timeout",
            status if status.is_server_error() => "internal_error",
            _ => "invalid_request",
        };
        let said = match status {
            StatusCode::NOT_FOUND => "no route matches this path",
            StatusCode::METHOD_NOT_ALLOWED => {
                "this path does not support the method; see the `allow` header for supported methods"
            }
            _ => "the request was rejected",
        };
        let detail = if detail.is_empty() { said.to_owned() } else { detail };
        Problem::new(status, code, detail)
    }

    pub(crate) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    pub fn code(&self) -> Code {
        self.0.code
    }

    /// The text that is logged for server errors.
    pub fn detail(&self) -> &str {
        &self.0.detail
    }

    /// The whole document as a response; `request_id` must be set.
    pub(crate) fn document(&self) -> Response {
        let status = self.status();
        (status, [(CONTENT_TYPE, PROBLEM_JSON)], retry_after(status), self.text()).into_response()
    }
}

/// The `Retry-After` header, if a response with this status has one.
pub(crate) fn retry_after(status: StatusCode) -> Option<[(HeaderName, &'static str); 1]> {
    (status == StatusCode::SERVICE_UNAVAILABLE).then_some([(RETRY_AFTER, RETRY_AFTER_SECONDS)])
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.status(), Extension(self)).into_response()
    }
}

impl From<schemas::store::Error> for Problem {
    fn from(error: schemas::store::Error) -> Self {
        let status = match error.code {
            schemas::store::Code::Timeout => StatusCode::SERVICE_UNAVAILABLE,
            code => StatusCode::from_u16(code as u16 / 100).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        };
        let mut problem = Problem::new(status, "", error.message);
        problem.0.code = Code::Registry(error.code);
        problem
    }
}

impl From<Problem> for RecordProblem {
    fn from(problem: Problem) -> Self {
        RecordProblem {
            field: None,
            code: problem.code(),
            status: problem.status(),
            kafka_error: problem.0.kafka_error,
            retryable: problem.status() == StatusCode::SERVICE_UNAVAILABLE,
            outcome_open: false,
            is_unchecked: false,
            detail: problem.0.detail,
        }
    }
}

impl From<monitor::Error> for Problem {
    fn from(error: monitor::Error) -> Self {
        match &error {
            monitor::Error::Client(error) => Problem::from(&**error),
            monitor::Error::Unavailable(_) => Problem::unavailable("stats_unavailable", error.to_string()),
        }
    }
}

impl From<consumers::Error> for Problem {
    fn from(error: consumers::Error) -> Self {
        use consumers::Error as E;
        let new = |status, code| Problem::new(status, code, error.to_string());
        match &error {
            E::InvalidName(detail) => Problem::invalid(detail),
            E::InvalidPattern(reason) => Problem::field("topic_pattern", reason),
            E::Unknown(..) => new(StatusCode::NOT_FOUND, "unknown_consumer"),
            E::Exists(..) => new(StatusCode::CONFLICT, "consumer_exists"),
            E::TooMany(_) => new(StatusCode::TOO_MANY_REQUESTS, "too_many_consumers").retryable(),
            E::IllegalState(_) => new(StatusCode::CONFLICT, "illegal_state"),
            E::NotDelivered(_) => new(StatusCode::CONFLICT, "not_delivered"),
            E::NotAssigned(_) => new(StatusCode::CONFLICT, "not_assigned"),
            E::AlreadyCommitted(_) => new(StatusCode::CONFLICT, "already_committed"),
            E::Rebalancing(_) => new(StatusCode::SERVICE_UNAVAILABLE, "rebalancing").retryable(),
            E::Unreachable(..) => new(StatusCode::SERVICE_UNAVAILABLE, "node_unreachable").retryable(),
            E::Client(error) => Problem::from(&**error),
        }
    }
}

impl From<read::Error> for Problem {
    fn from(error: read::Error) -> Self {
        use read::Error as E;
        let new = |status, code| Problem::new(status, code, error.to_string());
        match &error {
            read::Error::Registry(problem) => problem.clone(),
            E::Invalid(detail) => Problem::invalid(detail),
            E::InvalidFilter(_) => new(StatusCode::BAD_REQUEST, "invalid_filter").of_field("filter"),
            E::SerdeUnavailable(_) => new(StatusCode::SERVICE_UNAVAILABLE, "plugin_unavailable").retryable(),
            E::UnknownPartition(_) => new(StatusCode::NOT_FOUND, "unknown_partition"),
            E::ForeignCursor(_) => new(StatusCode::CONFLICT, "topic_replaced"),
            E::TopicReplaced(_) => new(StatusCode::GONE, "topic_replaced"),
            E::Offline(_) => new(StatusCode::SERVICE_UNAVAILABLE, "leader_not_available").retryable(),
            E::LeaderBehind(..) => new(StatusCode::SERVICE_UNAVAILABLE, "offset_not_available").retryable(),
            E::Timeout => new(StatusCode::GATEWAY_TIMEOUT, "read_timeout").retryable(),
            E::TooManyWaiting => Problem::unavailable("overloaded", error.to_string()),
            E::RecordsLost { cause, cursor } => Problem::from(&**cause).with_next(cursor.clone()),
            E::Client(error) => Problem::from(error),
        }
    }
}

impl From<client::Error> for Problem {
    fn from(error: client::Error) -> Self {
        Problem::from(&error)
    }
}

impl From<&client::Error> for Problem {
    fn from(error: &client::Error) -> Self {
        let code = error.code();
        let status = match &error {
            client::Error::OutOfRange { offset, log_start, .. } if offset < log_start => StatusCode::GONE,
            client::Error::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            client::Error::MalformedAnswer { .. } => StatusCode::BAD_GATEWAY,
            _ => status_of(code),
        };
        let mut problem = Problem::new(status, "", model::causes::describe(error));
        problem.0.code = Code::Kafka(code);
        problem.0.kafka_error = Some(code.name());
        problem.0.retryable = Some(is_retryable(error));
        if let client::Error::OutOfRange {
            log_start,
            log_end,
            truncated_to,
            ..
        } = &error
        {
            problem.0.truncated_to = truncated_to.map(model::Offset::get);
            problem.0.log_start = Some(log_start.get());
            problem.0.log_end = Some(log_end.get());
        }
        problem
    }
}

/// Kafka treats an unknown topic as retriable because it may be new. In an HTTP request it is usually a typo.
fn is_retryable(error: &client::Error) -> bool {
    let is_answer = matches!(
        error.code(),
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
    );
    (error.is_retriable() && !is_answer) || matches!(error, client::Error::Closed(_))
}

impl From<client::RecordError> for RecordProblem {
    fn from(error: client::RecordError) -> Self {
        RecordProblem {
            field: None,
            code: Code::Kafka(error.code),
            detail: error.to_string(),
            kafka_error: Some(error.code.name()),
            retryable: error.code.is_retriable() && error.code != ErrorCode::UnknownTopicOrPartition,
            outcome_open: error.outcome_open,
            is_unchecked: false,
            status: status_of(error.code),
        }
    }
}

impl RecordProblem {
    /// A plugin rejected the record or trapped.
    pub(crate) fn from_plugin_error(what: &str, error: &ItemError) -> Self {
        let code = match error {
            ItemError::Refused(_) => "refused_by_plugin",
            ItemError::Trapped(_) | ItemError::NotTried => "plugin_trapped",
        };
        RecordProblem {
            is_unchecked: *error == ItemError::NotTried,
            ..RecordProblem::refused(code, format!("{what}: {error}"))
        }
    }

    /// The record is invalid.
    pub fn invalid(detail: impl Into<String>) -> Self {
        RecordProblem::refused("invalid_record", detail)
    }

    /// The record was rejected before it was sent.
    pub(crate) fn refused(code: &'static str, detail: impl Into<String>) -> Self {
        RecordProblem {
            field: None,
            code: Code::Own(code),
            detail: detail.into(),
            kafka_error: None,
            retryable: false,
            outcome_open: false,
            is_unchecked: false,
            status: StatusCode::UNPROCESSABLE_ENTITY,
        }
    }
}

impl From<ModuleError> for Problem {
    fn from(error: ModuleError) -> Self {
        let (status, code) = match &error {
            ModuleError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "module_too_large"),
            ModuleError::NotWasm => (StatusCode::UNPROCESSABLE_ENTITY, "not_wasm"),
            ModuleError::CoreModule => (StatusCode::UNPROCESSABLE_ENTITY, "core_module"),
            ModuleError::Compile(_) => (StatusCode::UNPROCESSABLE_ENTITY, "not_compiled"),
            ModuleError::Wasi(_) => (StatusCode::UNPROCESSABLE_ENTITY, "wasi_import"),
            ModuleError::Import(_) => (StatusCode::UNPROCESSABLE_ENTITY, "unknown_import"),
            ModuleError::MissingExport(_) => (StatusCode::UNPROCESSABLE_ENTITY, "missing_export"),
            ModuleError::Export(_) => (StatusCode::UNPROCESSABLE_ENTITY, "unknown_export"),
            ModuleError::Ambiguous(..) => (StatusCode::UNPROCESSABLE_ENTITY, "ambiguous_exports"),
            ModuleError::Interface(_) => (StatusCode::UNPROCESSABLE_ENTITY, "wrong_interface"),
            ModuleError::Describe(_) => (StatusCode::UNPROCESSABLE_ENTITY, "not_described"),
            ModuleError::Program(_) => (StatusCode::UNPROCESSABLE_ENTITY, "invalid_script"),
            ModuleError::Kind { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "wrong_world"),
            ModuleError::Unavailable(_) => return Problem::unavailable("plugin_unavailable", error.to_string()),
            ModuleError::Start(_) | ModuleError::AboveLimit { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "not_started"),
        };
        Problem::new(status, code, error.to_string())
    }
}

impl From<DeploymentError> for Problem {
    fn from(error: DeploymentError) -> Self {
        match error {
            DeploymentError::UnknownModule(_) => Problem::unprocessable("unknown_module", error.to_string()),
            DeploymentError::Module(error) => error.into(),
            DeploymentError::Field { field, reason } => Problem::field(field, reason),
            DeploymentError::OrphansState(reason) => {
                let detail =
                    format!("{reason}; delete the processor and its state first, or deploy it under another name");
                Problem::conflict("orphans_state", detail)
            }
        }
    }
}

impl From<processors::Error> for Problem {
    fn from(error: processors::Error) -> Self {
        use processors::{Error, Refusal};
        let detail = error.to_string();
        let (status, code, field, is_retryable) = match error {
            Error::Client(error) => return error.into(),
            Error::Deployment(error) => return error.into(),
            Error::TopicPlugin { field, cause } => return Problem::from(cause).of_field(field),
            Error::InvalidPipeline(errors) => {
                let mut problem = Problem::unprocessable("invalid_pipeline", detail);
                problem.0.pipeline_errors = errors.into_iter().map(pipeline_error).collect();
                return problem;
            }
            Error::RedriveIncomplete { cause, .. } => {
                let cause = RecordProblem::from(cause);
                (cause.status, "redrive_incomplete", None, cause.retryable)
            }
            Error::Refused { kind, field, .. } => {
                let (status, code) = match kind {
                    Refusal::ChangelogExists => (StatusCode::CONFLICT, "changelog_exists"),
                    Refusal::ChangelogMissing => (StatusCode::CONFLICT, "changelog_missing"),
                    Refusal::CompactedInput => (StatusCode::CONFLICT, "compacted_input"),
                    Refusal::ConcurrentChange => (StatusCode::SERVICE_UNAVAILABLE, "concurrent_change"),
                    Refusal::ConnectionFailed => (StatusCode::BAD_GATEWAY, "connection_failed"),
                    Refusal::InPipeline => (StatusCode::CONFLICT, "in_pipeline"),
                    Refusal::InternalError => (StatusCode::INTERNAL_SERVER_ERROR, "internal_error"),
                    Refusal::IsShadow => (StatusCode::CONFLICT, "is_shadow"),
                    Refusal::ModuleDeleted => (StatusCode::CONFLICT, "module_deleted"),
                    Refusal::ModuleInUse => (StatusCode::CONFLICT, "module_in_use"),
                    Refusal::NameInUse => (StatusCode::CONFLICT, "name_in_use"),
                    Refusal::NeedsReplay => (StatusCode::CONFLICT, "needs_replay"),
                    Refusal::NoPreviousVersion => (StatusCode::CONFLICT, "no_previous_version"),
                    Refusal::NoProgress => (StatusCode::GATEWAY_TIMEOUT, "no_progress"),
                    Refusal::NoShadow => (StatusCode::NOT_FOUND, "no_shadow"),
                    Refusal::NoTopicPlugins => (StatusCode::NOT_FOUND, "no_topic_plugins"),
                    Refusal::NothingToSkip => (StatusCode::CONFLICT, "nothing_to_skip"),
                    Refusal::NotFollowed => (StatusCode::GATEWAY_TIMEOUT, "not_followed"),
                    Refusal::NotReady => (StatusCode::SERVICE_UNAVAILABLE, "not_ready"),
                    Refusal::NotRunning => (StatusCode::CONFLICT, "not_running"),
                    Refusal::OffsetNotAvailable => (StatusCode::SERVICE_UNAVAILABLE, "offset_not_available"),
                    Refusal::OutdatedBrokers => (StatusCode::CONFLICT, "outdated_brokers"),
                    Refusal::OutputInUse => (StatusCode::CONFLICT, "output_in_use"),
                    Refusal::RepartitionedInput => (StatusCode::CONFLICT, "repartitioned_input"),
                    Refusal::TooManyProcessors => (StatusCode::CONFLICT, "too_many_processors"),
                    Refusal::UnfinishedChange => (StatusCode::CONFLICT, "unfinished_change"),
                    Refusal::UnknownConnection => (StatusCode::UNPROCESSABLE_ENTITY, "unknown_connection"),
                    Refusal::UnknownModule => (StatusCode::NOT_FOUND, "unknown_module"),
                    Refusal::UnknownModuleInField => (StatusCode::UNPROCESSABLE_ENTITY, "unknown_module"),
                    Refusal::UnknownPipeline => (StatusCode::NOT_FOUND, "unknown_pipeline"),
                    Refusal::UnknownProcessor => (StatusCode::NOT_FOUND, "unknown_processor"),
                    Refusal::UnknownSink => (StatusCode::NOT_FOUND, "unknown_sink"),
                    Refusal::UnknownSource => (StatusCode::NOT_FOUND, "unknown_source"),
                    Refusal::UnknownTopic => (StatusCode::UNPROCESSABLE_ENTITY, "unknown_topic"),
                    Refusal::WrongWorld => (StatusCode::UNPROCESSABLE_ENTITY, "wrong_world"),
                };
                let is_retryable = matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT);
                (status, code, field, is_retryable)
            }
        };
        let mut problem = Problem::new(status, code, detail);
        (problem.0.field, problem.0.retryable) = (field.map(str::to_owned), is_retryable.then_some(true));
        problem
    }
}

impl From<deployment::operation::FieldError> for Problem {
    fn from(error: deployment::operation::FieldError) -> Self {
        Problem::field(error.field, error.reason)
    }
}

impl From<PluginUnavailable> for Problem {
    fn from(error: PluginUnavailable) -> Self {
        Problem::unavailable("plugin_unavailable", error.to_string())
    }
}

impl From<tokio::task::JoinError> for Problem {
    fn from(error: tokio::task::JoinError) -> Self {
        Problem::of_status(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Self {
        Problem::invalid(format!("invalid query: {}", rejection.body_text()))
    }
}

impl From<PathRejection> for Problem {
    fn from(rejection: PathRejection) -> Self {
        Problem::invalid(format!("invalid path: {}", rejection.body_text()))
    }
}

/// Maps a Kafka error to an HTTP status.
fn status_of(code: ErrorCode) -> StatusCode {
    use ErrorCode as E;
    match code {
        E::UnknownTopicOrPartition
        | E::UnknownTopicId
        | E::GroupIdNotFound
        | E::UnknownMemberId
        | E::ResourceNotFound
        | E::VoterNotFound
        | E::TransactionalIdNotFound => StatusCode::NOT_FOUND,
        E::TopicAlreadyExists
        | E::DuplicateResource
        | E::DuplicateVoter
        | E::NonEmptyGroup
        | E::GroupSubscribedToTopic
        | E::ReassignmentInProgress
        | E::RebalanceInProgress
        | E::ConcurrentTransactions
        | E::InvalidTxnState
        | E::InvalidProducerEpoch
        | E::ProducerFenced => StatusCode::CONFLICT,
        E::InvalidTopicException
        | E::InvalidPartitions
        | E::InvalidReplicationFactor
        | E::InvalidReplicaAssignment
        | E::InvalidConfig
        | E::InvalidRecord
        | E::InvalidTimestamp
        | E::PolicyViolation
        | E::UnsupportedCompressionType
        | E::InvalidGroupId => StatusCode::UNPROCESSABLE_ENTITY,
        E::InvalidRequest | E::InvalidFetchSize | E::InvalidRequiredAcks => StatusCode::BAD_REQUEST,
        E::OffsetOutOfRange | E::PositionOutOfRange => StatusCode::RANGE_NOT_SATISFIABLE,
        E::MessageTooLarge | E::RecordListTooLarge | E::OffsetMetadataTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        E::TopicAuthorizationFailed
        | E::GroupAuthorizationFailed
        | E::ClusterAuthorizationFailed
        | E::TransactionalIdAuthorizationFailed
        | E::TopicDeletionDisabled
        | E::SecurityDisabled => StatusCode::FORBIDDEN,
        E::SaslAuthenticationFailed => StatusCode::UNAUTHORIZED,
        E::ThrottlingQuotaExceeded => StatusCode::TOO_MANY_REQUESTS,
        E::RequestTimedOut => StatusCode::GATEWAY_TIMEOUT,
        E::UnsupportedVersion | E::UnsupportedForMessageFormat => StatusCode::NOT_IMPLEMENTED,
        E::BrokerNotAvailable | E::BrokerIdNotRegistered => StatusCode::SERVICE_UNAVAILABLE,
        code if code.is_retriable() && code != E::CorruptMessage => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_errors_become_the_statuses_that_say_the_same() {
        let cases = [
            (ErrorCode::UnknownTopicOrPartition, 404),
            (ErrorCode::TopicAlreadyExists, 409),
            (ErrorCode::InvalidReplicationFactor, 422),
            (ErrorCode::MessageTooLarge, 413),
            (ErrorCode::NotEnoughReplicas, 503),
            (ErrorCode::RequestTimedOut, 504),
            (ErrorCode::OffsetOutOfRange, 416),
            (ErrorCode::TopicAuthorizationFailed, 403),
            (ErrorCode::ThrottlingQuotaExceeded, 429),
            (ErrorCode::CorruptMessage, 500),
            (ErrorCode::LeaderNotAvailable, 503),
        ];
        for (code, status) in cases {
            assert_eq!(status_of(code).as_u16(), status, "{code}");
        }
    }

    #[test]
    fn below_the_log_is_gone_and_past_it_is_out_of_range() {
        let at = |offset| client::Error::OutOfRange {
            partition: model::TopicPartition {
                topic: model::TopicName::new("a").unwrap(),
                partition: model::PartitionIndex::new(0),
            },
            offset: model::Offset::new(offset),
            log_start: model::Offset::new(5),
            log_end: model::Offset::new(9),
            truncated_to: None,
        };
        let below = Problem::from(at(4));
        assert_eq!(
            (below.0.status, below.0.log_start, below.0.log_end),
            (410, Some(5), Some(9))
        );
        assert_eq!(Problem::from(at(10)).0.status, 416);
    }

    #[test]
    fn a_log_directory_that_is_offline_is_named_and_not_waited_for() {
        let problem = Problem::from(client::Error::Offline {
            partition: model::TopicPartition {
                topic: model::TopicName::new("a").unwrap(),
                partition: model::PartitionIndex::new(0),
            },
            broker: model::BrokerId::new(1),
            directories: vec!["/data/2".to_owned()],
        });
        assert_eq!((problem.0.status, problem.0.retryable), (503, Some(false)));
        assert!(problem.text().contains("/data/2"), "{}", problem.text());
    }

    #[test]
    fn a_problem_is_written_with_the_members_of_the_rfc() {
        let problem = Problem::invalid("limit is 0").with_request_id("7");
        let expected = concat!(
            r#"{"type":"about:blank","title":"Bad Request","status":400,"detail":"limit is 0","#,
            r#""code":"invalid_request","request_id":"7"}"#
        );
        assert_eq!(problem.text(), expected);
    }
}
