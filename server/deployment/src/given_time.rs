//! A time that a person or a program gives in a request: a Unix time in any unit, or RFC 3339.

use model::rfc3339;

use plugin::calendar::{parse_millis, unix_millis};

/// Returns milliseconds since 1970. Ten digits are seconds, 16 are microseconds and 19 are nanoseconds.
#[must_use]
pub fn parse(text: &str) -> Option<i64> {
    unix_millis(text, None)
        .or_else(|| text.parse().ok())
        .or_else(|| parse_millis(text))
}

/// Writes milliseconds as a number, unless [`parse`] would take that for another unit.
#[must_use]
pub fn unambiguous(millis: i64) -> String {
    let number = millis.to_string();
    if parse(&number) == Some(millis) {
        number
    } else {
        rfc3339::utc(millis)
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;

    use crate::records::From;
    use crate::string_encoded::StringEncoded;

    #[test]
    fn a_given_start_can_be_in_seconds_and_a_stored_one_cannot() {
        let early = From::Time(Timestamp::from_millis(1_700_000_000));
        let recent = From::Time(Timestamp::from_millis(1_700_000_000_000));

        assert_eq!("time:1700000000".parse().ok(), Some(recent));
        assert_eq!(early.to_string().parse().ok(), Some(early));

        assert_eq!(early.word(), "time:1700000000");
        assert_eq!(From::read("time:1700000000"), Ok(early));
    }
}
