//! A condition on a record, in the Common Expression Language (<https://cel.dev>).
//!
//! The interpreter has no limits of its own, and a short filter can loop for hours or double a string until memory runs
//! out. [`rewrite`] therefore makes every variable read and every loop pay from a budget for each record.

mod corrections;
mod rewrite;
#[cfg(test)]
mod tests;
mod variables;

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};

use cel::common::types::{CelBool, CelBytes, CelInt, CelList, CelMap, CelMapKey, CelString};
use cel::common::value::{CowVal, Val};
use cel::parser::PrattParser;
use cel::{Context, Env, ExecutionError, FunctionContext, IdedExpr, Value};
use regex::Regex;

use rewrite::Rewriter;
pub use variables::Subject;
use variables::Uses;

const SOURCE_BYTES_MAX: usize = 4096;
/// The budget for one record, roughly in bytes handled.
const BUDGET: i64 = 32 << 20;
/// The cost of a value, in addition to its text.
const VALUE_COST: usize = 32;
/// The cost of a loop iteration for each byte of the filter, which bounds the work on literals.
const ITERATION_COST: usize = 8;
/// Messages of the interpreter can quote a whole value.
const ERROR_CHARACTERS_MAX: usize = 200;

const NULL_TYPE: &str = "null_type";

static STANDARD: LazyLock<Arc<Env>> = LazyLock::new(|| Arc::new(Env::stdlib()));

type Function =
    Box<dyn for<'a, 'v> Fn(&mut FunctionContext<'a, 'v>) -> Result<CowVal<'a, 'v>, ExecutionError> + Send + Sync>;

/// Why a filter cannot tell whether a record matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterError {
    pub text: String,
    /// The record lacks a field that the filter uses, or the field is null. Nobody expects such a record to match.
    pub is_absent_field: bool,
}

/// A compiled filter. It evaluates one record at a time.
pub struct Filter {
    expression: IdedExpr,
    uses: Uses,
    functions: Context<'static, 'static>,
    budget: Arc<AtomicI64>,
}

impl Filter {
    pub fn compile(source: &str) -> Result<Self, String> {
        if source.len() > SOURCE_BYTES_MAX {
            return Err(format!("a filter must be at most {SOURCE_BYTES_MAX} bytes"));
        }
        let parsed = PrattParser::new()
            .max_recursion_depth(2 * rewrite::DEPTH_MAX)
            .parse(source);
        let mut expression = parsed.map_err(|failure| match failure.errors.first() {
            Some(error) if error.pos.0 > 1 => format!("line {}, column {}: {}", error.pos.0, error.pos.1, error.msg),
            Some(error) => format!("column {}: {}", error.pos.1.max(1), error.msg),
            None => "the filter is not valid CEL".to_owned(),
        })?;
        let mut rewriter = Rewriter::default();
        rewriter.rewrite(&mut expression, 0)?;
        let (budget, iteration) = (Arc::default(), source.len() * ITERATION_COST);
        let mut functions = Context::with_env(STANDARD.clone());
        let own = [
            (rewrite::READ, charging(&budget, cost_of)),
            (
                rewrite::LOOP,
                charging(&budget, move |range| length_of(range) * iteration + cost_of(range)),
            ),
            (rewrite::MATCHES, matching(rewriter.patterns)),
        ];
        for (name, function) in own.into_iter().chain(corrections::functions()) {
            functions.add_function(name, function).map_err(|it| it.to_string())?;
        }
        Ok(Filter {
            expression,
            uses: rewriter.uses,
            functions,
            budget,
        })
    }

    pub fn matches(&self, subject: Subject<'_>) -> Result<bool, FilterError> {
        self.budget.store(BUDGET, Ordering::Relaxed);
        let mut scope = self.functions.new_inner_scope();
        for (variable, fields) in &self.uses {
            scope.add_variable_as_val(variable.name(), variable.of(subject, fields)?);
        }
        match Value::resolve_val(&self.expression, &scope) {
            Ok(result) => match result.downcast_ref::<CelBool>() {
                Some(matches) => Ok(*matches.inner()),
                None => Err(format!("the filter returns {}, not true or false", result.get_type().name()).into()),
            },
            Err(_) if self.budget.load(Ordering::Relaxed) < 0 => {
                Err("the filter is too costly for this record; use fewer loops"
                    .to_owned()
                    .into())
            }
            Err(error) => Err(FilterError {
                text: error.to_string().chars().take(ERROR_CHARACTERS_MAX).collect(),
                is_absent_field: is_absent_field(&error),
            }),
        }
    }
}

impl From<String> for FilterError {
    fn from(text: String) -> Self {
        FilterError {
            text,
            is_absent_field: false,
        }
    }
}

fn is_absent_field(error: &ExecutionError) -> bool {
    match error {
        ExecutionError::NoSuchKey(_)
        | ExecutionError::ValuesNotComparable(Value::Null, _)
        | ExecutionError::ValuesNotComparable(_, Value::Null) => true,
        // The first is the selection of a field from a value that has none, such as a text.
        ExecutionError::NoSuchOverload(it) => {
            it.function() == "_._" || it.argument_types().iter().any(|it| it == NULL_TYPE)
        }
        ExecutionError::FunctionError { message, .. } => message.contains(NULL_TYPE),
        _ => false,
    }
}

/// A function that returns its argument if the budget covers it.
fn charging(budget: &Arc<AtomicI64>, cost: impl Fn(&dyn Val) -> usize + Send + Sync + 'static) -> Function {
    let budget = budget.clone();
    Box::new(move |call| {
        let left = budget.load(Ordering::Relaxed);
        let value = call.args.pop().filter(|_| left >= 0);
        let left = value.as_ref().map_or(-1, |it| left - cost(it.as_ref()) as i64);
        budget.store(left, Ordering::Relaxed);
        value.filter(|_| left >= 0).ok_or_else(|| call.error("over budget"))
    })
}

/// `matches`, with the number of a compiled pattern as its second argument.
fn matching(patterns: Vec<Regex>) -> Function {
    Box::new(move |call| {
        let found = call.args.first().zip(call.args.get(1)).and_then(|(text, number)| {
            let pattern = patterns.get(usize::try_from(*number.downcast_ref::<CelInt>()?.inner()).ok()?)?;
            Some(pattern.is_match(text.downcast_ref::<CelString<'_>>()?.inner()))
        });
        let found = found.ok_or_else(|| {
            let given = call.args.first().map_or("nothing", |it| it.get_type().name());
            ExecutionError::function_error("matches", format!("the argument is {given}, not a string"))
        })?;
        Ok(CowVal::owned(CelBool::from(found)))
    })
}

fn length_of(value: &dyn Val) -> usize {
    value.as_sizer().map_or(0, |it| *it.size().inner() as usize)
}

fn cost_of(value: &dyn Val) -> usize {
    let content = if let Some(text) = value.downcast_ref::<CelString<'_>>() {
        text.inner().len()
    } else if let Some(list) = value.downcast_ref::<CelList<'_>>() {
        list.inner().iter().map(|item| cost_of(item.as_ref())).sum()
    } else if let Some(map) = value.downcast_ref::<CelMap<'_>>() {
        let of_key = |key: &CelMapKey<'_>| cost_of(key.inner());
        map.inner()
            .iter()
            .map(|(key, item)| of_key(key) + cost_of(item.as_ref()))
            .sum()
    } else {
        value.downcast_ref::<CelBytes<'_>>().map_or(0, |it| it.inner().len())
    };
    VALUE_COST + content
}
