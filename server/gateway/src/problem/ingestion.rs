//! Maps the errors of the route `ingest` to problem documents.

use axum::http::StatusCode;
use ingest::{BadItem, Flaw, Position, Violation};
use model::causes::describe;
use model::{ErrorCode, TopicName};

use super::{Code, Problem, RecordProblem};

impl Problem {
    pub(crate) fn of_record(cause: RecordProblem) -> Self {
        let mut problem = Problem::none_written(vec![(0, cause)]);
        problem.0.errors.clear();
        problem
    }

    /// Only a problem that `on_error=skip` would skip gets a line.
    pub(crate) fn of_item(position: Position, cause: RecordProblem) -> Self {
        if cause.is_unchecked {
            return Problem::of_record(cause).with_advice("correct the plugin or the data before you try again");
        }

        let is_about_content = cause.is_about_content();
        let mut problem = Problem::of_record(cause);
        if is_about_content {
            problem.0.detail = format!("{position}: {}", problem.0.detail);
            problem.0.line = Some(position.line);
        }
        problem
    }

    pub(crate) fn has_line(&self) -> bool {
        self.0.line.is_some()
    }

    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        self.0.detail = format!("{}; {advice}", self.0.detail);
        self
    }

    /// Senders repeat a request after 503, and drop it after most other errors.
    pub(crate) fn for_sender(mut self) -> Self {
        // The list can have an entry for each of a million records.
        self.0.errors = Vec::new();

        if self.0.retryable == Some(true) || self.status() == StatusCode::GATEWAY_TIMEOUT {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            self.0.status = status.as_u16();
            self.0.title = status.canonical_reason().unwrap_or_default();
            self.0.retryable = Some(true);
        }
        self
    }
}

impl RecordProblem {
    pub(crate) fn of_violation(violation: &Violation, topic: &TopicName) -> Self {
        let detail = match violation.remedy() {
            Some(setting) => format!("{violation}; to allow it, run `millstream topic alter {topic} --set {setting}`"),
            None => violation.to_string(),
        };

        match violation {
            Violation::TooLarge { .. } => RecordProblem {
                code: Code::Kafka(ErrorCode::MessageTooLarge),
                status: StatusCode::PAYLOAD_TOO_LARGE,
                ..RecordProblem::invalid(detail)
            },
            Violation::NoKey | Violation::NoSchema(_) => RecordProblem::invalid(detail),
            Violation::Expired(_) | Violation::TooFar { .. } | Violation::TimeReplaced => {
                RecordProblem::refused("invalid_timestamp", detail)
            }
        }
    }

    /// Whether the record itself is the cause, unlike a missing right or a missing schema.
    pub(crate) fn is_about_content(&self) -> bool {
        !self.is_unchecked
            && matches!(
                self.status,
                StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE | StatusCode::UNPROCESSABLE_ENTITY
            )
    }
}

impl From<BadItem> for RecordProblem {
    fn from(bad: BadItem) -> Self {
        let (status, code) = match bad.flaw {
            Flaw::InvalidJson(_) => (StatusCode::BAD_REQUEST, "malformed_json"),
            Flaw::LongLine | Flaw::LongValue => (StatusCode::PAYLOAD_TOO_LARGE, "item_too_large"),
            _ => (StatusCode::UNPROCESSABLE_ENTITY, "invalid_record"),
        };
        RecordProblem {
            status,
            ..RecordProblem::refused(code, bad.flaw.to_string())
        }
    }
}

impl From<ingest::Error> for Problem {
    fn from(error: ingest::Error) -> Self {
        use ingest::Error as E;
        let detail = describe(&error);
        let ambiguous = |parameter| Problem::unprocessable("ambiguous_data", &detail).of_field(parameter);

        match error {
            E::Item(bad) => Problem::of_item(bad.position, bad.into()),
            E::Parameter { name, .. } => Problem::invalid(detail).of_field(name),
            E::Io(_) | E::Empty => Problem::invalid(detail),
            E::NoRows => {
                Problem::invalid(detail).with_advice("with curl, use --data-binary @FILE, because -d removes line ends")
            }
            E::Unsupported(_) | E::UnsupportedType(_) | E::Multipart | E::NoForm => {
                Problem::of_status(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail)
            }
            E::TooLarge(_) => Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail),
            E::UnknownEncoding => ambiguous("encoding"),
            E::NoHeader(_) => ambiguous("header"),
            E::OpenDecimal { .. } => ambiguous("decimal"),
            E::MixedCurrencies { .. } => ambiguous("types"),
            E::OpenDateOrder(_) | E::OpenNumber(_) => ambiguous("time_format"),
        }
    }
}
