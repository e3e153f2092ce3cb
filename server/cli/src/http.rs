//! A client for a node's HTTP API. Each request uses its own connection and returns JSON or a problem document.
//!
//! Responses are limited in size and time. An event stream may stay open indefinitely.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Context;
use api::modules::Module;
use api::pipeline_plans::{InvalidPipeline, PipelineError};
use bytes::Bytes;
use clap::Args;
use client::http::Connection;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, RETRY_AFTER, USER_AGENT};
use hyper::{Method, Request, Response, StatusCode, Uri};
use model::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::credentials::Credentials;
use crate::options::{ClusterArgs, Session};

/// Maximum size of a response body.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Maximum number of errors shown from one problem document.
const ERRORS_SHOWN_MAX: usize = 5;
/// How often a client that waits for a busy server repeats one request, and its longest pause.
const BUSY_REPEATS_MAX: u32 = 10;
const BUSY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The node ends a request that waits for a backlog when it makes no progress.
const BACKLOG_WAIT: Duration = Duration::from_secs(24 * 3600);
const URL_DEFAULT: &str = "http://127.0.0.1:8080";

/// HTTP connection options.
#[derive(Args, Debug, Clone)]
pub struct HttpArgs {
    /// Base URL of a node's HTTP API. Default: http://127.0.0.1:8080, or that of a broker of --bootstrap if you give one.
    #[arg(long, global = true, value_name = "URL", env = "MILLSTREAM_URL", value_parser = base_url)]
    http: Option<Uri>,
}

impl HttpArgs {
    pub(crate) async fn client(self, cluster: &ClusterArgs) -> anyhow::Result<HttpClient> {
        HttpClient::find(self.http, cluster).await
    }
}

/// Prefers the brokers that `bootstrap` names to the others of their cluster.
async fn url_of(Session { client, context }: &Session, bootstrap: &[String]) -> anyhow::Result<Uri> {
    let mut brokers = client.describe_cluster(context).await?.brokers;
    brokers.sort_by_key(|node| !bootstrap.contains(&node.address()));
    for node in brokers {
        let addresses = match client.http_addresses(context, &node).await {
            Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => anyhow::bail!(
                "finding the HTTP API needs DescribeConfigs on the cluster; give its URL with --http or MILLSTREAM_URL"
            ),
            // Another broker may answer if this one does not.
            found => found.unwrap_or_default(),
        };
        if let Some(address) = addresses.first() {
            // A certificate names the broker's host.
            let url = match (address.has_tls, node.host.contains(':')) {
                (false, _) => format!("http://{}", address.socket),
                (true, true) => format!("https://{}", address.socket),
                (true, false) => format!("https://{}:{}", node.host, address.socket.port()),
            };
            return base_url(&url).map_err(anyhow::Error::msg);
        }
    }
    anyhow::bail!(
        "no broker of --bootstrap has an HTTP listener that can be reached from here; give its URL with --http"
    )
}

/// A failed TLS handshake is invalid data.
fn advice(cause: &std::io::Error) -> &'static str {
    match cause.kind() {
        std::io::ErrorKind::InvalidData => {
            "name its certificate authority with ssl.ca.location in the file of --command-config"
        }
        _ => "choose a node with --http or MILLSTREAM_URL",
    }
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("{url} cannot be reached ({})", advice(cause))]
    Connect {
        url: String,
        #[source]
        cause: std::io::Error,
    },
    #[error("{url} did not respond within {} s", limit.as_secs())]
    Timeout { url: String, limit: Duration },
    /// The server's error, on one line.
    #[error("{0}")]
    Refused(String),
    /// Like `Refused`, for status 404.
    #[error("{0}")]
    NotFound(String),
    /// Like `Refused`, with the mistakes in the text of a pipeline.
    #[error("{summary}")]
    InvalidPipeline {
        summary: String,
        errors: Vec<PipelineError>,
    },
}

/// A request body.
#[derive(Clone)]
pub(crate) enum Payload {
    Nothing,
    Json(Value),
    JsonText(String),
    Yaml(String),
    Module(Bytes),
    Data {
        data: Bytes,
        idempotency_key: Option<String>,
    },
}

/// The node compiles a module before it answers. A quick build on a slow core needs about 25 seconds for each MiB.
fn compile_time(payload: &Payload) -> Duration {
    const SECONDS_PER_MIB: u64 = 60;
    match payload {
        Payload::Module(bytes) => Duration::from_secs((SECONDS_PER_MIB * bytes.len() as u64) >> 20),
        _ => Duration::ZERO,
    }
}

