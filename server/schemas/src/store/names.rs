//! The names of subjects and contexts. `:.test:orders-value` is the subject `orders-value` in the context `.test`, which has its own ids.

use super::error::{Code, Error};

pub const DEFAULT_CONTEXT: &str = ".";
/// Its settings apply where no context has any.
pub(super) const GLOBAL_SCOPE: &str = ":.__GLOBAL:";
const SUBJECT_BYTES_MAX: usize = 1024;

pub(super) fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|it| it.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

#[must_use]
pub fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// Whether the name stands for a whole context, as `:.test:` and the empty name do.
#[must_use]
pub fn is_context(subject: &str) -> bool {
    split(subject).1.is_empty()
}

/// The usual spelling of a subject. It is in `context` unless it names its own.
///
/// The result is its own usual spelling. Otherwise a right could be checked for one subject, and used for another.
#[must_use]
pub fn in_context<'a>(mut context: &'a str, mut subject: &'a str) -> String {
    loop {
        if subject.starts_with(":.") {
            (context, subject) = split(subject);
        }
        match context.trim_matches(':').trim_start_matches('.') {
            "" if subject.starts_with(":.") => {}
            "" => return subject.to_owned(),
            name if name.contains(':') => return in_context(DEFAULT_CONTEXT, &format!(":.{name}:{subject}")),
            name => return format!(":.{name}:{subject}"),
        }
    }
}

/// The topic whose ACLs govern a subject: `orders` for `orders-key` and `orders-value`, and otherwise the subject's own name.
#[must_use]
pub fn topic_of(subject: &str) -> &str {
    let name = split(subject).1;
    let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"));
    topic.filter(|it| !it.is_empty()).unwrap_or(name)
}

pub(super) fn check_scope(scope: &str) -> Result<(), Error> {
    if scope.len() > SUBJECT_BYTES_MAX || scope.contains(char::is_control) || scope.starts_with(":*:") {
        let rule = format!(
            "a subject has at most {SUBJECT_BYTES_MAX} bytes, no control character, and no wildcard for its context"
        );
        return Err(Code::InvalidSubject.because(rule));
    }
    Ok(())
}

pub(super) fn check_subject(subject: &str) -> Result<(), Error> {
    if is_context(subject) || subject.starts_with(GLOBAL_SCOPE) {
        return Err(Code::InvalidSubject.because(format!("`{subject:.100}` names a context, and not a subject in it")));
    }
    check_scope(subject)
}
