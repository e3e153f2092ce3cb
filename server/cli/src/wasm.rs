//! `wasm`: builds, deploys and monitors plugins.
//!
//! `init`, `build` and `test` run locally. All other commands use a node's HTTP API, where modules and deployments are validated.

mod bind;
mod build;
mod deploy;
mod engine;
mod init;
mod language;
mod logs;
mod operation;
mod removals;
mod reprocess;
pub(crate) mod show;
pub(crate) mod test;

use std::path::PathBuf;

use api::modules::{Module, Modules};
use api::processor_status::ProcessorStatus;
use api::processors::Processors;
use clap::{Args, Subcommand};
use deployment::records::ProcessorName;
use hyper::Method;
use plugin::host::Digest;
use serde_json::json;

use crate::digest;
use crate::http::{HttpArgs, HttpClient, Payload, document};
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs};
use crate::output::{api_name, print_json, print_line, tell};

pub(crate) use self::deploy::read_module;
pub(crate) use self::engine::load_module;

#[derive(Args, Debug)]
pub struct WasmArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Init(init::InitArgs),
    Build(build::BuildArgs),
    Test(test::TestArgs),
    /// Upload a module to the cluster and print its digest.
    Upload {
        /// WebAssembly component or JavaScript file to upload, or the name of a built-in example such as window-aggregates.
        #[arg(value_name = "FILE|EXAMPLE")]
        module: PathBuf,
        #[command(flatten)]
        output: OutputArgs,
    },
    Deploy(Box<deploy::DeployArgs>),
    /// List processors, including those that run pipelines, or modules.
    List {
        /// List modules instead of processors.
        #[arg(short, long)]
        modules: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a processor's deployment, or a module's description and settings.
    Describe {
        /// Processor name, module digest, or a unique digest prefix of at least 4 digits.
        #[arg(value_name = "NAME|SHA256")]
        what: Named,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the state, lag and record counts of a processor's tasks.
    ///
    /// The state `rejecting` means that all recent records were rejected. FUTURE ROWS counts records whose event time
    /// exceeded the --max-future limit.
    Status {
        /// Processor name.
        name: Processor,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Pause a processor. State and position are kept.
    Pause {
        /// Processor name.
        name: Processor,
    },
    /// Resume a paused or failed processor.
    Resume {
        /// Processor name.
        name: Processor,
    },
    Logs(logs::LogsArgs),
    #[command(flatten)]
    Reprocess(reprocess::Verb),
    Bind(bind::BindArgs),
    Unbind(bind::UnbindArgs),
    /// Delete a processor and its state, or an unused module. Records already written to topics are kept.
    Delete {
        /// Processor name, module digest, or a unique digest prefix of at least 4 digits.
        #[arg(value_name = "NAME|SHA256")]
        what: Named,
        /// Keep the changelog topic, which holds the processor's state.
        #[arg(long)]
        keep_state: bool,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
}

/// A processor's name as an argument.
#[derive(Clone, Debug)]
pub(crate) struct Processor(ProcessorName);

impl std::str::FromStr for Processor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        ProcessorName::new(text)
            .map(Processor)
            .map_err(|error| error.to_string())
    }
}

impl Processor {
    /// Processor names need no URL escaping.
    fn path(&self) -> String {
        format!("/api/v1/processors/{}", self.0)
    }
}

/// A full digest names a module. Anything else is parsed as a processor name.
#[derive(Clone, Debug)]
pub(crate) enum Named {
    Module(Digest),
    Processor(Processor),
}

impl std::str::FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(digest) => Ok(Named::Module(digest)),
            Err(_) => text.parse().map(Named::Processor),
        }
    }
}

impl Named {
    /// Treats a name as a digest prefix if no processor has that name and a module matches it.
    async fn resolve(self, api: &HttpClient) -> anyhow::Result<Self> {
        let Named::Processor(name) = &self else { return Ok(self) };
        if !digest::is_prefix(name.0.as_str()) || api.exists(&name.path()).await? {
            return Ok(self);
        }
        let found = digest::find(api, name.0.as_str()).await?;
        Ok(found.map_or(self, Named::Module))
    }

    fn path(&self) -> String {
        match self {
            Named::Module(digest) => format!("/api/v1/modules/{digest}"),
            Named::Processor(name) => name.path(),
        }
    }

