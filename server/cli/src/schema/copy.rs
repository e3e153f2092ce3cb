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

use super::source::{Copied, Place, Setting, Source, UNPAGED_SUBJECTS_MAX};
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
    /// A client's properties file with its login and trusted certificates: basic.auth.user.info and schema.registry.ssl.*. A file
    /// without keys for a registry is read like that of --command-config, and its user and password are sent as Basic.
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
}

/// What the other registry has.
struct Contents {
    versions: BTreeMap<Place, Copied>,
    subjects: BTreeSet<String>,
    /// Each with its scope. Modes come last, because a read-only subject takes no configuration.
    settings: Vec<(Setting, String, Value)>,
    may_lack_subjects: bool,
}

pub(super) async fn run(target: &HttpClient, cluster: &ClusterArgs, args: CopyArgs) -> anyhow::Result<()> {
    ensure!(
        !args.from.authority().is_some_and(|it| it.as_str().contains('@')),
        "give the login with --from-config, and not in the URL"
    );
    let credentials = args
        .from_config
        .as_ref()
        .map(|path| Credentials::read_for_registry(path).with_context(|| format!("cannot use {}", path.display())));
    let credentials = credentials.transpose()?.unwrap_or_default();
    let source = HttpClient::foreign(args.from.clone(), Duration::from_secs(cluster.timeout), credentials);
    let target = &target.clone().waiting_while_busy();

    let contents = read(&Source(source.waiting_while_busy()))
        .await
        .with_context(|| format!("cannot read the registry at {}", args.from))?;
    let all = contents.versions;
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
    for (setting, scope, values) in contents.settings {
        copy_setting(target, setting, &scope, values)
            .await
            .with_context(|| format!("cannot copy the settings of `{scope}`"))?;
    }

    let copied = counted(missing.len(), "version");
    ensure!(
        !contents.may_lack_subjects,
        "copied {copied}, but the list of subjects may be incomplete: the other registry lists exactly {UNPAGED_SUBJECTS_MAX} and \
         offers no further page; raise its limit, which is registry.ccompat.max-subjects in Apicurio 2, and repeat the command"
    );
    tell(&format!(
        "copied {copied}; the registry now has all {} of {}",
        counted(all.len(), "version"),
        counted(contents.subjects.len(), "subject")
    ));
    Ok(())
}

/// The mode of a whole registry is left out, because it is often read-only during a move.
async fn read(source: &Source) -> anyhow::Result<Contents> {
    let listed = source.subjects().await?;
    let mut versions = BTreeMap::new();
    for subject in &listed.items {
        let found = source.versions(subject).await;
        versions.extend(found.with_context(|| format!("subject {subject}"))?);
    }

    let subjects = BTreeSet::from_iter(versions.keys().map(|(subject, _)| subject.clone()));
    let contexts = subjects.iter().map(|subject| in_context(context_of(subject), ""));
    let mut settings = Vec::new();
    for context in BTreeSet::from_iter(contexts.chain([String::new()])) {
        let config = source.setting(Setting::Config, &context).await?;
        settings.extend(config.map(|values| (Setting::Config, context, values)));
    }
    for setting in [Setting::Config, Setting::Mode] {
        let own = source.own_settings(setting, &subjects).await?;
        settings.extend(own.into_iter().map(|(subject, values)| (setting, subject, values)));
    }
    settings.retain(|(_, _, values)| values["mode"] != "IMPORT");

    Ok(Contents {
        versions,
        subjects,
        settings,
        may_lack_subjects: listed.may_be_cut,
    })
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

async fn copy_setting(target: &HttpClient, setting: Setting, scope: &str, mut values: Value) -> anyhow::Result<()> {
    if let Some(members) = values.as_object_mut() {
        for name in ["validateFields", "validateRules"] {
            if members.remove(name) == Some(true.into()) {
                tell(&format!(
                    "warning: `{scope}` has {name}, which this registry does not support"
                ));
            }
        }
    }

    let path = setting.path(scope);
    if target.get_if_found(&path).await?.as_ref() != Some(&values) {
        target.send(Method::PUT, &path, Payload::Json(values)).await?;
    }
    Ok(())
}
