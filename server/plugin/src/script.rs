//! JavaScript that runs without a build, as the program of the interpreter that the binary embeds.
//!
//! A program is one line of JSON that says how to run the code, and then the code. `plugins/sdk/javascript` reads it.

use serde_json::{Value, json};

use crate::ModuleError;

/// What errors call a file that has arrived over HTTP, without a name.
pub const UPLOADED_FILE: &str = "script.js";
/// Each new instance parses the code again.
pub const SCRIPT_BYTES_MAX: usize = 1 << 20;
/// The setting that counts the lines of a pipeline's file above the code of a step. It is no part of the program, so that a step
/// keeps its module when it moves. The interpreter reads it, so a plugin need not declare it.
pub const LINES_ABOVE: &str = "script_lines_above";
/// What errors call the code of a step.
const STEP_FILE: &str = "script";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    program: String,
}

/// Why the code of a step was refused.
#[derive(Debug, PartialEq, Eq)]
pub struct Mistake<'a> {
    /// Within the code, from 1.
    pub line: usize,
    pub column: usize,
    pub message: &'a str,
}

impl Script {
    /// A module whose default export is a plugin. Errors call it `name`.
    ///
    /// # Errors
    /// If the code is too large, or not UTF-8.
    pub fn of_file(name: &str, code: &[u8]) -> Result<Self, ModuleError> {
        if code.len() > SCRIPT_BYTES_MAX {
            let limit = SCRIPT_BYTES_MAX >> 20;
            return Err(ModuleError::Program(format!(
                "{name} is larger than {limit} MiB; build it with `millstream wasm build`"
            )));
        }

        let code = std::str::from_utf8(code).map_err(|error| {
            let line = code[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
            ModuleError::Program(format!(
                "{name}:{line}: the text is not UTF-8; save the file with that encoding"
            ))
        })?;
        Ok(Script::new(&json!({"file": name}), code))
    }

    /// Like [`Script::of_file`], for the `code` that a step has in place of a `module`.
    #[must_use]
    pub fn of_plugin_in_step(code: &str) -> Self {
        Script::new(&json!({"file": STEP_FILE}), code.trim_end())
    }

    /// A module whose default export is a function of a record.
    #[must_use]
    pub fn of_step(code: &str, has_state: bool, expire_after_ms: Option<i64>) -> Self {
        let step = json!({"expire_after_ms": expire_after_ms, "state": has_state});
        // Blank lines at the end depend on what follows the step in its file.
        Script::new(&json!({"file": STEP_FILE, "step": step}), code.trim_end())
    }

    #[must_use]
    pub fn program(&self) -> &[u8] {
        self.program.as_bytes()
    }

    #[must_use]
    pub fn code(&self) -> &str {
        self.program.split_once('\n').map_or("", |(_, code)| code)
    }

    fn new(header: &Value, code: &str) -> Self {
        Script {
            program: format!("{header}\n{code}"),
        }
    }
}

impl<'a> Mistake<'a> {
    /// Reads `script:LINE:COLUMN: MESSAGE`. Any other reason is about the start of the code.
    #[must_use]
    pub fn of(reason: &'a str) -> Self {
        let placed = || {
            let (place, message) = reason.strip_prefix(STEP_FILE)?.strip_prefix(':')?.split_once(": ")?;
            let (line, column) = place.split_once(':').unwrap_or((place, "1"));
            Some(Mistake {
                line: line.parse().ok()?,
                column: column.parse().ok()?,
                message,
            })
        };
        placed().unwrap_or(Mistake {
            line: 1,
            column: 1,
            message: reason,
        })
    }

    /// Finds the first place in [`UPLOADED_FILE`]. It is before the message if the file does not load, and otherwise in a stack frame.
    #[must_use]
    pub fn in_upload(reason: &'a str) -> Option<Self> {
        let (before, place) = reason.split_once(UPLOADED_FILE)?;
        let mut fields = place
            .strip_prefix(':')?
            .splitn(3, |character: char| !character.is_ascii_digit());

        Some(Mistake {
            line: fields.next()?.parse().ok()?,
            column: fields.next()?.parse().ok()?,
            message: if before.is_empty() {
                fields.next()?.trim_start()
            } else {
                reason
            },
        })
    }
}

/// The code in a program of [`Script::of_file`]. That of a step is part of a pipeline's text, which needs its own right.
#[must_use]
pub fn code_of_file(program: &[u8]) -> Option<&str> {
    let (header, code) = std::str::from_utf8(program).ok()?.split_once('\n')?;
    let header: Value = serde_json::from_str(header).ok()?;

    (header.get("file")?.as_str()? != STEP_FILE).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_gives_its_code_back() {
        let file = Script::of_file("a.js", b"1;\n2;\n").unwrap();
        assert_eq!(code_of_file(file.program()), Some("1;\n2;\n"));
        assert_eq!(code_of_file(Script::of_step("1;", false, None).program()), None);
        assert_eq!(code_of_file(b"PK\x03\x04\n"), None);
    }

    #[test]
    fn the_name_of_a_file_stays_in_the_first_line() {
        let script = Script::of_file("a\n\"b.js", b"1;\n2;").unwrap();
        assert_eq!(script.code(), "1;\n2;");
    }

    #[test]
    fn a_file_in_another_encoding_is_refused_with_its_line() {
        let error = Script::of_file("a.js", b"1;\n'caf\xe9';").unwrap_err().to_string();
        assert!(error.starts_with("a.js:2: the text is not UTF-8"), "{error}");
    }
}