/// Sends requests to one node.
#[derive(Clone)]
pub(crate) struct HttpClient {
    url: Uri,
    timeout: Duration,
    credentials: Credentials,
    waits_while_busy: bool,
    waits_for_backlog: bool,
}

impl HttpClient {
    pub(crate) fn new(url: Uri, timeout: Duration) -> Self {
        HttpClient {
            url,
            timeout,
            credentials: Credentials::default(),
            waits_while_busy: false,
            waits_for_backlog: false,
        }
    }

    /// For a server of another cluster, which must not get `MILLSTREAM_TOKEN`.
    pub(crate) fn foreign(url: Uri, timeout: Duration, credentials: Credentials) -> Self {
        HttpClient {
            credentials: credentials.without_token(),
            ..HttpClient::new(url, timeout)
        }
    }

    /// Uses `url`, or else a broker of `--bootstrap` if that option is given.
    pub(crate) async fn find(url: Option<Uri>, cluster: &ClusterArgs) -> anyhow::Result<Self> {
        let is_inherited =
            url.is_some() && url == std::env::var("MILLSTREAM_URL").ok().and_then(|it| base_url(&it).ok());
        let url = match url {
            Some(url) => url,
            None if cluster.is_chosen() => url_of(&cluster.connect().await?, &cluster.bootstrap).await?,
            None => Uri::from_static(URL_DEFAULT),
        };
        let api = HttpClient {
            credentials: cluster.credentials.clone(),
            ..HttpClient::new(url, Duration::from_secs(cluster.timeout))
        };
        if is_inherited && cluster.is_bootstrap_given {
            api.check_cluster(cluster).await?;
        }
        Ok(api)
    }

    /// A forgotten variable must not turn a command against another cluster than the one that it names.
    async fn check_cluster(&self, cluster: &ClusterArgs) -> anyhow::Result<()> {
        let described = self.get("/api/v1/cluster").await;
        let described =
            described.context("cannot tell whether MILLSTREAM_URL belongs to the cluster of --bootstrap")?;
        let Session { client, context } = cluster.connect().await?;
        anyhow::ensure!(
            described["id"] == client.describe_cluster(&context).await?.id,
            "MILLSTREAM_URL ({}) belongs to another cluster than --bootstrap; unset the variable or omit the option",
            self.url
        );
        Ok(())
    }

    pub(crate) fn waiting_longer(self, more: Duration) -> Self {
        HttpClient {
            timeout: self.timeout.saturating_add(more),
            ..self
        }
    }

    /// For requests that take as long as the node needs to read a topic. They end early if it no longer answers.
    pub(crate) fn waiting_for_backlog(&self) -> Self {
        HttpClient {
            waits_for_backlog: true,
            ..self.clone()
        }
    }

    /// For a command that makes so many requests that it meets a rate limit.
    pub(crate) fn waiting_while_busy(self) -> Self {
        HttpClient {
            waits_while_busy: true,
            ..self
        }
    }

