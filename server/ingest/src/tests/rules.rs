//! What a topic's configuration refuses.

use model::Timestamp;
use model::record_batch::{BatchBuilder, BatchOptions, RecordHeader, put_content};

use crate::rules::batch_bytes;
use crate::{Rules, Violation};

fn rules(configs: &'static str) -> Rules {
    let pairs = configs.split(' ').filter_map(|pair| pair.split_once('='));
    Rules::new(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
}

#[test]
fn the_calculated_size_is_that_of_a_real_batch() {
    let headers = [RecordHeader {
        key: "h".into(),
        value: None,
    }];
    for length in (0..70).chain(8170..8200) {
        let value = vec![0; length];
        let mut content = Vec::new();
        put_content(&mut content, None, Some(&value), [(&b"h"[..], None)].into_iter()).unwrap();

        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append_content(Timestamp::from_millis(5), &content).unwrap();
        assert_eq!(batch_bytes(None, Some(&value), &headers), batch.build().unwrap().len());
    }
}

#[test]
fn retention_refuses_only_what_it_would_delete() {
    let check =
        |configs, millis| rules(configs).check_time(Timestamp::from_millis(millis), Timestamp::from_millis(1000));

    assert_eq!(
        check("retention.ms=100", 899),
        Err(Violation::Expired(Timestamp::from_millis(899)))
    );
    assert_eq!(check("retention.ms=100", 900), Ok(()));
    assert_eq!(check("retention.ms=-1", 0), Ok(()));
    assert_eq!(check("retention.ms=100 cleanup.policy=compact", 0), Ok(()));
    assert!(check("retention.ms=100 cleanup.policy=compact,delete", 0).is_err());
}
