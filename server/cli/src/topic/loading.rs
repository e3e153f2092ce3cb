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

    /// It is no error if another load has created the topic meanwhile. Returns false then.
    ///
    /// An older or a hosted cluster may refuse the `own_keys`, which the user has not given. The topic then gets the cluster's
    /// defaults for them, unless one of those would delete records.
    pub fn create(&self, mut definition: Value, own_keys: Vec<String>) -> Asking<'_, bool> {
        Box::pin(async move {
            let refusal = match self.post_topic(&definition, false).await {
                Ok(_) => return Ok(true),
                Err(_) if self.exists().await.unwrap_or(false) => return Ok(false),
                Err(error) if is_refusal(&error) => error,
                Err(error) => return Err(error),
            };

            let mut own = Vec::new();
            if let Some(configs) = definition["configs"].as_object_mut() {
                own.extend(own_keys.iter().filter_map(|key| configs.remove_entry(key)));
            }
            let defaults = self.post_topic(&definition, true).await?["configs"].take();

            let mut refused = Vec::new();
            for (key, value) in own {
                let mut attempt = definition.clone();
                attempt["configs"][&key] = value.clone();

                match self.post_topic(&attempt, true).await {
                    Ok(_) => definition = attempt,
                    Err(error) if !is_refusal(&error) => return Err(error),
                    Err(_) if defaults[&key] == value => {}
                    Err(error) if key.starts_with("retention.") => {
                        return Err(error.context(format!(
                            "the cluster refuses {key}=-1, and its default could delete the loaded records; create the topic \
                             first, or choose a limit with --config {key}=VALUE"
                        )));
                    }
                    Err(_) => refused.push(key),
                }
            }

            self.post_topic(&definition, false).await?;
            if !refused.is_empty() {
                let keys = refused.join(" and ");
                tell(&format!(
                    "warning: the topic has the cluster's default for {keys}: {refusal}"
                ));
            }
            Ok(true)
        })
    }

    async fn post_topic(&self, definition: &Value, validate_only: bool) -> anyhow::Result<Value> {
        let path = format!("/api/v1/topics?validate_only={validate_only}");
        let (_, created) = self
            .api
            .send(Method::POST, &path, Payload::Json(definition.clone()))
            .await?;
        Ok(created)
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

fn is_refusal(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(HttpError::Refused(_)))
}
