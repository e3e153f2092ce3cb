//! Redrives the dead letters of a source. They have never been in its topic, so each is stored like a webhook that arrives now.
//!
//! A redrive holds the deployment lock, and records its progress only when all its webhooks are in the topic or are dead letters again.
//! An interruption can therefore repeat them, as their sender can, and loses none.

use std::sync::Arc;

use client::CallContext;
use connector::Webhook;
use deployment::ProcessorName;
use deployment::dead_letter::{PREFIX, RedriveProgress, TOPIC};
use model::record_batch::Record;
use security::Operation::{Read, Write};

use super::backlog::{Backlog, Scan};
use super::redrive::{LETTER_BYTES_MAX, LETTERS_MAX, check_input};
use crate::changes::Writer;
use crate::error::Error;
use crate::plugins::Plugins;
use crate::sources::DeployedSource;

/// The result of a redrive, in numbers of dead letters.
pub struct RedrivenWebhooks {
    pub sent: usize,
    pub rejected: usize,
    pub skipped: usize,
    pub remaining: i64,
}

/// The dead letters of one request.
struct Selection {
    /// Oldest first.
    letters: Vec<Record>,
    progress: RedriveProgress,
    remaining: i64,
}

impl Plugins {
    /// `store` writes the webhooks as the caller, and returns how many have become dead letters again. Its error is the inner one.
    pub async fn redrive_source<E, F>(
        self: &Arc<Self>,
        caller: CallContext,
        name: ProcessorName,
        store: impl FnOnce(Arc<DeployedSource>, Vec<Webhook>) -> F + Send + 'static,
    ) -> Result<Result<RedrivenWebhooks, E>, Error>
    where
        E: Send + 'static,
        F: Future<Output = Result<usize, E>> + Send,
    {
        let plugins = self.clone();
        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let deployed = plugins.find_source(&name)?;
            let selection = writer.keep_turn_during(select(&plugins, &caller, &deployed)).await?;

            let letter_count = selection.letters.len();
            let webhooks = Vec::from_iter(selection.letters.into_iter().filter_map(webhook_of));
            let webhook_count = webhooks.len();
            let rejected = match writer.keep_turn_during(store(deployed, webhooks)).await {
                Ok(rejected) => rejected,
                Err(error) => return Ok(Err(error)),
            };

            if letter_count > 0 {
                writer.write_redrive(&name, &selection.progress).await?;
            }
            Ok(Ok(RedrivenWebhooks {
                sent: webhook_count - rejected,
                rejected,
                skipped: letter_count - webhook_count,
                remaining: selection.remaining,
            }))
        })
        .await
    }
}

async fn select(plugins: &Plugins, caller: &CallContext, deployed: &DeployedSource) -> Result<Selection, Error> {
    let client = &plugins.client;
    let to = &deployed.source.to;
    let letter_topic = deployed.name.dead_letter_topic();
    for (operation, topic) in [(Read, &letter_topic), (Write, &letter_topic), (Write, to)] {
        client.authorize(caller, operation, topic)?;
    }
    check_input(client, &plugins.context, to).await?;

    // The oldest of all partitions comes next. Otherwise one that is rejected again could come before others in each request.
    let mut backlog = Backlog::find(plugins, caller, &deployed.name).await?;
    let mut heads = Vec::new();
    for (partition, offsets) in &backlog.pending {
        let mut scan = Scan::new(client, caller, partition, offsets.clone());
        if let Some(first) = scan.next().await? {
            heads.push((partition.partition.get(), first, scan));
        }
    }

    let mut letters = Vec::new();
    let mut size_bytes = 0;
    while letters.len() < LETTERS_MAX
        && size_bytes < LETTER_BYTES_MAX
        && let Some(oldest) = (0..heads.len()).min_by_key(|index| heads[*index].1.timestamp)
    {
        let (partition, letter, mut scan) = heads.swap_remove(oldest);
        if let Some(next) = scan.next().await? {
            heads.push((partition, next, scan));
        }
        backlog.progress.next.insert(partition, letter.offset.get() + 1);
        size_bytes += letter.size_bytes();
        letters.push(letter);
    }
    drop(heads);

    Backlog::cut(&mut backlog.pending, &backlog.progress);
    Ok(Selection {
        letters,
        remaining: backlog.count(client, caller).await,
        progress: backlog.progress,
    })
}

/// `None` for what no source has written. A processor or a sink may have had the name, and with it the topic.
fn webhook_of(letter: Record) -> Option<Webhook> {
    let mut headers = letter.headers;
    if headers.iter().any(|header| header.key == TOPIC) {
        return None;
    }

    headers.retain(|header| !header.key.starts_with(PREFIX));
    Some(Webhook {
        value: letter.value?,
        headers,
    })
}
