//! The column or path that `key` or `time` names.
//!
//! `value.user.id` can mean four things. They are tried in this order: the field "value.user.id", the field "user.id", the field "id"
//! in "user", and the same in a field called "value".

use std::borrow::Cow;

use expression::{Budget, Computed, Payload};

use crate::error::{Flaw, quoted};
use crate::json::for_each_field;
use crate::limits::DEPTH_MAX;

#[derive(Clone, Debug)]
pub(crate) struct Field {
    parameter: &'static str,
    /// The best comes first. None is empty.
    paths: Vec<Vec<String>>,
}

/// Looks for a field among the top-level fields of one value.
pub(crate) struct Search<'f, 'a> {
    field: Option<&'f Field>,
    /// The paths that are at least as good as that of `found`.
    paths: &'f [Vec<String>],
    found: Option<&'a str>,
}

impl Field {
    pub(crate) fn new(parameter: &'static str, name: &str) -> Self {
        let short = name.strip_prefix("value.").unwrap_or(name);
        let split = |path: &str| path.splitn(DEPTH_MAX, '.').map(str::to_owned).collect();

        let mut paths = vec![vec![name.to_owned()], vec![short.to_owned()], split(short), split(name)];
        paths.dedup();
        Field { parameter, paths }
    }

    /// The two fields of a name such as `date,time`.
    pub(crate) fn halves(&self) -> Option<[Field; 2]> {
        let (first, second) = self.name().split_once(',')?;
        Some([first, second].map(|name| Field::new(self.parameter, name.trim())))
    }

    /// Its JSON in this value.
    pub(crate) fn find<'a>(&self, value: &'a str) -> Result<&'a str, Flaw> {
        let mut search = Search::new(Some(self));
        for_each_field(value, |name, json| search.offer(name, json))?;
        Ok(search.finish()?.unwrap_or_default())
    }

    pub(crate) fn parameter(&self) -> &'static str {
        self.parameter
    }

    pub(crate) fn name(&self) -> &str {
        &self.paths[0][0]
    }

    /// The columns of a table that it can mean, the best first.
    pub(crate) fn column_names(&self) -> impl Iterator<Item = &str> {
        self.paths
            .iter()
            .filter(|path| path.len() == 1)
            .map(|path| path[0].as_str())
    }
}

impl<'f, 'a> Search<'f, 'a> {
    pub(crate) fn new(field: Option<&'f Field>) -> Self {
        Search {
            field,
            paths: field.map_or(&[], |field| &field.paths),
            found: None,
        }
    }

    #[inline]
    pub(crate) fn offer(&mut self, name: &str, json: &'a str) {
        for (rank, path) in self.paths.iter().enumerate() {
            if path[0] == name
                && let Some(found) = path[1..].iter().try_fold(json, |object, name| field_of(object, name))
            {
                self.found = Some(found);
                self.paths = &self.paths[..=rank];
                return;
            }
        }
    }

    /// The JSON of the field, or `None` if no field is wanted.
    pub(crate) fn finish(self) -> Result<Option<&'a str>, Flaw> {
        match (self.field, self.found) {
            (Some(field), None) => Err(Flaw::MissingField {
                parameter: field.parameter,
                name: quoted(field.name()),
            }),
            (_, found) => Ok(found),
        }
    }
}

fn field_of<'a>(object: &'a str, wanted: &str) -> Option<&'a str> {
    let mut found = None;
    let visit = |name: &str, json| {
        if name == wanted {
            found = Some(json);
        }
    };
    for_each_field(object, visit).ok()?;
    found
}

/// The key that a pipeline's `key` step makes of this JSON, so that the two can be joined.
pub(crate) fn key_of(json: &str) -> Result<Option<Cow<'_, [u8]>>, Flaw> {
    if let [b'"', content @ .., b'"'] = json.as_bytes()
        && !content.contains(&b'\\')
    {
        return Ok(Some(Cow::Borrowed(content)));
    }

    let payload = Payload::new(Some(json.as_bytes()));
    let key = Computed::of(&payload).and_then(|value| value.into_key(&Budget::for_bytes(json.len())));
    let key = key.map_err(|error| Flaw::InvalidKey(error.to_string()))?;
    Ok(key.map(|key| Cow::Owned(key.into_owned())))
}
