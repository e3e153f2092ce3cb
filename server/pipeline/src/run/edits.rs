//! What the steps that edit nested fields or headers make of one record. All expressions see the record as it was before the step.

use std::borrow::Cow;

use deployment::stage::FieldPath;
use expression::{Budget, Error, Header, Record};

use super::template::Template;

pub(super) struct HeaderEdit<'a> {
    name: &'a [u8],
    value: Option<Cow<'a, [u8]>>,
}

pub(super) fn set_paths(
    fields: &[(FieldPath, Template)],
    record: &Record<'_>,
    budget: &Budget,
) -> Result<Vec<u8>, Error> {
    let mut edits = Vec::with_capacity(fields.len());
    for (path, template) in fields {
        edits.push((path.as_slice(), Some(template.evaluate(record, budget)?)));
    }
    record.value.edited_at(&edits, budget)
}

pub(super) fn remove_paths(paths: &[FieldPath], record: &Record<'_>, budget: &Budget) -> Result<Vec<u8>, Error> {
    let edits: Vec<_> = paths.iter().map(|path| (path.as_slice(), None)).collect();
    record.value.edited_at(&edits, budget)
}

/// A value is written as a key would be.
pub(super) fn header_edits<'a>(
    headers: &'a [(String, Template)],
    record: &Record<'a>,
    budget: &Budget,
) -> Result<Vec<HeaderEdit<'a>>, Error> {
    budget.charge(headers.len().saturating_mul(record.headers.len()))?;
    let is_tombstone = record.value.bytes().is_none();

    let mut edits = Vec::with_capacity(headers.len());
    for (name, template) in headers {
        let value = match template.evaluate(record, budget) {
            Ok(computed) => computed.into_key(budget)?,
            // A deletion must reach the output, although it has no field to take a header from.
            Err(_) if is_tombstone && template.reads_value() => continue,
            Err(error) => return Err(error),
        };
        let name = name.as_bytes();
        edits.push(HeaderEdit { name, value });
    }
    Ok(edits)
}

/// The other headers keep their order, and the new ones come last.
pub(super) fn edited_headers<'a>(headers: &[Header<'a>], edits: &'a [HeaderEdit<'_>]) -> Vec<Header<'a>> {
    let is_kept = |(name, _): &Header<'_>| edits.iter().all(|edit| edit.name != *name);
    let added = edits.iter().filter(|edit| edit.value.is_some());

    let kept = headers.iter().copied().filter(is_kept);
    kept.chain(added.map(|edit| (edit.name, edit.value.as_deref())))
        .collect()
}
