//! The `aggregation` export, and `keying` and `column-aggregation` where the component has them.

use bytes::Bytes;
use plugin::{
    Accumulated, Batch, CallError, Firing, FiringReason, Keying, Output, Pane, Trap, Window, WindowAggregator,
};
use wasmtime::Store;
use wasmtime::component::{Instance, InstancePre};

use crate::bindings::exports::millstream::plugin::{aggregation, column_aggregation};
use crate::guest_batch::GuestBatch;
use crate::host::HostState;
use crate::instance::{self, CallSettings, Items, failure};
use crate::keying::Keyed;
use crate::pane_columns::{accumulators, firings_fit, panes_fit, with_firings, with_panes};

pub(crate) type GuestAggregator = Keyed<Aggregation>;

pub(crate) struct Aggregation {
    records: aggregation::Guest,
    columns: Option<column_aggregation::Guest>,
}

#[derive(Clone)]
pub(crate) struct AggregationIndices {
    records: aggregation::GuestIndices,
    columns: Option<column_aggregation::GuestIndices>,
}

impl AggregationIndices {
    pub(crate) fn new(ready: &InstancePre<HostState>) -> wasmtime::Result<Self> {
        let export = ready
            .component()
            .get_export_index(None, "millstream:plugin/column-aggregation@0.1.0");
        Ok(AggregationIndices {
            records: aggregation::GuestIndices::new(ready)?,
            columns: export
                .map(|_| column_aggregation::GuestIndices::new(ready))
                .transpose()?,
        })
    }

    pub(crate) fn load(&self, store: &mut Store<HostState>, instance: &Instance) -> wasmtime::Result<Aggregation> {
        Ok(Aggregation {
            records: self.records.load(&mut *store, instance)?,
            columns: self.columns.as_ref().map(|it| it.load(store, instance)).transpose()?,
        })
    }
}

impl WindowAggregator for GuestAggregator {
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        self.as_keying()
    }

    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        let sizes = panes.iter().map(|pane| pane.accumulator.map_or(0, <[u8]>::len));
        let mut purpose = CallSettings::of_rows(rows);
        purpose.items = purpose.items.combined_with(Items::of_sizes(sizes));

        let (answer, _) = self.instance.call(purpose, |store, guest| {
            let rows = GuestBatch::new(rows, store);
            let Some(columns) = guest.main.columns.as_ref().filter(|_| panes_fit(panes)) else {
                let panes: Vec<_> = panes.iter().map(pane).collect();
                let answer = guest.main.records.call_accumulate(store, rows.argument(), &panes)?;
                return Ok(answer.map(|it| (Ok(it.accs.into_iter().map(Bytes::from).collect()), it.rejections)));
            };
            let answer = with_panes(panes, |panes| columns.call_accumulate(store, rows.argument(), panes))?;
            let expected = panes.iter().map(Pane::accumulators).sum();
            Ok(answer.map(|it| (accumulators(&it.lengths, &it.arena, expected), it.rejections)))
        })?;
        let (accumulators, rejections) = answer.map_err(failure)?;
        let accumulated = Accumulated {
            accumulators: accumulators?,
            rejections: instance::rejections(rejections),
        };
        accumulated.check(panes, rows.len())?;
        Ok(accumulated)
    }

    fn forget(&mut self) {
        self.instance.discard();
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        let guest_pairs: Vec<(&[u8], &[u8])> = pairs.iter().map(|(left, right)| (&left[..], &right[..])).collect();
        let items = Items::of_sizes(pairs.iter().map(|(left, right)| left.len() + right.len()));
        let (merged, _) = self.instance.call(CallSettings::of_items(items), |store, guest| {
            guest.main.records.call_merge(store, &guest_pairs)
        })?;
        plugin::serde::check_items(merged.len(), pairs.len())?;
        Ok(merged.into_iter().map(Bytes::from).collect())
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        let purpose = CallSettings {
            first_offset: firings.first().map_or(0, |firing| firing.window.start.millis()),
            items: Items::of_sizes(firings.iter().map(|firing| firing.accumulator.len())),
            ..CallSettings::default()
        };
        let answer = self.instance.call_with_output(purpose, output, |store, guest| {
            let Aggregation { records, columns } = &guest.main;
            match columns.as_ref().filter(|_| firings_fit(firings)) {
                Some(columns) => with_firings(firings, |firings| columns.call_fire(store, firings)),
                None => records.call_fire(store, &Vec::from_iter(firings.iter().map(firing))),
            }
        })?;
        answer.map_err(failure)
    }
}

fn pane<'a>(pane: &Pane<'a>) -> aggregation::Pane<'a> {
    aggregation::Pane {
        window: window(pane.window),
        key: pane.key,
        acc: pane.accumulator,
        rows: pane.rows,
        each: pane.each,
    }
}

fn firing<'a>(firing: &Firing<'a>) -> aggregation::Firing<'a> {
    aggregation::Firing {
        window: window(firing.window),
        key: firing.key,
        acc: firing.accumulator,
        timestamp: firing.timestamp.millis(),
        reason: match firing.reason {
            FiringReason::OnTime => aggregation::Reason::OnTime,
            FiringReason::Early => aggregation::Reason::Early,
            FiringReason::Late => aggregation::Reason::Late,
        },
    }
}

fn window(window: Window) -> aggregation::Window {
    aggregation::Window {
        start: window.start.millis(),
        end: window.end.millis(),
    }
}
