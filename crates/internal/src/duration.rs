//! The only parser of durations: for options, descriptions, scenarios, campaigns and Compose files.
//!
//! It reads `500ms`, `1.5s`, `1m30s`, `2 min`, `7d` and ISO 8601. A day has 24 hours. Callers can have a lower limit of their own.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// The limit of every time that is waited for. Sums of many such times still fit into the nanoseconds of a history.
pub const LIMIT: Duration = Duration::from_hours(366 * 24);
/// The limit of the age of a file.
const AGE_LIMIT: Duration = Duration::from_hours(50 * 366 * 24);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is not a duration; write 20s, 500ms or 2m")]
    Malformed(String),
    #[error("`{0}` is negative")]
    Negative(String),
    #[error("`{0}` is longer than {days} days", days = days(.1))]
    TooLong(String, Duration),
}

fn days(limit: &Duration) -> u64 {
    limit.as_secs() / (24 * 60 * 60)
}

/// A bare number means seconds.
pub fn parse(text: &str) -> Result<Duration, Error> {
    with_default_unit(text, Duration::from_secs(1))
}

/// The same for an age, which is only compared.
pub fn age(text: &str) -> Result<Duration, Error> {
    read(text, Some(Duration::from_secs(1)), AGE_LIMIT)
}

/// A bare number has `unit`.
pub fn with_default_unit(text: &str, unit: Duration) -> Result<Duration, Error> {
    read(text, Some(unit), LIMIT)
}

/// For places where a bare number could mean something else, such as election timeouts.
pub fn with_unit(text: &str) -> Result<Duration, Error> {
    read(text, None, LIMIT)
}

fn read(text: &str, unit: Option<Duration>, limit: Duration) -> Result<Duration, Error> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
    let (is_negative, time) = match (number.zip(unit), signed(text)) {
        (Some((number, unit)), _) => {
            (number < 0.0, Duration::try_from_secs_f64(number * unit.as_secs_f64()).ok())
        }
        (None, Some(signed)) => (signed.is_negative(), signed.try_into().ok()),
        (None, None) if is_only_too_large(text) => (false, None),
        (None, None) => return Err(Error::Malformed(text.to_owned())),
    };

    if is_negative {
        return Err(Error::Negative(text.to_owned()));
    }
    time.filter(|time| *time <= limit).ok_or_else(|| Error::TooLong(text.to_owned(), limit))
}

fn signed(text: &str) -> Option<SignedDuration> {
    text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours())).ok()
}

/// Whether jiff would read the text if its first number were smaller.
fn is_only_too_large(text: &str) -> bool {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    rest != text && signed(&format!("1{rest}")).is_some()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_notation_is_read() {
        let millis = [
            ("300ms", 300),
            ("1.5s", 1500),
            ("+1s", 1000),
            ("-0s", 0),
            ("2min", 120_000),
            ("1.5h", 5_400_000),
            ("1 hour, 2 seconds", 3_602_000),
            ("PT2M", 120_000),
            ("7d", 604_800_000),
            // As Go prints them, and therefore `docker compose config`.
            ("0s", 0),
            ("1m30s", 90_000),
            ("1h0m0.5s", 3_600_500),
            ("2000µs", 2),
        ];
        for (text, millis) in millis {
            assert_eq!(with_unit(text), Ok(Duration::from_millis(millis)), "{text}");
            assert_eq!(parse(text), with_unit(text));
        }
    }

    #[test]
    fn bare_number_has_the_unit_of_its_place() {
        assert_eq!(parse("12.345"), Ok(Duration::from_millis(12_345)));
        assert_eq!(parse("0.30000000000000004"), Ok(Duration::from_millis(300)));
        assert_eq!(with_default_unit("10", Duration::from_mins(1)), Ok(Duration::from_secs(600)));
        assert_eq!(with_unit("3"), Err(Error::Malformed("3".into())));
    }

    #[test]
    fn error_says_what_is_wrong() {
        for text in ["", "s", "soon", "NaN", "inf", "1m-5s", "1m30", "1x", "1..2s", "1mo"] {
            assert_eq!(parse(text), Err(Error::Malformed(text.into())));
        }
        for text in ["-5", "-5s", "-0.5s", "-1d"] {
            assert_eq!(parse(text), Err(Error::Negative(text.into())));
        }
        for text in
            ["367d", "1e99", "9999999999999999999s", "9999999999999999999", "2562047h47m16.854775807s"]
        {
            assert_eq!(parse(text).unwrap_err().to_string(), format!("`{text}` is longer than 366 days"));
        }
        assert_eq!(age("730d"), Ok(Duration::from_hours(730 * 24)));
    }

    proptest! {
        #[test]
        fn printed_duration_is_read_back(nanos in 0..=LIMIT.as_nanos() as u64) {
            let duration = Duration::from_nanos(nanos);
            let signed = SignedDuration::try_from(duration).unwrap();
            for text in [format!("{duration:?}"), format!("{signed}"), format!("{signed:#}")] {
                prop_assert_eq!(parse(&text), Ok(duration), "{}", text);
            }
        }

        #[test]
        fn unit_of_bare_numbers_changes_no_other_text(text in "[0-9.eE+ dhmsµn-]{0,12}") {
            if text.parse::<f64>().is_err() {
                prop_assert_eq!(with_default_unit(&text, Duration::from_mins(1)), parse(&text));
            } else {
                prop_assert!(with_unit(&text).is_err());
            }
        }
    }
}
