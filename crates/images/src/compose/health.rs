//! The key `healthcheck`.

use std::time::Duration;

use internal::duration;

use super::keys::{Keys, MALFORMED};
use crate::HealthSettings;
use crate::health::TIME_LIMIT;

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
    let text = check.take::<String>(key).filter(|text| !text.is_empty())?;
    match duration::with_unit(&text) {
        Ok(time) => Some(time.min(TIME_LIMIT)).filter(|time| !time.is_zero()),
        Err(duration::Error::TooLong(..)) => Some(TIME_LIMIT),
        Err(_) => {
            check.refuse(key, MALFORMED);
            None
        }
    }
}
