//! Checks a parsed filter and prepares it to run on many records.
//!
//! ```text
//!   value.tags.exists(t, t.matches("^a"))   becomes   @loop(@read(value.tags)).exists(t, @matches(@read(t), 0))
//! ```
//! A filter cannot call these functions itself, because their names are not identifiers.

use cel::IdedExpr;
use cel::common::ast::operators::{DIVIDE, INDEX, NEGATE};
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, LiteralValue};
use regex::{Regex, RegexBuilder};

use super::corrections::{DIVIDE_EXACTLY, DURATION_TEXT, IN_UTC, OPERATORS, ascii_classes};
use super::variables::{Uses, Variable};

pub(super) const READ: &str = "@read";
pub(super) const LOOP: &str = "@loop";
pub(super) const MATCHES: &str = "@matches";
/// The interpreter recurses once for each level.
pub(super) const DEPTH_MAX: u16 = 24;
const PATTERNS_MAX: usize = 8;
const PATTERN_BYTES_MAX: usize = 1 << 20;
const TYPES: &str = "bool bytes double int list map null_type string type uint";
/// CEL's standard functions. None of them returns much more than it is given.
const FUNCTIONS: &str = "contains startsWith endsWith matches size int uint double string bytes bool dyn type timestamp \
    duration getFullYear getMonth getDate getDayOfMonth getDayOfWeek getDayOfYear getHours getMinutes getSeconds \
    getMilliseconds";

#[derive(Default)]
pub(super) struct Rewriter {
    pub(super) uses: Uses,
    /// The interpreter would compile a pattern again for each record.
    pub(super) patterns: Vec<Regex>,
    loop_variables: Vec<String>,
}

impl Rewriter {
    pub(super) fn rewrite(&mut self, node: &mut IdedExpr, depth: u16) -> Result<(), String> {
        let (root, fields) = path_of(node);
        if usize::from(depth) + fields.len() > DEPTH_MAX.into() {
            return Err(format!("the filter is nested more than {DEPTH_MAX} levels deep"));
        }
        if let Expr::Ident(name) = root {
            // The parser adds `@result` for loops, and the interpreter recognizes their shape.
            if !name.starts_with('@') {
                self.note_use(name, fields.last().copied())?;
                wrap(READ, node);
            }
            return Ok(());
        }
        let is_json = self.is_json(node, depth);
        let children: Vec<&mut IdedExpr> = match &mut node.expr {
            Expr::Call(call) => {
                self.check_call(call)?;
                replace_operator(call, is_json);
                call.target.as_deref_mut().into_iter().chain(&mut call.args).collect()
            }
            Expr::Comprehension(comprehension) => return self.rewrite_loop(comprehension, depth + 1),
            Expr::List(list) => list.elements.iter_mut().collect(),
            Expr::Map(map) => {
                let entries = map.entries.iter_mut().filter_map(|entry| match &mut entry.expr {
                    EntryExpr::MapEntry(entry) => Some([&mut entry.key, &mut entry.value]),
                    EntryExpr::StructField(_) => None,
                });
                entries.flatten().collect()
            }
            Expr::Select(select) => vec![&mut select.operand],
            Expr::Literal(_) | Expr::Ident(_) => Vec::new(),
            Expr::Struct(_) | Expr::Unspecified => return Err("a filter cannot create Protobuf messages".to_owned()),
        };
        children.into_iter().try_for_each(|it| self.rewrite(it, depth + 1))?;
        match &mut node.expr {
            Expr::Call(call) if call.func_name == "duration" => {
                call.args.iter_mut().for_each(|it| wrap(DURATION_TEXT, it))
            }
            Expr::Call(call) if call.func_name == "timestamp" => wrap(IN_UTC, node),
            _ => {}
        }
        Ok(())
    }

