//! Renders problems as the `{error_code, message}` documents of the REST Proxy APIs and the schema registry.

use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use model::ErrorCode;
use serde::Serialize;
use utoipa::ToSchema;

use crate::problem::{Code, Problem, RecordProblem, retry_after};

pub const V2_JSON: &str = "application/vnd.kafka.v2+json";
pub const REGISTRY_JSON: &str = "application/vnd.schemaregistry.v1+json";

/// A version of the REST Proxy API, or the registry's API.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Version {
    V2,
    V3,
    Registry,
}

/// An error of the schema registry.
#[derive(Serialize, ToSchema)]
#[schema(as = RegistryError)]
pub struct ErrorDocument {
    /// An HTTP status, alone or followed by two digits.
    pub error_code: u16,
    pub message: String,
    /// The record may have been written despite the error.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(ignore)]
    pub outcome_open: bool,
}

impl Version {
    /// The API that a path belongs to, whether or not it has a route.
    pub fn of(method: &Method, path: &str) -> Option<Self> {
        match path.split('/').nth(1)? {
            "topics" | "consumers" | "brokers" => Some(Version::V2),
            "v3" | "kafka" => Some(Version::V3),
            "subjects" | "schemas" | "compatibility" | "config" | "mode" | "contexts" | "associations" | "v1" => {
                Some(Version::Registry)
            }
            _ => (path == "/" && method == Method::POST).then_some(Version::V2),
        }
    }

    pub(crate) fn response(self, problem: &Problem) -> Response {
        let document = self.document(problem);
        let status = StatusCode::from_u16(document.error_code / 100).unwrap_or(problem.status());
        let content_type = match self {
            Version::V2 => Some([(CONTENT_TYPE, V2_JSON)]),
            Version::V3 => None,
            Version::Registry => Some([(CONTENT_TYPE, REGISTRY_JSON)]),
        };
        (status, content_type, retry_after(status), Json(document)).into_response()
    }

    pub fn document(self, problem: &Problem) -> ErrorDocument {
        ErrorDocument {
            error_code: self.number(problem.code()).unwrap_or(problem.status().as_u16()),
            message: problem.detail().to_owned(),
            outcome_open: false,
        }
    }

    pub fn record_document(self, problem: RecordProblem) -> ErrorDocument {
        let error_code = match (self, problem.code) {
            // Clients of v2 know two codes for a record.
            (Version::V2, _) if problem.retryable => 50003,
            (Version::V2, _) => 50002,
            (_, Code::Own("invalid_record" | "invalid_for_schema")) => 400,
            (_, code) => self.number(code).unwrap_or(problem.status.as_u16()),
        };
        ErrorDocument {
            error_code,
            message: problem.detail,
            outcome_open: problem.outcome_open,
        }
    }

    fn number(self, code: Code) -> Option<u16> {
        let name = match code {
            Code::Kafka(code) => return self.kafka_number(code),
            Code::Registry(code) if self == Version::Registry => return Some(code as u16),
            Code::Registry(schemas::store::Code::Timeout | schemas::store::Code::Storage) => return Some(50003),
            Code::Registry(_) => return Some(42205),
            Code::Own(name) => name,
        };
        Some(match name {
            "consumer_config_constraint" => 40001,
            "internal_topic" | "invalid_topic_exception" => 40002,
            "unauthenticated" => 40101,
            "unknown_partition" => 40402,
            "unknown_consumer" => 40403,
            "format_mismatch" => 40601,
            "consumer_exists" => 40902,
            "illegal_state" | "not_assigned" => 40903,
            "invalid_consumer_config" => 42204,
            "key_schema_missing" => 42201,
            "value_schema_missing" => 42202,
            "invalid_for_schema" => 42203,
            "wrong_schema" => 42205,
            "invalid_field" => 42206,
            "refused_by_plugin" | "plugin_trapped" => 42207,
            "invalid_batch" => 42208,
            "rebalancing" | "stream_interrupted" => 50003,
            "node_unreachable" => 50302,
            _ => return None,
        })
    }

    fn kafka_number(self, code: ErrorCode) -> Option<u16> {
        use ErrorCode as E;
        Some(match code {
            E::UnknownTopicOrPartition | E::UnknownTopicId if self == Version::V2 => 40401,
            E::UnknownTopicOrPartition | E::UnknownTopicId => 40403,
            E::GroupIdNotFound => 40405,
            E::TopicAlreadyExists
            | E::TopicDeletionDisabled
            | E::InvalidTopicException
            | E::InvalidPartitions
            | E::InvalidReplicationFactor
            | E::InvalidReplicaAssignment
            | E::InvalidConfig
            | E::InvalidRequest
            | E::InvalidRecord
            | E::InvalidTimestamp
            | E::InvalidGroupId
            | E::OffsetOutOfRange
            | E::OffsetMetadataTooLarge
            | E::SecurityDisabled
            | E::PolicyViolation => 40002,
            E::SaslAuthenticationFailed => 40101,
            E::TopicAuthorizationFailed | E::GroupAuthorizationFailed | E::ClusterAuthorizationFailed => 40301,
            E::MessageTooLarge | E::RecordListTooLarge | E::ThrottlingQuotaExceeded => return None,
            E::BrokerNotAvailable => 50302,
            code if code.is_retriable() && code != E::CorruptMessage => 50003,
            _ => 50002,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_cluster_have_a_code_that_starts_with_their_status() {
        for (code, number, status) in [
            (ErrorCode::SaslAuthenticationFailed, 40101, 401),
            (ErrorCode::TopicAuthorizationFailed, 40301, 403),
            (ErrorCode::MessageTooLarge, 413, 413),
            (ErrorCode::CorruptMessage, 50002, 500),
            (ErrorCode::NotEnoughReplicas, 50003, 500),
            (ErrorCode::BrokerNotAvailable, 50302, 503),
        ] {
            let problem = client::Error::Refused {
                what: String::new(),
                code,
                message: None,
            }
            .into();
            assert_eq!(Version::V3.document(&problem).error_code, number);
            assert_eq!(Version::V3.response(&problem).status(), status);
        }
    }
}
