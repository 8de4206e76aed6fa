//! Durations as they are typed in options.

use std::time::Duration;

/// A duration with its unit; a bare number means seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    internal::duration::parse(text).map_err(|error| error.to_string())
}

/// Milliseconds as [`duration`] reads them, in the largest unit that fits: `10m`, `20s`, `500ms`.
pub fn typed_time(milliseconds: u64) -> String {
    match milliseconds {
        0 => "0".to_owned(),
        ms if ms.is_multiple_of(60_000) => format!("{}m", ms / 60_000),
        ms if ms.is_multiple_of(1000) => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_has_a_unit_or_means_seconds() {
        let table = [(0, "0"), (500, "500ms"), (20_000, "20s"), (90_000, "90s"), (600_000, "10m")];
        for (milliseconds, typed) in table {
            assert_eq!(typed_time(milliseconds), typed);
            assert_eq!(duration(typed), Ok(Duration::from_millis(milliseconds)));
        }
        assert_eq!(duration("30"), Ok(Duration::from_secs(30)));
    }
}
