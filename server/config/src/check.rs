//! Constraints on configuration values beyond their type. The messages follow Kafka's.

use crate::address::{Address, parse_voter};
use crate::error::ConfigError;
use crate::value::Value;

/// The constraint on a key's value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Check {
    Any,
    AtLeast(i64),
    Between(i64, i64),
    /// A range, or one number outside of it.
    BetweenOr(i64, i64, i64),
    DoubleBetween(f64, f64),
    OneOf(&'static [&'static str]),
    OneOfIgnoringCase(&'static [&'static str]),
    NonEmptyText,
    /// A list of distinct entries, none of them empty.
    Entries,
    /// A non-empty list of distinct, non-empty entries.
    SomeEntries,
    /// A list of which every entry is one of these.
    EntriesOf(&'static [&'static str]),
    SomeEntriesOf(&'static [&'static str]),
    /// `*`, or a list of `partition:broker` (KIP-73).
    ThrottledReplicas,
    /// A list of `host:port`.
    BootstrapServers,
    /// A list of `id@host:port`.
    Voters,
    /// `earliest`, `latest` or `by_duration:` and an ISO 8601 duration (KIP-932).
    OffsetReset,
}

impl Check {
    /// # Errors
    /// If `value` of the key `name` breaks the rule.
    pub(crate) fn apply(&self, name: &str, value: &Value) -> Result<(), ConfigError> {
        let invalid = |reason: String| Err(ConfigError::invalid(name, &value.to_text(), reason));
        match (self, value) {
            (Check::AtLeast(least) | Check::Between(least, _), Value::Integer(number)) if number < least => {
                invalid(format!("Value must be at least {least}"))
            }
            (Check::Between(_, most), Value::Integer(number)) if number > most => {
                invalid(format!("Value must be no more than {most}"))
            }
            (Check::BetweenOr(least, most, other), Value::Integer(number))
                if number != other && !(*least..=*most).contains(number) =>
            {
                invalid(format!("Value must be between {least} and {most} or equal to {other}"))
            }
            (Check::DoubleBetween(least, _), Value::Double(number)) if number < least => {
                invalid(format!("Value must be at least {least}"))
            }
            (Check::DoubleBetween(_, most), Value::Double(number)) if number > most => {
                invalid(format!("Value must be no more than {most}"))
            }
            (Check::OneOf(allowed), Value::Text(text)) if !allowed.contains(&text.as_str()) => {
                invalid(format!("String must be one of: {}", allowed.join(", ")))
            }
            (Check::OneOfIgnoringCase(allowed), Value::Text(text))
                if !allowed.iter().any(|each| each.eq_ignore_ascii_case(text)) =>
            {
                invalid(format!(
                    "String must be one of (case insensitive): {}",
                    allowed.join(", ")
                ))
            }
            (Check::NonEmptyText, Value::Text(text)) if text.is_empty() => {
                invalid("String must be non-empty".to_owned())
            }
            (Check::OffsetReset, Value::Text(text)) if crate::OffsetReset::parse(text).is_none() => invalid(format!(
                "Invalid value `{text}` for configuration {name}. The value must be either 'earliest', 'latest' or of \
                 the format 'by_duration:<PnDTnHnMn.nS>'."
            )),
            (_, Value::List(entries)) => self.apply_to_list(name, entries),
            _ => Ok(()),
        }
    }

    fn apply_to_list(&self, name: &str, entries: &[String]) -> Result<(), ConfigError> {
        let (allowed, may_be_empty): (&[&str], bool) = match self {
            Check::Entries => (&[], true),
            Check::SomeEntries => (&[], false),
            Check::EntriesOf(allowed) => (allowed, true),
            Check::SomeEntriesOf(allowed) => (allowed, false),
            Check::ThrottledReplicas => return check_throttled_replicas(name, entries),
            Check::BootstrapServers => return check_bootstrap_servers(name, entries),
            Check::Voters => return check_voters(name, entries),
            _ => return Ok(()),
        };
        if entries.is_empty() && !may_be_empty {
            let valid = if allowed.is_empty() {
                "any non-empty value".to_owned()
            } else {
                format!("[{}]", allowed.join(", "))
            };
            return Err(ConfigError::plain(format!(
                "Configuration '{name}' must not be empty. Valid values include: {valid}"
            )));
        }
        if entries.iter().any(|entry| entry.trim().is_empty()) {
            return Err(ConfigError::plain(format!(
                "Configuration '{name}' values must not be empty."
            )));
        }
        match entries
            .iter()
            .find(|entry| !allowed.is_empty() && !allowed.contains(&entry.as_str()))
        {
            None => Ok(()),
            Some(entry) => Err(ConfigError::invalid(
                name,
                entry,
                format!("String must be one of: {}", allowed.join(", ")),
            )),
        }
    }
}

