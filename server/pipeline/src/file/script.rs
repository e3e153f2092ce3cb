//! The JavaScript in a pipeline: the step `script`, and `code` in place of a `module`.
//!
//! Each gets a module that is made from the text, and named after the text's hash.

use std::collections::{BTreeMap, BTreeSet};

use plugin::script::{Mistake, Script};
use plugin::{Digest, ModuleError, ModuleLimits};
use sha2::{Digest as _, Sha256};

use super::Pipeline;
use super::chain::{Code, Located, Module, Step};
use super::error::FileError;
use super::quoting::split_comment;
use super::reader::{Fields, Reader};
use super::source::{has_content, indentation};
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
    has_lines_of_file: bool,
}

impl Pipeline {
    pub fn scripts(&self) -> impl Iterator<Item = StepScript<'_>> {
        self.steps.iter().filter_map(Step::module).filter_map(|module| {
            let code = module.code.as_ref()?;
            Some(StepScript {
                name: &module.path.value,
                script: &code.script,
                at: module.path.at,
                has_lines_of_file: code.lines_above.is_some(),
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
        for (code, line) in modules.filter_map(|module| module.code.as_mut()).zip(lines) {
            code.lines_above = code.lines_above.and(Some(line.saturating_sub(1)));
        }
    }
}

impl StepScript<'_> {
    /// Puts an error of the script's module at its place in the file.
    #[must_use]
    pub fn refusal(&self, error: &ModuleError) -> FileError {
        let reason = error.to_string();
        let mistake = Mistake::of(&reason);
        if !self.has_lines_of_file {
            let Mistake { line, column, message } = mistake;
            return FileError::new(
                self.at,
                format!("in line {line}, column {column} of this code: {message}"),
            );
        }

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

        let entry = self.required(fields, "code")?;
        self.module_of_code(entry, &|code| Script::of_step(code, has_state, expire_after_ms))
    }

    pub(super) fn module_of_code(&mut self, entry: &Entry, script_of: &dyn Fn(&str) -> Script) -> Option<Module> {
        if entry.value.scalar().is_none()
            && let Some(error) = unmarked_code(self.lines, entry.at.line)
        {
            self.add(error);
            return None;
        }

        let code = self.text(entry)?;
        let mut at = entry.value.at;
        if code.ends_with(".js") && !code.contains([' ', '=']) {
            return self.fail(
                at,
                "expected the code itself, so paste it below `|`; only a plugin can be a file, as the `module` of a `wasm` or \
                 `aggregate` step",
            );
        }

        let style = entry.value.scalar()?.style;
        match style {
            // The parser's position is that of the first line with content.
            Style::Literal => {
                at.line = at
                    .line
                    .saturating_sub(code.len() - code.trim_start_matches('\n').len())
                    .max(1)
            }
            _ if style == Style::Folded || self.is_changed_by_yaml(at, style, code) => {
                let advice = format!(
                    "YAML would join the lines of this code, or cut it at ` #`; write `{}: |` and the code below it",
                    entry.name
                );
                return self.fail(entry.at, advice);
            }
            Style::Plain => {}
            _ => at.column += 1,
        }

        let script = script_of(code);
        let has_lines_of_file = style == Style::Literal || !script.code().contains('\n');
        let lines_above = has_lines_of_file.then_some(at.line.saturating_sub(1));

        let hash = Digest::new(Sha256::digest(script.program()).into());
        Some(Module {
            path: Located {
                value: format!("{SCRIPT_PREFIX}{hash}"),
                at,
            },
            config: BTreeMap::new(),
            limits: ModuleLimits::default(),
            code: Some(Code { script, lines_above }),
            has_stored_secret: false,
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

/// The error for a line that belongs to JavaScript which is neither in quotes nor below a `|`. That is a guess, so ask it only about
/// a line that YAML has not read as text.
pub(super) fn unmarked_code(lines: &[String], number: usize) -> Option<FileError> {
    let mut inner_margin = usize::MAX;

    for (index, line) in lines.iter().enumerate().take(number).rev() {
        let content = line.trim_start_matches([' ', '-']);
        let margin = line.len() - content.len();
        if !has_content(line) || margin >= inner_margin {
            continue;
        }
        inner_margin = margin;

        let Some((name @ ("script" | "code"), beside)) = content.split_once(':') else {
            continue;
        };
        let below = lines[index + 1..].iter().map(String::as_str);
        let start = std::iter::once(beside).chain(below).find(|text| has_content(text))?;

        if begins_like_javascript(start.trim_start()) {
            let at = Position {
                line: index + 1,
                column: margin + 1,
            };
            let advice =
                format!("YAML gives `: ` and ` #` in this code a meaning; write `{name}: |` and the code below it");
            return Some(FileError::new(at, advice));
        }
    }
    None
}

pub(super) fn begins_like_javascript(text: &str) -> bool {
    const STARTS: [&str; 6] = ["export ", "import ", "function ", "const ", "let ", "//"];

    let start = text.split([':', '"', '\'', '#']).next().unwrap_or_default();
    start.contains("=>") || STARTS.iter().any(|word| start.starts_with(word))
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

        margin = margin_of_code_field(line);
    }
    numbers
}

/// How many characters are before the name, if the line is `script: |` or `code: |`.
fn margin_of_code_field(line: &str) -> Option<usize> {
    let content = line.trim_start_matches([' ', '-']);
    let (name, value) = split_comment(content).0.split_once(':')?;

    let begins_code = matches!(name, "script" | "code") && value.trim_start().starts_with('|');
    begins_code.then_some(line.len() - content.len())
}

/// The error for the first line that looks like code, but is indented too little to be part of the block above it.
pub(super) fn outdented_code(lines: &[String]) -> Option<FileError> {
    let mut rest = (1_usize..).zip(lines).filter(|(_, line)| has_content(line)).peekable();

    while let Some((field_line, field)) = rest.next() {
        let Some(margin) = margin_of_code_field(field) else {
            continue;
        };

        // The first line of a block sets its indentation, unless a digit follows the `|`.
        let first = indentation(rest.peek()?.1);
        let stated = split_comment(field).0.bytes().find(u8::is_ascii_digit);
        let needed = match stated {
            Some(digit) => margin + usize::from(digit - b'0'),
            None if first > margin => first,
            None => margin + 2,
        };
        while rest.next_if(|(_, line)| indentation(line) >= needed).is_some() {}

        let &(number, line) = rest.peek()?;
        if is_more_like_code_than_yaml(line.trim()) {
            let at = Position {
                line: number,
                column: indentation(line) + 1,
            };
            let advice = format!(
                "this code is indented too little; begin each line of the code below line {field_line} with at least \
                 {needed} spaces"
            );
            return Some(FileError::new(at, advice));
        }
    }
    None
}

fn is_more_like_code_than_yaml(text: &str) -> bool {
    if text.starts_with('-') {
        return false;
    }

    let content = split_comment(text).0.trim_end();
    let (name, value) = content.split_once(':').unwrap_or((content, ""));
    if begins_like_javascript(name)
        || name.starts_with("return ")
        || name.contains(['(', ')', '{', '}', ']', '=', ';', '/'])
    {
        return true;
    }

    // A member of an object, such as `begin: () => 0,`.
    content.ends_with([',', '{']) && !value.trim_start().starts_with(['{', '[', '&'])
}

#[cfg(test)]
mod tests {
    use plugin::script::LINES_ABOVE;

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
            ("- wasm:\n    code: |\n      a;\n      a b\n", "2:3", 7, 9),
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
    fn the_lines_within_a_string_are_not_taken_for_those_of_the_file() {
        let mut pipeline = parse(r#"- script: "a;\nb;\na b""#).unwrap();
        pipeline.set_script_lines(&[20]);
        assert!(pipeline.steps[0].module().unwrap().settings().is_empty());

        let error = ModuleError::Program("script:3:2: no".to_owned());
        let refusal = pipeline.scripts().next().unwrap().refusal(&error);
        assert_eq!(refusal.line, 4);
        assert_eq!(refusal.message, "in line 3, column 2 of this code: no");
    }

    #[test]
    fn code_keeps_its_lines_and_its_config_in_a_text_that_is_written_anew() {
        let text = "pipelines:\n  o: { from: &in in, to: o, steps: [{ filter: size > 0 }] }\n  p:\n    from: *in\n    to: out\n    steps:\n    \
                    - wasm:\n        code: |\n          a;\n\n            b;\n        config: { n: 1 }\n";
        let whole = File::parse(text.as_bytes()).unwrap().pipelines.remove(1);
        let mut alone = Pipeline::parse("p", whole.text.as_bytes()).unwrap();
        alone.set_script_lines(&whole.script_lines());

        assert_eq!(alone.scripts().next().unwrap().script.code(), "a;\n\n  b;");
        let settings = alone.steps[0].module().unwrap().settings();
        assert_eq!(settings[LINES_ABOVE], "8");
        assert_eq!(settings["n"], "1");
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
    fn the_first_line_of_code_that_is_indented_too_little_is_named() {
        for (step, line, spaces) in [
            ("- script: |\n    a;\n\n// b: c\nf({ d: 1, e: 2 });\n    g;", 7, 4),
            ("- script: |\n    a;\nconst b = c ? 1 : 2;", 6, 4),
            ("- script: |\nexport default f;", 5, 4),
            ("- script: |\n      a;\n    b;", 6, 6),
            ("- script: |\n    f(() => {\n\treturn 1\n})", 6, 4),
            (
                "- script: |\n    a\n- wasm:\n    code: |\n      f({\n  name: 'a',\n})",
                9,
                6,
            ),
        ] {
            let errors = parse(step).unwrap_err();
            assert_eq!(errors.len(), 1, "{errors:?}");
            assert_eq!(errors[0].line, line, "{step}");
            assert!(
                errors[0].message.ends_with(&format!("at least {spaces} spaces")),
                "{errors:?}"
            );
            assert_eq!(errors[0].corrected_line, None);
        }
    }

    #[test]
    fn yaml_after_a_block_is_not_taken_for_code() {
        for after in [
            "- { filter: f(a) }",
            "time: f(a)",
            "start latest",
            "  config: { a: 1,",
            "# f(a);",
        ] {
            let lines = ["- code: |", "    a;", after].map(str::to_owned);
            assert_eq!(outdented_code(&lines), None, "{after}");
        }
    }

    #[test]
    fn a_step_that_would_not_do_what_it_says_is_refused() {
        for (step, words) in [
            ("- script: >\n    a // b\n    + c", "write `script: |`"),
            ("- script:\n    code: a // b\n      + c", "write `code: |`"),
            ("- script: r => 'a #b'", "write `script: |`"),
            ("- script: r => ({ a: 1 })", "write `script: |`"),
            ("- script: r => r.value ? 1 : 2", "write `script: |`"),
            ("- script:\n    export default r => ({ a: 1 })", "write `script: |`"),
            (
                "- wasm:\n    code: export default f({\n      a: 1 })",
                "write `code: |`",
            ),
            ("- wasm: { module: m, code: a }", "cannot be combined"),
            ("- wasm: { name: w }", "needs `module` or `code`"),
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
