//! `schema register` and `schema check`: read a schema from a file, and explain the registry's verdict.

use std::io::Read;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use client::http::percent_encoded;
use hyper::Method;
use plugin::schemas::Inquiry;
use schemas::limits::SCHEMA_BYTES_MAX;
use serde_json::{Value, json};

use super::fields::text;
use super::subject_path;
use crate::http::{HttpClient, Payload, items};
use crate::options::{OutputArgs, OutputFormat};
use crate::output::{print_json, print_line, printable, tell};

/// UTF-16 takes twice the bytes.
const FILE_BYTES_MAX: usize = 2 * SCHEMA_BYTES_MAX + 2;

#[derive(Args, Debug)]
pub(crate) struct SchemaFile {
    pub(crate) subject: String,
    /// The schema's file, or - for standard input.
    file: PathBuf,
    /// Default: by the file's extension, which is .avsc, .proto or .json.
    #[arg(long = "type", value_enum, value_name = "FORMAT", ignore_case = true)]
    format: Option<Format>,
    /// A schema that it uses (repeatable). NAME is the Avro type, the Protobuf import or the $ref. Default version: the latest.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    references: Vec<Value>,
    /// Sort what has no meaningful order, so that equivalent texts are one version.
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(ValueEnum, Debug, Clone, Copy)]
enum Format {
    Avro,
    Protobuf,
    Json,
}

fn reference(text: &str) -> Result<Value, String> {
    let (name, subject) = text
        .rsplit_once('=')
        .ok_or("expected NAME=SUBJECT, such as city.Stop=stops")?;
    let versioned = subject
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    let (subject, version): (_, i32) = versioned.unwrap_or((subject, -1));
    Ok(json!({"name": name, "subject": subject, "version": version}))
}

impl SchemaFile {
    /// For a file of pipelines, which names its schemas by their paths.
    pub(crate) fn at(subject: &str, file: PathBuf) -> Self {
        SchemaFile {
            subject: subject.to_owned(),
            file,
            format: None,
            references: Vec::new(),
            normalize: false,
            output: OutputArgs {
                output: OutputFormat::Table,
            },
        }
    }

    /// The body that registers it, or `None` if the subject has it already. Fails if it is incompatible.
    pub(crate) async fn plan(&self, api: &HttpClient) -> anyhow::Result<Option<Value>> {
        let body = self.body()?;
        let verdict = self.verdict(api, body.clone()).await?;
        self.explain(&verdict)?;
        Ok(verdict["version"].is_null().then_some(body))
    }

    /// The registration, for a test without a node.
    pub(crate) fn inquiry(&self) -> anyhow::Result<Inquiry> {
        let body = self.body()?;
        let [format, text] = ["schemaType", "schema"].map(|it| text(&body, it).to_owned());
        Ok(Inquiry::Register {
            subject: self.subject.clone(),
            format,
            text,
        })
    }

    pub(super) async fn check(&self, api: &HttpClient) -> anyhow::Result<()> {
        let verdict = self.verdict(api, self.body()?).await?;
        if self.output.is_json() {
            print_json(&verdict)?;
        }
        self.explain(&verdict)?;
        match verdict["version"].as_i64() {
            _ if self.output.is_json() => Ok(()),
            Some(version) => print_line(&format!(
                "{} is version {version} of subject {}",
                self.file.display(),
                self.subject
            )),
            None => print_line(&format!(
                "{} can be registered at the level {}",
                self.file.display(),
                text(&verdict, "level")
            )),
        }
    }

    pub(super) async fn register(&self, api: &HttpClient) -> anyhow::Result<()> {
        let body = self.body()?;
        let verdict = self.verdict(api, body.clone()).await?;
        self.explain(&verdict)?;
        let path = format!("{}/versions?normalize={}", subject_path(&self.subject), self.normalize);
        let (_, version) = api.send(Method::POST, &path, Payload::Json(body)).await?;
        if self.output.is_json() {
            return print_json(&version);
        }
        let outcome = if verdict["version"].is_null() {
            "registered"
        } else {
            "unchanged:"
        };
        print_line(&format!(
            "{outcome} version {} of subject {}, with id {}",
            version["version"], self.subject, version["id"]
        ))
    }

    async fn verdict(&self, api: &HttpClient, body: Value) -> anyhow::Result<Value> {
        let path = format!(
            "/api/v1/subjects/{}/check?normalize={}",
            percent_encoded(&self.subject),
            self.normalize
        );
        let checked = api.send(Method::POST, &path, Payload::Json(body)).await;
        Ok(checked
            .with_context(|| format!("cannot use {}", self.file.display()))?
            .1)
    }

    /// Fails if the schema is incompatible.
    fn explain(&self, verdict: &Value) -> anyhow::Result<()> {
        let line = |it: &Value| match text(it, "path") {
            "" => printable(text(it, "reason")),
            path => printable(&format!("{path}: {}", text(it, "reason"))),
        };
        items(&verdict["warnings"])
            .iter()
            .for_each(|it| tell(&format!("warning: {}", line(it))));
        for reason in items(&verdict["reasons"]) {
            tell(&format!("{}\n  Fix: {}.", line(reason), printable(text(reason, "fix"))));
        }
        let (file, level) = (self.file.display(), text(verdict, "level"));
        ensure!(
            verdict["compatible"] == true,
            "{file} is incompatible with subject {}, whose level is {level}",
            self.subject
        );
        Ok(())
    }

    fn body(&self) -> anyhow::Result<Value> {
        let schema = self
            .read()
            .with_context(|| format!("cannot read {}", self.file.display()))?;
        let extension = self.file.extension().map(|it| it.to_string_lossy().to_lowercase());
        let is_avro_record = || serde_json::from_str::<Value>(&schema).is_ok_and(|it| it["type"] == "record");
        let format = match (self.format, extension.as_deref()) {
            (Some(Format::Avro), _) | (None, Some("avsc" | "avro")) => "AVRO",
            (Some(Format::Protobuf), _) | (None, Some("proto")) => "PROTOBUF",
            (None, _) if is_avro_record() => "AVRO",
            (Some(Format::Json), _) | (None, Some("json")) => "JSON",
            _ => anyhow::bail!(
                "the name of {} does not tell its format; add --type avro, protobuf or json",
                self.file.display()
            ),
        };
        Ok(json!({"schema": schema, "schemaType": format, "references": self.references}))
    }

    fn read(&self) -> anyhow::Result<String> {
        let source: Box<dyn Read> = match self.file.to_str() {
            Some("-") => Box::new(std::io::stdin()),
            _ => Box::new(std::fs::File::open(&self.file)?),
        };
        let mut bytes = Vec::new();
        source.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
        ensure!(
            bytes.len() <= FILE_BYTES_MAX,
            "a schema has at most {} MiB",
            SCHEMA_BYTES_MAX >> 20
        );
        Ok(config::decode_text(&bytes)?)
    }
}
