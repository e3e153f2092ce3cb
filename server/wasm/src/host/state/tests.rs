//! Tests of the functions for many keys, which the SDKs do not use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::Timestamp;
use plugin::state::{Clock, Scanned, StateError, Timer};

use super::state::HostStore;
use super::*;

#[derive(Default)]
struct Entries(BTreeMap<Vec<u8>, Bytes>);

impl State for Entries {
    fn get(&mut self, _: &str, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        Ok(self.0.get(key).cloned())
    }

    fn put(&mut self, _: &str, key: &[u8], value: &[u8], _: Option<u64>) -> Result<(), StateError> {
        self.0.insert(key.to_vec(), Bytes::copy_from_slice(value));
        Ok(())
    }

    fn remove(&mut self, _: &str, key: &[u8]) -> Result<(), StateError> {
        self.0.remove(key);
        Ok(())
    }

    fn scan(&mut self, _: &str, _: &KeyRange, _: usize, _: bool) -> Result<Scanned, StateError> {
        unreachable!()
    }

    fn set_timer(&mut self, _: &Timer) -> Result<(), StateError> {
        unreachable!()
    }

    fn cancel_timer(&mut self, _: Clock, _: &[u8], _: &str) -> Result<(), StateError> {
        unreachable!()
    }

    fn stream_time(&self) -> Option<Timestamp> {
        unreachable!()
    }

    fn now(&self) -> Timestamp {
        unreachable!()
    }
}

fn host(call_time: Duration) -> HostState {
    let mut host = HostState::undeployed(0, call_time);
    host.settings.task.stores = vec!["counts".into()];
    host.call.state = Some(Arc::new(Mutex::new(Entries::default())));
    host
}

fn patient_host() -> HostState {
    host(Duration::from_secs(600))
}

fn store() -> Handle {
    Resource::new_own(0)
}

fn columns(spans: &[u32]) -> state::Columns {
    state::Columns {
        spans: spans.to_vec(),
        arena: b"abxyz".to_vec(),
    }
}

fn message<T>(result: Result<T>) -> String {
    result.err().unwrap().to_string()
}

#[test]
fn columns_tell_empty_values_from_missing_ones() {
    let mut host = patient_host();
    let entries = vec![(b"x".to_vec(), b"old".to_vec())];
    host.put_many(store(), entries).unwrap();
    // a = xyz, b is empty, x is removed.
    let entries = columns(&[0, 1, 2, 3, 1, 1, 0, 0, 2, 1, 0, NULL]);
    host.put_columns(store(), entries).unwrap();
    let values = host.get_columns(store(), columns(&[0, 1, 1, 1, 2, 1])).unwrap();
    assert_eq!(
        (values.spans, values.arena),
        (vec![0, 3, 3, 0, 3, NULL], b"xyz".to_vec())
    );
    let values = host.get_many(store(), vec![b"x".to_vec(), b"a".to_vec()]).unwrap();
    assert_eq!(values, [None, Some(b"xyz".to_vec())]);
}

#[test]
fn a_repeated_key_sees_its_earlier_additions() {
    let mut host = patient_host();
    let sums = host.add_columns(store(), columns(&[0, 1, 1, 1, 0, 1]), vec![5, -1, 2]);
    assert_eq!(sums.unwrap(), [5, -1, 7]);
    assert_eq!(
        message(host.add(store(), b"a".to_vec(), i64::MAX)),
        "the counter overflows"
    );
    host.put(store(), b"a".to_vec(), b"text".to_vec(), None).unwrap();
    assert!(message(host.add(store(), b"a".to_vec(), 1)).contains("not a counter"));
}

#[test]
fn malformed_columns_are_refused() {
    let mut host = patient_host();
    for spans in [&[0][..], &[4, 2], &[NULL - 1, 2], &[0, NULL]] {
        assert!(host.get_columns(store(), columns(spans)).is_err(), "{spans:?}");
    }
    assert!(host.put_columns(store(), columns(&[0, 1])).is_err());
    assert!(host.put_columns(store(), columns(&[0, NULL, 0, 1])).is_err());
    let unequal = host.add_columns(store(), columns(&[0, 1]), vec![1, 2]);
    assert_eq!(message(unequal), "1 keys, but 2 deltas");
}

#[test]
fn a_read_of_many_keys_is_bounded_in_size_and_time() {
    let mut patient = patient_host();
    patient.put(store(), Vec::new(), vec![0; 1 << 20], None).unwrap();
    assert!(patient.get_many(store(), vec![Vec::new(); 16]).is_ok());
    assert!(message(patient.get_many(store(), vec![Vec::new(); 17])).contains("exceed the limit"));
    let overdue = host(Duration::ZERO).get_many(store(), vec![Vec::new(); KEYS_PER_CHECK]);
    assert!(message(overdue).contains("CPU time"));
}

#[test]
fn only_declared_stores_open_and_only_during_a_call() {
    let mut host = patient_host();
    assert_eq!(host.open("counts".into()).unwrap().rep(), 0);
    assert!(message(host.open("other".into())).contains("not among the stores"));
    host.call.state = None;
    assert!(message(host.get(store(), Vec::new())).contains("only while a transform"));
}
