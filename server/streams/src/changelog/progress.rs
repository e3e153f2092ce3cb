//! The value of the progress record.
//!
//! Tumbling and hopping windows use versions 1 and 2, and all other operators version 3. The stage of a pipeline wraps that
//! in version 4. Numbers are big-endian.
//!
//! ```text
//! version 1   | 1 | task epoch u32 | position i64 | stream time i64, -1 for none
//!             | windows u8 (1 tumbling, 2 hopping) | size i64 | advance i64 | grace i64
//!             | emit u8 (1 update, 2 final, 3 interval) | only for 3: emitted below i64
//!             | processed u64 | late u64 | late rows u64 | null keys u64 | rejected u64 |
//! version 2   as 1, then | future rows u64 | consecutive rejections u64 | last reason: text | revision u64 |
//! version 3   | 3 | task epoch u32 | inputs u8 | a position i64 for each | stream time i64
//!             | definition: text | emitted below i64 | the counters and all that follows them in version 2 |
//! version 4   | 4 | length u32 | the cursor and the counts of a stage … | a value of another version |
//! text        | length u32 | UTF-8 … |
//! ```
//!
//! The [tally](deployment::tally) follows, with a u64 for each number. Release 0.2.0 cannot read such a value, so a topic keeps the tally in a header.

use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
use deployment::operation::TimeSource;
use deployment::tally::Tally;
use model::{Offset, Timestamp};

use super::{ChangelogError, TaskEpoch, VERSION, offset, time, version};
use crate::emit::Emit;
use crate::rejections::Rejections;
use crate::task::{Counters, TaskOptions};
use crate::window::{Hopping, check_grace};

/// The version once a row has been rejected.
const VERSION_WITH_REJECTIONS: u8 = 2;
const VERSION_DESCRIBED: u8 = 3;
const VERSION_OF_STAGE: u8 = 4;
const TUMBLING: u8 = 1;
const HOPPING: u8 = 2;
const UPDATE: u8 = 1;
const FINAL: u8 = 2;
const INTERVAL: u8 = 3;

/// The settings that the state depends on. A task restores only a changelog with its own layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Tumbling windows, or hopping ones if they have an advance.
    Fixed {
        size_ms: i64,
        advance_ms: Option<i64>,
        grace_ms: i64,
        emit: Emit,
    },
    /// The text of any other [`Definition`](crate::Definition).
    Described(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    pub epoch: TaskEpoch,
    /// The next row to read from each input. With `stage`, they are sequence numbers.
    pub positions: Vec<Offset>,
    pub stream_time: Option<Timestamp>,
    pub layout: Layout,
    /// The rows below this offset are in an emitted update. It matters only with [`Emit::Interval`].
    pub emitted_below: Offset,
    pub counters: Counters,
    pub rejections: Rejections,
    /// The writer's [`revision`](crate::TaskOptions::revision). Version 1 does not store it.
    pub revision: u64,
    /// Release 0.2.0 writes none.
    pub tally: Option<Tally>,
    /// What only the task of a stage has. It is absent until that task commits for the first time.
    pub stage: Option<Bytes>,
}

impl Progress {
    /// The progress of a task that has read nothing yet.
    ///
    /// # Panics
    /// If there is not one position for each input.
    #[must_use]
    pub fn initial(options: &TaskOptions, positions: Vec<Offset>) -> Self {
        assert_eq!(
            positions.len(),
            options.definition.inputs(),
            "each input has a position"
        );
        Progress {
            tally: Some(Tally::default()),
            epoch: options.epoch,
            emitted_below: positions[0],
            positions,
            stream_time: None,
            layout: options.definition.layout(),
            counters: Counters::default(),
            rejections: Rejections::default(),
            revision: options.revision,
            stage: None,
        }
    }

    /// The progress with which a task of this definition takes over the state. `None` if the state does not fit it.
    ///
    /// Windows can get a longer grace period. Stream time then gains the difference, so that closed windows stay closed.
    /// With processing time, that would move the next rows ahead too.
    #[must_use]
    pub fn adopted_by(self, options: &TaskOptions) -> Option<Self> {
        let has_run = self.stage.is_some() || self.counters.processed > 0;
        if has_run && self.stage.is_some() != options.stage.is_some() {
            return None;
        }
        let definition = &options.definition;
        let layout = definition.layout();
        let gain_ms = match layout == self.layout {
            true => 0,
            false if options.time == TimeSource::Processing => return None,
            false => {
                let grace_ms = self.layout.grace_ms()?;
                let is_same_otherwise = definition.with_window_grace(grace_ms)?.layout() == self.layout;
                Some(layout.grace_ms()?.checked_sub(grace_ms)?).filter(|gain_ms| is_same_otherwise && *gain_ms > 0)?
            }
        };
        let gained = |old: Timestamp| time("stream time", old.millis().saturating_add(gain_ms));
        let stream_time = self.stream_time.map(gained).transpose().ok()?;
        (self.positions.len() == definition.inputs()).then_some(Progress {
            layout,
            stream_time,
            ..self
        })
    }

