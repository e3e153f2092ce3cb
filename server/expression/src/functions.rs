//! The table of functions. Each can be called on its first argument, as in `a.size()`, or with it, as in `size(a)`.
//!
//! Names and meanings are those of CEL and its extension libraries, where these have the function.

mod calendar;
mod convert;
mod format;
mod lists;
mod math;
mod text;

use std::cmp::Ordering;

use regex::Regex;

use crate::budget::Budget;
use crate::error::Error;
use crate::number::{Number, Rounding};
use crate::time::{HOUR, MILLISECOND, MINUTE, SECOND};
use crate::value::Value;

pub(crate) use format::check_pattern;
pub(crate) use lists::sorted;

pub(crate) const ARGUMENTS_MAX: usize = 4;

pub(crate) type Run = fn(&Call<'_>) -> Outcome;
/// It gets the arguments a second time, so that its result can borrow what they borrow.
pub(crate) type Select = for<'a> fn(&Call<'_>, &[Value<'a>]) -> Result<Value<'a>, Error>;
type Outcome = Result<Value<'static>, Error>;

pub(crate) struct Function {
    pub name: &'static str,
    pub arguments_min: usize,
    pub arguments_max: usize,
    pub body: Body,
}

#[derive(Clone, Copy)]
pub(crate) enum Body {
    Computes(Run),
    /// Its result is made of parts of its arguments.
    Selects(Select),
    /// The others return an argument as it is, so the evaluator runs them itself.
    Identity,
    OrElse,
    Require,
}

const fn function(name: &'static str, arguments_min: usize, arguments_max: usize, run: Run) -> Function {
    Function {
        name,
        arguments_min,
        arguments_max,
        body: Body::Computes(run),
    }
}

const fn selecting(name: &'static str, arguments_min: usize, arguments_max: usize, select: Select) -> Function {
    Function {
        name,
        arguments_min,
        arguments_max,
        body: Body::Selects(select),
    }
}

const fn passing(name: &'static str, arguments: usize, body: Body) -> Function {
    Function {
        name,
        arguments_min: arguments,
        arguments_max: arguments,
        body,
    }
}

static FUNCTIONS: &[Function] = &[
    function("size", 1, 1, convert::size),
    function("type", 1, 1, |call| Ok(Value::Type(call.arguments[0].type_name()))),
    function("int", 1, 1, convert::int),
    function("uint", 1, 1, convert::uint),
    function("double", 1, 1, convert::double),
    function("string", 1, 1, convert::string),
    function("bytes", 1, 1, convert::bytes),
    function("bool", 1, 1, convert::boolean),
    passing("dyn", 1, Body::Identity),
    passing("orValue", 2, Body::OrElse),
    passing("value", 1, Body::Require),
    function("hasValue", 1, 1, |call| Ok(Value::Bool(!call.arguments[0].is_null()))),
    function("optional.none", 0, 0, |_| Ok(Value::Null)),
    function("contains", 2, 2, |call| {
        text::check(call, |text, part| text.contains(part))
    }),
    function("startsWith", 2, 2, |call| {
        text::check(call, |text, part| text.starts_with(part))
    }),
    function("endsWith", 2, 2, |call| {
        text::check(call, |text, part| text.ends_with(part))
    }),
    function("indexOf", 2, 3, text::index_of),
    function("lastIndexOf", 2, 2, text::last_index_of),
    function("substring", 2, 3, text::substring),
    selecting("split", 2, 3, text::split),
    function("join", 1, 2, text::join),
    function("replace", 3, 4, text::replace),
    function("trim", 1, 1, |call| text::change(call, |text| text.trim().to_owned())),
    function("lowerAscii", 1, 1, |call| text::change(call, str::to_ascii_lowercase)),
    function("upperAscii", 1, 1, |call| text::change(call, str::to_ascii_uppercase)),
    function("lower", 1, 1, |call| text::change(call, str::to_lowercase)),
    function("upper", 1, 1, |call| text::change(call, str::to_uppercase)),
    function("matches", 2, 2, text::is_match),
    function("regex.extract", 2, 2, text::extract),
    function("regex.extractAll", 2, 2, text::extract_all),
    function("regex.replace", 3, 4, text::replace_matches),
    function("math.round", 1, 2, |call| convert::round(call, Rounding::Nearest)),
    function("math.floor", 1, 2, |call| convert::round(call, Rounding::Down)),
    function("math.ceil", 1, 2, |call| convert::round(call, Rounding::Up)),
    function("math.abs", 1, 1, convert::absolute),
    selecting("math.greatest", 1, 1, |call, arguments| {
        lists::extreme_argument(call, arguments, Ordering::Greater)
    }),
    selecting("math.least", 1, 1, |call, arguments| {
        lists::extreme_argument(call, arguments, Ordering::Less)
    }),
    function("math.isNaN", 1, 1, |call| math::is_one_of(call, &["NaN"])),
    function("math.isInf", 1, 1, |call| {
        math::is_one_of(call, &["Infinity", "-Infinity"])
    }),
    function("math.sqrt", 1, 1, |call| math::of_float(call, libm::sqrt)),
    function("math.pow", 2, 2, math::power),
    function("math.log", 1, 1, |call| math::of_float(call, libm::log)),
    function("math.sin", 1, 1, |call| math::of_float(call, libm::sin)),
    function("math.cos", 1, 1, |call| math::of_float(call, libm::cos)),
    function("math.atan2", 2, 2, math::atan2),
    function("decimal", 2, 2, math::decimal),
    function("format", 2, 2, format::format),
    function("sum", 1, 1, lists::sum),
    selecting("min", 1, 1, |call, arguments| {
        lists::extreme(call, arguments, Ordering::Less)
    }),
    selecting("max", 1, 1, |call, arguments| {
        lists::extreme(call, arguments, Ordering::Greater)
    }),
    selecting("slice", 2, 3, lists::slice),
    selecting("reverse", 1, 1, lists::reverse),
    selecting("distinct", 1, 1, lists::distinct),
    selecting("with", 2, 2, lists::with),
    function("json.encode", 1, 1, convert::encode_json),
    function("json.decode", 1, 1, convert::decode_json),
    function("base64.encode", 1, 1, convert::encode_base64),
    function("base64.decode", 1, 1, convert::decode_base64),
    function("sha256", 1, 1, convert::sha256),
    function("timestamp", 1, 2, calendar::timestamp),
    function("duration", 1, 1, calendar::duration),
    function("parseTime", 2, 3, calendar::parse_time),
    function("formatTime", 2, 3, calendar::format_time),
    function("unixTime", 1, 2, calendar::unix_time),
    function("getFullYear", 1, 2, |call| calendar::of_date(call, |date| date.year)),
    function("getMonth", 1, 2, |call| calendar::of_date(call, |date| date.month - 1)),
    function("getDate", 1, 2, |call| calendar::of_date(call, |date| date.day)),
    function("getDayOfMonth", 1, 2, |call| {
        calendar::of_date(call, |date| date.day - 1)
    }),
    function("getDayOfWeek", 1, 2, |call| {
        calendar::of_date(call, calendar::Date::day_of_week)
    }),
    function("getDayOfYear", 1, 2, |call| {
        calendar::of_date(call, calendar::Date::day_of_year)
    }),
    function("getHours", 1, 2, |call| calendar::of_clock(call, HOUR, 24)),
    function("getMinutes", 1, 2, |call| calendar::of_clock(call, MINUTE, 60)),
    function("getSeconds", 1, 2, |call| calendar::of_clock(call, SECOND, 60)),
    function("getMilliseconds", 1, 2, |call| {
        calendar::of_clock(call, MILLISECOND, 1_000)
    }),
];

const ALIASES: [(&str, &str); 7] = [
    ("round", "math.round"),
    ("floor", "math.floor"),
    ("ceil", "math.ceil"),
    ("abs", "math.abs"),
    ("json.parse", "json.decode"),
    ("or", "orValue"),
    ("optional.of", "dyn"),
];

pub(crate) fn find(name: &str) -> Option<&'static Function> {
    let alias = ALIASES.iter().find(|(alias, _)| *alias == name);
    let name = alias.map_or(name, |(_, name)| *name);
    FUNCTIONS.iter().find(|it| it.name == name)
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    FUNCTIONS
        .iter()
        .map(|it| it.name)
        .chain(ALIASES.map(|(alias, _)| alias))
}

impl Function {
    /// Whether the second argument is a regular expression.
    pub(crate) fn takes_pattern(&self) -> bool {
        self.name == "matches" || self.name.starts_with("regex.")
    }

    /// Whether several arguments stand for one list.
    pub(crate) fn gathers_arguments(&self) -> bool {
        matches!(self.name, "math.greatest" | "math.least")
    }

    pub(crate) fn returns_integer(&self) -> bool {
        self.name.starts_with("get")
            || ["size", "int", "uint", "indexOf", "lastIndexOf", "unixTime"].contains(&self.name)
    }

    /// A function of a timestamp that fails on the same zones, units and time patterns as this one.
    pub(crate) fn trial(&self) -> Option<Run> {
        match (self.name, self.body) {
            ("parseTime" | "formatTime", _) => Some(calendar::format_time),
            ("timestamp" | "unixTime", _) => Some(calendar::unix_time),
            (name, Body::Computes(run)) if name.starts_with("get") => Some(run),
            _ => None,
        }
    }
}

/// The compiler has checked the number of arguments.
pub(crate) struct Call<'a> {
    pub name: &'a str,
    pub arguments: &'a [Value<'a>],
    pub pattern: Option<&'a Regex>,
    pub budget: &'a Budget,
}

