//! The `aggregation` export, and `keying` where the component has it.

use bytes::Bytes;
use plugin::{
    Accumulated, Batch, CallError, Firing, FiringReason, Keying, Output, Pane, Trap, Window, WindowAggregator,
};

use crate::bindings::exports::millstream::plugin::aggregation;
use crate::guest_batch::GuestBatch;
use crate::instance::{self, CallSettings, failure};
use crate::keying::Keyed;

pub(crate) type GuestAggregator = Keyed<aggregation::Guest>;

impl WindowAggregator for GuestAggregator {
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        self.as_keying()
    }

    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        let purpose = CallSettings::of_rows(rows);
        let guest_panes: Vec<_> = panes.iter().map(pane).collect();
        let (answer, _) = self.instance.call(purpose, |store, guest| {
            let rows = GuestBatch::new(rows, store);
            guest.main.call_accumulate(store, rows.argument(), &guest_panes)
        })?;
        let answer = answer.map_err(failure)?;
        let accumulated = Accumulated {
            accumulators: answer.accs.into_iter().map(Bytes::from).collect(),
            rejections: instance::rejections(answer.rejections),
        };
        accumulated.check(panes, rows.len())?;
        Ok(accumulated)
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        let guest_pairs: Vec<(&[u8], &[u8])> = pairs.iter().map(|(left, right)| (&left[..], &right[..])).collect();
        let (merged, _) = self.instance.call(CallSettings::default(), |store, guest| {
            guest.main.call_merge(store, &guest_pairs)
        })?;
        plugin::serde::check_items(merged.len(), pairs.len())?;
        Ok(merged.into_iter().map(Bytes::from).collect())
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        let purpose = CallSettings {
            first_offset: firings.first().map_or(0, |firing| firing.window.start.millis()),
            ..CallSettings::default()
        };
        let guest_firings: Vec<_> = firings.iter().map(firing).collect();
        let answer = self.instance.call_with_output(purpose, output, |store, guest| {
            guest.main.call_fire(store, &guest_firings)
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
