//! Turns the source of an expression into a [`Node`]: resolves its names, checks its limits and calculates its constant parts.

mod binding;
mod calls;
mod syntax;

use std::borrow::Cow;

use cel::IdedExpr;
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, ListExpr, LiteralValue, MapExpr, operators};
use model::spelling;

use crate::aggregation::AggregateCall;
use crate::budget::Budget;
use crate::encode::write_string;
use crate::error::{CompileError, quoted};
use crate::evaluate::evaluate;
use crate::node::{Access, Node, Operation, Operator};
use crate::number::{Arithmetic, Number};
use crate::record::{Payload, Record, VARIABLES, Variable, WINDOW_FIELDS};
use crate::value::Value;
use syntax::{Role, Words};

const SOURCE_BYTES_MAX: usize = 4096;
/// The compiler and the evaluator recurse once for each level.
const DEPTH_MAX: u16 = 64;
/// The work on the constant parts of an expression. What needs more is calculated for each record.
const CONSTANT_COST_MAX: usize = 256 << 10;
const TYPES: [&str; 10] = [
    "bool",
    "bytes",
    "double",
    "int",
    "list",
    "map",
    "null_type",
    "string",
    "type",
    "uint",
];

/// The variables that a record has, beside those that all have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    pub has_window: bool,
    /// `topic`, `partition` and `offset`.
    pub has_position: bool,
}

/// Where an expression stands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The API of searches is closer to plain CEL. A call that can never succeed is an error on each record, `7 / 2` is 3, and
    /// `has` fails on null.
    Search,
    Step(Scope),
    /// A field of an aggregate.
    Field {
        records: Scope,
        has_window: bool,
    },
    /// The argument of an aggregate function.
    Argument(Scope),
}

/// Also returns the calls of aggregate functions, to which the node refers by index.
pub(crate) fn compile(source: &str, place: Place) -> Result<(Node, Vec<AggregateCall>), CompileError> {
    if source.len() > SOURCE_BYTES_MAX {
        let message = format!("an expression must be at most {SOURCE_BYTES_MAX} bytes");
        return Err(CompileError { at: 0, message });
    }
    if let Some(at) = syntax::first_comment(source).filter(|_| place != Place::Search) {
        // YAML joins the lines of most expressions, and a comment would then hide those after it.
        let message = "`//` would begin a comment; write comments with `#` outside the expression, or divide with math.floor(a / b)";
        let message = message.to_owned();
        return Err(CompileError { at, message });
    }
    let tree = syntax::parse(source)?;
    let mut compiler = Compiler {
        place,
        words: Words::of(source),
        at: 0,
        locals: Vec::new(),
        patterns: 0,
        constants: Budget::of(CONSTANT_COST_MAX),
        aggregates: Vec::new(),
    };
    let root = compiler.node(&tree, 0)?;
    match &tree.expr {
        // On its own, a word such as `list` is meant as a field or a text.
        Expr::Ident(name) if TYPES.contains(&name.as_str()) => Err(compiler.unknown_variable(name)),
        _ => Ok((root, compiler.aggregates)),
    }
}

/// The known name that was probably meant.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let (name, distance_max) = (name.to_ascii_lowercase(), (name.len() / 3).clamp(1, 3));
    let near = known.into_iter().filter_map(|it| {
        let distance = spelling::distance(&name, &it.to_ascii_lowercase())?;
        (distance <= distance_max && distance < name.len()).then_some((distance, it))
    });
    near.min_by_key(|(distance, _)| *distance).map(|(_, it)| it)
}

type Compiled = Result<Node, CompileError>;

struct Compiler<'a> {
    place: Place,
    words: Words<'a>,
    /// The offset of the latest name, where an error is reported.
    at: usize,
    /// The variables of the loops around the current node.
    locals: Vec<String>,
    patterns: usize,
    constants: Budget,
    aggregates: Vec<AggregateCall>,
}

