//! Converts wasmtime errors to the traps of `plugin`.

use plugin::{ColumnsError, Trap, TrapKind};
use wasmtime::WasmBacktrace;

use crate::deadline::Exceeded;
use crate::host::{HostState, is_rust_panic};
use crate::limits::MemoryExceeded;

const FRAMES_MAX: usize = 8;
/// In the name of one function.
const HASHES_MAX: usize = 16;
/// Functions without a name, and those of runtimes, the SDKs and generated code. They tell a plugin's author nothing.
const FOREIGN_FUNCTIONS: &[&str] = &[
    "wasm function",
    "_",
    "abort",
    "adapt-",
    "alloc::",
    "cabi_",
    "core::",
    "indirect-",
    "millstream.",
    "millstream:",
    "millstream_sdk::",
    "pyo3::",
    "runtime.",
    "rust_",
    "std::",
    "syscall.",
    "wasi",
    "wasm_",
    "wit_dylib",
];

/// The reason begins with the guest's own words, usually its panic message.
pub(crate) fn from_error(error: &wasmtime::Error, state: &mut HostState) -> Trap {
    state.end_lines();
    let kind = kind(error);
    let cause = error.root_cause().to_string();
    let has_aborted = error.downcast_ref() == Some(&wasmtime::Trap::UnreachableCodeReached);

    let mut reason = match (&state.call.last_error, &state.call.printed.crash_report) {
        // An SDK logs an exception before the Rust code of its interpreter panics, whose report then adds nothing.
        (Some(message), report) if has_aborted && report.as_deref().is_none_or(is_rust_panic) => message.clone(),
        (_, Some(report)) => report.clone(),
        (Some(message), None) => format!("{message} ({cause})"),
        (None, None) => cause,
    };
    if let Some(backtrace) = error.downcast_ref::<WasmBacktrace>() {
        for function in own_functions(&backtrace.to_string()) {
            reason.push_str("\n    at ");
            reason.push_str(&function);
        }
    }
    Trap::new(kind, reason.trim_end())
}

/// Reads the backtrace's text, because wasmtime demangles names only there. A frame is `NUMBER: OFFSET - MODULE!FUNCTION`.
fn own_functions(backtrace: &str) -> Vec<String> {
    let frames = backtrace.lines().filter_map(|line| line.split_once('!'));
    // An interpreter is linked from shared libraries. Its functions are not those of the program.
    let frames = frames.filter(|(module, _)| !module.ends_with(".so"));
    let mut functions: Vec<String> = frames.map(|(_, function)| without_hashes(function)).collect();

    functions.retain(|function| {
        let path = function.trim_start_matches('<');
        !FOREIGN_FUNCTIONS.iter().any(|start| path.starts_with(start))
    });
    functions.dedup();
    functions.truncate(FRAMES_MAX);
    functions
}

/// Rust tells the builds of a function apart as `std[1f…]::name` or `std::name::h1f…`.
fn without_hashes(function: &str) -> String {
    let is_hash = |text: &str| text.len() >= 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let hashed = function.rsplit_once("::h").filter(|(_, hash)| is_hash(hash));

    let mut name = hashed.map_or(function, |(path, _)| path).to_owned();
    for hash in function
        .split(['[', ']'])
        .filter(|piece| is_hash(piece))
        .take(HASHES_MAX)
    {
        name = name.replace(&format!("[{hash}]"), "");
    }
    name
}

/// The schema registry has not answered a guest.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct RegistryOutage {
    pub(crate) reason: String,
}

fn kind(error: &wasmtime::Error) -> TrapKind {
    if error.is::<RegistryOutage>() || error.is::<memory::Shortage>() {
        return TrapKind::Start;
    }
    if error.is::<Exceeded>() {
        return TrapKind::Interrupted;
    }
    if error.is::<MemoryExceeded>() {
        return TrapKind::Memory;
    }
    if error.is::<ColumnsError>() {
        return TrapKind::BadReply;
    }
    match error.downcast_ref::<wasmtime::Trap>() {
        Some(wasmtime::Trap::Interrupt) => TrapKind::Interrupted,
        Some(_) => TrapKind::Fault,
        // The guest returned invalid data or made a host call that is not allowed.
        None => TrapKind::BadReply,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_record_is_blamed_for_an_outage_of_the_registry() {
        let outage = wasmtime::Error::new(RegistryOutage {
            reason: "no leader".to_owned(),
        });
        assert_eq!(kind(&outage.context("wasm backtrace")), TrapKind::Start);
    }

    #[test]
    fn a_backtrace_keeps_only_the_functions_of_the_plugin() {
        let backtrace = "error while executing at wasm backtrace:
            0: 0x10 - <unknown>!<wasm function 7>
            1: 0x20 - plugin.wasm!core[c5930c85a12de822]::panicking::panic_fmt
            2: 0x30 - libpython3.14.so!PyObject_Call
            3: 0x40 - plugin.wasm!plugin::parse::h0123456789abcdef
            4: 0x40 - plugin.wasm!plugin::parse::h0123456789abcdef
            5: 0x50 - <unknown>!main.first[int]";
        assert_eq!(own_functions(backtrace), ["plugin::parse", "main.first[int]"]);
    }
}
