//! Counts the rows of a window and sums a JSON field.

use millstream_sdk::{Descriptor, Firing, Output, Plugin, Row, WindowAggregator, host, window_aggregator};
use serde_json::{Value, json};

struct SumField {
    field: String,
}

impl Plugin for SumField {
    fn describe() -> Descriptor {
        let doc = "Counts the rows of a window and sums a JSON field.";
        Descriptor::new("sum-field", "0.1.0", doc).optional("field", "The field to sum.", Some("amount"))
    }

    fn start() -> Result<Self, String> {
        let field = host::config("field").unwrap_or_else(|| "amount".into());
        Ok(SumField { field })
    }
}

impl WindowAggregator for SumField {
    type Input = f64;
    /// The count and the sum.
    type Accumulator = (u64, f64);

    fn read(&self, row: &Row<'_>) -> Result<f64, String> {
        let value: Value = serde_json::from_slice(row.value().unwrap_or_default())
            .map_err(|error| format!("the value is not JSON: {error}"))?;
        let amount = value[&self.field].as_f64();
        amount.ok_or_else(|| format!("the field {} is not a number", self.field))
    }

    fn begin(&self) -> Self::Accumulator {
        (0, 0.0)
    }

    fn fold(&self, (count, sum): &mut Self::Accumulator, amount: &f64) {
        *count += 1;
        *sum += amount;
    }

    fn merge(&self, left: Self::Accumulator, right: Self::Accumulator) -> Self::Accumulator {
        (left.0 + right.0, left.1 + right.1)
    }

    fn encode(&self, total: &Self::Accumulator) -> Vec<u8> {
        serde_json::to_vec(total).expect("the accumulator can be JSON")
    }

    fn decode(&self, bytes: &[u8]) -> Self::Accumulator {
        serde_json::from_slice(bytes).expect("encode wrote these bytes")
    }

    fn fire(&self, firing: &Firing<'_>, (count, sum): &Self::Accumulator, output: &mut Output) {
        let result = json!({"count": count, "sum": sum}).to_string();
        output.row(Some(firing.key), Some(result.as_bytes()));
    }
}

window_aggregator!(SumField);
