//! Compiles a Go plugin and wraps the module as a component.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, bail};
use wit_component::{ComponentEncoder, StringEncoding};
use wit_parser::Resolve;

use super::{Built, COMPONENT, tool};
use crate::wasm::init::WIT;

/// Implements the WASI functions that Go's runtime imports. `adapter.wat` is its source.
const ADAPTER: &[u8] = include_bytes!("../../../../../plugins/sdk/go/adapter.wasm");
const ADAPTER_WIT: &str = include_str!("../../../../../plugins/sdk/go/adapter.wit");
const CORE: &str = "build/core.wasm";
/// The worlds that the SDK's `Register` functions mark a module with.
const WORLDS: &[&str] = &[
    "processor",
    "window-aggregator",
    "keyed-aggregator",
    "joiner",
    "validator",
    "partitioner",
    "serde",
];

pub(super) fn build(folder: &Path) -> anyhow::Result<Built> {
    let tags = tags_flag(&std::env::var("GOFLAGS").unwrap_or_default());
    let mut go = Command::new("go");
    go.args([
        "build",
        "-buildmode=c-shared",
        "-buildvcs=false",
        "-trimpath",
        "-ldflags=-s",
        tags.as_str(),
        "-o",
        CORE,
        ".",
    ]);
    tool::run(
        go.env("GOOS", "wasip1").env("GOARCH", "wasm"),
        folder,
        "Go 1.25 or later",
    )?;
    let core = folder.join(CORE);
    let module = std::fs::read(&core).with_context(|| format!("reading {}", core.display()))?;
    let world = world(&module)?;
    Ok(Built {
        component: component(module, world).with_context(|| format!("creating a component of the world {world}"))?,
        default_file: folder.join(COMPONENT),
    })
}

/// Embeds the time zones, because a plugin has no files. The flag replaces that of `GOFLAGS`, so it repeats those tags.
fn tags_flag(go_flags: &str) -> String {
    let mut flags = go_flags.split_whitespace().rev();
    match flags.find_map(|flag| flag.trim_start_matches('-').strip_prefix("tags=")) {
        Some(tags) => format!("-tags=timetzdata,{tags}"),
        None => "-tags=timetzdata".to_owned(),
    }
}

fn world(module: &[u8]) -> anyhow::Result<&'static str> {
    let is_marked = |world: &&str| {
        let marker = format!("millstream-world:{world};");
        module.windows(marker.len()).any(|bytes| bytes == marker.as_bytes())
    };
    match WORLDS.iter().copied().filter(is_marked).collect::<Vec<_>>()[..] {
        [world] => Ok(world),
        [] => bail!("the program registers no plugin: call a function such as millstream.RegisterTransform from init"),
        [first, second, ..] => bail!("the program registers a {first} and a {second}: a module holds one plugin"),
    }
}

fn component(module: Vec<u8>, world: &str) -> anyhow::Result<Vec<u8>> {
    let module = with_world(module, WIT, world)?;
    let adapter = with_world(ADAPTER.to_vec(), ADAPTER_WIT, "adapter")?;

    let encoder = ComponentEncoder::default().validate(true).module(&module)?;
    encoder.adapter("wasi_snapshot_preview1", &adapter)?.encode()
}

fn with_world(mut module: Vec<u8>, wit: &str, world: &str) -> anyhow::Result<Vec<u8>> {
    let mut resolve = Resolve::default();
    let package = resolve.push_str("world.wit", wit)?;
    let world = resolve.select_world(&[package], Some(world))?;

    wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8)?;
    Ok(module)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_adapter_is_built_from_its_source() {
        let built = wat::parse_str(include_str!("../../../../../plugins/sdk/go/adapter.wat")).unwrap();
        // The section of names comes last, and the committed file omits it.
        let names = built
            .strip_prefix(ADAPTER)
            .expect("CONTRIBUTING.md says how to update adapter.wasm");
        assert!(names[..8].windows(4).any(|bytes| bytes == b"name"));
    }

    #[test]
    fn the_adapter_imports_what_its_world_declares() {
        let module = r#"(module
            (import "wasi_snapshot_preview1" "clock_time_get" (func (param i32 i64 i32) (result i32)))
            (import "wasi_snapshot_preview1" "fd_write" (func (param i32 i32 i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "poll_oneoff" (func (param i32 i32 i32 i32) (result i32)))
            (import "wasi_snapshot_preview1" "random_get" (func (param i32 i32) (result i32)))
            (memory (export "memory") 1)
            (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) unreachable)
            (func (export "millstream:plugin/lifecycle@0.1.0#describe") (result i32) unreachable)
            (func (export "millstream:plugin/lifecycle@0.1.0#init")
                (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32) unreachable))"#;
        component(wat::parse_str(module).unwrap(), "base").unwrap();
    }

    #[test]
    fn the_tags_of_the_user_are_kept() {
        assert_eq!(tags_flag(""), "-tags=timetzdata");
        assert_eq!(tags_flag("-tags=a,b -mod=mod"), "-tags=timetzdata,a,b");
    }

    #[test]
    fn a_module_must_register_exactly_one_plugin() {
        assert_eq!(world(b"..millstream-world:joiner;..").unwrap(), "joiner");
        assert!(world(b"joiner").unwrap_err().to_string().contains("no plugin"));
        let error = world(b"millstream-world:joiner;millstream-world:processor;").unwrap_err();
        assert!(error.to_string().contains("a processor and a joiner"));
    }
}
