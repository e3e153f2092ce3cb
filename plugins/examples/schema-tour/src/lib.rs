//! Runs the command in each row's value: `id 1`, `latest SUBJECT` or `register SUBJECT FORMAT TEXT`.

use millstream_sdk::{Descriptor, Output, Plugin, Row, Transform, schemas, transform};

struct SchemaTour;

impl Plugin for SchemaTour {
    fn describe() -> Descriptor {
        let doc = "Runs the command in each row's value. Each command shows one function of the schema registry.";
        Descriptor::new("schema-tour", "0.1.0", doc)
    }

    fn start() -> Result<Self, String> {
        Ok(SchemaTour)
    }
}

impl Transform for SchemaTour {
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        let command = String::from_utf8_lossy(row.value().unwrap_or_default());
        let found = match Vec::from_iter(command.splitn(4, ' '))[..] {
            ["id", id] => schemas::by_id(id.parse().map_err(|_| "the id is not a number")?),
            ["latest", subject] => schemas::latest(subject),
            ["register", subject, format, text] => schemas::by_id(schemas::register(subject, format, text)?),
            _ => return Err("unknown command".to_owned()),
        };
        let it = found.ok_or("there is no such schema")?;
        let answer = format!("{} {} {} {} {}", it.id, it.subject, it.version, it.format, it.text);
        output.row(row.key(), Some(answer.as_bytes()));
        Ok(())
    }
}

transform!(SchemaTour);
