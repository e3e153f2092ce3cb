//! Counts views per page. The key and the event time come from the JSON fields `page` and `time`.

use millstream_sdk::{
    Assigned, Descriptor, Firing, Key, Keying, Output, Plugin, Row, WindowAggregator, keyed_aggregator,
};
use serde_json::{Value, json};

struct PageViews;

impl Plugin for PageViews {
    fn describe() -> Descriptor {
        let doc = "Counts views per page. The key and the event time come from the JSON fields page and time.";
        Descriptor::new("page-views", "0.1.0", doc)
    }

    fn start() -> Result<Self, String> {
        Ok(PageViews)
    }
}

impl Keying for PageViews {
    fn assign(&mut self, row: &Row<'_>) -> Result<Assigned, String> {
        let view: Value = serde_json::from_slice(row.value().unwrap_or_default()).unwrap_or_default();
        let (Some(page), Some(time)) = (view["page"].as_str(), view["time"].as_i64()) else {
            return Err("the value needs a page and a time".into());
        };
        Ok(Assigned {
            key: Key::Is(page.into()),
            timestamp: Some(time),
        })
    }
}

impl WindowAggregator for PageViews {
    type Input = ();
    type Accumulator = u64;

    fn read(&self, _row: &Row<'_>) -> Result<(), String> {
        Ok(())
    }

    fn begin(&self) -> u64 {
        0
    }

    fn fold(&self, views: &mut u64, (): &()) {
        *views += 1;
    }

    fn merge(&self, left: u64, right: u64) -> u64 {
        left + right
    }

    fn encode(&self, views: &u64) -> Vec<u8> {
        views.to_le_bytes().to_vec()
    }

    fn decode(&self, bytes: &[u8]) -> u64 {
        u64::from_le_bytes(bytes.try_into().expect("encode wrote 8 bytes"))
    }

    fn fire(&self, firing: &Firing<'_>, views: &u64, output: &mut Output) {
        let result = json!({"from": firing.window.start, "to": firing.window.end, "views": views});
        output.row(Some(firing.key), Some(result.to_string().as_bytes()));
    }
}

keyed_aggregator!(PageViews);
