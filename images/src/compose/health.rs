//! The key `healthcheck`.

use std::time::Duration;

use super::keys::{Keys, MALFORMED};
use crate::HealthSettings;
use crate::health::TIME_LIMIT;

/// The units of Go's durations, in seconds.
const UNITS: [(&str, f64); 7] =
    [("h", 3600.0), ("m", 60.0), ("s", 1.0), ("ms", 1e-3), ("us", 1e-6), ("µs", 1e-6), ("ns", 1e-9)];

pub(super) fn read(keys: &mut Keys<'_>) -> HealthSettings {
    let check = keys.take_all("healthcheck");
    keys.inside("healthcheck", check, |check| {
        // A run asks as often as it needs to.
        check.accept(&["start_interval"]);

        HealthSettings {
            test: test(check),
            interval: time(check, "interval"),
            timeout: time(check, "timeout"),
            start_period: time(check, "start_period"),
            retries: check.take("retries").filter(|retries| *retries > 0),
        }
    })
}

fn test(check: &mut Keys<'_>) -> Vec<String> {
    let test: Vec<String> = check.take_all("test");
    if check.take("disable") == Some(true) {
        return vec!["NONE".to_owned()];
    }

    if test.first().is_some_and(|kind| !["NONE", "CMD", "CMD-SHELL"].contains(&kind.as_str())) {
        check.refuse("test", MALFORMED);
    }
    test
}

/// For Docker, zero means the default.
fn time(check: &mut Keys<'_>, key: &str) -> Option<Duration> {
    let parsed = duration(&check.take::<String>(key)?);
    if parsed.is_none() {
        check.refuse(key, MALFORMED);
    }
    parsed.filter(|time| !time.is_zero())
}

/// Parses a duration as Go prints it, such as `1m30s` or `1.5ms`.
fn duration(text: &str) -> Option<Duration> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';

    let mut seconds = 0.0;
    let mut rest = text;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));

        let (_, factor) = UNITS.iter().find(|(name, _)| *name == unit)?;
        seconds += number.parse::<f64>().ok()? * factor;
        rest = after;
    }
    Some(Duration::from_secs_f64(seconds.min(TIME_LIMIT.as_secs_f64())))
}
