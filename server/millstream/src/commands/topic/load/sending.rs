//! Sends parts to the route `ingest`, repeats them during an outage, and maps the lines in its answers to those of the files.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail, ensure};
use cli::HttpError;
use cli::options::ClusterArgs;
use cli::stop::Stop;
use cli::topic::loading::TopicApi;
use client::clock::now;
use client::http::percent_encoded;
use hyper::StatusCode;
use ingest::Format;
use serde_json::Value;
use tokio::time::sleep;

use super::LoadArgs;
use super::arguments::with_flags;
use super::files::Files;
use super::parts::{Part, Parts};
use super::resume::PartKey;
use super::summary::{SKIP_ADVICE, tell_skipped};

const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// After a stop request, the current part has this long to get its answer.
const STOP_WAIT_MAX: Duration = Duration::from_secs(5);
/// After these errors, the part may be in the topic. An answer without a code is that of a proxy.
const OPEN_CODES: [&str; 5] = [
    "outcome_unknown",
    "request_in_progress",
    "idempotency_unavailable",
    "internal_error",
    "",
];

pub(super) struct Sender {
    pub(super) api: TopicApi,
    files: Arc<Files>,
    query: String,
    skips_errors: bool,
    outage_max: Duration,
    /// Whether a request for the current part may have written it.
    is_outcome_open: bool,
    key: Option<PartKey>,
    pub(super) written: u64,
    pub(super) skipped: u64,
    /// The part of `skipped` that lies before the place where this load has resumed.
    pub(super) skipped_earlier: u64,
}

pub(super) struct Interruption {
    pub(super) cause: anyhow::Error,
    /// Present if the part may be in the topic.
    pub(super) open_part: Option<PartKey>,
}

impl Sender {
    pub(super) fn new(api: TopicApi, cluster: &ClusterArgs, args: &LoadArgs, files: Arc<Files>) -> Self {
        Sender {
            api,
            query: query(args, &files),
            files,
            skips_errors: args.skips_errors(),
            outage_max: Duration::from_secs(cluster.timeout),
            is_outcome_open: false,
            key: None,
            written: 0,
            skipped: 0,
            skipped_earlier: 0,
        }
    }

