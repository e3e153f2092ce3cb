//! The JavaScript interpreter that the binary embeds: QuickJS with the SDK.

use std::io::Read;
use std::sync::OnceLock;

use flate2::read::GzDecoder;
use plugin::Digest;
use plugin::script::Script;
use sha2::{Digest as _, Sha256};

use crate::program::with_program;

const COMPRESSED: &[u8] = include_bytes!("../../../plugins/sdk/javascript/interpreter.wasm.gz");

static INTERPRETER: OnceLock<Interpreter> = OnceLock::new();

struct Interpreter {
    component: Vec<u8>,
    /// It has read the component.
    hasher: Sha256,
}

/// The module that runs the script. It contains the interpreter, and is stored like any other.
#[must_use]
pub fn script_module(script: &Script) -> Vec<u8> {
    let interpreter = INTERPRETER.get_or_init(|| {
        let mut component = Vec::new();
        GzDecoder::new(COMPRESSED)
            .read_to_end(&mut component)
            .expect("the embedded file is gzip");

        let hasher = Sha256::new_with_prefix(&component);
        Interpreter { component, hasher }
    });
    with_program(&interpreter.component, script.program())
}

/// The SHA-256 of any bytes. All scripts begin with the same megabytes, and comparing those is far quicker than hashing them.
pub(crate) fn digest_of(bytes: &[u8]) -> Digest {
    if let Some(interpreter) = INTERPRETER.get()
        && let Some(rest) = bytes.strip_prefix(interpreter.component.as_slice())
    {
        return Digest::new(interpreter.hasher.clone().chain_update(rest).finalize().into());
    }
    Digest::new(Sha256::digest(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_the_same_with_and_without_the_shortcut() {
        let module = script_module(&Script::of_step("1", false, None));
        for bytes in [&module[..], &module[..100]] {
            assert_eq!(digest_of(bytes), Digest::new(Sha256::digest(bytes).into()));
        }
    }
}
