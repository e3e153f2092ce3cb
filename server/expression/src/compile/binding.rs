//! Compiles the macros that name a variable, and that the parser leaves as calls.

use cel::IdedExpr;
use cel::common::ast::Expr;

use super::syntax::Role;
use super::{Compiled, Compiler, listed};
use crate::error::CompileError;
use crate::node::{Loop, Node, Operation};

/// Each macro, with an example.
pub(super) const BINDING_MACROS: [(&str, &str); 3] = [
    ("cel.bind", "cel.bind(total, value.a + value.b, total * total)"),
    ("sortBy", "value.items.sortBy(item, item.price)"),
    ("transformList", "value.items.transformList(index, item, index + item)"),
];

impl Compiler<'_> {
    /// `None` unless the call is one of these macros. `range` is the value before the dot, if there is one.
    pub(super) fn binding(
        &mut self,
        name: &str,
        range: &[Node],
        arguments: &[IdedExpr],
        depth: u16,
    ) -> Option<Compiled> {
        let (_, example) = BINDING_MACROS.iter().find(|(known, _)| *known == name)?;
        let variable = |at: usize| match &arguments.get(at)?.expr {
            Expr::Ident(variable) => Some(variable.as_str()),
            _ => None,
        };

        Some(match (name, range, variable(0), variable(1), arguments.len()) {
            ("cel.bind", [], Some(variable), _, 3) => self.bind(variable, &arguments[1], &arguments[2], depth),
            ("sortBy", [range], Some(item), _, 2) => self.each(Loop::Sort, range, &[item], &arguments[1..], depth),
            ("transformList", [range], Some(index), Some(item), 3 | 4) if index != item => {
                self.each(Loop::Transform, range, &[index, item], &arguments[2..], depth)
            }
            _ => Err(self.error(format!("`{name}` is written as in {example}"))),
        })
    }

    fn bind(&mut self, variable: &str, value: &IdedExpr, body: &IdedExpr, depth: u16) -> Compiled {
        self.reach(Role::Variable, variable);
        let mut operands = vec![self.node(value, depth)?];
        operands.extend(self.with_variables(&[variable], std::slice::from_ref(body), depth)?);

        let text = format!("cel.bind({variable}, {})", listed(&operands));
        Ok(Node::new(Operation::Bind, operands, text))
    }

    fn each(&mut self, kind: Loop, range: &Node, variables: &[&str], body: &[IdedExpr], depth: u16) -> Compiled {
        for variable in variables {
            self.reach(Role::Variable, variable);
        }
        let mut operands = vec![range.clone()];
        operands.extend(self.with_variables(variables, body, depth)?);

        let arguments = format!("{}, {}", variables.join(", "), listed(&operands[1..]));
        let text = format!("{}.{}({arguments})", range.operand_text(), kind.name());
        Ok(Node::new(Operation::Loop(kind), operands, text))
    }

    fn with_variables(&mut self, variables: &[&str], body: &[IdedExpr], depth: u16) -> Result<Vec<Node>, CompileError> {
        let outer = self.locals.len();
        self.locals
            .extend(variables.iter().map(|variable| (*variable).to_owned()));
        let nodes = self.nodes(body, depth);
        self.locals.truncate(outer);
        nodes
    }
}
