//! Stores a reading such as `{"sensor": 7, "degrees": 21.5}` in 10 bytes: a big-endian `u16` and `f64`.

use millstream_sdk::{Datum, Descriptor, Part, Plugin, Serde};
use serde_json::{Value, json};

const NO_READING: &str = "expected a sensor from 0 to 65535 and degrees";

struct PackedReading;

impl Plugin for PackedReading {
    fn describe() -> Descriptor {
        Descriptor::new("packed-reading", "0.1.0", "Stores a sensor's reading in 10 bytes.")
    }

    fn start() -> Result<Self, String> {
        Ok(PackedReading)
    }
}

impl Serde for PackedReading {
    fn encode(&mut self, _topic: &str, _part: Part, item: &Datum) -> Result<Vec<u8>, String> {
        let Datum::Json(text) = item else {
            return Err(NO_READING.into());
        };
        let reading: Value = serde_json::from_str(text).map_err(|_| NO_READING)?;

        let sensor = reading["sensor"].as_u64().ok_or(NO_READING)?;
        let sensor = u16::try_from(sensor).map_err(|_| NO_READING)?;
        let degrees = reading["degrees"].as_f64().ok_or(NO_READING)?;

        Ok([&sensor.to_be_bytes()[..], &degrees.to_be_bytes()[..]].concat())
    }

    fn decode(&mut self, _topic: &str, _part: Part, item: &[u8]) -> Result<Datum, String> {
        let [high, low, degrees @ ..] = <[u8; 10]>::try_from(item).map_err(|_| "expected 10 bytes")?;
        let sensor = u16::from_be_bytes([high, low]);
        let degrees = f64::from_be_bytes(degrees);

        // JSON has neither infinity nor NaN.
        if !degrees.is_finite() {
            return Err(NO_READING.into());
        }
        Ok(Datum::Json(json!({"sensor": sensor, "degrees": degrees}).to_string()))
    }
}

millstream_sdk::serde!(PackedReading);
