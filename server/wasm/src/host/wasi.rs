//! The part of WASI 0.2 that ordinary code needs: clocks, random numbers and standard output.
//!
//! A guest finds no directory, no environment and no input, and every socket is denied. Its language reports that as an ordinary
//! error. The remaining functions need a file or a socket, which no guest can get, so they only trap.

#[cfg(test)]
mod tests;

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use wasmtime::component::types::ComponentItem;
use wasmtime::component::{
    Component, ComponentType, Linker, LinkerInstance, Lower, Resource, ResourceType, Val, WasmList,
};
use wasmtime::{Result, StoreContextMut, bail, ensure};

use super::HostState;
use super::printing::Stream;
use crate::bindings::millstream::plugin::context::Host as _;

const PACKAGES: [&str; 6] = ["cli", "clocks", "filesystem", "io", "random", "sockets"];
const WRITE_BYTES_MAX: usize = 64 << 10;
const RANDOM_BYTES_MAX: u64 = 1 << 20;
/// As in browsers. A finer clock would help a guest to observe the node's CPU caches.
const MONOTONIC_STEP_NANOS: u64 = 100_000;
const NO_SLEEP: &str = "a plugin cannot sleep or wait; a transform can set a timer instead";

/// Stands for every resource type. None has state, so a handle's number says all about it.
struct Object;
type Handle = Resource<Object>;

const PLAIN: u32 = 0;
const STANDARD_ERROR: u32 = 1;
/// A pollable that is not ready yet.
const FUTURE_TIME: u32 = 2;

type Guest<'a> = StoreContextMut<'a, HostState>;

#[derive(ComponentType, Lower)]
#[component(record)]
struct Datetime {
    seconds: u64,
    nanoseconds: u32,
}

#[derive(ComponentType, Lower)]
#[component(variant)]
#[expect(dead_code, reason = "no write fails, but the type of its result must match")]
enum StreamError {
    #[component(name = "last-operation-failed")]
    Failed(Handle),
    #[component(name = "closed")]
    Closed,
}

/// `wasi:io/poll@0.2.6` gives `poll`. Other packages and versions give `None`.
pub(crate) fn interface(import: &str) -> Option<&str> {
    let (path, version) = import.strip_prefix("wasi:")?.split_once('@')?;
    let (package, interface) = path.split_once('/')?;
    (PACKAGES.contains(&package) && version.starts_with("0.2.")).then_some(interface)
}

/// Defines what the component imports, under the versions that it names.
pub(super) fn link(linker: &mut Linker<HostState>, component: &Component) -> Result<()> {
    let engine = component.engine();
    for (import, item) in component.component_type().imports(engine) {
        let (Some(interface), ComponentItem::ComponentInstance(members)) = (interface(import), item.ty) else {
            continue;
        };

        let mut instance = linker.instance(import)?;
        for (name, member) in members.exports(engine) {
            match member.ty {
                ComponentItem::Resource(_) => instance.resource(name, ResourceType::host::<Object>(), |_, _| Ok(()))?,
                ComponentItem::ComponentFunc(_) => define(&mut instance, interface, name)?,
                _ => {}
            }
        }
    }
    Ok(())
}

fn define(instance: &mut LinkerInstance<'_, HostState>, interface: &str, name: &str) -> Result<()> {
    let method = name.rsplit('.').next().unwrap_or(name);
    if let Some(answer) = fixed_answer(interface, method) {
        return instance.func_new(name, move |mut guest, _, arguments, results| {
            // A function without static types must give a borrowed handle back itself.
            if let Some(Val::Resource(borrowed)) = arguments.first() {
                borrowed.resource_drop(&mut guest)?;
            }
            results.fill(answer.clone());
            Ok(())
        });
    }

    match (interface, method) {
        ("wall-clock", "now") => instance.func_wrap(name, |mut guest, ()| Ok((datetime(guest.data_mut().now()?),))),
        ("wall-clock", "resolution") => instance.func_wrap(name, |_, ()| Ok((datetime(1),))),
        ("monotonic-clock", "now") => instance.func_wrap(name, |_, ()| Ok((monotonic_nanos(),))),
        ("monotonic-clock", "subscribe-duration") => instance.func_wrap(name, |_, (nanos,)| Ok((alarm(nanos),))),
        ("monotonic-clock", "subscribe-instant") => instance.func_wrap(name, |_, (at,): (u64,)| {
            Ok((alarm(at.saturating_sub(monotonic_nanos())),))
        }),

        ("poll", "ready") => instance.func_wrap(name, |_, (pollable,): (Handle,)| Ok((pollable.rep() != FUTURE_TIME,))),
        ("poll", "block") => instance.func_wrap(name, |_, (pollable,)| poll(&[pollable]).map(drop)),
        ("poll", "poll") => instance.func_wrap(name, |_, (pollables,): (Vec<Handle>,)| Ok((poll(&pollables)?,))),

        (_, "get-random-bytes" | "get-insecure-random-bytes") => {
            instance.func_wrap(name, |_, (length,)| Ok((random_bytes(length)?,)))
        }
        (_, "get-random-u64" | "get-insecure-random-u64") => instance.func_wrap(name, |_, ()| Ok((getrandom::u64()?,))),
        (_, "insecure-seed") => instance.func_wrap(name, |_, ()| Ok(((getrandom::u64()?, getrandom::u64()?),))),

        ("stdin" | "stdout" | "instance-network", _) => instance.func_wrap(name, |_, ()| Ok((Handle::new_own(PLAIN),))),
        ("stderr", _) => instance.func_wrap(name, |_, ()| Ok((Handle::new_own(STANDARD_ERROR),))),
        ("streams", "subscribe") => instance.func_wrap(name, |_, _: (Handle,)| Ok((Handle::new_own(PLAIN),))),
        ("streams", "write" | "blocking-write-and-flush") => instance.func_wrap(name, write),

        ("exit", _) => instance.func_new(name, |_, _, _, _| bail!("the plugin has exited")),
        _ => {
            let refusal = format!("WASI's {interface} {name} is not available to plugins");
            instance.func_new(name, move |_, _, _, _| bail!("{refusal}"))
        }
    }
}

