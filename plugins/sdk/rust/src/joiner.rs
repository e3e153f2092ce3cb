//! Turns the rows that the host has matched into results.

use crate::bindings::exports::millstream::plugin::joining;
use crate::bindings::millstream::plugin::types::{Batch, Failure, Rejection};
use crate::output::Output;
use crate::plugin::{Adapter, Plugin, with};
use crate::rows::{NULL, Row, Rows};

pub trait Joiner: Plugin {
    /// Writes any number of rows for one match. In a left or outer join, one side can be missing.
    ///
    /// # Errors
    /// The reason for rejecting the match. Its output is dropped.
    fn join(&mut self, left: Option<&Row<'_>>, right: Option<&Row<'_>>, output: &mut Output) -> Result<(), String>;
}

impl<P: Joiner> joining::Guest for Adapter<P> {
    fn join(left: Batch, right: Batch, matches: Vec<u32>) -> Result<Vec<Rejection>, Failure> {
        let (left, right) = (Rows::new(left), Rows::new(right));
        let mut rejections = Vec::new();
        with(|plugin: &mut P| {
            Output::collect(|output| {
                for (index, pair) in (0u32..).zip(matches.chunks_exact(2)) {
                    output.origin = Some(index);
                    let (left, right) = (side(&left, pair[0]), side(&right, pair[1]));
                    if let Err(reason) = plugin.join(left.as_ref(), right.as_ref(), output) {
                        rejections.push(Rejection { row: index, reason });
                    }
                }
            });
        });
        Ok(rejections)
    }
}

fn side(rows: &Rows, index: u32) -> Option<Row<'_>> {
    (index != NULL).then(|| rows.row(index as usize))
}

/// Exports the plugin as a component of the `joiner` world.
#[macro_export]
macro_rules! joiner {
    ($plugin:ty) => {
        type MillstreamPlugin = $crate::glue::Adapter<$plugin>;
        $crate::__world!(MillstreamPlugin, JOINER,
            lifecycle __export_millstream_plugin_lifecycle_0_1_0_cabi
            joining __export_millstream_plugin_joining_0_1_0_cabi
        );
    };
}