    /// Asks whether the topic would take the parts.
    pub(super) async fn check<T: Send + 'static>(&mut self, mut parts: Parts<T>) -> anyhow::Result<T> {
        while let Some(part) = parts.next().await {
            self.send(&part, true).await?;
        }
        parts.finish().await
    }

    /// Asks how many records the topic has taken of a part that an earlier load has sent.
    pub(super) async fn count_accepted(&mut self, part: &Part) -> anyhow::Result<u64> {
        let skipped_before = self.skipped;
        self.send(part, true).await?;

        let skipped = self.skipped - skipped_before;
        self.skipped_earlier += skipped;
        Ok((part.origins.len() as u64).saturating_sub(skipped))
    }

    /// `open_part` is the key with which an earlier process has sent this part.
    pub(super) async fn write(
        &mut self,
        part: &Part,
        open_part: Option<PartKey>,
        stop: &Stop,
    ) -> Result<(), Interruption> {
        self.key = open_part;
        self.is_outcome_open = open_part.is_some();

        let wait = if stop.is_requested() { None } else { Some(STOP_WAIT_MAX) };
        let given_up = async {
            if let Some(wait) = wait {
                stop.requested().await;
                sleep(wait).await;
            }
        };
        let sent = tokio::select! {
            biased;
            () = given_up => Err(anyhow!("interrupted")),
            sent = self.send(part, false) => sent,
        };
        sent.map_err(|cause| Interruption {
            cause,
            open_part: self.key.filter(|_| self.is_outcome_open),
        })
    }

    async fn send(&mut self, part: &Part, is_dry_run: bool) -> anyhow::Result<()> {
        let query = format!("{}&dry_run={is_dry_run}", self.query);
        let mut outage_start = None;

        loop {
            let key = if is_dry_run {
                None
            } else {
                Some(self.key_for(part)?.to_string())
            };
            // It stays set if the request is cancelled.
            let was_open = std::mem::replace(&mut self.is_outcome_open, true);
            let answer = self.api.ingest(&query, part.body.clone(), key).await;
            self.is_outcome_open = was_open || leaves_outcome_open(&answer);

            let failure = match answer {
                Ok((StatusCode::OK, report)) => return self.note_report(part, &report),
                // A quota only slows the load down.
                Ok((StatusCode::TOO_MANY_REQUESTS, _)) => None,
                Ok((status, problem)) if status.is_server_error() => Some(anyhow!(refusal(status, &problem))),
                Ok((status, problem)) => return self.note_refusal(part, status, &problem),
                Err(error) => Some(error),
            };
            if let Some(error) = failure
                && outage_start.get_or_insert_with(Instant::now).elapsed() >= self.outage_max
            {
                return Err(error);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn key_for(&mut self, part: &Part) -> anyhow::Result<PartKey> {
        match self.key.filter(|_| self.is_outcome_open) {
            Some(key) => {
                ensure!(
                    !key.is_expired(now()),
                    "the cluster no longer knows the outcome of the last request"
                );
                Ok(key)
            }
            None => Ok(*self.key.insert(PartKey::new(part.origins.len())?)),
        }
    }

    fn note_report(&mut self, part: &Part, report: &Value) -> anyhow::Result<()> {
        let (Some(written), Some(skipped)) = (report["written"].as_u64(), report["skipped"].as_u64()) else {
            bail!("the response is not that of a Millstream node");
        };

        let errors = report["errors"].as_array().into_iter().flatten();
        for (count, message) in (self.skipped..).zip(errors.filter_map(|error| self.about_record(part, error))) {
            tell_skipped(count, &message);
        }
        self.written += written;
        self.skipped += skipped;
        Ok(())
    }

    fn note_refusal(&mut self, part: &Part, status: StatusCode, problem: &Value) -> anyhow::Result<()> {
        let Some(message) = self.about_record(part, problem) else {
            bail!(refusal(status, problem));
        };
        ensure!(self.skips_errors, "{message}{SKIP_ADVICE}");
        // This error ends the node's reading, so it has not judged the other records.
        ensure!(problem["code"] != "item_too_large", message);

        // With `on_error=skip`, the node refuses a part only if every record is bad.
        tell_skipped(self.skipped, &message);
        self.skipped += part.origins.len() as u64;
        Ok(())
    }

    /// The message for an error, if it names a line of the part.
    fn about_record(&self, part: &Part, error: &Value) -> Option<String> {
        let line = usize::try_from(error["line"].as_u64()?).ok()?;
        let origin = part.origins.get(line.checked_sub(1)?)?;
        let detail = error["detail"].as_str()?;
        Some(self.files.about(
            *origin,
            detail.strip_prefix(&format!("line {line}: ")).unwrap_or(detail),
        ))
    }
}

fn query(args: &LoadArgs, files: &Files) -> String {
    let format = match files.plan.files.first().map(|file| file.format) {
        Some(format @ (Format::Lines | Format::Records)) => format,
        _ => Format::Ndjson,
    };
    let parameters = [
        ("format", Some(format.name())),
        ("key", args.key.as_deref()),
        ("time", args.time.as_deref()),
        ("time_format", files.plan.time_format_for_parts()),
        ("time_zone", args.time_zone.as_deref()),
        ("key_format", args.key_format.as_deref()),
        ("value_format", args.value_format.as_deref()),
        ("on_error", args.skips_errors().then_some("skip")),
    ];

    let given = parameters
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", percent_encoded(value?))));
    given.collect::<Vec<_>>().join("&")
}

fn leaves_outcome_open(answer: &anyhow::Result<(StatusCode, Value)>) -> bool {
    match answer {
        Ok((status, problem)) => {
            !status.is_client_error() && OPEN_CODES.contains(&problem["code"].as_str().unwrap_or_default())
        }
        Err(error) => !matches!(error.downcast_ref(), Some(HttpError::Connect { .. })),
    }
}

fn refusal(status: StatusCode, problem: &Value) -> String {
    match (problem["code"].as_str(), problem["detail"].as_str()) {
        (Some("route_not_found"), _) => "the node has no route `ingest`; upgrade it, or use `topic produce`".to_owned(),
        (Some("idempotency_key_reused"), _) => {
            "the files or the options differ from those of the interrupted load".to_owned()
        }
        (_, Some(detail)) => with_flags(detail),
        (_, None) => format!("the response has the status {status}"),
    }
}
