//! The spellings that durations have lost: `.5s`, `1e3ms`, `1.5d`, and terms in any order.

use std::time::Duration;

use internal::duration::{self, Error};

/// In seconds.
const UNITS: [(&str, f64); 8] = [
    ("d", 86_400.0),
    ("h", 3600.0),
    ("m", 60.0),
    ("s", 1.0),
    ("ms", 1e-3),
    ("us", 1e-6),
    ("µs", 1e-6),
    ("ns", 1e-9),
];
const OPTIONS: [&str; 6] =
    ["--budget", "--check-time-limit", "--extend", "--settle", "--test-timeout", "--time-limit"];

pub(super) fn is_key(key: &str) -> bool {
    key.ends_with("timeout") || matches!(key, "clock_offset" | "settle")
}

pub(super) fn is_option(word: &str) -> bool {
    OPTIONS.contains(&word)
}

/// `None` unless the text has such a spelling.
pub(super) fn respelled(text: &str) -> Option<String> {
    if text.is_empty() || !matches!(duration::parse(text), Err(Error::Malformed(_))) {
        return None;
    }

    let mut seconds = 0.0;
    let mut rest = text;
    while !rest.is_empty() {
        let (number, after) =
            rest.split_at(rest.find(|c: char| c.is_alphabetic() && !matches!(c, 'e' | 'E'))?);
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));

        let number = number.parse::<f64>().ok().filter(|number| *number >= 0.0)?;
        seconds += number * UNITS.iter().find(|(name, _)| *name == unit)?.1;
        rest = after;
    }
    Some(format!("{:?}", Duration::try_from_secs_f64(seconds).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lost_spellings_change() {
        let changed = [".5s", "1e3ms", "30s1m", "1.5d"].map(|text| respelled(text).unwrap());
        assert_eq!(changed, ["500ms", "1s", "90s", "129600s"]);
        assert_eq!(["1m30s", "30", "soon", "1m-5s", ""].map(respelled), [const { None }; 5]);
    }
}
