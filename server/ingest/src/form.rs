//! Turns a posted form, such as `name=Ann&age=7`, into a JSON object of texts.

use std::collections::BTreeMap;

use percent_encoding::percent_decode;

use crate::error::Flaw;
use crate::json::write_string;
use crate::limits::COLUMNS_MAX;

/// People type spaces into the values of `curl -d`. A log line such as `level=info user=7` is no form.
pub(crate) fn is_form(text: &[u8]) -> bool {
    let is_name_byte = |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-.*~[]%+".contains(byte);
    let is_pair = |(name, value): (&[u8], &[u8])| {
        let has_further_pairs = value.contains(&b' ') && value.contains(&b'=');
        !name.is_empty() && name.iter().all(is_name_byte) && !has_further_pairs
    };
    let first_has_value = text.iter().find(|byte| matches!(byte, b'=' | b'&')) == Some(&b'=');

    first_has_value && !text.iter().any(u8::is_ascii_control) && pairs(text).all(is_pair)
}

/// A repeated name, as from checkboxes, gives an array.
pub(crate) fn write_object(text: &[u8], out: &mut Vec<u8>) -> Result<(), Flaw> {
    let mut names = Vec::new();
    let mut values = BTreeMap::<String, Vec<String>>::new();
    for (count, (name, value)) in pairs(text).enumerate() {
        if count == COLUMNS_MAX {
            return Err(Flaw::TooManyCells);
        }
        let name = decoded(name)?;
        if !values.contains_key(&name) {
            names.push(name.clone());
        }
        values.entry(name).or_default().push(decoded(value)?);
    }

    out.push(b'{');
    for (index, name) in names.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_string(name, out);
        out.push(b':');
        match values[name].as_slice() {
            [only] => write_string(only, out),
            several => serde_json::to_writer(&mut *out, several).expect("a vector takes any bytes"),
        }
    }
    out.push(b'}');
    Ok(())
}

fn pairs(text: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let pairs = text.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| match memchr::memchr(b'=', pair) {
        Some(at) => (&pair[..at], &pair[at + 1..]),
        None => (pair, &[][..]),
    })
}

fn decoded(text: &[u8]) -> Result<String, Flaw> {
    let spaced: Vec<u8> = text
        .iter()
        .map(|byte| if *byte == b'+' { b' ' } else { *byte })
        .collect();
    String::from_utf8(percent_decode(&spaced).collect()).map_err(|_| Flaw::DamagedText)
}