fn fixed_answer(interface: &str, method: &str) -> Option<Val> {
    let error = |value| Val::Result(Err(Some(Box::new(value))));
    Some(match (interface, method) {
        ("environment", "get-environment" | "get-arguments") | ("preopens", _) => Val::List(Vec::new()),
        ("environment", "initial-cwd") | ("terminal-stdin" | "terminal-stdout" | "terminal-stderr", _) => {
            Val::Option(None)
        }
        (_, "create-tcp-socket" | "create-udp-socket" | "resolve-addresses") => {
            error(Val::Enum("access-denied".to_owned()))
        }
        ("streams", "read" | "blocking-read" | "skip" | "blocking-skip") => {
            error(Val::Variant("closed".to_owned(), None))
        }
        ("streams", "check-write") => Val::Result(Ok(Some(Box::new(Val::U64(WRITE_BYTES_MAX as u64))))),
        ("streams", "flush" | "blocking-flush") => Val::Result(Ok(None)),
        ("monotonic-clock", "resolution") => Val::U64(MONOTONIC_STEP_NANOS),
        _ => return None,
    })
}

fn datetime(millis: i64) -> Datetime {
    let time = Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    Datetime {
        seconds: time.as_secs(),
        nanoseconds: time.subsec_nanos(),
    }
}

/// It starts at the wall clock's time, so that it is ahead of any reading that a module has kept from its build.
fn monotonic_nanos() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    static START_MILLIS: LazyLock<u64> = LazyLock::new(|| super::now().millis().unsigned_abs());

    let time = Duration::from_millis(*START_MILLIS) + START.elapsed();
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX) / MONOTONIC_STEP_NANOS * MONOTONIC_STEP_NANOS
}

fn alarm(wait_nanos: u64) -> Handle {
    Handle::new_own(if wait_nanos == 0 { PLAIN } else { FUTURE_TIME })
}

/// Never waits, because a guest runs on a thread of the node, and only CPU time counts towards its limit.
fn poll(pollables: &[Handle]) -> Result<Vec<u32>> {
    let ready = (0..)
        .zip(pollables)
        .filter(|(_, pollable)| pollable.rep() != FUTURE_TIME);
    let indexes: Vec<u32> = ready.map(|(index, _)| index).collect();
    ensure!(!indexes.is_empty(), "{NO_SLEEP}");
    Ok(indexes)
}

fn random_bytes(length: u64) -> Result<Vec<u8>> {
    ensure!(
        length <= RANDOM_BYTES_MAX,
        "the plugin asked for {length} random bytes at once, the limit is {RANDOM_BYTES_MAX}"
    );
    let mut bytes = vec![0; usize::try_from(length)?];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

fn write(mut guest: Guest<'_>, (handle, bytes): (Handle, WasmList<u8>)) -> Result<(Result<(), StreamError>,)> {
    ensure!(
        bytes.len() <= WRITE_BYTES_MAX,
        "the plugin wrote more than the {WRITE_BYTES_MAX} bytes that `check-write` permits"
    );
    let stream = if handle.rep() == STANDARD_ERROR {
        Stream::Error
    } else {
        Stream::Output
    };

    let bytes = bytes.as_le_slice(&guest).to_vec();
    guest.data_mut().print(stream, &bytes);
    Ok((Ok(()),))
}
