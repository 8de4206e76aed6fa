//! The key `healthcheck`.

use std::time::Duration;

use super::keys::{Keys, MALFORMED};
use crate::HealthCheck;

/// Docker's defaults.
const INTERVAL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRIES: u32 = 3;
/// Longer times are cut to this, so that they can be added to any instant.
const TIME_LIMIT: Duration = Duration::from_secs(24 * 60 * 60);

/// The units of Go's durations, in seconds.
const UNITS: [(&str, f64); 7] =
    [("h", 3600.0), ("m", 60.0), ("s", 1.0), ("ms", 1e-3), ("us", 1e-6), ("µs", 1e-6), ("ns", 1e-9)];

/// `None` if the check of the image applies.
pub(super) fn read(keys: &mut Keys<'_>) -> Option<HealthCheck> {
    let check = keys.take("healthcheck")?;
    keys.inside("healthcheck", check, |check| {
        let interval = time(check, "interval").unwrap_or(INTERVAL);
        let timeout = time(check, "timeout").unwrap_or(TIMEOUT);
        let start_period = time(check, "start_period").unwrap_or_default();
        let retries = check.take("retries").filter(|retries| *retries > 0).unwrap_or(RETRIES);

        // A run asks as often as it needs to.
        check.accept(&["start_interval"]);

        let patience = (start_period + (interval + timeout) * retries).min(TIME_LIMIT);
        Some(HealthCheck { command: command(check)?, timeout, patience })
    })
}

fn command(check: &mut Keys<'_>) -> Option<Vec<String>> {
    let test: Vec<String> = check.take_all("test");
    if check.take("disable") == Some(true) {
        return Some(Vec::new());
    }

    let (kind, words) = test.split_first()?;
    match kind.as_str() {
        "NONE" => Some(Vec::new()),
        "CMD" => Some(words.to_vec()),
        "CMD-SHELL" => Some([&["/bin/sh", "-c"].map(str::to_owned), words].concat()),
        _ => {
            check.refuse("test", MALFORMED);
            None
        }
    }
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
