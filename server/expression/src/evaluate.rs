//! Evaluates a compiled expression for one record. It recurses once for each level, and the compiler limits the levels.

use std::borrow::Cow;

use crate::budget::{Budget, ITERATION_COST, VALUE_COST, too_costly};
use crate::encode::plain_text;
use crate::error::{Cause, Error, quoted};
use crate::functions::{ARGUMENTS_MAX, Call, sorted};
use crate::json::Json;
use crate::node::{Access, Loop, Node, Operation, Operator};
use crate::number::Arithmetic;
use crate::record::{Record, Variable};
use crate::time;
use crate::value::{Entry, Value};

/// `aggregates` has the result of each call of an aggregate function.
#[inline]
pub(crate) fn evaluate<'a>(
    node: &'a Node,
    record: &Record<'a>,
    aggregates: &'a [Value<'a>],
    budget: &Budget,
) -> Result<Value<'a>, Error> {
    let mut evaluator = Evaluator {
        record,
        aggregates,
        budget,
        locals: Vec::new(),
    };
    // A condition holds back an error while another operand may still decide. That error may not be the reason to fail.
    let result = evaluator.value(node);
    result.map_err(|error| if budget.is_spent() { too_costly() } else { error })
}

struct Evaluator<'a, 'b> {
    record: &'b Record<'a>,
    aggregates: &'a [Value<'a>],
    budget: &'b Budget,
    /// The error of a bound value counts only if the variable is read.
    locals: Vec<Result<Value<'a>, Error>>,
}