    pub(crate) fn url(&self) -> &Uri {
        &self.url
    }

    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        Ok(self.send(Method::GET, path, Payload::Nothing).await?.1)
    }

    pub(crate) async fn get_document<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        document(&self.get(path).await?)
    }

    pub(crate) async fn upload(&self, module: Bytes) -> anyhow::Result<Module> {
        document(&self.upload_for_json(module).await?)
    }

    pub(crate) async fn upload_for_json(&self, module: Bytes) -> anyhow::Result<Value> {
        let payload = Payload::Module(module);
        Ok(self.send(Method::POST, "/api/v1/modules", payload).await?.1)
    }

    pub(crate) async fn exists(&self, path: &str) -> anyhow::Result<bool> {
        Ok(self.get_if_found(path).await?.is_some())
    }

    pub(crate) async fn get_if_found(&self, path: &str) -> anyhow::Result<Option<Value>> {
        match self.get(path).await {
            Err(error) if matches!(error.downcast_ref::<HttpError>(), Some(HttpError::NotFound(_))) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns the status and the JSON body. An empty body is null.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        payload: Payload,
    ) -> anyhow::Result<(StatusCode, Value)> {
        let (status, body) = if self.waits_for_backlog {
            let patient = self.clone().waiting_longer(BACKLOG_WAIT);
            self.while_responsive(patient.send_unparsed(method, path, payload))
                .await??
        } else {
            self.send_unparsed(method, path, payload).await?
        };
        if body.is_empty() {
            return Ok((status, Value::Null));
        }
        Ok((
            status,
            serde_json::from_slice(&body).context("the response is not valid JSON")?,
        ))
    }

    pub(crate) async fn send_unparsed(
        &self,
        method: Method,
        path: &str,
        payload: Payload,
    ) -> anyhow::Result<(StatusCode, Bytes)> {
        let limit = self.timeout.saturating_add(compile_time(&payload));
        let mut repeats = 0;

        loop {
            let may_repeat = self.waits_while_busy && repeats < BUSY_REPEATS_MAX;
            let whole = async {
                let response = self
                    .request(method.clone(), path, payload.clone(), "application/json")
                    .await?;
                if may_repeat && let Some(pause) = busy_pause(&method, &response, repeats) {
                    return Ok(ControlFlow::Continue(pause));
                }
                let response = self.accepted(response).await?;
                Ok(ControlFlow::Break((response.status(), collect(response).await?)))
            };
            match self.within(limit, whole).await? {
                ControlFlow::Break(answer) => return Ok(answer),
                ControlFlow::Continue(pause) => tokio::time::sleep(pause).await,
            }
            repeats += 1;
        }
    }

    /// For a caller that reads problem documents itself. A body that is not JSON is null.
    pub(crate) async fn post_for_any_status(
        &self,
        path: &str,
        payload: Payload,
    ) -> anyhow::Result<(StatusCode, Value)> {
        let whole = async {
            let response = self.request(Method::POST, path, payload, "application/json").await?;
            let status = response.status();
            let body = collect(response).await?;

            // A dry run quotes records, and `Value` cannot hold all JSON, such as half of a surrogate pair.
            let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(&body).unwrap_or_default();
            let readable = fields
                .into_iter()
                .filter_map(|(name, json)| Some((name, json.get().parse::<Value>().ok()?)));
            Ok((status, readable.collect()))
        };
        self.within(self.timeout, whole).await
    }

    /// Opens an event stream. The timeout applies only until the response headers arrive.
    pub(crate) async fn open(&self, path: &str) -> anyhow::Result<Incoming> {
        let begin = self.exchange(Method::GET, path, Payload::Nothing, "text/event-stream");
        Ok(self.within(self.timeout, begin).await?.into_body())
    }

    /// Requests a file. The node may read a whole topic before it responds.
    pub(crate) async fn download(&self, path: &str) -> anyhow::Result<Response<Incoming>> {
        self.while_responsive(self.exchange(Method::GET, path, Payload::Nothing, "*/*"))
            .await?
    }

    /// Waits for work that can take any time, for as long as the node responds to other requests.
    pub(crate) async fn while_responsive<T>(&self, work: impl Future<Output = T>) -> anyhow::Result<T> {
        let unresponsive = async {
            loop {
                tokio::time::sleep(self.timeout).await;
                if let Err(error) = self.send_unparsed(Method::GET, "/health/live", Payload::Nothing).await
                    && matches!(
                        error.downcast_ref(),
                        Some(HttpError::Timeout { .. } | HttpError::Connect { .. })
                    )
                {
                    return error;
                }
            }
        };

        tokio::select! {
            outcome = work => Ok(outcome),
            error = unresponsive => Err(error),
        }
    }

    async fn within<T>(&self, limit: Duration, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let url = self.url.to_string();
        let outcome = tokio::time::timeout(limit, work).await;
        outcome.map_err(|_| HttpError::Timeout { url, limit })?
    }

    /// Sends one request on a new connection.
    async fn request(
        &self,
        method: Method,
        path: &str,
        payload: Payload,
        accept: &str,
    ) -> anyhow::Result<Response<Incoming>> {
        let authority = self.url.authority().context("the URL has no host")?;
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        let default_port = if self.url.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        let (connector, authorization) = self.credentials.to_http(&self.url).await?;
        let opened = Connection::open(&connector, (host, authority.port_u16().unwrap_or(default_port)), host).await;
        let mut connection = opened.map_err(|cause| HttpError::Connect {
            url: self.url.to_string(),
            cause,
        })?;
        let target = format!("{}{path}", self.url.path().trim_end_matches('/'));
        let mut request = Request::builder();
        let (content_type, body) = match payload {
            // The API requires a content type even without a body, to block cross-site requests.
            Payload::Nothing => ("application/json", Bytes::new()),
            Payload::Json(value) => ("application/json", Bytes::from(value.to_string())),
            Payload::JsonText(text) => ("application/json", Bytes::from(text)),
            Payload::Yaml(text) => ("application/yaml", Bytes::from(text)),
            Payload::Module(bytes) => ("application/wasm", bytes),
            Payload::Data { data, idempotency_key } => {
                if let Some(key) = idempotency_key {
                    request = request.header("idempotency-key", key);
                }
                ("application/octet-stream", data)
            }
        };
        let request = request
            .method(method)
            .uri(target)
            .header(HOST, authority.as_str())
            .header(USER_AGENT, concat!("millstream/", env!("CARGO_PKG_VERSION")))
            .header(ACCEPT, accept)
            .header(CONTENT_TYPE, content_type);
        let request = authorization
            .into_iter()
            .fold(request, |request, value| request.header(AUTHORIZATION, value));
        let request = request.body(body).context("building the request")?;
        connection.send(request).await.context("waiting for the response")
    }

    /// Like `request`, but a status of 400 or above is an error.
    async fn exchange(
        &self,
        method: Method,
        path: &str,
        payload: Payload,
        accept: &str,
    ) -> anyhow::Result<Response<Incoming>> {
        self.accepted(self.request(method, path, payload, accept).await?).await
    }

    async fn accepted(&self, response: Response<Incoming>) -> anyhow::Result<Response<Incoming>> {
        let status = response.status();
        if status.as_u16() < 400 {
            return Ok(response);
        }
        let body = collect(response).await.unwrap_or_default();
        let summary = refusal(status, &body);
        if status == StatusCode::UNAUTHORIZED && self.credentials.takes_token() {
            return Err(HttpError::Refused(format!(
                "{summary}; this command logs in with MILLSTREAM_TOKEN or --command-config"
            ))
            .into());
        }
        if status == StatusCode::NOT_FOUND {
            return Err(HttpError::NotFound(summary).into());
        }
        if let Ok(problem) = serde_json::from_slice::<InvalidPipeline>(&body)
            && problem.code == "invalid_pipeline"
        {
            let errors = problem.errors.unwrap_or_default();
            return Err(HttpError::InvalidPipeline { summary, errors }.into());
        }
        Err(HttpError::Refused(summary).into())
    }
}

