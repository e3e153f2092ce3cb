//! Compares groups whose rows change with the merge of their current rows.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::aggregation::Aggregator;
use crate::aggregation::tests::{aggregator, merged, of_record, result, stored};

#[derive(Default)]
struct MemoryIndex {
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    accesses: usize,
}

impl Index for MemoryIndex {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.accesses += 1;
        Ok(self.entries.get(key).cloned())
    }

    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        self.accesses += 1;
        match value {
            Some(value) => drop(self.entries.insert(key.to_vec(), value.to_vec())),
            None => assert!(self.entries.remove(key).is_some()),
        }
        Ok(())
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Vec<u8>)>, Error> {
        let range = self.entries.range(from.to_vec()..);
        let found = range.take_while(|(key, _)| key.starts_with(prefix)).take(limit.min(3));
        let found = Vec::from_iter(found.map(|(key, value)| (key.clone(), value.clone())));
        self.accesses += 1 + found.len();
        Ok(found)
    }
}

struct Table {
    aggregator: Aggregator,
    rows: BTreeMap<u16, Vec<u8>>,
    group: Option<Vec<u8>>,
    index: MemoryIndex,
}

impl Table {
    fn new(source: &str) -> Self {
        Table {
            aggregator: aggregator(&[source]),
            rows: BTreeMap::new(),
            group: None,
            index: MemoryIndex::default(),
        }
    }

    /// Returns the result of the group, which goes through its stored form each time.
    fn change(&mut self, id: u16, value: Option<&str>, time: i64) -> Result<String, String> {
        let new = value.map(|value| of_record(&self.aggregator, value, time, id.into()).unwrap());
        let old = match &new {
            Some(new) => self.rows.insert(id, new.clone()),
            None => self.rows.remove(&id),
        };

        let mut group = Group::read(self.aggregator.accumulator(), self.group.as_deref()).unwrap();
        group
            .replace(&id.to_be_bytes(), old.as_deref(), new.as_deref(), &mut self.index)
            .unwrap();
        assert_eq!(group.is_empty(), self.rows.is_empty());

        let total = stored(group.total());
        group.write(self.group.insert(Vec::new()));
        result(&self.aggregator, &total)
    }

    fn expected(&self) -> Result<String, String> {
        let rows = Vec::from_iter(self.rows.values().cloned());
        result(&self.aggregator, &merged(&self.aggregator, &rows))
    }
}

fn check(source: &str, changes: &[(u16, Option<&str>, i64)]) {
    let mut table = Table::new(source);
    for (id, value, time) in changes {
        assert_eq!(table.change(*id, *value, *time), table.expected(), "{source}");
    }

    for id in Vec::from_iter(table.rows.keys().copied()) {
        assert_eq!(table.change(id, None, 0), table.expected(), "{source}");
    }
    assert_eq!(table.index.entries, BTreeMap::new(), "{source}");
}

fn changes(values: &'static [&'static str]) -> impl Strategy<Value = Vec<(u16, Option<&'static str>, i64)>> {
    let value = proptest::option::weighted(0.7, proptest::sample::select(values));
    proptest::collection::vec((0_u16..8, value, 0_i64..3), 1..60)
}

proptest! {
    #[test]
    fn every_function_gives_the_result_for_the_current_rows(
        changes in changes(&["null", "0", "1", "1.0", "-1", "-2.50", "2.5", "7", "1e3", "12345678901234567890123"]),
    ) {
        for source in [
            "[count(), count(value != null), sum(value), avg(value), min(value), max(value)]",
            "[first(value), last(value), count_distinct(value), count_distinct(value, 'exact'), percentile(value, 0.5)]",
            "[top(1, value, value), top(3, [value], timestamp_ms), top(2, value, value, 'ties'), top(5, 1, value)]",
        ] {
            check(source, &changes);
        }
    }

    #[test]
    fn a_value_of_another_type_has_no_effect_once_its_row_has_changed(
        changes in changes(&["1", "2", "3", r#""a""#, r#""9s""#, r#""10s""#, r#""2026-01-31T10:00:00Z""#, r#""2026-01-31T11:00:00+01:00""#]),
    ) {
        check("[min(value), max(value)]", &changes);
        check("top(2, value, value)", &changes);
    }
}

#[test]
fn a_list_that_is_too_long_to_keep_with_its_group_is_still_right() {
    let values = Vec::from_iter((0..40).map(|number| format!(r#"[{},"{}"]"#, number % 7, "x".repeat(2_000))));
    let changes = (0..120).map(|at| (at % 30, (at % 11 > 0).then(|| &*values[usize::from(at) % 40]), 0));

    check("top(20, value[0], value)", &Vec::from_iter(changes));
}

#[test]
fn a_list_that_is_too_long_for_a_result_fails_until_it_is_shorter() {
    let value = format!(r#""{}""#, "x".repeat(60_000));
    let mut table = Table::new("size(top(1, 1, value, 'ties'))");
    for id in 0..34 {
        assert_eq!(table.change(id, Some(&value), 0), Ok((id + 1).to_string()));
    }

    let error = table.change(34, Some(&value), 0).unwrap_err();
    assert!(error.ends_with("the list has more than 2097152 bytes"), "{error}");
    assert_eq!(table.change(0, None, 0).as_deref(), Ok("34"));
}

#[test]
fn a_change_touches_as_many_entries_in_a_large_group_as_in_a_small_one() {
    let accesses = |rows: u16| {
        let mut table = Table::new("[sum(value), max(value), count_distinct(value), top(3, value, value)]");
        for id in 0..rows {
            table.change(id, Some(&id.to_string()), 0).unwrap();
        }

        table.index.accesses = 0;
        table.change(rows - 1, Some("0"), 0).unwrap();
        table.index.accesses
    };

    assert_eq!(accesses(2_000), accesses(10));
}

#[test]
fn a_row_that_would_not_fit_into_the_index_is_refused() {
    for (source, length, cause) in [
        ("max(value)", 5_000, "the value to sort by needs more than 4096 bytes"),
        ("last(value)", 70_000, "and the limit is 65536"),
    ] {
        let aggregator = aggregator(&[source]);
        let row = of_record(&aggregator, &format!(r#""{}""#, "x".repeat(length)), 0, 0).unwrap();
        let group = Group::read(aggregator.accumulator(), None).unwrap();

        let error = group.check(&row).unwrap_err().to_string();
        assert!(error.ends_with(cause), "{error}");
    }
}
