//! `schema copy`: imports the subjects of another registry, so that records keep their meaning after a move.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use client::http::percent_encoded;
use hyper::{Method, Uri};
use schemas::store::{context_of, in_context};
use serde_json::{Value, json};

use super::{subject_path, version_path};
use crate::credentials::Credentials;
use crate::http::{HttpClient, Payload, base_url, items};
use crate::options::ClusterArgs;
use crate::output::{counted, tell};

#[derive(Args, Debug)]
pub(super) struct CopyArgs {
    /// The URL of the other registry.
    #[arg(long, value_name = "URL", value_parser = base_url)]
    from: Uri,
    /// Its login and trusted certificates, in a file like that of --command-config. The user and password are sent as Basic.
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
}

/// A subject and a version.
type Place = (String, i64);

struct Copied {
    document: Value,
    is_deleted: bool,
}

pub(super) async fn run(target: &HttpClient, cluster: &ClusterArgs, args: CopyArgs) -> anyhow::Result<()> {
    ensure!(
        !args.from.authority().is_some_and(|it| it.as_str().contains('@')),
        "give the login with --from-config, and not in the URL"
    );
    let credentials = args
        .from_config
        .as_ref()
        .map(|it| Credentials::read(it).with_context(|| format!("cannot use {}", it.display())));
    let credentials = credentials.transpose()?.map(|it| it.0).unwrap_or_default();
    let source = &HttpClient::foreign(args.from.clone(), Duration::from_secs(cluster.timeout), credentials);
    let all = read_versions(source)
        .await
        .with_context(|| format!("cannot read the registry at {}", args.from))?;
    let ordered = referenced_first(&all)?;
    let mut missing = Vec::new();
    for place in &ordered {
        if !is_copied(target, place, &all[*place]).await? {
            missing.push(*place);
        }
    }
    for run in missing.chunk_by(|a, b| a.0 == b.0) {
        import(target, run, &all).await?;
    }
    for place in ordered.iter().rev().filter(|it| all[**it].is_deleted) {
        let path = format!("{}/versions/{}", subject_path(&place.0), place.1);
        if target.exists(&path).await? {
            target.send(Method::DELETE, &path, Payload::Nothing).await?;
        }
    }
    let subjects = BTreeSet::from_iter(all.keys().map(|it| it.0.clone()));
    let contexts = BTreeSet::from_iter(
        subjects
            .iter()
            .map(|it| in_context(context_of(it), ""))
            .chain([String::new()]),
    );
    for scope in contexts.iter().chain(&subjects) {
        copy_settings(source, target, scope, subjects.contains(scope))
            .await
            .with_context(|| format!("cannot copy the settings of `{scope}`"))?;
    }
    let (copied, of) = (counted(missing.len(), "version"), counted(subjects.len(), "subject"));
    tell(&format!(
        "copied {copied}; the registry now has all {} of {of}",
        counted(all.len(), "version")
    ));
    Ok(())
}

async fn read_versions(source: &HttpClient) -> anyhow::Result<BTreeMap<Place, Copied>> {
    let mut subjects = BTreeSet::new();
    // Some registries list other contexts only with this prefix, and others take it literally.
    for prefix in ["", "&subjectPrefix=%3A*%3A"] {
        let listed = source.get(&format!("/subjects?deleted=true{prefix}")).await?;
        ensure!(listed.is_array(), "/subjects is no list");
        subjects.extend(items(&listed).iter().filter_map(Value::as_str).map(str::to_owned));
    }
    let mut all = BTreeMap::new();
    for subject in subjects {
        let versions = format!("{}/versions", subject_path(&subject));
        let live = source.get_if_found(&versions).await?.unwrap_or_default();
        for number in items(&source.get(&format!("{versions}?deleted=true")).await?) {
            let document = source.get(&version_path(&subject, number)).await?;
            let place = (subject.clone(), number.as_i64().context("a version is no number")?);
            all.insert(
                place,
                Copied {
                    document,
                    is_deleted: !items(&live).contains(number),
                },
            );
        }
    }
    Ok(all)
}

