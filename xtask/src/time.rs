//! Time budgets on the command line, and the day that seeds daily choices.

use std::time::{Duration, UNIX_EPOCH};

/// A duration of at least a minute; a bare number means minutes.
pub fn minutes(text: &str) -> Result<Duration, String> {
    let time = internal::duration::with_default_unit(text, Duration::from_mins(1))
        .map_err(|error| error.to_string())?;
    if time < Duration::from_mins(1) { Err("it must be at least 1m".to_owned()) } else { Ok(time) }
}

/// The number of this day since 1970.
pub fn day() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60)
}
