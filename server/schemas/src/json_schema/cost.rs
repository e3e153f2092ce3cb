//! What it can cost to check a value against a JSON Schema. References let a short schema multiply the work at each level.

use super::model::{Kind, Model};
use crate::limits::NESTING_MAX;

/// How many subschemas may apply to one value.
const APPLIED_MAX: usize = 100_000;
/// How many subschemas the validator may be inside at once. Each takes a frame of the stack.
const FRAMES_MAX: usize = 1000;
/// By how many paths through the schema the search for an error may reach one part of a value.
const PATHS_MAX: usize = 1000;

impl Model {
    /// How deep a value may be. Refuses a schema that no value could be checked against.
    pub(super) fn nesting_max(&self) -> Result<usize, String> {
        let (mut sizes, mut height) = (vec![None; self.0.len()], 0);
        for at in 0..self.0.len() {
            height = height.max(self.measure(at, 0, &mut sizes)?.1);
        }
        Ok(NESTING_MAX.min(FRAMES_MAX / (height + 1)))
    }

    /// How deep a refused value may be for its error to be looked for. The validator remembers its verdicts, but it collects the
    /// errors of each branch of an `anyOf` again.
    pub(super) fn explained_nesting_max(&self) -> Option<usize> {
        let mut shallower = vec![0; self.0.len()];
        for depth in 0..=NESTING_MAX {
            let mut known = vec![None; self.0.len()];
            let paths = Vec::from_iter((0..self.0.len()).map(|at| self.paths(at, &shallower, &mut known)));
            if paths[0] > PATHS_MAX {
                return depth.checked_sub(1);
            }
            if paths == shallower {
                break;
            }
            shallower = paths;
        }
        Some(NESTING_MAX)
    }

    /// The number and the depth of the subschemas that apply to the same value.
    fn measure(&self, at: usize, depth: usize, sizes: &mut [Option<(usize, usize)>]) -> Result<(usize, usize), String> {
        let endless = || {
            format!("its `$ref`s form a loop that reads no part of the value, or a chain of more than {NESTING_MAX}")
        };
        if let Some(known) = sizes[at] {
            return Ok(known);
        }
        if depth > NESTING_MAX {
            return Err(endless());
        }
        let (mut count, mut height) = (1, 0);
        for part in self.parts(at) {
            let below = self.measure(part, depth + 1, sizes)?;
            (count, height) = (count + below.0, height.max(below.1 + 1));
        }
        match (count, height) {
            (_, height) if height > NESTING_MAX => Err(endless()),
            (..=APPLIED_MAX, _) => Ok(*sizes[at].insert((count, height))),
            _ => Err(format!("it applies more than {APPLIED_MAX} subschemas to one value")),
        }
    }

    fn paths(&self, at: usize, shallower: &[usize], known: &mut [Option<usize>]) -> usize {
        if let Some(paths) = known[at] {
            return paths;
        }
        let inside = self
            .children(at)
            .into_iter()
            .map(|it| shallower[it])
            .max()
            .unwrap_or_default();
        let paths = self
            .parts(at)
            .into_iter()
            .fold(inside, |sum, it| sum.saturating_add(self.paths(it, shallower, known)));
        let reaches_a_value = matches!(self.0[at].kind, Kind::Object(_) | Kind::Array(_));
        *known[at].insert(paths.max(reaches_a_value.into()))
    }

    /// The subschemas for the same value.
    fn parts(&self, at: usize) -> Vec<usize> {
        match &self.0[at].kind {
            Kind::Combined(_, parts) | Kind::Conditional(parts) => parts.clone(),
            Kind::Not(part) | Kind::Reference(part) => vec![*part],
            Kind::Object(it) => it.needed_schemas.values().copied().collect(),
            _ => Vec::new(),
        }
    }

    /// The subschemas for the properties or items of the value.
    fn children(&self, at: usize) -> Vec<usize> {
        let (listed, rest) = match &self.0[at].kind {
            Kind::Object(it) => (
                Vec::from_iter(it.properties.values().chain(it.patterns.values()).copied()),
                it.rest,
            ),
            Kind::Array(it) => (Vec::from_iter(it.tuple.iter().copied().chain(it.each)), it.rest),
            _ => return Vec::new(),
        };
        listed
            .into_iter()
            .chain(rest.additional)
            .chain(rest.unevaluated)
            .collect()
    }
}