    fn shown(&self) -> String {
        match self {
            Named::Module(digest) => format!("module {digest}"),
            Named::Processor(name) => name.0.to_string(),
        }
    }
}

pub(crate) async fn run(cluster: &ClusterArgs, args: WasmArgs) -> anyhow::Result<()> {
    let api = match &args.verb {
        Verb::Init(args) => return init::run(args),
        Verb::Build(args) => return build::run(args),
        Verb::Test(args) => return test::run(args),
        _ => args.api.client(cluster).await?,
    };
    match args.verb {
        Verb::Init(_) | Verb::Build(_) | Verb::Test(_) => unreachable!("they need no node and have run above"),
        Verb::Upload { module, output } => {
            let response = api.upload_for_json(deploy::file_or_example(&module)?).await?;
            if output.is_json() {
                return print_json(&response);
            }
            let uploaded: Module = document(&response)?;
            print_line(&uploaded.sha256)?;
            tell(&show::module_line(&uploaded));
            Ok(())
        }
        Verb::Deploy(args) => deploy::run(&api, *args).await,
        Verb::List { modules, output } => list(&api, modules, output).await,
        Verb::Describe { what, output } => describe(&api, &what.resolve(&api).await?, output).await,
        Verb::Status { name, output } => status(&api, &name, output).await,
        Verb::Pause { name } => switch(&api, &name, "pause", "paused").await,
        Verb::Resume { name } => switch(&api, &name, "resume", "resumed").await,
        Verb::Logs(args) => logs::run(&api, args).await,
        Verb::Reprocess(verb) => reprocess::run(&api, verb).await,
        Verb::Bind(args) => bind::bind(&api, args).await,
        Verb::Unbind(args) => bind::unbind(&api, args).await,
        Verb::Delete {
            what,
            keep_state,
            confirm,
        } => delete(&api, &what.resolve(&api).await?, keep_state, confirm).await,
    }
}

async fn status(api: &HttpClient, name: &Processor, output: OutputArgs) -> anyhow::Result<()> {
    let response = api.get(&format!("{}/status", name.path())).await?;
    if output.is_json() {
        return print_json(&response);
    }

    let status: ProcessorStatus = document(&response)?;
    print_line(&format!(
        "{}, version {}, {}\n",
        name.0,
        status.version,
        api_name(&status.state)
    ))?;
    show::tasks(&status).print()?;
    show::notes(&status).iter().try_for_each(|line| print_line(line))
}

async fn list(api: &HttpClient, modules: bool, output: OutputArgs) -> anyhow::Result<()> {
    let name = if modules { "modules" } else { "processors" };
    let response = api.get(&format!("/api/v1/{name}")).await?;

    if output.is_json() {
        print_json(&response[name])
    } else if modules {
        show::modules(&document::<Modules>(&response)?.modules).print()
    } else {
        show::processors(&document::<Processors>(&response)?.processors).print()
    }
}

async fn describe(api: &HttpClient, what: &Named, output: OutputArgs) -> anyhow::Result<()> {
    let found = api.get(&what.path()).await?;
    if output.is_json() {
        return print_json(&found);
    }
    match what {
        Named::Module(_) => show::module(&document(&found)?),
        Named::Processor(_) => show::processor(&document(&found)?),
    }
}

async fn switch(api: &HttpClient, name: &Processor, verb: &str, done: &str) -> anyhow::Result<()> {
    let path = format!("{}/{verb}", name.path());
    api.send(Method::POST, &path, Payload::Json(json!({}))).await?;
    tell(&format!("{} {done}", name.0));
    Ok(())
}

async fn delete(api: &HttpClient, what: &Named, keep_state: bool, confirm: ConfirmArgs) -> anyhow::Result<()> {
    confirm.confirm(&format!("deleting {}", what.shown()))?;
    let path = what.path() + if keep_state { "?keep_state=true" } else { "" };
    api.send(Method::DELETE, &path, Payload::Nothing).await?;
    tell(&format!("{} deleted", what.shown()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_modules_and_other_words_are_processors() {
        let digest = "0f".repeat(32);
        assert!(matches!(digest.parse(), Ok(Named::Module(found)) if found.to_string() == digest));
        assert!(matches!("delays".parse(), Ok(Named::Processor(_))));
        assert!("a/b".parse::<Named>().is_err());
        assert!("__millstream_plugins".parse::<Named>().is_err());
    }
}
