//! Shows a plugin plain keys in a stage that has [typed ones](deployment::typed_keys).
//!
//! A key that the plugin passes on keeps its type. Any other is a string.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use deployment::typed_keys::{key_before_join, of_string, quoted, to_plain, unquoted, value_before_join};
use model::{Offset, Timestamp};
use plugin::state::{Clock, KeyRange, Scanned, SharedState, State, StateError, Timer};
use plugin::window_aggregator::Sets;
use plugin::{
    Accumulated, Batch, BatchBuilder, CallError, Firing, Joiner, Keying, Keys, KeysColumns, NULL, Output, Pane,
    Rejection, Transform, Trap, TrapKind, WindowAggregator,
};
use streams::Plugin;

/// Adapts the plugin of a step with state to typed keys.
#[must_use]
pub fn with_plain_keys(plugin: Plugin) -> Plugin {
    match plugin {
        Plugin::None => Plugin::None,
        Plugin::Transform(inner) => Plugin::Transform(Box::new(PlainKeys { inner })),
        Plugin::Aggregator(inner) => Plugin::Aggregator(Box::new(PlainKeys { inner })),
        Plugin::Joiner(inner) => Plugin::Joiner(Box::new(PlainKeys { inner })),
    }
}

pub(super) struct PlainKeys<T: ?Sized> {
    pub(super) inner: Box<T>,
}

impl Transform for PlainKeys<dyn Transform> {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let plain = plain_batch(rows, std::convert::identity)?;
        let keys = CallKeys::of(rows.rows().filter_map(|row| row.shared_key()).collect());
        let mut made = Output::of_rows(output.bounds().outputs, &plain);
        let rejections = self
            .inner
            .transform(&plain, &TypedTimers::around(state, &keys), &mut made)?;

        for mut row in made.into_rows() {
            if let Some(index) = row.origin {
                let origin = rows.row(index as usize);
                row.key = row.key.map(|key| typed_like(key, origin.key()));

                // The caller knows a forwarded value by its place in its own batch.
                if plain.row(index as usize).has_forwarded(row.value.as_deref()) {
                    row.value = origin.shared_value();
                }
            } else {
                row.key = row.key.map(|key| keys.typed(key));
            }
            output.send(row)?;
        }
        Ok(rejections)
    }

    fn forget(&mut self) {
        self.inner.forget();
    }

    fn restarts_to_forget(&self) -> bool {
        self.inner.restarts_to_forget()
    }

    fn inherits_headers(&self) -> bool {
        self.inner.inherits_headers()
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        let keys = CallKeys::of(timers.iter().map(|timer| timer.key.clone()).collect());
        let mut plain = timers.to_vec();
        for timer in &mut plain {
            timer.key = to_plain(timer.key.clone());
        }

        let mut made = Output::new(output.bounds());
        self.inner
            .on_timers(&plain, &TypedTimers::around(state, &keys), &mut made)?;

        for mut row in made.into_rows() {
            row.key = row.key.map(|key| keys.typed(key));
            output.send(row)?;
        }
        Ok(())
    }
}

impl WindowAggregator for PlainKeys<dyn WindowAggregator> {
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        self.inner.keying()?;
        Some(self)
    }

    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        with_plain_panes(rows, panes, |rows, panes| self.inner.accumulate(rows, panes))
    }

    fn sets(&self) -> Vec<u32> {
        self.inner.sets()
    }

    fn accumulate_with_sets(
        &mut self,
        rows: &Batch,
        panes: &[Pane<'_>],
        partials: &[u32],
        sets: &mut dyn Sets,
    ) -> Result<Accumulated, CallError> {
        with_plain_panes(rows, panes, |rows, panes| {
            self.inner.accumulate_with_sets(rows, panes, partials, sets)
        })
    }

    fn forget(&mut self) {
        self.inner.forget();
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        self.inner.merge(pairs)
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        let keys: Vec<Option<Bytes>> = firings.iter().map(|firing| unquoted(firing.key)).collect();
        let mut plain = Vec::with_capacity(firings.len());
        for (firing, key) in firings.iter().zip(&keys) {
            let key = key.as_deref().unwrap_or(firing.key);
            plain.push(Firing { key, ..*firing });
        }

        let mut made = Output::new(output.bounds());
        self.inner.fire(&plain, &mut made)?;

        for (index, mut row) in (0_u32..).zip(made.into_rows()) {
            let origin = firings.get(row.origin.unwrap_or(index) as usize);
            row.key = row.key.map(|key| typed_like(key, origin.map(|firing| firing.key)));
            output.send(row)?;
        }
        Ok(())
    }
}