/// How long to wait before a request is repeated. A write is repeated only after 429, which says that it had no effect.
fn busy_pause<B>(method: &Method, response: &Response<B>, repeats: u32) -> Option<Duration> {
    let is_busy = match response.status().as_u16() {
        429 => true,
        502..=504 => method == Method::GET,
        _ => false,
    };
    let asked = response.headers().get(RETRY_AFTER);
    let asked = asked.and_then(|value| value.to_str().ok()?.trim().parse().ok());
    let seconds = asked.unwrap_or(2_u64.saturating_pow(repeats));

    is_busy.then_some(Duration::from_secs(seconds).min(BUSY_PAUSE_MAX))
}

async fn collect(response: Response<Incoming>) -> anyhow::Result<Bytes> {
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
    let body = body
        .map_err(|error| anyhow::anyhow!(error))
        .context("reading the response")?;
    Ok(body.to_bytes())
}

/// Reads a response as one of the documents of [`api`]. `--output json` prints the response itself, so it keeps unknown fields.
pub(crate) fn document<T: DeserializeOwned>(response: &Value) -> anyhow::Result<T> {
    T::deserialize(response).context("cannot read the response; use the command line of the node's release")
}

/// The items of an array in a response. Any other value has none.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[][..], Vec::as_slice)
}

/// Parses a base URL: a scheme, a host, and optionally the path prefix of a reverse proxy.
pub(crate) fn base_url(text: &str) -> Result<Uri, String> {
    let url: Uri = text.parse().map_err(|error| format!("invalid URL: {error}"))?;
    match url.scheme_str() {
        Some("http" | "https") => {}
        Some(other) => return Err(format!("{other}:// is not supported, only http:// and https://")),
        None => return Err("expected http://HOST:PORT".to_owned()),
    }
    if url.query().is_some() {
        return Err("the URL must not have a query".to_owned());
    }
    Ok(url)
}