impl Compiler<'_> {
    fn node(&mut self, tree: &IdedExpr, depth: u16) -> Compiled {
        if depth == DEPTH_MAX {
            return Err(self.error(format!("the expression is nested more than {DEPTH_MAX} levels deep")));
        }
        let depth = depth + 1;
        match &tree.expr {
            Expr::Literal(literal) => self.literal(literal),
            Expr::Ident(name) => self.identifier(name),
            Expr::Select(select) if select.test => self.field(&select.operand, &select.field, Access::Test, depth),
            Expr::Select(select) => self.field(&select.operand, &select.field, Access::Required, depth),
            Expr::Call(call) => self.call(call, depth),
            Expr::List(list) => self.list(list, depth),
            Expr::Map(map) => self.map(map, depth),
            Expr::Comprehension(expanded) => self.repeat(expanded, depth),
            Expr::Struct(_) | Expr::Unspecified => Err(self.error("an expression cannot create Protobuf messages")),
        }
    }

    fn nodes<'t>(
        &mut self,
        trees: impl IntoIterator<Item = &'t IdedExpr>,
        depth: u16,
    ) -> Result<Vec<Node>, CompileError> {
        let mut nodes = Vec::new();
        for tree in trees {
            nodes.push(self.node(tree, depth)?);
        }
        Ok(nodes)
    }

    fn literal(&mut self, literal: &LiteralValue) -> Compiled {
        let (value, text) = match literal {
            LiteralValue::Null => (Value::Null, "null".to_owned()),
            LiteralValue::Boolean(it) => (Value::Bool(*it.inner()), it.inner().to_string()),
            LiteralValue::Int(it) => (Value::int(*it.inner()), it.inner().to_string()),
            LiteralValue::UInt(it) => (Value::number(Number::uint(*it.inner())), format!("{}u", it.inner())),
            LiteralValue::Double(it) => {
                let number = self.words.take_double(*it.inner());
                let number = number.ok_or_else(|| self.error("a number is out of range"))?;
                let text = number.text();
                let point = if text.contains(['.', 'e']) { "" } else { ".0" };
                (Value::number(number), text + point)
            }
            LiteralValue::String(it) => {
                let mut json = Vec::new();
                write_string(it.inner(), &mut json);
                (Value::text(it.inner()), String::from_utf8_lossy(&json).into_owned())
            }
            LiteralValue::Bytes(it) => {
                let text = format!("b\"{}\"", it.inner().escape_ascii());
                (Value::Bytes(Cow::Owned(it.inner().to_vec())), text)
            }
        };
        Ok(Node {
            is_integer: matches!(literal, LiteralValue::Int(_) | LiteralValue::UInt(_)),
            ..Node::new(Operation::Constant(value), Vec::new(), text)
        })
    }

    fn identifier(&mut self, name: &str) -> Compiled {
        let leaf = |operation: Operation| Node::new(operation, Vec::new(), name.to_owned());
        self.reach(Role::Variable, name);
        if let Some(local) = self.locals.iter().rposition(|it| it == name) {
            return Ok(leaf(Operation::Local(local)));
        }
        if let Some(known) = TYPES.into_iter().find(|it| *it == name) {
            return Ok(leaf(Operation::Constant(Value::Type(known))));
        }
        let found = VARIABLES.into_iter().find(|(it, _)| *it == name);
        let found = found.filter(|(_, it)| self.place != Place::Search || !it.is_of_pipelines());
        let (_, variable) = found.ok_or_else(|| self.unknown_variable(name))?;
        if let Some(reason) = self.refusal(variable) {
            return Err(self.error(format!("`{name}` {reason}")));
        }
        Ok(Node {
            is_integer: matches!(
                variable,
                Variable::Partition | Variable::Offset | Variable::TimestampMs | Variable::Size
            ),
            ..leaf(Operation::Variable(variable))
        })
    }

    /// Why a variable cannot be used in this place.
    fn refusal(&self, variable: Variable) -> Option<&'static str> {
        let (has_window, has_position) = match self.place {
            Place::Search => (false, true),
            Place::Step(scope) => (scope.has_window, scope.has_position),
            // A step with state sees sequence numbers in place of offsets.
            Place::Argument(scope) => (scope.has_window, false),
            Place::Field { has_window, .. } => (has_window, false),
        };
        match variable {
            Variable::Key | Variable::KeyJson => None,
            Variable::Window => {
                (!has_window).then_some("exists only for the results of an aggregate with bounded windows")
            }
            _ if matches!(self.place, Place::Field { .. }) => {
                Some("belongs to one record, so it must be inside an aggregate function, such as sum() or last()")
            }
            Variable::Topic if self.place == Place::Search => Some("exists only in a pipeline"),
            Variable::Topic | Variable::Partition | Variable::Offset => (!has_position).then_some(
                "is not known in or after a step with state; put it into a field with an earlier `set` step",
            ),
            _ => None,
        }
    }

    fn unknown_variable(&self, name: &str) -> CompileError {
        let usable = VARIABLES.into_iter().filter(|(_, it)| self.refusal(*it).is_none());
        let usable: Vec<&str> = usable.map(|(it, _)| it).collect();
        let all = VARIABLES
            .into_iter()
            .filter(|(_, it)| self.place != Place::Search || !it.is_of_pipelines());
        let names: Vec<&str> = all.map(|(it, _)| it).collect();
        let hint = match nearest(name, self.locals.iter().map(String::as_str).chain(names)) {
            Some(near) => format!("did you mean `{near}`?"),
            None if matches!(self.place, Place::Field { .. }) => {
                format!("write an aggregate function for a field, such as last(value.{name})")
            }
            None => format!(
                "write value.{name} for a field or \"{name}\" for text. The variables are {}",
                usable.join(", ")
            ),
        };
        self.error(format!("unknown variable {}; {hint}", quoted(name)))
    }

    fn field(&mut self, of: &IdedExpr, name: &str, access: Access, depth: u16) -> Compiled {
        let mut of = self.node(of, depth)?;
        if matches!(of.operation, Operation::Variable(Variable::Window)) && !WINDOW_FIELDS.contains(&name) {
            let hint = nearest(name, WINDOW_FIELDS).map_or_else(
                || "it has `start` and `end`".to_owned(),
                |near| format!("did you mean `{near}`?"),
            );
            return Err(self.error(format!("`window` has no field {}; {hint}", quoted(name))));
        }
        let text = match access {
            Access::Required => format!("{}.{name}", of.operand_text()),
            Access::Optional => format!("{}.?{name}", of.operand_text()),
            Access::Test => format!("has({}.{name})", of.operand_text()),
        };
        let operation = Operation::Field(name.to_owned(), of.access(access));
        let is_optional = of.access(Access::Required) == Access::Optional;
        if self.place == Place::Search && access == Access::Test && !is_optional {
            let written = of.text.clone();
            of = Node::new(Operation::Require, vec![of], written);
        }
        Ok(Node::new(operation, vec![of], text))
    }

    fn call(&mut self, call: &CallExpr, depth: u16) -> Compiled {
        let name = call.func_name.as_str();
        if let (operators::OPT_SELECT, [of, field]) = (name, &call.args[..])
            && let Expr::Literal(LiteralValue::String(field)) = &field.expr
        {
            return self.field(of, field.inner(), Access::Optional, depth);
        }
        let Some(operation) = operation_of(name) else {
            return self.function(call, depth);
        };
        let operands = self.nodes(&call.args, depth)?;
        let drops_remainder = self.place == Place::Search && are_integers(&operands);
        match operation {
            Operation::Binary(Operator::Calculate(Arithmetic::Divide)) if drops_remainder => {
                let operation = Operation::Binary(Operator::Calculate(Arithmetic::DivideIntegers));
                self.fold(operator(operation, "/", operands))
            }
            Operation::Index(access) => Ok(index(access, operands)),
            operation => self.fold(operator(operation, name.trim_matches(['_', '@']), operands)),
        }
    }

    fn list(&mut self, list: &ListExpr, depth: u16) -> Compiled {
        let items = self.nodes(&list.elements, depth)?;
        let are_optional: Vec<bool> = (0..items.len()).map(|at| list.optional_indices.contains(&at)).collect();
        let texts = items.iter().zip(&are_optional);
        let texts: Vec<_> = texts.map(|(item, it)| format!("{}{}", mark(*it), item.text)).collect();
        let text = format!("[{}]", texts.join(", "));
        self.fold(Node::new(Operation::List(are_optional), items, text))
    }

    fn map(&mut self, map: &MapExpr, depth: u16) -> Compiled {
        let (mut operands, mut are_optional, mut texts) = (Vec::new(), Vec::new(), Vec::new());
        for entry in &map.entries {
            if let EntryExpr::MapEntry(entry) = &entry.expr {
                let pair = self.nodes([&entry.key, &entry.value], depth)?;
                texts.push(format!(
                    "{}{}: {}",
                    mark(entry.optional),
                    pair[0].operand_text(),
                    pair[1].text
                ));
                are_optional.push(entry.optional);
                operands.extend(pair);
            }
        }
        let text = format!("{{{}}}", texts.join(", "));
        self.fold(Node::new(Operation::Map(are_optional), operands, text))
    }

    fn repeat(&mut self, expanded: &ComprehensionExpr, depth: u16) -> Compiled {
        let (kind, body) = syntax::loop_of(expanded).ok_or_else(|| self.error("this macro is not supported"))?;
        let mut operands = vec![self.node(&expanded.iter_range, depth)?];
        self.reach(Role::Variable, &expanded.iter_var);
        self.locals.push(expanded.iter_var.clone());
        operands.extend(self.nodes(body, depth)?);
        self.locals.pop();
        let name = kind.name();
        let (range, variable) = (operands[0].operand_text(), &expanded.iter_var);
        let text = format!("{range}.{name}({variable}, {})", listed(&operands[1..]));
        Ok(Node::new(Operation::Loop(kind), operands, text))
    }

    /// Replaces an operation on constants with its result.
    fn fold(&self, mut node: Node) -> Compiled {
        if node.operands.iter().any(|it| it.constant().is_none()) {
            return Ok(node);
        }
        let absent = Payload::new(None);
        let result = evaluate(&node, &Record::new(&absent, &absent), &[], &self.constants)
            .and_then(|value| value.detached(&self.constants, 0));
        match result {
            Ok(value) => (node.operation, node.operands) = (Operation::Constant(value), Vec::new()),
            Err(_) if self.place == Place::Search || self.constants.is_spent() => {}
            Err(error) => return Err(self.error(error.to_string())),
        }
        Ok(node)
    }

    fn reach(&mut self, role: Role, name: &str) {
        self.at = self.words.take(role, name).unwrap_or(self.at);
    }

    fn error(&self, message: impl Into<String>) -> CompileError {
        let (at, message) = (self.at, message.into());
        CompileError { at, message }
    }
}