impl<'a> Evaluator<'a, '_> {
    fn value(&mut self, node: &'a Node) -> Result<Value<'a>, Error> {
        let mut json = Json::NONE;
        if matches!(node.operation, Operation::Field(..)) && self.find_json(node, &mut json) {
            // Charging first lets the value be made where it is returned, without a copy.
            self.budget.charge(VALUE_COST + json.scalar_bytes())?;
            return Value::of_json(json);
        }
        self.computed(node)
    }

    #[inline(never)]
    fn computed(&mut self, node: &'a Node) -> Result<Value<'a>, Error> {
        let operands = &node.operands[..];
        let value = match &node.operation {
            Operation::Constant(value) => Ok(value.borrowed()),
            Operation::Variable(variable) => self.record.read(*variable, self.budget),
            Operation::Local(at) => self.locals[*at].clone(),
            Operation::Aggregate(at) => Ok(self.aggregate(*at)),
            Operation::Fail(error) => Err(error.clone()),
            Operation::Field(name, access) => self.field(&operands[0], name, *access),
            Operation::Index(access) => self.index(&operands[0], &operands[1], *access),
            Operation::Not => self.condition(&operands[0]).map(|truth| Value::Bool(!truth)),
            Operation::Negate => self.negate(&operands[0]),
            Operation::Logic(deciding) => self.logic(*deciding, operands).map(Value::Bool),
            Operation::Choose => self.choose(operands),
            Operation::OrElse | Operation::Require => self.present(&operands[0], operands.get(1)),
            Operation::Binary(operator) => self.binary(*operator, operands),
            Operation::List(are_optional) => self.list(operands, are_optional),
            Operation::Map(are_optional) => self.map(operands, are_optional),
            Operation::Loop(Loop::Transform) => self.transform(&operands[0], &operands[1..]),
            Operation::Loop(Loop::Sort) => self.sort(&operands[0], &operands[1..]),
            Operation::Loop(kind) => self.repeat(*kind, &operands[0], &operands[1..]),
            Operation::Bind => self.bind(&operands[0], &operands[1]),
            Operation::Call { name, run, pattern } => self.call(name, pattern.as_ref(), operands, |call, _| run(call)),
            Operation::Select { name, select } => self.call(name, None, operands, select),
        }?;
        self.budget.charge(value.cost())?;
        Ok(value)
    }

    /// Follows a path such as `value.order.total` without making a value of each part. False if that does not lead to JSON.
    /// Returning `json` from each level would take longer than finding it.
    fn find_json(&self, node: &Node, json: &mut Json<'a>) -> bool {
        let found = match &node.operation {
            Operation::Variable(Variable::Value) => self.record.value.json(),
            Operation::Field(name, Access::Required | Access::Optional)
                if self.find_json(&node.operands[0], json) && json.is_object() =>
            {
                json.field(name, self.budget)
            }
            _ => return false,
        };
        found.ok().flatten().map(|found| *json = found).is_some()
    }

    fn aggregate(&self, at: usize) -> Value<'a> {
        let aggregates: &'a [Value<'a>] = self.aggregates;
        aggregates[at].borrowed()
    }

    fn condition(&mut self, node: &'a Node) -> Result<bool, Error> {
        match self.value(node)? {
            Value::Bool(truth) => Ok(truth),
            other => Err(other.mismatch(&quoted(&node.text), "true or false")),
        }
    }

    fn field(&mut self, of: &'a Node, name: &str, access: Access) -> Result<Value<'a>, Error> {
        let container = self.value(of)?;
        match (container.field(name, self.budget)?, access) {
            (Some(_), Access::Test) => Ok(Value::Bool(true)),
            (Some(found), _) => Ok(found),
            (None, Access::Test) if may_lack_field(&container) => Ok(Value::Bool(false)),
            (None, Access::Optional) if may_lack_field(&container) => Ok(Value::Null),
            (None, _) => Err(self.missing(&format!("{}.{name}", of.operand_text()), of, &container)),
        }
    }

    fn index(&mut self, of: &'a Node, index: &'a Node, access: Access) -> Result<Value<'a>, Error> {
        let (container, key) = (self.value(of)?, self.value(index)?);
        let may_lack =
            || may_lack_field(&container) || (container.type_name() == "list" && matches!(key, Value::Number(..)));
        match container.get(&key, self.budget)? {
            Some(found) => Ok(found),
            None if access == Access::Optional && may_lack() => Ok(Value::Null),
            None => Err(self.missing_item(of, &container, &key)),
        }
    }

    #[cold]
    fn missing(&self, path: &str, of: &Node, container: &Value<'_>) -> Error {
        let is_unreadable = match of.operation {
            Operation::Variable(Variable::Value) => matches!(self.record.value.json(), Ok(None)),
            Operation::Variable(Variable::KeyJson) => matches!(self.record.key.json(), Ok(None)),
            _ => false,
        };
        let (text, of) = (format!("the field {} is missing", quoted(path)), quoted(&of.text));
        let reason = match container.described() {
            "map" => return Error::of(Cause::MissingField, text),
            "null" => return Error::of(Cause::Null, format!("{text}, because {of} is null")),
            "bytes" if is_unreadable => "not UTF-8".to_owned(),
            _ if is_unreadable => "not valid JSON".to_owned(),
            other => format!("{other}, not a JSON object"),
        };
        Error::of(Cause::MissingField, format!("{text}, because {of} is {reason}"))
    }

    #[cold]
    fn missing_item(&self, of: &Node, container: &Value<'_>, key: &Value<'_>) -> Error {
        let index = match key {
            Value::Text(name) => format!("\"{name}\""),
            other => plain_text(other).map_or_else(|| other.described().to_owned(), Cow::into_owned),
        };
        let path = format!("{}[{index}]", of.operand_text());
        match (container.described(), key) {
            ("map" | "null", _) | (_, Value::Text(_)) => self.missing(&path, of, container),
            ("list", Value::Number(..)) => Error::new(format!("the list has no item {}", quoted(&path))),
            ("list", _) => key.mismatch(&format!("the index of {}", quoted(&of.text)), "a number"),
            _ => container.mismatch(&quoted(&of.text), "a list or a map"),
        }
    }

    fn negate(&mut self, node: &'a Node) -> Result<Value<'a>, Error> {
        match self.value(node)? {
            Value::Number(number, _) => number.negated().map(Value::number),
            Value::Duration(nanos) => Ok(Value::Duration(-nanos)),
            other => Err(other.mismatch(&quoted(&node.text), "a number")),
        }
    }

    /// As in CEL, an operand that decides does so even if the other one fails.
    fn logic(&mut self, deciding: bool, operands: &'a [Node]) -> Result<bool, Error> {
        let mut undecided = Ok(!deciding);
        for operand in operands {
            match self.condition(operand) {
                Ok(truth) if truth == deciding => return Ok(deciding),
                outcome => undecided = undecided.and(outcome),
            }
        }
        undecided
    }

    fn choose(&mut self, operands: &'a [Node]) -> Result<Value<'a>, Error> {
        let chosen = if self.condition(&operands[0])? { 1 } else { 2 };
        self.value(&operands[chosen])
    }

    fn present(&mut self, node: &'a Node, fallback: Option<&'a Node>) -> Result<Value<'a>, Error> {
        match (self.value(node)?, fallback) {
            (Value::Null, Some(fallback)) => self.value(fallback),
            (Value::Null, None) => Err(null(node)),
            (value, _) => Ok(value),
        }
    }

    fn binary(&mut self, operator: Operator, operands: &'a [Node]) -> Result<Value<'a>, Error> {
        let (left, computed) = (self.value(&operands[0])?, &mut None);
        let right: &Value<'a> = match operands[1].constant() {
            Some(constant) => self.budget.charge(constant.cost()).map(|()| constant)?,
            None => computed.insert(self.value(&operands[1])?),
        };
        let result = apply(operator, &left, right, self.budget);
        result.map_err(|error| name_null(error, operands, &[left.clone(), right.clone()]))
    }

    fn list(&mut self, operands: &'a [Node], are_optional: &[bool]) -> Result<Value<'a>, Error> {
        let mut items = Vec::with_capacity(operands.len());
        for (operand, &is_optional) in operands.iter().zip(are_optional) {
            let item = self.value(operand)?;
            if !(is_optional && item.is_null()) {
                items.push(item);
            }
        }
        Ok(Value::list(items))
    }

    fn map(&mut self, operands: &'a [Node], are_optional: &[bool]) -> Result<Value<'a>, Error> {
        let mut entries: Vec<Entry<'a>> = Vec::with_capacity(are_optional.len());
        for (pair, &is_optional) in operands.chunks(2).zip(are_optional) {
            let (key, item) = (self.value(&pair[0])?, self.value(&pair[1])?);
            if !matches!(key, Value::Text(_) | Value::Number(..) | Value::Bool(_)) {
                return Err(key.mismatch(&format!("the key {}", quoted(&pair[0].text)), "a string"));
            }
            self.budget.charge(entries.len())?;
            match entries
                .iter()
                .position(|it| it.0.compare(&key).is_some_and(|it| it.is_eq()))
            {
                _ if is_optional && item.is_null() => {}
                Some(at) => entries[at].1 = item,
                None => entries.push((key, item)),
            }
        }
        Ok(Value::map(entries))
    }

    fn repeat(&mut self, kind: Loop, over: &'a Node, body: &'a [Node]) -> Result<Value<'a>, Error> {
        let range = self.value(over)?;
        let items: Vec<Value<'a>> = match (range.items(self.budget)?, range.entries(self.budget)?) {
            (Some(list), _) => list.items.clone(),
            (_, Some(map)) => map.items.iter().map(|(key, _)| key.clone()).collect(),
            _ => return Err(range.mismatch(&quoted(&over.text), "a list or a map")),
        };
        let outer = self.locals.len();
        let result = self.iterate(kind, items, body);
        self.locals.truncate(outer);
        result
    }

    fn iterate(&mut self, kind: Loop, items: Vec<Value<'a>>, body: &'a [Node]) -> Result<Value<'a>, Error> {
        let (outer, deciding) = (self.locals.len(), kind == Loop::Exists);
        let (mut undecided, mut matches, mut collected) = (Ok(!deciding), 0, Vec::new());
        for item in items {
            self.budget.charge(ITERATION_COST)?;
            self.locals.truncate(outer);
            self.locals.push(Ok(item));
            match kind {
                Loop::All | Loop::Exists => match self.condition(&body[0]) {
                    Ok(truth) if truth == deciding => return Ok(Value::Bool(deciding)),
                    outcome => undecided = undecided.and(outcome),
                },
                Loop::ExistsOne => matches += usize::from(self.condition(&body[0])?),
                Loop::Collect | Loop::Transform | Loop::Sort => collected.extend(self.kept_item(body)?),
            }
        }
        match kind {
            Loop::All | Loop::Exists => undecided.map(Value::Bool),
            Loop::ExistsOne => Ok(Value::Bool(matches == 1)),
            Loop::Collect | Loop::Transform | Loop::Sort => Ok(Value::list(collected)),
        }
    }

    fn transform(&mut self, over: &'a Node, body: &'a [Node]) -> Result<Value<'a>, Error> {
        let range = self.value(over)?;
        let pairs: Vec<Entry<'a>> = match (range.items(self.budget)?, range.entries(self.budget)?) {
            (Some(list), _) => (0..).map(Value::int).zip(list.items.iter().cloned()).collect(),
            (_, Some(map)) => map.items.clone(),
            _ => return Err(range.mismatch(&quoted(&over.text), "a list or a map")),
        };

        let mut collected = Vec::with_capacity(pairs.len());
        for (index, item) in pairs {
            self.budget.charge(ITERATION_COST)?;
            collected.extend(self.with_locals([Ok(index), Ok(item)], |inner| inner.kept_item(body))?);
        }
        Ok(Value::list(collected))
    }

    fn sort(&mut self, over: &'a Node, body: &'a [Node]) -> Result<Value<'a>, Error> {
        let range = self.value(over)?;
        let list = range.items(self.budget)?;
        let list = list.ok_or_else(|| range.mismatch(&quoted(&over.text), "a list"))?;

        let mut keys = Vec::with_capacity(list.items.len());
        for item in &list.items {
            self.budget.charge(ITERATION_COST)?;
            keys.push(self.with_locals([Ok(item.clone())], |inner| inner.value(&body[0]))?);
        }
        sorted(&list.items, &keys, self.budget)
    }

    fn bind(&mut self, value: &'a Node, body: &'a Node) -> Result<Value<'a>, Error> {
        let bound = self.value(value);
        self.with_locals([bound], |inner| inner.value(body))
    }

    fn with_locals<T>(
        &mut self,
        locals: impl IntoIterator<Item = Result<Value<'a>, Error>>,
        work: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = self.locals.len();
        self.locals.extend(locals);
        let result = work(self);
        self.locals.truncate(outer);
        result
    }

    fn kept_item(&mut self, body: &'a [Node]) -> Result<Option<Value<'a>>, Error> {
        let is_kept = body.len() == 1 || self.condition(&body[0])?;
        is_kept.then(|| self.value(&body[body.len() - 1])).transpose()
    }

    fn call(
        &mut self,
        name: &str,
        pattern: Option<&regex::Regex>,
        operands: &'a [Node],
        run: impl FnOnce(&Call<'_>, &[Value<'a>]) -> Result<Value<'a>, Error>,
    ) -> Result<Value<'a>, Error> {
        let mut values: [Value<'a>; ARGUMENTS_MAX] = std::array::from_fn(|_| Value::Null);
        for (value, operand) in values.iter_mut().zip(operands) {
            *value = self.value(operand)?;
        }
        let call = Call {
            name,
            arguments: &values[..operands.len()],
            pattern,
            budget: self.budget,
        };
        run(&call, &values[..operands.len()]).map_err(|error| name_null(error, operands, &values))
    }
}

