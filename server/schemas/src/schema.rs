//! A parsed schema of any format.

use serde::{Deserialize, Serialize};

use crate::avro::Avro;
use crate::comparison::{Comparison, Directions, Findings};
use crate::framing::Framed;
use crate::json_schema::JsonSchema;
use crate::limits::VALUE_BYTES_MAX;
use crate::outline::Outline;
use crate::protobuf::Protobuf;
use crate::tree::Tree;
use crate::value::{Converted, Style, ValueError, refuse, too_large};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// A schema that another one references.
#[derive(Clone, Copy, Debug)]
pub struct Import<'a> {
    pub name: &'a str,
    pub text: &'a str,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSchema(pub(crate) String);

pub struct Schema(pub(crate) Parsed);

pub(crate) enum Parsed {
    Avro(Avro),
    Protobuf(Box<Protobuf>),
    Json(Box<JsonSchema>),
}

impl Format {
    /// As the registry's API has it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Format::Avro => "AVRO",
            Format::Protobuf => "PROTOBUF",
            Format::Json => "JSON",
        }
    }
}

impl Schema {
    /// `imports` has the referenced schemas and those that they reference, the innermost first. A Protobuf `text` can also be a
    /// descriptor in base64.
    ///
    /// # Errors
    /// If the text is no schema of this format, or exceeds a limit.
    pub fn parse(format: Format, text: &str, imports: &[Import<'_>]) -> Result<Self, InvalidSchema> {
        let text = text.trim_start_matches('\u{feff}');
        let parsed = match format {
            Format::Avro => Avro::parse(text, imports).map(Parsed::Avro),
            Format::Protobuf => Protobuf::parse(text, imports).map(|it| Parsed::Protobuf(it.into())),
            Format::Json => JsonSchema::parse(text, imports).map(|it| Parsed::Json(it.into())),
        };
        parsed.map(Schema).map_err(InvalidSchema)
    }

    /// A stored schema that fails this can still be compared and served.
    ///
    /// # Errors
    /// If values cannot be checked against it, or Avro's libraries would refuse it.
    pub fn check_usable(&self) -> Result<(), InvalidSchema> {
        match &self.0 {
            Parsed::Json(it) => it.check_usable().map_err(InvalidSchema),
            Parsed::Avro(avro) => avro.check_names_and_defaults().map_err(InvalidSchema),
            Parsed::Protobuf(_) => Ok(()),
        }
    }

    #[must_use]
    pub fn format(&self) -> Format {
        match self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::Json,
        }
    }

    /// The text that Confluent's registry would store.
    #[must_use]
    pub fn text(&self, normalizes: bool) -> String {
        match &self.0 {
            Parsed::Avro(it) => it.text(normalizes),
            Parsed::Protobuf(it) => it.text(normalizes),
            Parsed::Json(it) => it.text(normalizes),
        }
    }

    /// Avro with its references written out. Other formats keep them.
    #[must_use]
    pub fn resolved_text(&self) -> Option<String> {
        match &self.0 {
            Parsed::Avro(it) => it.resolved_text(false),
            _ => None,
        }
    }

