//! Walks Avro's binary encoding, and writes JSON as it goes. It builds no values, and allocates nothing by a length that it reads.

use super::logical::{read_big_decimal, show_uuid};
use super::{Avro, Kind, Logical, Record, Type};
use crate::decimal::Decimal;
use crate::framing::read_zigzag;
use crate::value::{Budget, Converted, Located, Style, refuse, write_base64, write_float, write_json};

struct Decoder<'a> {
    avro: &'a Avro,
    rest: &'a [u8],
    style: Style,
    /// `None` while it only checks.
    out: Option<&'a mut Vec<u8>>,
    start: usize,
    budget: Budget,
}

impl Avro {
    pub(crate) fn decode(&self, bytes: &[u8], style: Style, only: Option<&[String]>, out: &mut Vec<u8>) -> Converted {
        self.decode_type(self.root, bytes, style, only, Some(out))
    }

    pub(crate) fn check(&self, bytes: &[u8]) -> Converted {
        self.decode_type(self.root, bytes, Style::Plain, None, None)
    }

    pub(super) fn decode_type(
        &self,
        at: usize,
        rest: &[u8],
        style: Style,
        only: Option<&[String]>,
        out: Option<&mut Vec<u8>>,
    ) -> Converted {
        let (start, budget) = (out.as_ref().map_or(0, |it| it.len()), Budget::default());
        let mut decoder = Decoder {
            avro: self,
            rest,
            style,
            out,
            start,
            budget,
        };
        match &self.types[at].kind {
            Kind::Record(record) => decoder.record(record, only, 0)?,
            _ => decoder.value(at, 0)?,
        }
        match decoder.rest.len() {
            0 => Ok(()),
            left => Err(refuse(format_args!("{left} bytes are left after the value"))),
        }
    }
}

impl<'a> Decoder<'a> {
    #[inline]
    fn value(&mut self, at: usize, depth: usize) -> Converted {
        match self.out.as_ref().map(|it| it.len() - self.start) {
            Some(bytes) => {
                self.budget.spend(depth, bytes)?;
                self.any_value(&self.avro.types[at], depth)
            }
            None => self.pass_over(at, depth),
        }
    }

    /// Checks a value without writing it. Filters and validation do so for most fields, so the common ones cost no call.
    #[inline(always)]
    fn pass_over(&mut self, at: usize, depth: usize) -> Converted {
        self.budget.spend(depth, 0)?;
        let of = &self.avro.types[at];
        match skipped(&of.kind, self.rest) {
            Some(rest) => self.rest = rest,
            None => self.pass_over_any(of, depth)?,
        }
        Ok(())
    }

    #[inline(never)]
    fn pass_over_any(&mut self, of: &'a Type, depth: usize) -> Converted {
        let aside = self.out.take();
        match of.kind {
            Kind::Array(items) => self.items(|it, index| it.pass_over(items, depth + 1).at_index(index))?,
            _ => self.any_value(of, depth)?,
        }
        self.out = aside;
        Ok(())
    }

