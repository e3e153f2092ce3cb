//! The JavaScript interpreter that the binary embeds: QuickJS with the SDK.

use std::io::Read;
use std::sync::LazyLock;

use flate2::read::GzDecoder;
use plugin::script::Script;

use crate::program::with_program;

const COMPRESSED: &[u8] = include_bytes!("../../../plugins/sdk/javascript/interpreter.wasm.gz");

/// The module that runs the script. It contains the interpreter, and is stored like any other.
#[must_use]
pub fn script_module(script: &Script) -> Vec<u8> {
    static INTERPRETER: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let mut component = Vec::new();
        GzDecoder::new(COMPRESSED)
            .read_to_end(&mut component)
            .expect("the embedded file is gzip");
        component
    });
    with_program(&INTERPRETER, script.program())
}