fn operation_of(name: &str) -> Option<Operation> {
    let arithmetic = |it: Arithmetic| Operation::Binary(Operator::Calculate(it));
    Some(match name {
        operators::CONDITIONAL => Operation::Choose,
        operators::LOGICAL_AND => Operation::Logic(false),
        operators::LOGICAL_OR => Operation::Logic(true),
        operators::LOGICAL_NOT => Operation::Not,
        operators::NEGATE => Operation::Negate,
        operators::INDEX => Operation::Index(Access::Required),
        operators::OPT_INDEX => Operation::Index(Access::Optional),
        operators::ADD => arithmetic(Arithmetic::Add),
        operators::SUBSTRACT => arithmetic(Arithmetic::Subtract),
        operators::MULTIPLY => arithmetic(Arithmetic::Multiply),
        operators::DIVIDE => arithmetic(Arithmetic::Divide),
        operators::MODULO => arithmetic(Arithmetic::Remainder),
        operators::EQUALS => Operation::Binary(Operator::Equal),
        operators::NOT_EQUALS => Operation::Binary(Operator::NotEqual),
        operators::LESS => Operation::Binary(Operator::Less),
        operators::LESS_EQUALS => Operation::Binary(Operator::LessOrEqual),
        operators::GREATER => Operation::Binary(Operator::Greater),
        operators::GREATER_EQUALS => Operation::Binary(Operator::GreaterOrEqual),
        operators::IN => Operation::Binary(Operator::In),
        _ => return None,
    })
}

