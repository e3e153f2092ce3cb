//! Filters, maps and routes rows one at a time.

use crate::bindings::exports::millstream::plugin::processing;
use crate::bindings::millstream::plugin::types::{Batch, Failure, Rejection};
use crate::output::Output;
use crate::plugin::{Adapter, Plugin, with};
use crate::rows::{Row, Rows};
use crate::timers::Timer;

pub trait Transform: Plugin {
    /// Writes any number of rows. They inherit the headers and the timestamp of `row`.
    ///
    /// # Errors
    /// The reason for rejecting the row. It is sent to the dead-letter topic with the row. The row's output and
    /// its changes to stores and timers are dropped.
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String>;

    /// Called when a timer from [`crate::timers::set`] is due.
    fn on_timer(&mut self, _timer: &Timer, _output: &mut Output) {}
}

impl<P: Transform> processing::Guest for Adapter<P> {
    fn process(rows: Batch) -> Result<Vec<Rejection>, Failure> {
        let rows = Rows::new(rows);
        let mut rejections = Vec::new();
        with(|plugin: &mut P| {
            Output::collect(|output| {
                for (index, row) in (0u32..).zip(rows.iter()) {
                    output.origin = Some(index);
                    if let Err(reason) = plugin.transform(&row, output) {
                        rejections.push(Rejection { row: index, reason });
                    }
                }
            });
        });
        Ok(rejections)
    }

    fn on_timers(fired: Vec<Timer>) -> Result<(), Failure> {
        with(|plugin: &mut P| {
            Output::collect(|output| fired.iter().for_each(|timer| plugin.on_timer(timer, output)));
        });
        Ok(())
    }
}

/// Exports the plugin as a component of the `processor` world.
#[macro_export]
macro_rules! transform {
    ($plugin:ty) => {
        type MillstreamPlugin = $crate::glue::Adapter<$plugin>;
        $crate::__world!(MillstreamPlugin, PROCESSOR,
            lifecycle __export_millstream_plugin_lifecycle_0_1_0_cabi
            processing __export_millstream_plugin_processing_0_1_0_cabi
        );
    };
}
