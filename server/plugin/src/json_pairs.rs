//! The join without a module. A result has the key of its rows and the value `[left, right]`.

use serde::de::IgnoredAny;

use crate::batch::{Batch, Row};
use crate::columns::NULL;
use crate::error::{CallError, Rejection};
use crate::joiner::Joiner;
use crate::output::{Output, OutputRow};

/// A JSON value is copied as it is, other text becomes a JSON string, and a missing side is `null`.
#[derive(Clone, Copy, Debug, Default)]
pub struct JsonPairs;

impl Joiner for JsonPairs {
    fn join(
        &mut self,
        left: &Batch,
        right: &Batch,
        matches: &[[u32; 2]],
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut rejections = Vec::new();
        for (index, pair) in (0u32..).zip(matches) {
            let sides = [(left, pair[0]), (right, pair[1])];
            let rows = sides.map(|(side, row)| (row != NULL).then(|| side.row(row as usize)));
            match value(&rows) {
                Ok(value) => output.send(OutputRow {
                    origin: Some(index),
                    key: rows.iter().flatten().find_map(Row::shared_key),
                    value: Some(value.into()),
                    ..OutputRow::default()
                })?,
                Err(reason) => rejections.push(Rejection { row: index, reason }),
            }
        }
        Ok(rejections)
    }
}

fn value(rows: &[Option<Row<'_>>; 2]) -> Result<String, String> {
    let values = rows.map(|row| row.and_then(|row| row.value()).unwrap_or(b"null"));
    let mut pair = String::with_capacity("[,]".len() + values[0].len() + values[1].len());
    pair.push('[');
    for (value, (side, end)) in values.into_iter().zip([("left", ','), ("right", ']')]) {
        let text = std::str::from_utf8(value)
            .map_err(|_| format!("the {side} value is not UTF-8; join binary values with a joiner module"))?;
        match serde_json::from_str::<IgnoredAny>(text) {
            Ok(_) => pair.push_str(text),
            Err(_) => pair.push_str(&serde_json::Value::from(text).to_string()),
        }
        pair.push(end);
    }
    Ok(pair)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, OutputBounds};
    use model::{Offset, PartitionIndex, Timestamp};

    #[test]
    fn json_is_copied_text_is_quoted_and_binary_is_rejected() {
        let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
        for (offset, value) in (0..).zip([&br#"{"a": 1.0}"#[..], br#"1],"x"#, b"caf\xe9"]) {
            let (offset, time) = (Offset::new(offset), Timestamp::from_millis(0));
            builder
                .push(offset, time, Some(b"k"), Some(value), std::iter::empty())
                .unwrap();
        }
        let (rows, mut output) = (builder.finish(), Output::new(OutputBounds { outputs: 1, origins: 3 }));
        let rejections = JsonPairs
            .join(&rows, &rows, &[[0, 1], [0, 2], [NULL, 0]], &mut output)
            .unwrap();
        let values: Vec<_> = output.into_rows().into_iter().map(|row| row.value.unwrap()).collect();
        assert_eq!(values, [r#"[{"a": 1.0},"1],\"x"]"#, r#"[null,{"a": 1.0}]"#]);
        assert_eq!((rejections.len(), rejections[0].row), (1, 1));
    }
}