    /// Protobuf's file descriptor, in base64.
    #[must_use]
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(it) => Some(it.serialized()),
            _ => None,
        }
    }

    /// Two schemas with the same identity are one version of a subject.
    pub(crate) fn identity(&self, normalizes: bool) -> String {
        match &self.0 {
            Parsed::Avro(it) => it.resolved_text(true).unwrap_or_else(|| it.text(true)),
            _ => self.text(normalizes),
        }
    }

    /// Compares this new schema with an `old` one, which messages call `old_name`. `is_lenient` applies to JSON Schema.
    #[must_use]
    pub fn compare(&self, old: &Schema, old_name: &str, directions: Directions, is_lenient: bool) -> Findings {
        let mut all = Findings::default();
        // A change can do harm in a direction that is not checked.
        for (is_backward, is_checked) in [(true, directions.backward), (false, directions.forward)] {
            let (reader, writer) = if is_backward { (self, old) } else { (old, self) };
            let mut found = Comparison::run(old_name, is_backward, |it| match (&reader.0, &writer.0) {
                (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.reads(writer, it),
                (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.reads(writer, it),
                (Parsed::Json(reader), Parsed::Json(writer)) => reader.reads(writer, is_lenient, it),
                _ => {
                    let reason = format!(
                        "the new schema is {}, but {old_name} is {}",
                        self.format().name(),
                        old.format().name()
                    );
                    it.refuse(reason, "use another subject", "use another subject")
                }
            });
            found.incompatible.retain(|_| is_checked);
            all.extend(found);
        }
        all
    }

    /// Appends the value as JSON. With `only`, other fields of its top level may be left out.
    ///
    /// # Errors
    /// If the bytes do not fit the schema. A part of the JSON may have been appended.
    pub fn decode(
        &self,
        data: &Framed<'_>,
        style: Style,
        only: Option<&[String]>,
        out: &mut Vec<u8>,
    ) -> Result<(), ValueError> {
        let start = out.len();
        let decoded = match &self.0 {
            Parsed::Avro(it) => it.decode(data.rest, style, only, out),
            Parsed::Protobuf(it) => it.decode(data, style, out),
            Parsed::Json(_) => JsonSchema::decode(data.rest, out),
        };
        decoded.and_then(|()| within_limit(out.len() - start)).map_err(|it| *it)
    }

    /// Builds no values.
    ///
    /// # Errors
    /// If the bytes do not decode completely, or do not satisfy the JSON Schema.
    pub fn check(&self, data: &Framed<'_>) -> Result<(), ValueError> {
        let checked = match &self.0 {
            Parsed::Avro(it) => it.check(data.rest),
            Parsed::Protobuf(it) => it.check(data),
            Parsed::Json(it) => it.check(data.rest),
        };
        checked.and_then(|()| within_limit(data.rest.len())).map_err(|it| *it)
    }

    /// Returns the value with the prefix that names `id`. Protobuf uses the file's first message, unless `message` names another.
    ///
    /// # Errors
    /// If the JSON does not fit the schema.
    pub fn encode(&self, id: i32, json: &str, message: Option<&str>, style: Style) -> Result<Vec<u8>, ValueError> {
        let mut out = [&[0], &id.to_be_bytes()[..]].concat();
        let tree =
            || Tree::parse(json).map_err(|error| refuse(format_args!("the value cannot be read as JSON: {error}")));
        let encoded = within_limit(json.len()).and_then(|()| match &self.0 {
            Parsed::Protobuf(it) => it.encode(&tree()?, message, style, &mut out),
            _ if message.is_some() => Err(refuse("only a Protobuf schema has messages to choose from")),
            Parsed::Avro(it) => it.encode(&tree()?, style, &mut out),
            Parsed::Json(it) => it.check(json.as_bytes()).map(|()| out.extend(json.bytes())),
        });
        encoded.and_then(|()| within_limit(out.len())).map_err(|it| *it)?;
        Ok(out)
    }

    /// Like [`Schema::encode`], for a value that `writer` has encoded. Within Avro or Protobuf, the format's own rules decide what this
    /// schema reads of it.
    ///
    /// # Errors
    /// If the value does not fit either schema.
    pub fn convert(&self, id: i32, writer: &Schema, data: &Framed<'_>) -> Result<Vec<u8>, ValueError> {
        let mut json = Vec::new();
        match (&self.0, &writer.0) {
            (Parsed::Protobuf(own), Parsed::Protobuf(other)) => {
                own.decode_as_reader(other, data, &mut json).map_err(|it| *it)?
            }
            _ => writer.decode(data, Style::Plain, None, &mut json)?,
        }
        let json = String::from_utf8_lossy(&json);
        let (Parsed::Avro(own), Parsed::Avro(other)) = (&self.0, &writer.0) else {
            return self.encode(id, &json, None, Style::Plain);
        };
        let resolved = Tree::parse(&json).map_err(refuse).and_then(|it| own.resolve(other, it));
        self.encode(id, &resolved.map_err(|it| *it)?.to_string(), None, Style::Plain)
    }

    /// Like [`Schema::decode`] in the plain form. The decimals and times that only Kafka Connect's attributes of an Avro schema name
    /// become numbers and text too.
    ///
    /// # Errors
    /// If the bytes do not fit the schema.
    pub fn decode_connect(&self, data: &Framed<'_>, out: &mut Vec<u8>) -> Result<(), ValueError> {
        let Parsed::Avro(avro) = &self.0 else {
            return self.decode(data, Style::Plain, None, out);
        };

        let mut value = self.decode_tree(data)?;
        avro.convert_connect_types(&mut value).map_err(|error| *error)?;
        out.extend(value.to_string().bytes());
        Ok(())
    }

    /// The plain form. Protobuf has no null, so this gives one for each field of the top level that is not set.
    ///
    /// # Errors
    /// If the bytes do not fit the schema.
    pub fn decode_with_nulls(&self, data: &Framed<'_>, out: &mut Vec<u8>) -> Result<(), ValueError> {
        match &self.0 {
            Parsed::Protobuf(protobuf) => protobuf.decode_with_nulls(data, out).map_err(|error| *error),
            _ => self.decode(data, Style::Plain, None, out),
        }
    }

    pub(crate) fn decode_tree(&self, data: &Framed<'_>) -> Result<Tree, ValueError> {
        let mut json = Vec::new();
        self.decode(data, Style::Plain, None, &mut json)?;
        Tree::parse(&String::from_utf8_lossy(&json)).map_err(|error| *refuse(error))
    }

    /// The full name of the value's Protobuf message.
    #[must_use]
    pub fn message_of(&self, data: &Framed<'_>) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(it) => Some(it.message_of(data).ok()?.0.full_name().to_owned()),
            _ => None,
        }
    }

    /// The name that the strategies by record name put into a subject: of the Avro record, the Protobuf message, or the `title`.
    #[must_use]
    pub fn record_name(&self, data: Option<&Framed<'_>>) -> Option<String> {
        match (&self.0, data) {
            (Parsed::Avro(it), _) => it.record_name(),
            (Parsed::Protobuf(_), Some(data)) => self.message_of(data),
            (Parsed::Protobuf(_), None) => self.messages().into_iter().next(),
            (Parsed::Json(it), _) => it.title(),
        }
    }

    /// The full names of Protobuf's messages, in the order of the file.
    #[must_use]
    pub fn messages(&self) -> Vec<String> {
        match &self.0 {
            Parsed::Protobuf(it) => it.message_names(),
            _ => Vec::new(),
        }
    }

    /// # Errors
    /// If a Protobuf schema has no such message.
    pub fn outline(&self, message: Option<&str>) -> Result<Outline, ValueError> {
        match &self.0 {
            Parsed::Avro(it) => Ok(it.outline()),
            Parsed::Protobuf(it) => it.outline(message).map_err(|it| *it),
            Parsed::Json(it) => Ok(it.outline()),
        }
    }
}

fn within_limit(bytes: usize) -> Converted {
    if bytes > VALUE_BYTES_MAX {
        Err(refuse(too_large()))
    } else {
        Ok(())
    }
}
