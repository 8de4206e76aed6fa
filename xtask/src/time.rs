//! Time budgets on the command line, and the day that seeds daily choices.

use std::time::{Duration, UNIX_EPOCH};

/// Parses `10` or `10m`.
pub fn minutes(text: &str) -> Result<Duration, String> {
    let number = text.strip_suffix('m').unwrap_or(text).parse().ok().filter(|minutes| *minutes > 0);
    number
        .map(|minutes: u32| Duration::from_secs(60) * minutes)
        .ok_or_else(|| "minutes, such as 10m".to_owned())
}

/// The number of this day since 1970.
pub fn day() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60)
}
