//! The HTTP requests of `topic load`.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use model::TopicName;
use serde_json::Value;

use crate::http::{HttpArgs, HttpClient, HttpError, Payload};
use crate::options::ClusterArgs;
use crate::output::tell;

/// During an outage, a node tries a write for about this long before it says why it has failed.
pub(super) const WRITE_WAIT: Duration = Duration::from_secs(30);

/// Boxed, so that this crate compiles it.
pub(super) type Asking<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + 'a>>;

pub struct TopicApi {
    args: HttpArgs,
    cluster: ClusterArgs,
    api: HttpClient,
    path: String,
}

impl TopicApi {
    pub fn connect<'a>(args: &'a HttpArgs, cluster: &'a ClusterArgs, topic: &'a TopicName) -> Asking<'a, Self> {
        Box::pin(async move {
            Ok(TopicApi {
                api: args.clone().client(cluster).await?,
                args: args.clone(),
                cluster: cluster.clone(),
                path: format!("/api/v1/topics/{topic}"),
            })
        })
    }

    pub fn exists(&self) -> Asking<'_, bool> {
        Box::pin(self.api.exists(&self.path))
    }

    /// It is no error if another load has created the topic meanwhile. Returns false then. If the cluster refuses the topic, it
    /// is tried without the `optional` configuration keys.
    pub fn create(&self, mut definition: Value, optional: Vec<&'static str>) -> Asking<'_, bool> {
        Box::pin(async move {
            let post = |definition| self.api.send(Method::POST, "/api/v1/topics", Payload::Json(definition));
            let error = match post(definition.clone()).await {
                Ok(_) => return Ok(true),
                Err(_) if self.exists().await.unwrap_or(false) => return Ok(false),
                Err(error) => error,
            };
            if optional.is_empty() || !matches!(error.downcast_ref(), Some(HttpError::Refused(_))) {
                return Err(error);
            }

            if let Some(configs) = definition["configs"].as_object_mut() {
                configs.retain(|key, _| !optional.contains(&key.as_str()));
            }
            post(definition).await?;
            tell(&format!(
                "warning: the topic has the cluster's default for {}: {error}",
                optional.join(" and ")
            ));
            Ok(true)
        })
    }

    /// Returns the report or the problem document. After an error, the next request can go to another broker of `--bootstrap`.
    pub fn ingest<'a>(
        &'a mut self,
        query: &'a str,
        data: Bytes,
        idempotency_key: Option<String>,
    ) -> Asking<'a, (StatusCode, Value)> {
        Box::pin(async move {
            let api = self.api.clone().waiting_longer(WRITE_WAIT);
            let path = format!("{}/ingest?{query}", self.path);
            let answer = api
                .post_for_any_status(&path, Payload::Data { data, idempotency_key })
                .await;

            if answer.as_ref().is_err_and(|error| error.is::<HttpError>())
                && let Ok(other) = self.args.clone().client(&self.cluster).await
            {
                self.api = other;
            }
            answer
        })
    }
}