    /// Whether a task with the options `new` can take over the state of one with `old`.
    #[must_use]
    pub fn is_adoptable(old: &TaskOptions, new: &TaskOptions) -> bool {
        let positions = vec![Offset::ZERO; old.definition.inputs()];
        Progress::initial(old, positions).adopted_by(new).is_some()
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let version = match self.layout {
            Layout::Described(_) => VERSION_DESCRIBED,
            _ if self.counters.future_rows > 0 || self.rejections != Rejections::default() => VERSION_WITH_REJECTIONS,
            _ => VERSION,
        };
        let mut bytes = BytesMut::with_capacity(512);
        if let Some(stage) = &self.stage {
            bytes.put_u8(VERSION_OF_STAGE);
            bytes.put_u32(u32::try_from(stage.len()).expect("a stage has a bounded number of sources"));
            bytes.put_slice(stage);
        }
        bytes.put_u8(version);
        bytes.put_u32(self.epoch.get());
        if version == VERSION_DESCRIBED {
            bytes.put_u8(u8::try_from(self.positions.len()).expect("a task has few inputs"));
        }
        for position in &self.positions {
            bytes.put_i64(position.get());
        }
        bytes.put_i64(self.stream_time.map_or(-1, Timestamp::millis));
        self.layout.put(&mut bytes);
        if self.layout.has_emitted_below() {
            bytes.put_i64(self.emitted_below.get());
        }
        let Counters {
            processed,
            late,
            late_rows,
            null_keys,
            rejected,
            future_rows,
        } = self.counters;
        for counter in [processed, late, late_rows, null_keys, rejected] {
            bytes.put_u64(counter);
        }
        if version > VERSION {
            bytes.put_u64(future_rows);
            bytes.put_u64(self.rejections.consecutive);
            put_text(&mut bytes, self.rejections.last_reason.as_deref().unwrap_or_default());
            bytes.put_u64(self.revision);
        }
        for number in self.tally.as_ref().map(Tally::numbers).unwrap_or_default() {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes.freeze()
    }

    /// Removes the tally from the end of an encoded value, and returns it.
    #[must_use]
    pub fn split_off_tally(value: &mut Bytes) -> Option<Bytes> {
        let mut rest = value.clone();
        Self::read(&mut rest).ok()?;
        value.truncate(value.len() - rest.len());
        Some(rest).filter(|rest| !rest.is_empty())
    }

    /// # Errors
    /// If the bytes are malformed or use an unsupported format.
    pub fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let length = bytes.len();
        match Self::read(&mut bytes) {
            Ok(progress) if bytes.is_empty() => Ok(progress),
            Ok(progress) if let Some(tally) = Tally::from_numbers(std::iter::from_fn(|| bytes.try_get_u64().ok())) => {
                Ok(Progress {
                    tally: Some(tally),
                    ..progress
                })
            }
            Ok(_) | Err(ChangelogError::Length(_)) => Err(ChangelogError::Length(length)),
            Err(error) => Err(error),
        }
    }

    fn read(bytes: &mut Bytes) -> Result<Self, ChangelogError> {
        let (stage, version) = match version(bytes, VERSION_OF_STAGE)? {
            VERSION_OF_STAGE => (Some(counted(bytes)?), version(bytes, VERSION_DESCRIBED)?),
            other => (None, other),
        };
        let epoch = TaskEpoch::new(bytes.try_get_u32()?);
        let inputs = if version == VERSION_DESCRIBED {
            bytes.try_get_u8()?
        } else {
            1
        };
        let positions = (0..inputs)
            .map(|_| offset("position", bytes.try_get_i64()?))
            .collect::<Result<_, _>>()?;
        let stream_time = match bytes.try_get_i64()? {
            -1 => None,
            other => Some(time("stream time", other)?),
        };
        let layout = match version {
            VERSION_DESCRIBED => Layout::Described(text(bytes)?),
            _ => Layout::read_fixed(bytes)?,
        };
        let emitted_below = if layout.has_emitted_below() {
            bytes.try_get_i64()?
        } else {
            0
        };
        let mut progress = Progress {
            epoch,
            positions,
            stream_time,
            layout,
            emitted_below: offset("emitted offset", emitted_below)?,
            counters: Counters {
                processed: bytes.try_get_u64()?,
                late: bytes.try_get_u64()?,
                late_rows: bytes.try_get_u64()?,
                null_keys: bytes.try_get_u64()?,
                rejected: bytes.try_get_u64()?,
                future_rows: 0,
            },
            rejections: Rejections::default(),
            revision: 0,
            tally: None,
            stage,
        };
        if version > VERSION {
            progress.counters.future_rows = bytes.try_get_u64()?;
            progress.rejections.consecutive = bytes.try_get_u64()?;
            progress.rejections.last_reason = Some(text(bytes)?).filter(|reason| !reason.is_empty());
            progress.revision = bytes.try_get_u64()?;
        }
        Ok(progress)
    }
}

