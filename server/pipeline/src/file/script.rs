//! The step `script`. It is a `wasm` step whose module is made from the text, and named after the text's hash.

use std::collections::{BTreeMap, BTreeSet};

use plugin::script::{LINES_ABOVE, Mistake, Script};
use plugin::{Digest, ModuleError, ModuleLimits};
use sha2::{Digest as _, Sha256};

use super::chain::{Located, Module, Step};
use super::quoting::split_comment;
use super::reader::{Fields, Reader};
use super::source::indentation;
use super::{FileError, Pipeline};
use crate::yaml::{Entry, Position, Style};

/// Begins the name that stands for a script among the paths of modules.
pub const SCRIPT_PREFIX: &str = "script:";

/// The script of one step.
pub struct StepScript<'a> {
    /// What the compiler asks for instead of a path.
    pub name: &'a str,
    pub script: &'a Script,
    /// Where the code begins.
    at: Position,
}

impl Pipeline {
    pub fn scripts(&self) -> impl Iterator<Item = StepScript<'_>> {
        self.steps.iter().filter_map(Step::module).filter_map(|module| {
            Some(StepScript {
                name: &module.path.value,
                script: module.script.as_ref()?,
                at: module.path.at,
            })
        })
    }

    /// The line in which the code of each script begins.
    #[must_use]
    pub fn script_lines(&self) -> Vec<usize> {
        self.scripts().map(|script| script.at.line).collect()
    }

    /// Lets exceptions name the lines of the file from which the text was cut.
    pub fn set_script_lines(&mut self, lines: &[usize]) {
        let modules = self.steps.iter_mut().filter_map(Step::module_mut);
        for (module, line) in modules.filter(|module| module.script.is_some()).zip(lines) {
            module.config = parameters(Position {
                line: *line,
                ..module.path.at
            });
        }
    }
}

impl StepScript<'_> {
    /// Puts an error of the script's module at its place in the file.
    #[must_use]
    pub fn refusal(&self, error: &ModuleError) -> FileError {
        let reason = error.to_string();
        let mistake = Mistake::of(&reason);
        let at = Position {
            line: self.at.line.saturating_add(mistake.line.saturating_sub(1)),
            column: self.at.column.saturating_add(mistake.column.saturating_sub(1)),
        };
        FileError::new(at, mistake.message)
    }
}

impl Reader<'_> {
    pub(super) fn script_of_fields(&mut self, fields: &Fields<'_>) -> Option<Module> {
        let has_state = match fields.get("state") {
            Some(entry) => self.choice(entry, &[("true", true), ("false", false)])?,
            None => false,
        };
        let expire_after_ms = match fields.get("expire_after") {
            Some(_) if has_state => Some(self.length(fields, "expire_after")?),
            Some(entry) => return self.fail(entry.at, "`expire_after` needs `state: true`"),
            None => None,
        };

        let code = self.required(fields, "code")?;
        self.script_of_code(code, has_state, expire_after_ms)
    }

    pub(super) fn script_of_code(
        &mut self,
        entry: &Entry,
        has_state: bool,
        expire_after_ms: Option<i64>,
    ) -> Option<Module> {
        let code = self.text(entry)?;
        let mut at = entry.value.at;
        if code.ends_with(".js") && !code.contains([' ', '=']) {
            return self.fail(
                at,
                "a script is the code itself; name a file as the `module` of a `wasm` step",
            );
        }

        match entry.value.scalar()?.style {
            // The parser's position is that of the first line with content.
            Style::Literal => {
                at.line = at
                    .line
                    .saturating_sub(code.len() - code.trim_start_matches('\n').len())
                    .max(1)
            }
            style if style == Style::Folded || self.is_changed_by_yaml(at, style, code) => {
                let advice = format!(
                    "YAML would join the lines of this code, or cut it at ` #`; write `{}: |` and the code below it",
                    entry.name
                );
                return self.fail(entry.at, advice);
            }
            Style::Plain => {}
            _ => at.column += 1,
        }

        let script = Script::of_step(code, has_state, expire_after_ms);
        let hash = Digest::new(Sha256::digest(script.program()).into());
        Some(Module {
            path: Located {
                value: format!("{SCRIPT_PREFIX}{hash}"),
                at,
            },
            config: parameters(at),
            limits: ModuleLimits::default(),
            script: Some(script),
        })
    }

    /// In joined lines, a `//` comment would swallow the code that follows it.
    fn is_changed_by_yaml(&self, at: Position, style: Style, code: &str) -> bool {
        let is_in_braces = |rest: &str| {
            rest.strip_prefix(code)
                .is_some_and(|after| after.trim_start().starts_with([',', '}']))
        };
        style == Style::Plain
            && self
                .split_line(at)
                .is_some_and(|(_, rest)| split_comment(rest).0 != code && !is_in_braces(rest))
    }
}

