//! Compiles the calls of functions and of aggregate functions.

use cel::common::ast::{CallExpr, Expr};
use regex::{Regex, RegexBuilder};

use super::binding::BINDING_MACROS;
use super::syntax::{Role, ascii_classes};
use super::{Compiled, Compiler, Place, Scope, listed, nearest};
use crate::aggregation::{AGGREGATE_FUNCTIONS, AggregateCall};
use crate::error::{CompileError, Error, quoted};
use crate::functions::{self, Body, Call, Function};
use crate::node::{Node, Operation};
use crate::record::Variable;
use crate::value::Value;

const PATTERNS_MAX: usize = 8;
const PATTERN_BYTES_MAX: usize = 1 << 20;
const NAMESPACES: [&str; 6] = ["base64", "cel", "json", "math", "optional", "regex"];
/// The parser expands these if their arguments fit.
const MACROS: [&str; 6] = ["has", "all", "exists", "exists_one", "map", "filter"];

impl Compiler<'_> {
    pub(super) fn function(&mut self, call: &CallExpr, depth: u16) -> Compiled {
        let target = call.target.as_deref();
        let (name, target) = match target.map(|it| &it.expr) {
            Some(Expr::Ident(space)) if NAMESPACES.contains(&space.as_str()) && !self.locals.contains(space) => {
                (format!("{space}.{}", call.func_name), None)
            }
            _ => (call.func_name.clone(), target),
        };
        let mut operands = self.nodes(target, depth)?;
        self.reach(Role::Function, &call.func_name);
        if target.is_none() && AGGREGATE_FUNCTIONS.contains(&name.as_str()) {
            return self.aggregate(&name, call, depth);
        }
        if let Some(compiled) = self.binding(&name, &operands, &call.args, depth) {
            return compiled;
        }

        let function = functions::find(&name).ok_or_else(|| self.unknown_function(&name))?;
        let at = self.at;
        operands.extend(self.nodes(&call.args, depth)?);
        self.at = at;

        let operands = self.adapted(function, operands)?;
        self.checked_call(function, operands)
    }

    /// Converts the arguments that a function takes in more than one form.
    fn adapted(&mut self, function: &Function, mut operands: Vec<Node>) -> Result<Vec<Node>, CompileError> {
        if function.gathers_arguments() && operands.len() > 1 {
            let text = format!("[{}]", listed(&operands));
            let list = Node::new(Operation::List(vec![false; operands.len()]), operands, text);
            return Ok(vec![self.fold(list)?]);
        }

        // These variables are texts whenever their bytes happen to be UTF-8.
        let is_raw = |node: &Node| matches!(node.operation, Operation::Variable(Variable::Key | Variable::ValueText));
        if function.name == "decimal" && operands.first().is_some_and(is_raw) {
            let bytes = functions::find("bytes").expect("the table has this function");
            let converted = self.checked_call(bytes, vec![operands.remove(0)])?;
            operands.insert(0, converted);
        }
        Ok(operands)
    }

    fn checked_call(&mut self, function: &Function, mut operands: Vec<Node>) -> Compiled {
        let (name, text) = (function.name, format!("{}({})", function.name, listed(&operands)));
        let pattern = match function.takes_pattern() {
            true => Some(self.pattern(name, operands.get(1))?),
            false => None,
        };
        if let (Some(pattern), Some(Value::Text(new))) = (&pattern, operands.get(2).and_then(Node::constant))
            && let Some(group) = (1..pattern.captures_len()).find(|group| new.contains(&format!("${group}")))
        {
            return Err(self.error(format!(
                "`{name}`: a group in the replacement is written as r\"\\{group}\", not ${group}"
            )));
        }
        if let Err(error) = self.check_arguments(function, &operands) {
            return match self.place {
                Place::Search => Ok(Node::new(Operation::Fail(error), Vec::new(), text)),
                _ => Err(self.error(error.to_string())),
            };
        }
        let operation = match function.body {
            Body::Computes(run) => Operation::Call { name, run, pattern },
            Body::Selects(select) => Operation::Select { name, select },
            Body::Identity => return Ok(operands.remove(0)),
            Body::OrElse => Operation::OrElse,
            Body::Require => Operation::Require,
        };
        self.fold(Node {
            is_integer: function.returns_integer(),
            ..Node::new(operation, operands, text)
        })
    }

    /// Checks their number, and constant zones, units and time patterns.
    fn check_arguments(&self, function: &Function, operands: &[Node]) -> Result<(), Error> {
        let (name, least, most) = (function.name, function.arguments_min, function.arguments_max);
        if !(least..=most).contains(&operands.len()) {
            let expected = match (least, most) {
                (1, 1) => "1 argument".to_owned(),
                _ if least == most => format!("{most} arguments"),
                _ => format!("{least} or {most} arguments"),
            };
            return Err(Error::new(format!(
                "`{name}` takes {expected}, not {}; a value before the dot counts as the first",
                operands.len()
            )));
        }
        if let ("format", Some(Value::Text(pattern))) = (name, operands.first().and_then(Node::constant)) {
            let value_count = match &operands[1].operation {
                Operation::List(are_optional) if !are_optional.contains(&true) => Some(are_optional.len()),
                _ => None,
            };
            return functions::check_pattern(pattern, value_count);
        }

        let settings = operands.iter().skip(1).map(|it| it.constant().cloned());
        let arguments: Option<Vec<Value<'_>>> = [Some(Value::Timestamp(0))].into_iter().chain(settings).collect();
        let (Some(run), Some(arguments)) = (function.trial(), arguments) else {
            return Ok(());
        };
        let call = Call {
            name,
            arguments: &arguments,
            pattern: None,
            budget: &self.constants,
        };
        match run(&call) {
            Err(error) if !self.constants.is_spent() => Err(error),
            _ => Ok(()),
        }
    }

    fn pattern(&mut self, name: &str, operand: Option<&Node>) -> Result<Regex, CompileError> {
        let Some(Value::Text(pattern)) = operand.and_then(Node::constant) else {
            return Err(self.error(format!(
                "`{name}` needs a pattern in quotes, such as {name}(key, \"^a\")"
            )));
        };
        self.patterns += 1;
        if self.patterns > PATTERNS_MAX {
            return Err(self.error(format!("an expression can have at most {PATTERNS_MAX} patterns")));
        }
        let built = RegexBuilder::new(&ascii_classes(pattern))
            .size_limit(PATTERN_BYTES_MAX)
            .build();
        // The lines before the last one repeat the pattern.
        let reason = |error: regex::Error| {
            error
                .to_string()
                .lines()
                .last()
                .unwrap_or_default()
                .replace("error: ", "")
        };
        let regex = built.map_err(|error| self.error(format!("`{name}`: invalid pattern: {}", reason(error))))?;
        if name.starts_with("regex.extract") && regex.captures_len() > 2 {
            return Err(self.error(format!(
                "`{name}` takes a pattern with one group; write the others as (?:…)"
            )));
        }
        Ok(regex)
    }

    fn aggregate(&mut self, name: &str, call: &CallExpr, depth: u16) -> Compiled {
        let (field, at) = (self.place, self.at);
        let records: Scope = match field {
            Place::Field { records, .. } => records,
            Place::Argument(_) => {
                let hint = list_hint(name);
                return Err(self.error(format!("`{name}` cannot be inside another aggregate function{hint}")));
            }
            Place::Search | Place::Step(_) => {
                let hint = list_hint(name);
                return Err(self.error(format!(
                    "`{name}` can be used only in the `fields` of an aggregate{hint}"
                )));
            }
        };
        // The arguments are evaluated for each record, outside any loop of the field.
        let locals = std::mem::take(&mut self.locals);
        self.place = Place::Argument(records);
        let operands = self.nodes(&call.args, depth)?;
        (self.place, self.locals, self.at) = (field, locals, at);
        let text = format!("{name}({})", listed(&operands));
        let compiled = AggregateCall::new(name, operands, text.clone()).map_err(|reason| self.error(reason))?;
        self.aggregates.push(compiled);
        Ok(Node::new(
            Operation::Aggregate(self.aggregates.len() - 1),
            Vec::new(),
            text,
        ))
    }

    fn unknown_function(&self, name: &str) -> CompileError {
        if MACROS.contains(&name) {
            let example = match name {
                "has" => "has(value.field)".to_owned(),
                _ => format!("value.items.{name}(item, item > 0)"),
            };
            return self.error(format!("`{name}` is written as in {example}"));
        }
        if AGGREGATE_FUNCTIONS.contains(&name) {
            return self.error(format!(
                "`{name}` is an aggregate function, written as in {name}(value.field)"
            ));
        }
        let is_field = matches!(self.place, Place::Field { .. });
        let aggregates = AGGREGATE_FUNCTIONS.into_iter().filter(|_| is_field);
        let macros = MACROS.into_iter().chain(BINDING_MACROS.map(|(name, _)| name));
        let known: Vec<&str> = aggregates.chain(functions::names()).chain(macros).collect();
        let hint = match nearest(name, known.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("the functions are {}", known.join(", ")),
        };
        self.error(format!("unknown function {}; {hint}", quoted(name)))
    }
}

/// For an aggregate function that has the name of a function of lists.
fn list_hint(name: &str) -> String {
    match functions::find(name) {
        Some(_) => format!("; for a list, write value.items.{name}()"),
        None => String::new(),
    }
}
