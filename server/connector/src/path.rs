//! The path of a request, such as `/customers/{id}?fields=name`.
//!
//! Invariant: a filled path stays below the URL that it is appended to, also on a server that decodes it before it resolves `..`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

/// Servers refuse a request line of about this length.
const PATH_BYTES_MAX: usize = 8_000;
/// Each proxy on the way may decode a path once.
const DECODINGS_MAX: usize = 3;
/// All but the unreserved characters of RFC 3986.
pub(crate) const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathTemplate {
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Parameter { name: String, is_in_query: bool },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    #[error("a path begins with one `/`; the host belongs into the node's connection")]
    Start,
    #[error("a path cannot have the character {0:?}; write it with `%`, or put it into a parameter")]
    Character(char),
    #[error("a parameter is written as {{NAME}}, with letters, digits and `_`")]
    Parameter,
    #[error("a path cannot have `.` or `..` as a segment")]
    Dots,
    #[error("the parameter `{0}` is empty")]
    Empty(String),
    #[error("the path is longer than {PATH_BYTES_MAX} bytes")]
    Length,
}

impl PathTemplate {
    /// # Errors
    /// If no request could have this path.
    pub fn parse(text: &str) -> Result<Self, PathError> {
        if !(text.is_empty() || text.starts_with(['/', '?'])) || text.starts_with("//") {
            return Err(PathError::Start);
        }

        let mut parts = Vec::new();
        let mut is_in_query = false;
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let (name, after) = after.split_once('}').ok_or(PathError::Parameter)?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err(PathError::Parameter);
            }

            is_in_query |= before.contains('?');
            parts.push(Part::text(before)?);
            let name = name.to_owned();
            parts.push(Part::Parameter { name, is_in_query });
            rest = after;
        }
        parts.push(Part::text(rest)?);

        let template = PathTemplate { parts };
        template.fill(|_| b"x")?;
        Ok(template)
    }

    /// The names of the parameters, in their order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Parameter { name, .. } => Some(name.as_str()),
        })
    }

    /// # Errors
    /// If the values would make it the path of something else. `/users/{id}` with an empty id would name all users.
    pub(crate) fn fill<'a>(&self, value_of: impl Fn(&str) -> &'a [u8]) -> Result<String, PathError> {
        let mut filled = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => filled.push_str(text),
                Part::Parameter { name, is_in_query } => {
                    let value = value_of(name);
                    if value.is_empty() && !is_in_query {
                        return Err(PathError::Empty(name.clone()));
                    }
                    filled.extend(percent_encode(value, ENCODED));
                }
            }

            if filled.len() > PATH_BYTES_MAX {
                return Err(PathError::Length);
            }
        }

        let path = filled.split('?').next().unwrap_or_default();
        if has_dot_segment(path) {
            return Err(PathError::Dots);
        }
        Ok(filled)
    }
}

impl Part {
    fn text(text: &str) -> Result<Self, PathError> {
        match text.chars().find(|character| !is_url_character(*character)) {
            Some('}') => Err(PathError::Parameter),
            Some(character) => Err(PathError::Character(character)),
            None => Ok(Part::Text(text.to_owned())),
        }
    }
}

/// Whether it may stand in a path or a query.
pub(crate) fn is_url_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._~!$&'()*+,;=:@/?%[]".contains(character)
}

/// Some servers take `\` for `/`, and ignore what follows `;`, `?`, `#` or a control character in a decoded segment.
fn has_dot_segment(path: &str) -> bool {
    let mut decoded = path.as_bytes().to_vec();
    for _ in 0..DECODINGS_MAX {
        decoded = percent_decode(&decoded).collect();
    }

    decoded.split(|byte| b"/\\".contains(byte)).any(|segment| {
        let mut pieces = segment.split(|byte| b";?#".contains(byte) || byte.is_ascii_control());
        matches!(pieces.next().unwrap_or_default().trim_ascii(), b"." | b"..")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(template: &str, value: &str) -> Result<String, PathError> {
        PathTemplate::parse(template)?.fill(|_| value.as_bytes())
    }

    #[test]
    fn a_parameter_stays_data() {
        let path = filled("/a/{id}?q={id}", "x/y?z=1&ü #\r\n").unwrap();
        let encoded = "x%2Fy%3Fz%3D1%26%C3%BC%20%23%0D%0A";
        assert_eq!(path, format!("/a/{encoded}?q={encoded}"));
        assert_eq!(filled("/a?q={id}", "..").unwrap(), "/a?q=..");
        assert_eq!(filled("/a?q={id}", "").unwrap(), "/a?q=");
        assert_eq!(filled("/a/{id}", "v1..2").unwrap(), "/a/v1..2");
    }

    #[test]
    fn no_parameter_leaves_the_url() {
        for value in [
            "..",
            ".",
            "../admin",
            "a/../..",
            "..\\admin",
            "%2e%2e",
            "%252e%252E",
            "..;x",
            "..?",
            ".. ",
            "..\0",
        ] {
            assert_eq!(filled("/a/{id}/b", value), Err(PathError::Dots), "{value}");
        }
        assert_eq!(filled("/a/.{id}", "."), Err(PathError::Dots));
        assert_eq!(filled("/a/{id}", ""), Err(PathError::Empty("id".to_owned())));
        assert_eq!(filled("/a/{id}", &"x".repeat(PATH_BYTES_MAX)), Err(PathError::Length));
    }

    #[test]
    fn no_template_leaves_the_url() {
        for (template, error) in [
            ("http://example.com/", PathError::Start),
            ("//example.com/", PathError::Start),
            ("@example.com/", PathError::Start),
            ("{host}", PathError::Start),
            ("/../admin", PathError::Dots),
            ("/%2e%2e%2fadmin", PathError::Dots),
            ("/a#b", PathError::Character('#')),
            ("/a b", PathError::Character(' ')),
            ("/a\\b", PathError::Character('\\')),
            ("/${file:/etc/passwd:root}", PathError::Parameter),
            ("/{id", PathError::Parameter),
        ] {
            assert_eq!(PathTemplate::parse(template), Err(error), "{template}");
        }
    }
}