    fn any_value(&mut self, of: &'a Type, depth: usize) -> Converted {
        match &of.kind {
            Kind::Undefined | Kind::Null => self.put(b"null"),
            Kind::Boolean => match self.take(1)? {
                [0] => self.put(b"false"),
                [1] => self.put(b"true"),
                _ => return Err(refuse("a boolean is neither 0 nor 1")),
            },
            Kind::Int | Kind::Long => self.integer(of)?,
            Kind::Float => self
                .chunk()
                .map(|it| self.write(|out| write_float(out, f32::from_le_bytes(it))))?,
            Kind::Double => self
                .chunk()
                .map(|it| self.write(|out| write_float(out, f64::from_le_bytes(it))))?,
            Kind::String => _ = self.string()?,
            Kind::Bytes => self.length().and_then(|length| self.bytes(of, length))?,
            Kind::Fixed(length) => self.bytes(of, *length)?,
            Kind::Enum(it) => {
                let symbol = self.choose(&it.symbols, "symbol")?;
                self.write(|out| write_json(out, symbol));
            }
            Kind::Record(record) => self.record(record, None, depth)?,
            Kind::Array(items) => self.blocks(*b"[]", |it, index| it.value(*items, depth + 1).at_index(index))?,
            Kind::Map(values) => self.blocks(*b"{}", |it, _| {
                let key = it.string()?;
                it.put(b":");
                it.value(*values, depth + 1).in_field(key)
            })?,
            Kind::Union(branches) => self.union(branches, depth)?,
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, only: Option<&[String]>, depth: usize) -> Converted {
        self.put(b"{");
        let mut is_first = true;
        for field in &record.fields {
            match &mut self.out {
                Some(out) if only.is_none_or(|it| it.contains(&field.name)) => {
                    if !std::mem::take(&mut is_first) {
                        out.push(b',');
                    }
                    out.extend_from_slice(&field.label);
                    self.value(field.type_at, depth + 1)
                }
                _ => self.pass_over(field.type_at, depth + 1),
            }
            .in_field(&field.name)?;
        }
        self.put(b"}");
        Ok(())
    }

    fn union(&mut self, branches: &[usize], depth: usize) -> Converted {
        let at = *self.choose(branches, "branch")?;
        let branch = &self.avro.types[at];
        if branch.is_null() || (self.style == Style::Plain && self.avro.sole_branch(branches).is_some()) {
            return self.value(at, depth);
        }
        self.put(b"{");
        self.write(|out| write_json(out, branch.tag()));
        self.put(b":");
        self.value(at, depth + 1)?;
        self.put(b"}");
        Ok(())
    }

    fn blocks(&mut self, [open, close]: [u8; 2], item: impl Fn(&mut Self, usize) -> Converted) -> Converted {
        self.put(&[open]);
        self.items(|it, index| {
            it.put(if index > 0 { b"," } else { b"" });
            item(it, index)
        })?;
        self.put(&[close]);
        Ok(())
    }

    #[inline(always)]
    fn items(&mut self, item: impl Fn(&mut Self, usize) -> Converted) -> Converted {
        let mut index = 0;
        while let Some(count) = Some(self.long()?).filter(|it| *it != 0) {
            if count < 0 {
                let _size_bytes = self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                item(self, index)?;
                index += 1;
            }
        }
        Ok(())
    }

    fn integer(&mut self, of: &Type) -> Converted {
        let value = self.long()?;
        if matches!(of.kind, Kind::Int) && i32::try_from(value).is_err() {
            return Err(refuse("the number is too large for an int"));
        }
        let logical = of.logical.filter(|_| self.style == Style::Plain);
        self.write(|out| match logical.and_then(|it| it.show_time(value)) {
            Some(text) => write_json(out, &text),
            None => write_json(out, &value),
        });
        Ok(())
    }

    fn bytes(&mut self, of: &Type, length: usize) -> Converted {
        let bytes = self.take(length)?;
        let Some(out) = &mut self.out else { return Ok(()) };
        match (self.style, of.logical) {
            (Style::RestProxy, _) => write_json(out, &String::from_iter(bytes.iter().map(|it| char::from(*it)))),
            (_, Some(Logical::Decimal { scale, .. })) => {
                out.extend(Decimal::from_bytes(bytes, scale)?.to_string().bytes())
            }
            (_, Some(Logical::BigDecimal)) => match read_big_decimal(bytes) {
                Some(decimal) => out.extend(decimal.to_string().bytes()),
                None => write_base64(out, bytes),
            },
            (_, Some(Logical::Uuid)) => write_json(out, &show_uuid(bytes)),
            _ => write_base64(out, bytes),
        }
        Ok(())
    }

    fn string(&mut self) -> Converted<&'a str> {
        let length = self.length()?;
        let text = std::str::from_utf8(self.take(length)?).map_err(|_| refuse("a string is not UTF-8"))?;
        self.write(|out| write_json(out, text));
        Ok(text)
    }

    fn choose<'b, T>(&mut self, choices: &'b [T], what: &str) -> Converted<&'b T> {
        let index = self.long()?;
        let chosen = usize::try_from(index).ok().and_then(|it| choices.get(it));
        chosen.ok_or_else(|| refuse(format_args!("the schema has no {what} with the index {index}")))
    }

    #[inline(always)]
    fn long(&mut self) -> Converted<i64> {
        read_zigzag(&mut self.rest).ok_or_else(|| refuse("the bytes end inside a number, or it is too long"))
    }

    fn length(&mut self) -> Converted<usize> {
        usize::try_from(self.long()?).map_err(|_| refuse("a length is negative"))
    }

    #[inline]
    fn take(&mut self, length: usize) -> Converted<&'a [u8]> {
        self.rest
            .split_off(..length)
            .ok_or_else(|| refuse("the bytes end too early"))
    }

    fn chunk<const N: usize>(&mut self) -> Converted<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("it has this length"))
    }

    #[inline]
    fn put(&mut self, json: &[u8]) {
        self.write(|out| out.extend_from_slice(json));
    }

    #[inline]
    fn write(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        if let Some(out) = &mut self.out {
            write(out);
        }
    }
}

/// What follows a short value that is surely valid. `None` leaves the value to the general path.
#[inline(always)]
fn skipped<'a>(kind: &Kind, bytes: &'a [u8]) -> Option<&'a [u8]> {
    let after_number = |bytes_max| bytes.get(bytes.iter().take(bytes_max).position(|it| *it < 0x80)? + 1..);
    match (kind, bytes) {
        (Kind::Int | Kind::Long, [..0x80, rest @ ..] | [_, ..0x80, rest @ ..] | [_, _, ..0x80, rest @ ..]) => {
            Some(rest)
        }
        (Kind::Int, _) => after_number(4),
        (Kind::Long, _) => after_number(9),
        (Kind::Boolean, [0 | 1, rest @ ..]) => Some(rest),
        (Kind::Double, _) => bytes.get(8..),
        (Kind::String, _) => {
            let mut rest = bytes;
            let length = usize::try_from(read_zigzag(&mut rest)?).ok()?;
            rest.split_at_checked(length)
                .filter(|it| it.0.is_ascii())
                .map(|it| it.1)
        }
        _ => None,
    }
}