    /// Whether the node is a part of a JSON key or value, or is calculated from one.
    fn is_json(&self, node: &IdedExpr, depth: u16) -> bool {
        match path_of(node).0 {
            Expr::Ident(name) => {
                self.loop_variables.contains(name)
                    || [Variable::Value, Variable::KeyJson].iter().any(|it| it.name() == name)
            }
            Expr::Call(call) if depth < DEPTH_MAX => {
                let name = call.func_name.as_str();
                let passes_on =
                    [INDEX, NEGATE].contains(&name) || OPERATORS.iter().any(|(operator, _)| *operator == name);
                passes_on && call.args.iter().any(|it| self.is_json(it, depth + 1))
            }
            _ => false,
        }
    }

    fn rewrite_loop(&mut self, comprehension: &mut ComprehensionExpr, depth: u16) -> Result<(), String> {
        self.rewrite(&mut comprehension.iter_range, depth + 1)?;
        wrap(LOOP, &mut comprehension.iter_range);
        self.loop_variables.push(comprehension.iter_var.clone());
        self.rewrite(&mut comprehension.loop_step, depth)?;
        self.loop_variables.pop();
        Ok(())
    }

    fn note_use(&mut self, name: &str, field: Option<&str>) -> Result<(), String> {
        if self.loop_variables.iter().any(|it| it == name) || TYPES.split(' ').any(|it| it == name) {
            return Ok(());
        }
        let Some(variable) = Variable::ALL.into_iter().find(|it| it.name() == name) else {
            let known = Variable::ALL.map(Variable::name).join(", ");
            return Err(format!(
                "unknown variable `{name}`; write value.{name} for a field or \"{name}\" for text. The variables are {known}"
            ));
        };
        self.uses.entry(variable).or_default().add(field);
        Ok(())
    }

    fn check_call(&mut self, call: &mut CallExpr) -> Result<(), String> {
        let name = call.func_name.as_str();
        let is_operator = name.contains(|letter: char| !letter.is_alphanumeric() && letter != '_');
        if !is_operator && !FUNCTIONS.split(' ').any(|it| it == name) {
            return Err(format!(
                "unknown function `{name}`; the functions are {}",
                FUNCTIONS.replace(' ', ", ")
            ));
        }
        if name != "matches" {
            return Ok(());
        }
        call.args.splice(..0, call.target.take().map(|target| *target));
        let [
            _,
            IdedExpr {
                expr: Expr::Literal(LiteralValue::String(pattern)),
                ..
            },
        ] = &call.args[..]
        else {
            return Err("`matches` needs a pattern in quotes, such as key.matches(\"^a\")".to_owned());
        };
        if self.patterns.len() == PATTERNS_MAX {
            return Err(format!("a filter can use `matches` at most {PATTERNS_MAX} times"));
        }
        let compiled = RegexBuilder::new(&ascii_classes(pattern.inner()))
            .size_limit(PATTERN_BYTES_MAX)
            .build();
        call.args[1].expr = Expr::Literal(LiteralValue::Int((self.patterns.len() as i64).into()));
        MATCHES.clone_into(&mut call.func_name);
        self.patterns
            .push(compiled.map_err(|error| format!("`matches`: {error}"))?);
        Ok(())
    }
}

fn replace_operator(call: &mut CallExpr, is_json: bool) {
    let is_loop_step = matches!(call.args.first().map(|it| &it.expr), Some(Expr::Ident(name)) if name.starts_with('@'));
    match OPERATORS.iter().find(|(operator, _)| *operator == call.func_name) {
        Some(&(DIVIDE, _)) if is_json => DIVIDE_EXACTLY.clone_into(&mut call.func_name),
        Some((_, function)) if !is_loop_step => (*function).clone_into(&mut call.func_name),
        _ => {}
    }
}

/// Splits `a.b.c` into `a` and the fields `c`, `b`.
fn path_of(mut node: &IdedExpr) -> (&Expr, Vec<&str>) {
    let mut fields = Vec::new();
    while let Expr::Select(select) = &node.expr {
        fields.push(select.field.as_str());
        node = &select.operand;
    }
    (&node.expr, fields)
}

fn wrap(function: &str, node: &mut IdedExpr) {
    node.expr = Expr::Call(CallExpr {
        func_name: function.to_owned(),
        target: None,
        args: vec![std::mem::take(node)],
    });
}