impl Layout {
    fn grace_ms(&self) -> Option<i64> {
        match self {
            Layout::Fixed { grace_ms, .. } => Some(*grace_ms),
            Layout::Described(text) => text
                .split(' ')
                .find_map(|word| word.strip_prefix("grace="))?
                .parse()
                .ok(),
        }
    }

    fn has_emitted_below(&self) -> bool {
        matches!(
            self,
            Layout::Described(_)
                | Layout::Fixed {
                    emit: Emit::Interval,
                    ..
                }
        )
    }

    fn put(&self, bytes: &mut BytesMut) {
        match *self {
            Layout::Described(ref text) => put_text(bytes, text),
            Layout::Fixed {
                size_ms,
                advance_ms,
                grace_ms,
                emit,
            } => {
                bytes.put_u8(advance_ms.map_or(TUMBLING, |_| HOPPING));
                for millis in [size_ms, advance_ms.unwrap_or(size_ms), grace_ms] {
                    bytes.put_i64(millis);
                }
                bytes.put_u8(match emit {
                    Emit::Update => UPDATE,
                    Emit::Final => FINAL,
                    Emit::Interval => INTERVAL,
                });
            }
        }
    }

    fn read_fixed(bytes: &mut Bytes) -> Result<Self, ChangelogError> {
        let invalid = |field, value| ChangelogError::Field { field, value };
        let (kind, size_ms, advance_ms) = (bytes.try_get_u8()?, bytes.try_get_i64()?, bytes.try_get_i64()?);
        Hopping::new(size_ms, advance_ms).map_err(|_| invalid("window size", size_ms))?;
        let advance_ms = match kind {
            HOPPING => Some(advance_ms),
            TUMBLING if advance_ms == size_ms => None,
            TUMBLING => return Err(invalid("advance", advance_ms)),
            _ => return Err(invalid("windows", kind.into())),
        };
        let grace_ms = bytes.try_get_i64()?;
        check_grace(grace_ms).map_err(|_| invalid("grace", grace_ms))?;
        let emit = match bytes.try_get_u8()? {
            UPDATE => Emit::Update,
            FINAL => Emit::Final,
            INTERVAL => Emit::Interval,
            other => return Err(invalid("emit", other.into())),
        };
        Ok(Layout::Fixed {
            size_ms,
            advance_ms,
            grace_ms,
            emit,
        })
    }
}

impl From<TryGetError> for ChangelogError {
    fn from(error: TryGetError) -> Self {
        ChangelogError::Length(error.available)
    }
}

fn put_text(bytes: &mut BytesMut, text: &str) {
    bytes.put_u32(u32::try_from(text.len()).expect("reasons and definitions are short"));
    bytes.put_slice(text.as_bytes());
}

fn text(bytes: &mut Bytes) -> Result<String, ChangelogError> {
    Ok(String::from_utf8_lossy(&counted(bytes)?).into_owned())
}