fn referenced_first(all: &BTreeMap<Place, Copied>) -> anyhow::Result<Vec<&Place>> {
    let (mut ordered, mut done, mut waiting) = (Vec::new(), BTreeSet::new(), Vec::from_iter(all.keys()));
    while let Some((subject, number)) = waiting.first().copied() {
        let before = waiting.len();
        waiting.retain(|place| {
            let named = |it: &Value| {
                (
                    in_context(context_of(&place.0), it["subject"].as_str().unwrap_or_default()),
                    it["version"].as_i64().unwrap_or(0),
                )
            };
            let is_ready = items(&all[*place].document["references"])
                .iter()
                .all(|it| done.contains(&named(it)));
            if is_ready {
                done.insert((*place).clone());
                ordered.push(*place);
            }
            !is_ready
        });
        ensure!(
            waiting.len() < before,
            "version {number} of subject {subject} references a schema that the other registry does not list"
        );
    }
    Ok(ordered)
}

/// Fails if this registry has something else in its place. That is known for all versions before the first is written.
async fn is_copied(target: &HttpClient, (subject, number): &Place, copied: &Copied) -> anyhow::Result<bool> {
    let (wanted, context) = (&copied.document, percent_encoded(&format!(":{}:", context_of(subject))));
    let (id, what) = (
        &wanted["id"],
        format!(
            "nothing was copied: version {number} of subject {subject} has the id {}",
            wanted["id"]
        ),
    );
    if let Some(own) = target
        .get_if_found(&format!("/schemas/ids/{id}?subject={context}"))
        .await?
    {
        let is_same = own["schema"] == wanted["schema"] && items(&own["references"]) == items(&wanted["references"]);
        ensure!(
            is_same,
            "{what}, which belongs to another schema here, in subject {}",
            own["subject"]
        );
    }
    let Some(own) = target.get_if_found(&version_path(subject, number)).await? else {
        return Ok(false);
    };
    ensure!(own["id"] == *id, "{what}, but here it has the id {}", own["id"]);
    Ok(copied.is_deleted || own["deleted"] != true)
}

/// The versions belong to one subject, which gets its mode back even after a failure.
async fn import(target: &HttpClient, places: &[&Place], all: &BTreeMap<Place, Copied>) -> anyhow::Result<()> {
    let subject = &places[0].0;
    let mode = format!("/mode/{}", percent_encoded(subject));
    // An interrupted copy has left `IMPORT` behind.
    let before = target.get_if_found(&mode).await?.filter(|it| it["mode"] != "IMPORT");
    target
        .send(
            Method::PUT,
            &format!("{mode}?force=true"),
            Payload::Json(json!({"mode": "IMPORT"})),
        )
        .await?;
    let imported = async {
        for place in places {
            let body = Payload::Json(all[*place].document.clone());
            let registered = target
                .send(Method::POST, &format!("{}/versions", subject_path(subject)), body)
                .await;
            registered.with_context(|| format!("cannot copy version {} of subject {subject}", place.1))?;
        }
        anyhow::Ok(())
    };
    let imported = imported.await;
    let restored = match before {
        Some(before) => target.send(Method::PUT, &mode, Payload::Json(before)).await,
        None => target.send(Method::DELETE, &mode, Payload::Nothing).await,
    };
    imported.and(restored.map(drop))
}

/// The mode of a whole registry is left out, because it is often read-only during a move.
async fn copy_settings(source: &HttpClient, target: &HttpClient, scope: &str, is_subject: bool) -> anyhow::Result<()> {
    for what in ["config", "mode"].into_iter().take(1 + usize::from(is_subject)) {
        let path = format!("/{what}/{}", percent_encoded(scope));
        let path = path.trim_end_matches('/');
        let Some(mut settings) = source.get_if_found(path).await?.filter(|it| it["mode"] != "IMPORT") else {
            continue;
        };
        if let Some(members) = settings.as_object_mut() {
            for name in ["validateFields", "validateRules"]
                .into_iter()
                .filter(|it| members.remove(*it) == Some(true.into()))
            {
                tell(&format!(
                    "warning: `{scope}` has {name}, which this registry does not support"
                ));
            }
        }
        if target.get_if_found(path).await?.as_ref() != Some(&settings) {
            target.send(Method::PUT, path, Payload::Json(settings)).await?;
        }
    }
    Ok(())
}