fn parameters(at: Position) -> BTreeMap<String, Located<String>> {
    let value = at.line.saturating_sub(1).to_string();
    BTreeMap::from([(LINES_ABOVE.to_owned(), Located { value, at })])
}

/// The numbers of the lines below `script: |` and `code: |`. Tabs and typographic characters are no mistakes there.
pub(super) fn code_lines(lines: &[String]) -> BTreeSet<usize> {
    let mut numbers = BTreeSet::new();
    let mut margin = None;

    for (number, line) in (1_usize..).zip(lines) {
        if margin.is_some_and(|margin| indentation(line) > margin || line.trim().is_empty()) {
            numbers.insert(number);
            continue;
        }

        let content = line.trim_start_matches([' ', '-']);
        let field = split_comment(content).0.split_once(':');
        let begins_code =
            field.is_some_and(|(name, value)| matches!(name, "script" | "code") && value.trim_start().starts_with('|'));
        margin = begins_code.then_some(line.len() - content.len());
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::File;

    fn parse(steps: &str) -> Result<Pipeline, Vec<FileError>> {
        Pipeline::parse("p", format!("from: in\nto: out\nsteps:\n{steps}").as_bytes())
    }

    #[test]
    fn a_mistake_gets_its_place_in_the_file() {
        for (step, place, line, column) in [
            ("- script: a b", "1:3", 4, 13),
            ("- script: 'a b'", "1:3", 4, 14),
            ("- script: |\n    a;\n    a b\n", "2:3", 6, 7),
            ("- script:\n    code: | # why\n\n\n      a b\n", "3:3", 8, 9),
        ] {
            let pipeline = parse(step).unwrap();
            let error = ModuleError::Program(format!("script:{place}: SyntaxError: no"));
            let refusal = pipeline.scripts().next().unwrap().refusal(&error);
            assert_eq!(
                refusal,
                FileError::new(Position { line, column }, "SyntaxError: no"),
                "{step}"
            );
        }
    }

    #[test]
    fn code_keeps_its_tabs_and_typographic_characters() {
        let step = "- script: |\n    // a — b\n    \treturn `“x”`;\n";
        let pipeline = parse(step).unwrap();
        assert_eq!(
            pipeline.scripts().next().unwrap().script.code(),
            "// a — b\n\treturn `“x”`;"
        );

        let errors = parse(&format!("{step}- filter: 2 — 1 > 0")).unwrap_err();
        assert!(errors[0].message.contains("typographic dash"), "{errors:?}");
    }

    #[test]
    fn a_step_that_would_not_do_what_it_says_is_refused() {
        for (step, words) in [
            ("- script: >\n    a // b\n    + c", "write `script: |`"),
            ("- script:\n    code: a // b\n      + c", "write `code: |`"),
            ("- script: r => 'a #b'", "write `script: |`"),
            ("- script: rules.js", "`module`"),
            (
                "- join: { topic: t, type: table-table, as: r }\n- script: a",
                "keep its earlier value",
            ),
            ("- script: { code: a, expire_after: 1h }", "needs `state: true`"),
        ] {
            let errors = parse(step).unwrap_err();
            assert!(errors[0].message.contains(words), "{errors:?}");
        }
    }

    #[test]
    fn a_script_is_the_same_module_in_a_file_and_on_its_own() {
        let text = "pipelines:\n  p:\n    from: in\n    to: out\n    steps:\n    - script: |\n        a;\n\n        b;";
        let whole = File::parse(text.as_bytes()).unwrap().pipelines.remove(0);
        let mut alone = Pipeline::parse("p", whole.text.as_bytes()).unwrap();
        alone.set_script_lines(&whole.script_lines());

        let [in_file, on_its_own] = [&whole, &alone].map(|pipeline| pipeline.steps[0].module().unwrap());
        assert_eq!(in_file.path.value, on_its_own.path.value);
        assert_eq!(on_its_own.settings()[LINES_ABOVE], "6");
        assert!(whole.modules().is_empty());
    }
}