fn counted(bytes: &mut Bytes) -> Result<Bytes, ChangelogError> {
    match bytes.try_get_u32()? as usize {
        length if length <= bytes.len() => Ok(bytes.split_to(length)),
        _ => Err(ChangelogError::Length(bytes.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_layout() -> impl Strategy<Value = Layout> {
        let emit = prop_oneof![Just(Emit::Update), Just(Emit::Final), Just(Emit::Interval)];
        let fixed = (1..1000i64, prop::option::of(1..1000i64), 0..1i64 << 60, emit);
        let fixed = fixed.prop_map(|(size_ms, advance_ms, grace_ms, emit)| Layout::Fixed {
            size_ms,
            advance_ms: advance_ms.map(|advance_ms| advance_ms.min(size_ms)),
            grace_ms,
            emit,
        });
        prop_oneof![fixed, ".*".prop_map(Layout::Described)]
    }

    fn any_progress() -> impl Strategy<Value = Progress> {
        let times = (
            any::<u32>(),
            prop::collection::vec(0..i64::MAX, 1..3),
            prop::option::of(0..1i64 << 60),
        );
        let rejections = prop::option::of((any::<u64>(), any::<u64>(), prop::option::of(".+")));
        (times, any_layout(), any::<[u64; 5]>(), rejections).prop_map(|(times, layout, counts, rejections)| {
            let (future_rows, consecutive, last_reason) = rejections.unwrap_or_default();
            let (epoch, mut positions, stream_time) = times;
            let [processed, late, late_rows, null_keys, rejected] = counts;
            positions.truncate(if matches!(layout, Layout::Described(_)) { 2 } else { 1 });
            Progress {
                epoch: TaskEpoch::new(epoch),
                emitted_below: Offset::new(if layout.has_emitted_below() {
                    positions[0] / 2
                } else {
                    0
                }),
                positions: positions.into_iter().map(Offset::new).collect(),
                stream_time: stream_time.map(Timestamp::from_millis),
                layout,
                counters: Counters {
                    processed,
                    late,
                    late_rows,
                    null_keys,
                    rejected,
                    future_rows,
                },
                revision: future_rows ^ consecutive,
                tally: None,
                stage: (processed % 2 == 0).then(|| late.to_be_bytes()[..(late % 8) as usize].to_vec().into()),
                rejections: Rejections {
                    consecutive,
                    last_reason,
                },
            }
        })
    }

    proptest! {
        #[test]
        fn progress_survives_its_bytes(progress in any_progress()) {
            prop_assert_eq!(Progress::decode(progress.encode()), Ok(progress));
        }

        #[test]
        fn without_its_tally_a_value_is_that_of_earlier_releases(earlier in any_progress(), processed: u64) {
            let progress = Progress { tally: Some(Tally::estimate(processed, 1, 2, 3)), ..earlier.clone() };
            let mut value = progress.encode();
            let tally = Progress::split_off_tally(&mut value).unwrap();
            prop_assert_eq!(&value, &earlier.encode());
            prop_assert_eq!(Progress::decode([value, tally].concat().into()), Ok(progress));
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>, progress in any_progress(), cut in 0..150usize) {
            let _ = Progress::decode(bytes.into());
            let whole = progress.encode();
            let cut = cut.min(whole.len() - 1);
            prop_assert!(Progress::decode(whole.slice(..cut)).is_err());
        }
    }

    /// This format is persisted. Changing it requires a new version.
    #[test]
    fn the_bytes_of_all_versions_stay() {
        let layout = |emit| Layout::Fixed {
            size_ms: 6,
            advance_ms: Some(2),
            grace_ms: 1,
            emit,
        };
        let progress = Progress {
            epoch: TaskEpoch::new(7),
            positions: vec![Offset::new(5)],
            stream_time: None,
            layout: layout(Emit::Final),
            emitted_below: Offset::ZERO,
            counters: Counters {
                processed: 1,
                late: 2,
                late_rows: 3,
                null_keys: 4,
                rejected: 5,
                future_rows: 0,
            },
            rejections: Rejections::default(),
            revision: 0,
            tally: None,
            stage: None,
        };
        let number = |value: i64| value.to_be_bytes().to_vec();
        let expected = [
            vec![1, 0, 0, 0, 7],
            number(5),
            number(-1),
            vec![2],
            number(6),
            number(2),
            number(1),
            vec![2],
            number(1),
            number(2),
            number(3),
            number(4),
            number(5),
        ];
        assert_eq!(progress.encode().as_ref(), expected.concat());
        let of_stage = Progress {
            stage: Some(Bytes::from_static(b"c")),
            ..progress.clone()
        };
        assert_eq!(
            of_stage.encode(),
            [b"\x04\0\0\0\x01c".to_vec(), expected.concat()].concat()
        );
        let by_interval = Progress {
            layout: layout(Emit::Interval),
            emitted_below: Offset::new(4),
            ..progress.clone()
        };
        let with_offset = [expected[..7].concat(), vec![3], number(4), expected[8..].concat()];
        assert_eq!(by_interval.encode(), with_offset.concat());
        let mut progress = progress;
        progress.counters.future_rows = 6;
        progress.revision = 8;
        progress.rejections.reject("r");
        let version_2 = [
            &[2],
            &expected.concat()[1..],
            &number(6),
            &number(1),
            b"\0\0\0\x01r",
            &number(8),
        ]
        .concat();
        assert_eq!(progress.encode(), version_2);
        progress.layout = Layout::Described("d".to_owned());
        progress.positions.push(Offset::new(9));
        let head = [
            vec![3, 0, 0, 0, 7, 2],
            number(5),
            number(9),
            number(-1),
            b"\0\0\0\x01d".to_vec(),
            number(0),
        ];
        assert_eq!(
            progress.encode(),
            [&head.concat(), &version_2[expected[..8].concat().len()..]].concat()
        );
    }
}
