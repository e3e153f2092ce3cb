//! Reads the input as a file. Its first byte chooses the content type, and its second the parameters.

use std::sync::Arc;

use bytes::Bytes;
use ingest::{Declared, Format, Options, Parameters, Plan, Sample};
use serde_json::value::RawValue;

const CONTENT_TYPES: [&str; 6] = [
    "text/csv",
    "application/json",
    "application/x-ndjson",
    "application/x-www-form-urlencoded",
    "application/cloudevents+json",
    "",
];

pub(crate) fn read(input: &[u8]) {
    let [content_type, choices, data @ ..] = input else {
        return;
    };
    let chosen = |bit: u8, value| (choices >> bit & 1 == 1).then_some(value);
    let parameters = Parameters {
        key: chosen(0, "a"),
        time: chosen(1, "t"),
        items: chosen(2, "a.b"),
        types: chosen(3, "a:number,b:json"),
        header: chosen(4, "none"),
        encoding: chosen(5, "shift_jis"),
        time_format: chosen(6, "%Y%m%d %H %z"),
        time_zone: chosen(7, "Europe/Berlin"),
        ..Parameters::default()
    };

    let declared = Declared::new(
        Some(CONTENT_TYPES[usize::from(*content_type) % CONTENT_TYPES.len()]),
        None,
    );
    let Ok(options) = Options::parse(&parameters) else {
        return;
    };
    let Ok(plan) = Plan::find(vec![(Arc::new(Bytes::copy_from_slice(data)), declared)], options) else {
        return;
    };
    let Ok(mut reader) = plan.open(0) else { return };

    let file = &plan.files[0];
    let mut sample = Sample::default();
    while let Ok(Some(item)) = reader.read() {
        let Ok(record) = item else { continue };
        sample.offer(&record);

        // `topic load` sends each value as one line of JSON.
        if !matches!(file.format, Format::Lines | Format::CloudEvents) {
            let value = record.value.unwrap_or_default();
            assert!(
                serde_json::from_slice::<&RawValue>(&value).is_ok()
                    && !value.contains(&b'\n')
                    && !value.contains(&b'\r')
            );
        }
    }
    drop(sample.columns(file));
}
