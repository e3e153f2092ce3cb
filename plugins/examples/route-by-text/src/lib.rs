//! Keeps the rows whose value contains a text. The other rows are dropped or go to a second output.

use millstream_sdk::{Descriptor, Output, Plugin, Row, Transform, host, transform};

struct RouteByText {
    text: String,
    route_others: bool,
}

impl Plugin for RouteByText {
    fn describe() -> Descriptor {
        Descriptor::new("route-by-text", "0.1.0", "Keeps the rows whose value contains a text.")
            .required("text", "The text to look for.")
            .optional("others", "drop, or route to send other rows to output 1.", Some("drop"))
    }

    fn start() -> Result<Self, String> {
        let text = host::config("text").ok_or("the setting text is missing")?;
        let route_others = match host::config("others").as_deref() {
            None | Some("drop") => false,
            Some("route") => true,
            Some(_) => return Err("others must be drop or route".into()),
        };
        Ok(RouteByText { text, route_others })
    }
}

impl Transform for RouteByText {
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        let value = row.value().ok_or("the value is null")?;
        if contains(value, self.text.as_bytes()) {
            output.forward(row);
        } else if self.route_others {
            output.forward_to(1, row);
        }
        Ok(())
    }
}

/// Comparing the first byte on its own avoids a function call at most positions.
fn contains(value: &[u8], text: &[u8]) -> bool {
    text.first()
        .is_none_or(|first| value.windows(text.len()).any(|part| part[0] == *first && part == text))
}

transform!(RouteByText);