fn with_plain_panes(
    rows: &Batch,
    panes: &[Pane<'_>],
    accumulate: impl FnOnce(&Batch, &[Pane<'_>]) -> Result<Accumulated, CallError>,
) -> Result<Accumulated, CallError> {
    let keys: Vec<Option<Bytes>> = panes.iter().map(|pane| unquoted(pane.key)).collect();
    let mut plain = Vec::with_capacity(panes.len());
    for (pane, key) in panes.iter().zip(&keys) {
        let key = key.as_deref().unwrap_or(pane.key);
        plain.push(Pane { key, ..*pane });
    }

    accumulate(&plain_batch(rows, std::convert::identity)?, &plain)
}

impl Keying for PlainKeys<dyn WindowAggregator> {
    fn assign(&mut self, rows: &Batch) -> Result<Keys, Trap> {
        let keying = self.inner.keying().expect("only an aggregator with keying is asked");
        let assigned = keying.assign(&plain_batch(rows, std::convert::identity)?)?;

        let mut spans = Vec::new();
        let mut timestamps = Vec::new();
        let mut arena = Vec::new();
        for (index, row) in rows.rows().enumerate() {
            timestamps.extend(assigned.timestamp(index).map(Timestamp::millis));
            match assigned.key(index) {
                Some(Some(key)) => {
                    let key = typed_like(Bytes::copy_from_slice(key), row.key());
                    spans.extend([arena.len() as u32, key.len() as u32]);
                    arena.extend_from_slice(&key);
                }
                Some(None) => spans.extend([0, NULL]),
                None => {}
            }

            // The plugin's spans may overlap.
            if arena.len() > plugin::output::OUTPUT_BYTES_MAX {
                return Err(too_large());
            }
        }

        let columns = KeysColumns {
            spans,
            timestamps,
            arena: arena.into(),
            rejections: assigned.rejections().to_vec(),
        };
        Ok(Keys::from_columns(columns, rows.len())?)
    }
}

impl Joiner for PlainKeys<dyn Joiner> {
    fn forget(&mut self) {
        self.inner.forget();
    }

    fn join(
        &mut self,
        left: &Batch,
        right: &Batch,
        matches: &[[u32; 2]],
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let plain_left = plain_batch(left, value_before_join)?;
        let plain_right = plain_batch(right, value_before_join)?;
        let mut made = Output::new(output.bounds());
        let rejections = self.inner.join(&plain_left, &plain_right, matches, &mut made)?;

        for (index, mut row) in (0_u32..).zip(made.into_rows()) {
            let origin = matches.get(row.origin.unwrap_or(index) as usize).and_then(|pair| {
                let side = match *pair {
                    [NULL, at] => right.row(at as usize),
                    [at, _] => left.row(at as usize),
                };
                side.shared_key().map(|key| key_before_join(key, side.value()))
            });
            row.key = row.key.map(|key| typed_like(key, origin.as_deref()));
            output.send(row)?;
        }
        Ok(rejections)
    }
}

fn plain_batch(rows: &Batch, value_of: fn(Bytes) -> Bytes) -> Result<Batch, Trap> {
    let mut builder = BatchBuilder::new(rows.input(), rows.partition(), Offset::new(rows.columns().base_offset));
    for row in rows.rows() {
        let key = row.shared_key().map(to_plain);
        let value = row.shared_value().map(value_of);
        let pushed = builder.push(
            row.offset(),
            row.timestamp(),
            key.as_deref(),
            value.as_deref(),
            row.headers(),
        );
        pushed.map_err(|_| too_large())?;
    }
    Ok(builder.finish())
}

fn too_large() -> Trap {
    Trap::new(TrapKind::Memory, "the records are too large for one call")
}

/// `origin` is the typed key of what the plugin has made this one from.
fn typed_like(plain: Bytes, origin: Option<&[u8]>) -> Bytes {
    if origin == Some(&plain[..]) && unquoted(&plain).is_none() {
        plain
    } else {
        of_string(plain)
    }
}

/// The keys of a call, for the results and timers that name no origin.
#[derive(Clone)]
struct CallKeys {
    by_plain: Arc<BTreeMap<Bytes, Bytes>>,
}

impl CallKeys {
    fn of(typed: Vec<Bytes>) -> Self {
        let mut by_plain = BTreeMap::new();
        for key in typed {
            by_plain.insert(to_plain(key.clone()), key);
        }
        CallKeys {
            by_plain: Arc::new(by_plain),
        }
    }

    fn typed(&self, plain: Bytes) -> Bytes {
        let known = self.by_plain.get(&plain).map(|typed| &typed[..]);
        typed_like(plain, known)
    }
}

/// Stores timers by typed keys, so that their results have the type too.
struct TypedTimers {
    state: SharedState,
    keys: CallKeys,
}

impl TypedTimers {
    fn around(state: &SharedState, keys: &CallKeys) -> SharedState {
        Arc::new(Mutex::new(TypedTimers {
            state: state.clone(),
            keys: keys.clone(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, dyn State + 'static> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State for TypedTimers {
    fn get(&mut self, store: &str, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.state().get(store, key)
    }

    fn put(&mut self, store: &str, key: &[u8], value: &[u8], ttl_ms: Option<u64>) -> Result<(), StateError> {
        self.state().put(store, key, value, ttl_ms)
    }

    fn remove(&mut self, store: &str, key: &[u8]) -> Result<(), StateError> {
        self.state().remove(store, key)
    }

    fn scan(&mut self, store: &str, keys: &KeyRange, limit: usize, reverse: bool) -> Result<Scanned, StateError> {
        self.state().scan(store, keys, limit, reverse)
    }

    fn set_timer(&mut self, timer: &Timer) -> Result<(), StateError> {
        // For the plugin, a timer of the other type is the same one.
        if quoted(&timer.key).is_some() {
            self.cancel_timer(timer.clock, &timer.key, &timer.tag)?;
        }

        let key = self.keys.typed(timer.key.clone());
        self.state().set_timer(&Timer { key, ..timer.clone() })
    }

    fn cancel_timer(&mut self, clock: Clock, key: &[u8], tag: &str) -> Result<(), StateError> {
        if let Some(string) = quoted(key) {
            self.state().cancel_timer(clock, &string, tag)?;
        }

        // With quotes of its own, it would be the typed form of another key.
        if unquoted(key).is_none() {
            self.state().cancel_timer(clock, key, tag)?;
        }
        Ok(())
    }

    fn stream_time(&self) -> Option<Timestamp> {
        self.state().stream_time()
    }

    fn now(&self) -> Timestamp {
        self.state().now()
    }
}