/// A text is no object without the field. It may be JSON with a mistake, which a filter must not drop in silence.
fn may_lack_field(container: &Value<'_>) -> bool {
    container.is_null() || container.type_name() == "map"
}

#[inline]
fn apply<'a>(operator: Operator, left: &Value<'a>, right: &Value<'a>, budget: &Budget) -> Result<Value<'a>, Error> {
    let order = || left.order(right).ok_or_else(|| mixed("compare", left, right));
    Ok(Value::Bool(match operator {
        Operator::Calculate(arithmetic) => return calculate(arithmetic, left, right, budget),
        Operator::Equal => left.equals(right, budget, 0)?,
        Operator::NotEqual => !left.equals(right, budget, 0)?,
        Operator::Less => order()?.is_lt(),
        Operator::LessOrEqual => order()?.is_le(),
        Operator::Greater => order()?.is_gt(),
        Operator::GreaterOrEqual => order()?.is_ge(),
        Operator::In => contains(right, left, budget)?,
    }))
}

fn calculate<'a>(
    operator: Arithmetic,
    left: &Value<'a>,
    right: &Value<'a>,
    budget: &Budget,
) -> Result<Value<'a>, Error> {
    use Arithmetic::{Add, Subtract};
    match (operator, left, right) {
        (_, Value::Number(left, _), Value::Number(right, _)) => left.calculate(operator, *right).map(Value::number),
        (Add, Value::Text(left), Value::Text(right)) => Ok(Value::text([&**left, &**right].concat())),
        (Add, Value::Bytes(left), Value::Bytes(right)) => Ok(Value::Bytes(Cow::Owned([&**left, &**right].concat()))),
        (Add, Value::Timestamp(left), Value::Duration(right))
        | (Add, Value::Duration(left), Value::Timestamp(right)) => time::timestamp(left + right),
        (Subtract, Value::Timestamp(left), Value::Duration(right)) => time::timestamp(left - right),
        (Add, Value::Duration(left), Value::Duration(right)) => time::duration(left + right),
        (Subtract, Value::Timestamp(left), Value::Timestamp(right))
        | (Subtract, Value::Duration(left), Value::Duration(right)) => time::duration(left - right),
        _ => match (operator, left.items(budget)?, right.items(budget)?) {
            (Add, Some(first), Some(second)) => Ok(Value::list([&first.items[..], &second.items[..]].concat())),
            _ => Err(mixed("combine", left, right)),
        },
    }
}

fn contains(container: &Value<'_>, wanted: &Value<'_>, budget: &Budget) -> Result<bool, Error> {
    let Some(list) = container.items(budget)? else {
        return match container.type_name() {
            "map" => Ok(container.get(wanted, budget)?.is_some()),
            _ => Err(container.mismatch("the right side of `in`", "a list or a map")),
        };
    };
    for item in &list.items {
        if item.equals(wanted, budget, 0)? {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cold]
fn mixed(verb: &str, left: &Value<'_>, right: &Value<'_>) -> Error {
    let cause = match left.is_null() || right.is_null() {
        true => Cause::Null,
        false => Cause::Other,
    };
    Error::of(
        cause,
        format!("cannot {verb} {} and {}", left.described(), right.described()),
    )
}

#[cold]
fn null(node: &Node) -> Error {
    Error::of(Cause::Null, format!("{} is null", quoted(&node.text)))
}

/// Says which operand is the null that has caused an error.
#[cold]
fn name_null(error: Error, operands: &[Node], values: &[Value<'_>]) -> Error {
    match operands.iter().zip(values).find(|(_, value)| value.is_null()) {
        Some((operand, _)) if error.cause() == Cause::Null => null(operand),
        _ => error,
    }
}
