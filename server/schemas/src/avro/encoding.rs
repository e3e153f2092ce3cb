//! Writes JSON in Avro's binary encoding. A map keeps the order of its JSON, so the same text always gives the same bytes.

use super::logical::{big_decimal_bytes, uuid_bytes};
use super::{Avro, Field, Kind, Logical, Record, Type};
use crate::decimal::Decimal;
use crate::framing::write_zigzag;
use crate::limits::VALUE_BYTES_MAX;
use crate::tree::Tree;
use crate::value::{
    Budget, Converted, Located, Style, expected, read_base64, read_float, read_integer, refuse, too_large,
};

const CHOICES_SHOWN_MAX: usize = 20;
pub(super) const DECIMAL_DEFAULT_HINT: &str = r#"a decimal needs its bytes, such as "\u0000" for 0"#;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Given(Style),
    /// A default in the schema. It is like the REST Proxy's form, but has no tags.
    Default,
}

struct Encoder<'a> {
    avro: &'a Avro,
    out: &'a mut Vec<u8>,
    budget: Budget,
}

impl Avro {
    pub(crate) fn encode(&self, value: &Tree, style: Style, out: &mut Vec<u8>) -> Converted {
        Encoder {
            avro: self,
            out,
            budget: Budget::default(),
        }
        .value(self.root, value, Form::Given(style), 0)
    }

    pub(super) fn encode_default(&self, field: &Field) -> Converted<Vec<u8>> {
        let mut out = Vec::new();
        Encoder {
            avro: self,
            out: &mut out,
            budget: Budget::default(),
        }
        .missing(field, 0)?;
        Ok(out)
    }
}

impl Encoder<'_> {
    fn value(&mut self, at: usize, value: &Tree, form: Form, depth: usize) -> Converted {
        self.budget.spend(depth, self.out.len())?;
        let (of, is_plain) = (&self.avro.types[at], form == Form::Given(Style::Plain));
        if form == Form::Default && matches!(of.logical, Some(Logical::Decimal { .. })) {
            // Avro would take the characters of "0.00" as bytes, which mean 8083333.60.
            let is_number = |text: &str| text.bytes().any(|it| it.is_ascii_digit()) && text.parse::<f64>().is_ok();
            if !matches!(value, Tree::Text(text) if !is_number(text)) {
                return Err(refuse(DECIMAL_DEFAULT_HINT));
            }
        }
        match (&of.kind, value) {
            (Kind::Undefined | Kind::Null, Tree::Null) => {}
            (Kind::Boolean, Tree::Bool(value)) => self.out.push(u8::from(*value)),
            (Kind::Int | Kind::Long, _) => write_zigzag(self.out, integer(of, value, is_plain)?),
            (Kind::Float, _) => self
                .out
                .extend(read_float::<f32>(value, form == Form::Default)?.to_le_bytes()),
            (Kind::Double, _) => self
                .out
                .extend(read_float::<f64>(value, form == Form::Default)?.to_le_bytes()),
            (Kind::String, Tree::Text(text)) => self.with_length(text.as_bytes()),
            (Kind::Bytes, _) => self.with_length(&bytes(of, value, is_plain)?),
            (Kind::Fixed(size), _) => match bytes(of, value, is_plain)? {
                bytes if bytes.len() == *size => self.out.extend(bytes),
                bytes => return Err(refuse(format_args!("expected {size} bytes, found {}", bytes.len()))),
            },
            (Kind::Enum(it), Tree::Text(symbol)) => {
                let unknown = || {
                    refuse(format_args!(
                        "expected one of {}",
                        list(it.symbols.iter().map(String::as_str))
                    ))
                };
                write_zigzag(self.out, *it.places.get(symbol).ok_or_else(unknown)? as i64);
            }
            (Kind::Record(record), Tree::Object(members)) => self.record(record, members, form, depth + 1)?,
            (Kind::Array(items), Tree::List(given)) => {
                self.block(given, |it, index, item| {
                    it.value(*items, item, form, depth + 1).at_index(index)
                })?;
            }
            (Kind::Map(values), Tree::Object(members)) => self.block(members, |it, _, (key, value)| {
                it.with_length(key.as_bytes());
                it.value(*values, value, form, depth + 1).in_field(key)
            })?,
            (Kind::Union(branches), _) => self.union(branches, value, form, depth)?,
            (Kind::Undefined | Kind::Null, _) => return Err(expected("null", value)),
            (Kind::Boolean, _) => return Err(expected("true or false", value)),
            (Kind::String | Kind::Enum(_), _) => return Err(expected("a string", value)),
            (Kind::Record(_) | Kind::Map(_), _) => return Err(expected("an object", value)),
            (Kind::Array(_), _) => return Err(expected("an array", value)),
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, members: &[(String, Tree)], form: Form, depth: usize) -> Converted {
        let mut given = vec![None; record.fields.len()];
        for (name, value) in members {
            match record.places.get(name) {
                Some(place) => given[*place] = Some(value),
                None if form == Form::Given(Style::Plain) => {
                    let known = list(record.fields.iter().map(|it| it.name.as_str()));
                    return Err(refuse(format_args!("the schema has no such field; it has {known}"))).in_field(name);
                }
                None => {}
            }
        }
        record.fields.iter().zip(given).try_for_each(|(field, given)| {
            match given {
                Some(value) => self.value(field.type_at, value, form, depth),
                None => self.missing(field, depth),
            }
            .in_field(&field.name)
        })
    }

    fn missing(&mut self, field: &Field, depth: usize) -> Converted {
        let default = field
            .default
            .as_ref()
            .ok_or_else(|| refuse("the field is missing, and has no default"))?;
        self.value(field.type_at, default, Form::Default, depth)
            .map_err(|mut error| {
                const CAUSE: &str = "the field is missing, and its default cannot be used: ";
                if !error.reason.starts_with(CAUSE) {
                    error.reason.insert_str(0, CAUSE);
                }
                error
            })
    }

    fn union(&mut self, branches: &[usize], value: &Tree, form: Form, depth: usize) -> Converted {
        let types = &self.avro.types;
        if form == Form::Default {
            let start = self.out.len();
            for (index, branch) in branches.iter().enumerate() {
                write_zigzag(self.out, index as i64);
                if self.value(*branch, value, form, depth).is_ok() {
                    return Ok(());
                }
                self.out.truncate(start);
                self.budget.spend(depth + 1, start)?;
            }
            return Err(refuse("it fits no branch of the union"));
        }
        let sole = self
            .avro
            .sole_branch(branches)
            .filter(|_| form == Form::Given(Style::Plain));
        let tagged = match value.members() {
            [(tag, inner)] => branches
                .iter()
                .find(|it| types[**it].tag() == tag)
                .map(|it| (*it, inner)),
            _ => None,
        };
        let null = branches.iter().find(|it| *value == Tree::Null && types[**it].is_null());
        // An object is the value itself if the only branch takes one.
        let is_bare = |at: &usize| tagged.is_none() || matches!(types[*at].kind, Kind::Map(_) | Kind::Record(_));
        let chosen = null.copied().or(sole.filter(is_bare)).map(|at| (at, value)).or(tagged);
        let Some((at, value)) = chosen else {
            let tags = list(branches.iter().map(|it| types[*it].tag()));
            return Err(refuse(format_args!(
                r#"a value of this union needs its type, as in {{"TYPE": value}}; the types are {tags}"#
            )));
        };
        write_zigzag(self.out, branches.iter().take_while(|it| **it != at).count() as i64);
        self.value(at, value, form, depth)
    }

    fn block<T>(&mut self, items: &[T], write: impl Fn(&mut Self, usize, &T) -> Converted) -> Converted {
        if !items.is_empty() {
            write_zigzag(self.out, items.len() as i64);
        }
        items
            .iter()
            .enumerate()
            .try_for_each(|(index, item)| write(self, index, item))?;
        self.out.push(0);
        Ok(())
    }

    fn with_length(&mut self, bytes: &[u8]) {
        write_zigzag(self.out, bytes.len() as i64);
        self.out.extend_from_slice(bytes);
    }
}

