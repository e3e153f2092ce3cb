//! The cluster that a v3 request names, and the envelope of its documents: `kind`, `metadata` and links.

use std::fmt::Display;
use std::ops::Deref;

use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use client::Node;
use client::http::percent_encoded;
use gateway::Gateway;
use gateway::base_url::base_url;
use gateway::problem::Problem;
use model::{TopicName, TopicPartition};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::rest_proxy::call::Call;

/// Lists have no pages in v3.
const LIST_BYTES_MAX: usize = 64 * 1024 * 1024;

pub(super) type Answer<T = Value> = Result<Json<T>, Problem>;

pub(super) struct Scope {
    call: Call,
    pub(super) cluster_id: String,
    cluster_url: String,
    request_url: String,
}

impl FromRequestParts<Gateway> for Scope {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let call = Call::from_request_parts(parts, gateway).await?;
        let cluster_id = gateway.consumers.peers.cluster_id().await?.to_owned();
        if call.has("cluster") && call.parameter("cluster") != cluster_id {
            return Err(not_found(format!(
                "this is cluster {cluster_id}, not {}",
                call.parameter("cluster")
            )));
        }
        let (base, path) = (base_url(&parts.headers), parts.uri.path());
        let prefix = if path.starts_with("/kafka/") { "/kafka" } else { "" };
        Ok(Scope {
            call,
            cluster_url: format!("{base}{prefix}/v3/clusters/{}", percent_encoded(&cluster_id)),
            request_url: base + path,
            cluster_id,
        })
    }
}

impl Deref for Scope {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.call
    }
}

impl Scope {
    pub(super) async fn brokers(&self) -> Result<Vec<Node>, Problem> {
        Ok(self.client().describe_cluster(&self.context).await?.brokers)
    }

    pub(super) async fn broker(&self) -> Result<Node, Problem> {
        let id = self.parameter("broker");
        let found = self
            .brokers()
            .await?
            .into_iter()
            .find(|node| id.parse() == Ok(node.id.get()));
        found.ok_or_else(|| not_found(format!("the cluster has no live broker {id}")))
    }

    pub(super) fn url(&self, resource: &Resource) -> String {
        format!("{}{}", self.cluster_url, resource.path)
    }

    /// A relationship to `resource`, or to the path `below` it.
    pub(super) fn link(&self, resource: &Resource, below: &str) -> Value {
        json!({"related": self.url(resource) + below})
    }

    /// Adds the envelope to the object `fields`.
    pub(super) fn document(&self, kind: &str, resource: &Resource, mut fields: Value) -> Value {
        let name = format!("crn:///kafka={}{}", self.cluster_id, resource.name);
        fields["kind"] = kind.into();
        fields["metadata"] = json!({"self": self.url(resource), "resource_name": name});
        fields["cluster_id"] = self.cluster_id.as_str().into();
        fields
    }

    /// A list of documents of this kind.
    pub(super) fn list(&self, kind: &str, documents: impl IntoIterator<Item = Value>) -> Answer<List> {
        let mut list = List {
            kind: format!("{kind}List"),
            metadata: json!({"self": self.request_url, "next": null}),
            data: Vec::new(),
            bytes: 0,
        };
        list.extend(documents)?;
        Ok(Json(list))
    }
}

#[derive(Serialize)]
pub(super) struct List {
    kind: String,
    metadata: Value,
    /// Text takes a fraction of the memory of a `Value`.
    data: Vec<Box<RawValue>>,
    #[serde(skip)]
    bytes: usize,
}

impl List {
    pub(super) fn extend(&mut self, documents: impl IntoIterator<Item = Value>) -> Result<(), Problem> {
        for document in documents {
            let text = to_raw_value(&document).expect("a value is JSON");
            self.bytes += text.get().len();
            if self.bytes > LIST_BYTES_MAX {
                let detail = format!("the list is larger than {LIST_BYTES_MAX} bytes; request its items separately");
                return Err(Problem::invalid(detail));
            }
            self.data.push(text);
        }
        Ok(())
    }
}

/// The path and the resource name of something in the cluster. The default is the cluster itself.
#[derive(Default)]
pub(super) struct Resource {
    path: String,
    name: String,
}

impl Resource {
    /// A member of a collection. The path has the plural of `noun`.
    pub(super) fn item(&self, noun: &str, id: impl Display) -> Self {
        let id = percent_encoded(&id.to_string());
        Resource {
            path: format!("{}/{noun}s/{id}", self.path),
            name: format!("{}/{noun}={id}", self.name),
        }
    }

    pub(super) fn part(&self, noun: &str) -> Self {
        Resource {
            path: format!("{}/{noun}", self.path),
            name: format!("{}/{noun}", self.name),
        }
    }

    pub(super) fn broker(id: model::BrokerId) -> Self {
        Resource::default().item("broker", id)
    }

    pub(super) fn topic(name: &TopicName) -> Self {
        Resource::default().item("topic", name)
    }

    pub(super) fn partition(name: &TopicPartition) -> Self {
        Resource::topic(&name.topic).item("partition", name.partition)
    }
}

pub(super) fn not_found(detail: String) -> Problem {
    Problem::not_found("not_found", detail)
}
