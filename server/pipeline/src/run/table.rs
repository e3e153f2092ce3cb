//! The plugins for the rows of a table, and the headers by which a row stays itself between them. [`deployment::table`] has their order.
//!
//! ```text
//!   table.key      the row's own key, while its record has another one
//!   table.window   | start i64 | end i64 |     for the results of windows, whose id is their key and this
//!   table.target   the group or the partner's key, on the way to `Rows`
//!   table.change   | kind u8 | version i64 |   on the way through a join
//!   table.event    | 1 if columns are left out, u8 | table u64 | time i64 |   on the way to `Completion`
//!   table.origin   see `RowOrigin`
//!   table.deleted  marks the last value of a deleted row, until a join has taken its key from it
//! ```
//! All but the last two are in repartition topics and in the state, so their form must not change. No result has them.

mod completion;
mod group_index;
mod groups;
mod join;
mod overtaking;
mod rows;
pub(super) mod steps;

pub(super) use completion::{Completion, EventHeader};
pub(super) use groups::Groups;
pub(super) use join::Partners;
pub(super) use rows::Rows;

use bytes::{Buf, BufMut, Bytes};
use deployment::table::{ORIGIN_HEADER, PIPELINE_HEADER};
use model::Timestamp;
use plugin::state::{Clock, KeyRange, State, StateError, Timer};
use plugin::{Header, Row, Trap, TrapKind};

const KEY: &str = "table.key";
const WINDOW: &str = "table.window";
const TARGET: &str = "table.target";
const CHANGE: &str = "table.change";
pub(super) const DELETED_HEADER: &str = "table.deleted";
pub(super) const EVENT_HEADER: &str = "table.event";

/// The longest key of a row, a group or a partner. Two of them and an order become one key of the state.
const KEY_BYTES_MAX: usize = 4_096;
/// A call of a task can store a row of this size, with its keys.
const ROW_BYTES_MAX: usize = 400 << 10;
/// One call gives results for at most so many stored rows.
const STORED_ROWS_PER_CALL_MAX: usize = 4_096;

/// Whether only the stages of a table may set this header.
pub(crate) fn is_internal(name: &[u8]) -> bool {
    [
        KEY,
        WINDOW,
        TARGET,
        CHANGE,
        DELETED_HEADER,
        EVENT_HEADER,
        ORIGIN_HEADER,
        PIPELINE_HEADER,
    ]
    .iter()
    .any(|own| name == own.as_bytes())
}

/// The id of the row that a record changes.
pub(crate) fn id_of<'a>(
    key: Option<&'a [u8]>,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
) -> Option<Vec<u8>> {
    let key = find(headers.clone(), KEY).or(key)?;
    Some([key, find(headers, WINDOW).unwrap_or_default()].concat())
}

fn find<'a>(mut headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>, name: &str) -> Option<&'a [u8]> {
    headers.find(|(other, _)| *other == name.as_bytes())?.1
}

fn header(name: &'static str, value: &[u8]) -> Header {
    Header {
        name: name.into(),
        value: Some(Bytes::copy_from_slice(value)),
    }
}

/// Copies the headers of a row, apart from its origin and those with these names.
fn headers_without(row: &Row<'_>, names: &[&str]) -> Vec<Header> {
    let mut headers = row.copied_headers();
    headers.retain(|header| header.name != ORIGIN_HEADER && !names.contains(&&*header.name));
    headers
}

/// What the keys of all entries of one group, or of one partner, begin with.
fn prefix(key: &[u8]) -> Vec<u8> {
    let length = u32::try_from(key.len()).expect("a record's key is bounded");
    [&length.to_be_bytes()[..], key].concat()
}

/// The keys that begin with `prefix`, from `start` on.
fn range(prefix: &[u8], start: &[u8]) -> KeyRange {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    KeyRange {
        start: Bytes::copy_from_slice(start),
        end: last.map(|at| [&prefix[..at], &[prefix[at] + 1]].concat().into()),
    }
}

/// Has the task call the plugin again before it takes the next record.
fn go_on_later(state: &mut dyn State) -> Result<(), Failure> {
    Ok(state.set_timer(&Timer {
        clock: Clock::WallClock,
        at: Timestamp::default(),
        key: Bytes::new(),
        tag: String::new(),
    })?)
}

/// How many stored rows a call gives results for. It shrinks while the next steps fail for too many results.
#[derive(Clone, Copy)]
struct CallSize(usize);

impl Default for CallSize {
    fn default() -> Self {
        CallSize(STORED_ROWS_PER_CALL_MAX)
    }
}

impl CallSize {
    /// See [`plugin::Transform::resize_calls`].
    fn resize(&mut self, has_failed: bool) -> bool {
        let before = self.0;
        let wanted = if has_failed { before / 2 } else { before * 2 };
        self.0 = wanted.clamp(1, STORED_ROWS_PER_CALL_MAX);
        self.0 < before
    }
}

/// One record on its way through a join. The records for one id can take different paths, and overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    kind: ChangeKind,
    /// It rises with each change of the row. Both halves of a move have the same.
    version: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeKind {
    /// The row is new, is deleted or keeps its partner.
    Stays = 0,
    /// The half of a move that goes to the new partner.
    Arrives = 1,
    /// The half that goes to the old one. It is no result.
    Leaves = 2,
}

impl Change {
    fn of(row: &Row<'_>) -> Option<Self> {
        let mut bytes = find(row.headers(), CHANGE)?;
        let kind = bytes.try_get_u8().ok()?;
        let kinds = [ChangeKind::Stays, ChangeKind::Arrives, ChangeKind::Leaves];

        Some(Change {
            kind: *kinds.get(usize::from(kind))?,
            version: bytes.try_get_i64().ok()?,
        })
    }

    fn header(self) -> Header {
        let mut bytes = vec![self.kind as u8];
        bytes.put_i64(self.version);
        header(CHANGE, &bytes)
    }
}

/// Why a call of one of these plugins cannot go on.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Group(#[from] expression::Error),
    #[error(transparent)]
    Output(#[from] plugin::ColumnsError),
    #[error("the record or the stored row is damaged")]
    Damaged,
}

impl From<bytes::TryGetError> for Failure {
    fn from(_: bytes::TryGetError) -> Self {
        Failure::Damaged
    }
}

impl Failure {
    fn blamed_on(self, label: super::Label) -> plugin::CallError {
        match self {
            Failure::Output(error) => error.into(),
            other => Trap::new(TrapKind::Fault, label.blame(other)).into(),
        }
    }
}