fn check_throttled_replicas(name: &str, entries: &[String]) -> Result<(), ConfigError> {
    let is_pair = |entry: &String| {
        let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        entry
            .split_once(':')
            .is_some_and(|(partition, broker)| digits(partition) && digits(broker))
    };
    if entries == ["*"] || entries.iter().all(is_pair) {
        return Ok(());
    }
    Err(ConfigError::invalid(
        name,
        &format!("[{}]", entries.join(", ")),
        format!(
            "{name} must be the literal '*' or a list of replicas in the following format: \
             [partitionId]:[brokerId],[partitionId]:[brokerId],..."
        ),
    ))
}

fn check_bootstrap_servers(name: &str, entries: &[String]) -> Result<(), ConfigError> {
    match entries.iter().find(|entry| Address::parse(entry).is_none()) {
        None => Ok(()),
        Some(entry) => Err(ConfigError::plain(format!(
            "Failed to parse host name from {entry} for the configuration {name}. Each entry should be in the form \
             \"{{host}}:{{port}}\""
        ))),
    }
}

fn check_voters(name: &str, entries: &[String]) -> Result<(), ConfigError> {
    if entries.iter().all(|entry| parse_voter(entry).is_some()) {
        return Ok(());
    }
    Err(ConfigError::plain(format!(
        "Invalid configuration value for {name}. Each entry should be in the form `{{id}}@{{host}}:{{port}}`."
    )))
}

/// Reads a non-negative ISO 8601 duration of the form `PnDTnHnMn.nS`. Signed components are rejected.
pub(crate) fn iso_duration(text: &str) -> Option<std::time::Duration> {
    let seconds_of = |mut rest: &str, units: &[(u8, f64)]| {
        let (mut units, mut sum) = (units.iter(), 0.0);
        while !rest.is_empty() {
            let at = rest.find(|character: char| !character.is_ascii_digit() && character != '.')?;
            let (unit, seconds) = units.find(|it| it.0 == rest.as_bytes()[at].to_ascii_uppercase())?;
            let number = &rest[..at];
            let whole = number.split('.').next().unwrap_or_default();
            let fraction_fits = number.len() == whole.len() || *unit == b'S';
            if whole.is_empty() || whole.len() > 18 || number.len() > whole.len() + 10 || !fraction_fits {
                return None;
            }
            sum += number.parse::<f64>().ok()? * seconds;
            rest = &rest[at + 1..];
        }
        Some(sum)
    };
    let text = text
        .strip_prefix(['P', 'p'])
        .filter(|it| !it.is_empty() && !it.ends_with(['T', 't']))?;
    let (days, time) = text.split_once(['T', 't']).unwrap_or((text, ""));
    let seconds =
        seconds_of(days, &[(b'D', 86_400.0)])? + seconds_of(time, &[(b'H', 3600.0), (b'M', 60.0), (b'S', 1.0)])?;
    std::time::Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_those_of_java_without_signs() {
        for good in ["PT1H", "P1D", "PT0.5S", "P2DT3H4M5.678S", "pt5m", "PT0S"] {
            assert!(iso_duration(good).is_some(), "{good}");
        }
        for bad in [
            "", "P", "PT", "P1Y", "-PT1H", "PT-1H", "PT1M1H", "PT.5S", "1H", "PT1.5H", "P1DT", "PTé",
        ] {
            assert!(iso_duration(bad).is_none(), "{bad}");
        }
    }
}
