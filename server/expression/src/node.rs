//! A compiled expression: a tree whose names are resolved and whose constant parts are calculated.

use regex::Regex;

use crate::error::Error;
use crate::functions::{Run, Select};
use crate::number::Arithmetic;
use crate::record::Variable;
use crate::value::Value;

/// The fields of `value.a.b`, each with whether it is an error if it is missing.
pub type ValuePath = Vec<(String, bool)>;

/// What some expressions read of a record.
#[derive(Debug, Default)]
pub struct Uses {
    pub paths: Vec<ValuePath>,
    /// Whether they take the key for text.
    pub has_key: bool,
    pub has_key_json: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub operation: Operation,
    pub operands: Vec<Node>,
    /// The source in one spelling. Accumulators are laid out in the order of these texts, so they must not change.
    pub text: String,
    /// The text needs parentheses as an operand.
    pub is_compound: bool,
    /// It is written as an integer, such as `2` or `size(a)`. In a search, a division of two such nodes drops the remainder.
    pub is_integer: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    Constant(Value<'static>),
    Variable(Variable),
    /// The variable of a loop or of `cel.bind`, counted from the outermost one.
    Local(usize),
    /// The result of a call of an aggregate function.
    Aggregate(usize),
    Fail(Error),
    Field(String, Access),
    Index(Access),
    Not,
    Negate,
    /// `||` with true, and `&&` with false: the operand that decides.
    Logic(bool),
    Choose,
    /// Its second operand if the first is null.
    OrElse,
    /// Fails if its operand is null.
    Require,
    Binary(Operator),
    /// For each item or entry, whether it is left out if it is null.
    List(Vec<bool>),
    Map(Vec<bool>),
    /// The operands are the list or map, and then the expressions for each item.
    Loop(Loop),
    Call {
        name: &'static str,
        run: Run,
        pattern: Option<Regex>,
    },
    Select {
        name: &'static str,
        select: Select,
    },
    /// The operands are the value of a new variable, and the expression that uses it.
    Bind,
}

/// What happens if a field or an item is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Required,
    Optional,
    /// The result is whether it exists.
    Test,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Calculate(Arithmetic),
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loop {
    All,
    Exists,
    ExistsOne,
    /// `map` and `filter`: a condition if there is one, and then the new item.
    Collect,
    /// The same with two variables: the index or the key, and the item.
    Transform,
    /// The expression gives the key by which the items are sorted.
    Sort,
}

impl Loop {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Loop::All => "all",
            Loop::Exists => "exists",
            Loop::ExistsOne => "exists_one",
            Loop::Collect => "map",
            Loop::Transform => "transformList",
            Loop::Sort => "sortBy",
        }
    }
}

impl Node {
    pub(crate) fn reads_value(&self) -> bool {
        matches!(
            self.operation,
            Operation::Variable(Variable::Value | Variable::ValueText)
        ) || self.operands.iter().any(Node::reads_value)
    }

    /// Adds the top-level fields of the value that it reads. `None` if it uses the value in another way.
    pub(crate) fn add_value_fields(&self, fields: &mut Vec<String>) -> Option<()> {
        match (&self.operation, self.operands.first().map(|it| &it.operation)) {
            (Operation::Field(name, _), Some(Operation::Variable(Variable::Value))) => fields.push(name.clone()),
            (Operation::Variable(Variable::Value | Variable::ValueText | Variable::Size), _) => return None,
            _ => self.operands.iter().try_for_each(|it| it.add_value_fields(fields))?,
        }
        Some(())
    }

    pub(crate) fn add_uses(&self, uses: &mut Uses) {
        if self.takes_key_as_bytes() {
            return;
        }
        uses.has_key |= matches!(self.operation, Operation::Variable(Variable::Key));
        uses.has_key_json |= matches!(self.operation, Operation::Variable(Variable::KeyJson));
        match self.value_path() {
            Some(path) => uses.paths.push(path),
            None => self.operands.iter().for_each(|it| it.add_uses(uses)),
        }
    }

    /// As in `key != null` and `sha256(key)`.
    fn takes_key_as_bytes(&self) -> bool {
        let is_key_or_null = |it: &Node| {
            matches!(
                it.operation,
                Operation::Variable(Variable::Key) | Operation::Constant(Value::Null)
            )
        };
        let takes_any = matches!(
            self.operation,
            Operation::Binary(Operator::Equal | Operator::NotEqual)
                | Operation::Call {
                    name: "bytes" | "sha256" | "base64.encode",
                    ..
                }
        );
        takes_any && self.operands.iter().all(is_key_or_null)
    }

    fn value_path(&self) -> Option<ValuePath> {
        match &self.operation {
            Operation::Variable(Variable::Value) => Some(Vec::new()),
            Operation::Field(name, access) => {
                let mut path = self.operands.first()?.value_path()?;
                path.push((name.clone(), *access == Access::Required));
                Some(path)
            }
            _ => None,
        }
    }

    pub(crate) fn new(operation: Operation, operands: Vec<Node>, text: String) -> Self {
        Node {
            operation,
            operands,
            text,
            is_compound: false,
            is_integer: false,
        }
    }

    pub(crate) fn constant(&self) -> Option<&Value<'static>> {
        match &self.operation {
            Operation::Constant(value) => Some(value),
            _ => None,
        }
    }

    pub(crate) fn operand_text(&self) -> String {
        match self.is_compound {
            true => format!("({})", self.text),
            false => self.text.clone(),
        }
    }

    /// How a field or an item of this node is read. After an optional one, the rest of a path is optional too.
    pub(crate) fn access(&self, written: Access) -> Access {
        match (&self.operation, written) {
            (Operation::Field(_, Access::Optional) | Operation::Index(Access::Optional), Access::Required) => {
                Access::Optional
            }
            _ => written,
        }
    }
}