/// Formats a problem document on one line: the summary, then the individual errors.
fn refusal(status: StatusCode, body: &[u8]) -> String {
    let problem: Value = serde_json::from_slice(body).unwrap_or_default();
    let text = |name: &str| problem[name].as_str().filter(|text| !text.is_empty());
    let title = text("title").or(status.canonical_reason()).unwrap_or("refused");
    let mut line = match (text("detail").or(text("message")), text("code")) {
        (Some(detail), Some(code)) => format!("{detail} ({code}, {})", status.as_u16()),
        (Some(detail), None) => format!("{detail} ({})", status.as_u16()),
        (None, _) => format!("{title} ({})", status.as_u16()),
    };
    let errors = items(&problem["errors"]);
    for error in errors.iter().take(ERRORS_SHOWN_MAX) {
        let detail = error["detail"].as_str().or(error.as_str());
        let location = ["field", "pointer", "index"]
            .iter()
            .find_map(|name| match &error[*name] {
                Value::Null => None,
                Value::String(text) => Some(text.clone()),
                other => Some(other.to_string()),
            });
        let Some(detail) = detail.filter(|detail| text("detail") != Some(detail)) else {
            continue;
        };
        match location {
            Some(location) => line.push_str(&format!("; {location}: {detail}")),
            None => line.push_str(&format!("; {detail}")),
        }
    }
    if errors.len() > ERRORS_SHOWN_MAX {
        line.push_str(&format!("; and {} more", errors.len() - ERRORS_SHOWN_MAX));
    }
    line.replace(['\n', '\r'], " ")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    fn shown(status: u16, body: &str) -> String {
        refusal(StatusCode::from_u16(status).unwrap(), body.as_bytes())
    }

    /// A node that responds to one request, with a body of `body_bytes`, after `delay`.
    async fn slow_node(body_bytes: usize, delay: Duration) -> Uri {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = base_url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();

        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_exact(&mut vec![0; body_bytes]).await.unwrap();
            tokio::time::sleep(delay).await;
            socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
            let _ = socket.read_to_end(&mut Vec::new()).await;
        });
        url
    }

    #[tokio::test]
    async fn only_a_module_gets_more_time_than_the_timeout() {
        const BODY_BYTES: usize = 1 << 20;
        let timeout = Duration::from_millis(10);

        let client = HttpClient::new(slow_node(BODY_BYTES, 20 * timeout).await, timeout);
        let module = Payload::Module(vec![0; BODY_BYTES].into());
        let (status, _) = client.send_unparsed(Method::PUT, "/", module).await.unwrap();
        assert_eq!(status, StatusCode::NO_CONTENT);

        let client = HttpClient::new(slow_node(BODY_BYTES, Duration::from_secs(3600)).await, timeout);
        let pipeline = Payload::Yaml(" ".repeat(BODY_BYTES));
        let error = client.send_unparsed(Method::PUT, "/", pipeline).await.unwrap_err();
        assert!(matches!(error.downcast(), Ok(HttpError::Timeout { limit, .. }) if limit == timeout));
    }

    #[test]
    fn a_busy_server_is_given_the_time_that_it_asks_for_or_a_growing_pause() {
        for (method, status, asked, repeats, seconds) in [
            (Method::POST, 429, "7", 0, Some(7)),
            (Method::GET, 429, "86400", 0, Some(60)),
            (Method::GET, 429, "Sun, 03 Jan 2027 01:00:00 GMT", 3, Some(8)),
            (Method::GET, 503, "", 0, Some(1)),
            (Method::POST, 503, "1", 0, None),
            (Method::GET, 401, "1", 0, None),
        ] {
            let response = Response::builder().status(status).header(RETRY_AFTER, asked);
            let pause = busy_pause(&method, &response.body(()).unwrap(), repeats);
            assert_eq!(pause, seconds.map(Duration::from_secs), "{method} {status} {asked}");
        }
    }

    #[test]
    fn a_problem_is_shown_in_one_line() {
        let body = r#"{"title":"Conflict","status":409,"detail":"two\nlines","code":"module_in_use"}"#;
        assert_eq!(shown(409, body), "two lines (module_in_use, 409)");
        let body = r#"{"title":"Bad Request","detail":"a","code":"c","errors":[
            {"field":"window","detail":"b"},{"index":3,"detail":"d"},{"detail":"a"},"e"]}"#;
        assert_eq!(shown(400, body), "a (c, 400); window: b; 3: d; e");
    }

    #[test]
    fn an_answer_that_is_no_problem_shows_its_status() {
        assert_eq!(shown(502, "<html>"), "Bad Gateway (502)");
        assert_eq!(shown(418, ""), "I'm a teapot (418)");
    }

    #[test]
    fn only_http_and_https_urls_are_accepted() {
        assert_eq!(base_url("https://a/b").unwrap().path(), "/b");
        assert_eq!(base_url("http://[::1]:80/").unwrap().host(), Some("[::1]"));
        for bad in ["", "localhost:8080", "ftp://a", "http://a/?b", "http://"] {
            assert!(base_url(bad).is_err(), "{bad}");
        }
    }
}