fn integer(of: &Type, value: &Tree, is_plain: bool) -> Converted<i64> {
    match (of.logical.filter(|_| is_plain), value, &of.kind) {
        (Some(logical), Tree::Text(text), _) if text.parse::<i64>().is_err() => logical.read_time(text),
        (_, _, Kind::Int) => read_integer::<i32>(value, false, "an int").map(i64::from),
        _ => read_integer(value, is_plain, "a long"),
    }
}

fn bytes(of: &Type, value: &Tree, is_plain: bool) -> Converted<Vec<u8>> {
    if !is_plain {
        let text = value
            .text()
            .ok_or_else(|| expected("a string with one character for each byte", value))?;
        let bytes = text.chars().map(u8::try_from).collect::<Result<_, _>>();
        return bytes.map_err(|_| refuse("a character of the string is no byte, because it is above \\u00ff"));
    }
    // Base64 stays valid for a UUID and a big-decimal, because programs for earlier releases send it.
    let (precision, scale) = match of.logical {
        Some(Logical::Decimal { precision, scale }) => (precision, scale),
        Some(Logical::BigDecimal) => {
            return match Decimal::read(value) {
                Ok(decimal) => big_decimal_bytes(&decimal),
                Err(error) => read_base64(value).map_err(|_| error),
            };
        }
        Some(Logical::Uuid) => {
            let bytes = value.text().and_then(uuid_bytes).map(Vec::from);
            return bytes
                .or_else(|| read_base64(value).ok())
                .ok_or_else(|| refuse("expected a UUID such as 123e4567-e89b-12d3-a456-426614174000"));
        }
        _ => return read_base64(value),
    };
    let scaled = Decimal::read(value)?
        .with_scale(scale.into())
        .filter(|it| it.precision() <= precision);
    let whole = precision - scale as usize;
    let misfit = || {
        refuse(format_args!(
            "expected at most {whole} digits before the point and {scale} after it"
        ))
    };
    let bytes = scaled.ok_or_else(misfit)?.to_bytes();
    match of.kind {
        Kind::Fixed(size) if size > VALUE_BYTES_MAX => Err(refuse(too_large())),
        Kind::Fixed(size) => {
            let sign = if bytes[0] >= 0x80 { 0xff } else { 0 };
            Ok([vec![sign; size.saturating_sub(bytes.len())], bytes].concat())
        }
        _ => Ok(bytes),
    }
}

fn list<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let shown = Vec::from_iter(names.by_ref().take(CHOICES_SHOWN_MAX)).join(", ");
    if names.next().is_some() {
        shown + " and more"
    } else {
        shown
    }
}