impl Call<'_> {
    fn has(&self, at: usize) -> bool {
        at < self.arguments.len()
    }

    fn text(&self, at: usize) -> Result<&str, Error> {
        match &self.arguments[at] {
            Value::Text(text) => Ok(&**text),
            _ => Err(self.mismatch(at, "a string")),
        }
    }

    fn text_or(&self, at: usize, default: &'static str) -> Result<&str, Error> {
        if self.has(at) { self.text(at) } else { Ok(default) }
    }

    /// Bytes, or a text as UTF-8.
    fn bytes(&self, at: usize) -> Result<&[u8], Error> {
        match &self.arguments[at] {
            Value::Text(text) => Ok(text.as_bytes()),
            Value::Bytes(bytes) => Ok(&**bytes),
            _ => Err(self.mismatch(at, "a string or bytes")),
        }
    }

    fn number(&self, at: usize) -> Result<Number, Error> {
        match &self.arguments[at] {
            Value::Number(number, _) => Ok(*number),
            _ => Err(self.mismatch(at, "a number")),
        }
    }

    fn integer_or(&self, at: usize, default: i64) -> Result<i64, Error> {
        match self.has(at) {
            true => self
                .number(at)?
                .integer()
                .ok_or_else(|| self.mismatch(at, "a whole number")),
            false => Ok(default),
        }
    }

    /// How often something is done. There is no limit if the argument is negative or left out.
    fn limit(&self, at: usize) -> Result<usize, Error> {
        Ok(usize::try_from(self.integer_or(at, -1)?).unwrap_or(usize::MAX))
    }

    fn mismatch(&self, at: usize, expected: &str) -> Error {
        let place = ["first", "second", "third", "fourth"][at];
        self.arguments[at].mismatch(&format!("the {place} argument of `{}`", self.name), expected)
    }

    fn error(&self, reason: impl std::fmt::Display) -> Error {
        Error::new(format!("`{}`: {reason}", self.name))
    }
}