fn are_integers(nodes: &[Node]) -> bool {
    nodes.iter().all(|it| it.is_integer)
}

fn operator(operation: Operation, symbol: &str, operands: Vec<Node>) -> Node {
    let is_integer = match operation {
        Operation::Binary(Operator::Calculate(Arithmetic::Remainder)) => true,
        Operation::Binary(Operator::Calculate(_)) | Operation::Negate => are_integers(&operands),
        Operation::Choose => are_integers(&operands[1..]),
        _ => false,
    };
    let texts: Vec<String> = operands.iter().map(Node::operand_text).collect();
    let text = match &texts[..] {
        [operand] => format!("{symbol}{operand}"),
        [condition, first, second] => format!("{condition} ? {first} : {second}"),
        _ => texts.join(format!(" {symbol} ").as_str()),
    };
    Node {
        is_compound: true,
        is_integer,
        ..Node::new(operation, operands, text)
    }
}

fn index(written: Access, operands: Vec<Node>) -> Node {
    let (of, mark) = (&operands[0], mark(written == Access::Optional));
    let text = format!("{}[{mark}{}]", of.operand_text(), operands[1].text);
    let access = of.access(written);
    Node::new(Operation::Index(access), operands, text)
}

fn mark(is_optional: bool) -> &'static str {
    if is_optional { "?" } else { "" }
}

fn listed(nodes: &[Node]) -> String {
    nodes.iter().map(|it| it.text.as_str()).collect::<Vec<_>>().join(", ")
}
