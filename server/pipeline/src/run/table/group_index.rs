//! The sorted index of a group, in the task's state.
//!
//! In a table that is worked off in order, the row with the minimum leaves again and again. Each time, the group needs the next
//! entries, and a scan of the store costs as much as the rest of the change. So a scan that goes on from an earlier one reads ahead.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use expression::{Error, Index};
use plugin::state::{State, StateError};

use super::range;

const STORE: &str = "index";
/// A scan returns about a megabyte at most, so this also bounds the memory.
const SECTIONS_MAX: usize = 16;
const READ_AHEAD_MAX: usize = 256;

pub(super) struct GroupIndex<'a> {
    /// What the keys of the group begin with.
    pub prefix: &'a [u8],
    pub state: &'a mut dyn State,
    pub sections: &'a mut Sections,
}

/// The parts of the indexes that one call has read last. They end with the call, which can be taken back.
#[derive(Default)]
pub(super) struct Sections(VecDeque<Section>);

/// All entries whose keys begin with `prefix` and lie from `first` to `last`.
struct Section {
    prefix: Vec<u8>,
    first: Vec<u8>,
    last: Vec<u8>,
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    read_ahead: usize,
}

impl Index for GroupIndex<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let found = self.state.get(STORE, &[self.prefix, key].concat());
        Ok(found.map_err(unavailable)?.map(Vec::from))
    }

    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        let key = [self.prefix, key].concat();
        for section in self.sections.0.iter_mut().filter(|section| section.covers(&key)) {
            match value {
                Some(value) => section.entries.insert(key.clone(), value.to_vec()),
                None => section.entries.remove(&key),
            };
        }

        let written = match value {
            Some(value) => self.state.put(STORE, &key, value, None),
            None => self.state.remove(STORE, &key),
        };
        written.map_err(unavailable)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Vec<u8>)>, Error> {
        let prefix = [self.prefix, prefix].concat();
        let from = [self.prefix, from].concat();
        let earlier = self.sections.take(&prefix).filter(|section| section.first <= from);

        let section = match earlier {
            Some(section) if section.entries_from(&from).next().is_some() => section,
            Some(section) => self.read(prefix, &from, limit, (2 * section.read_ahead + 1).min(READ_AHEAD_MAX))?,
            None => self.read(prefix, &from, limit, 0)?,
        };

        let entry = |(key, value): (&Vec<u8>, &Vec<u8>)| (key[self.prefix.len()..].to_vec(), value.clone());
        let found = section.entries_from(&from).take(limit).map(entry).collect();
        self.sections.keep(section);
        Ok(found)
    }
}

impl GroupIndex<'_> {
    fn read(&mut self, prefix: Vec<u8>, from: &[u8], limit: usize, read_ahead: usize) -> Result<Section, Error> {
        let scanned = self.state.scan(STORE, &range(&prefix, from), limit + read_ahead, false);
        let (found, _) = scanned.map_err(unavailable)?;

        Ok(Section {
            prefix,
            first: from.to_vec(),
            last: found.last().map(|(key, _)| key.to_vec()).unwrap_or_default(),
            entries: found
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            read_ahead,
        })
    }
}

impl Sections {
    fn take(&mut self, prefix: &[u8]) -> Option<Section> {
        let at = self.0.iter().position(|section| section.prefix == prefix)?;
        self.0.remove(at)
    }

    fn keep(&mut self, section: Section) {
        self.0.truncate(SECTIONS_MAX - 1);
        self.0.push_front(section);
    }
}

impl Section {
    /// Both ends begin with the prefix, so all keys between them do.
    fn covers(&self, key: &[u8]) -> bool {
        (&self.first[..]..=&self.last[..]).contains(&key)
    }

    fn entries_from(&self, key: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        self.entries.range::<[u8], _>((Bound::Included(key), Bound::Unbounded))
    }
}

fn unavailable(error: StateError) -> Error {
    Error::new(error.0)
}
