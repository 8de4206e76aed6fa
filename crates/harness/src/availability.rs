//! The value of `--availability`, which a plan states and the judge reads from `run.json`.

use std::fmt;
use std::str::FromStr;

use checker::AvailabilityLimits;
use workloads::Promised;

use crate::durations::duration;

/// The longest time without service and, behind a slash, the longest time until service after a fault was
/// healed; or the share of operations that have to succeed, where `total` means all.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Limits(pub(crate) Promised);

/// Every operation has to succeed.
pub(crate) const TOTAL: Limits = Limits(Promised::Share(1.0));

impl FromStr for Limits {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "total" {
            return Ok(TOTAL);
        }
        if let Some((gap, recovery)) = text.split_once('/') {
            let limits = AvailabilityLimits { gap: duration(gap)?, recovery: duration(recovery)? };
            return Ok(Self(Promised::Limits(limits)));
        }
        let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
        share.map(|share| Self(Promised::Share(share))).ok_or_else(|| {
            format!("`{text}` is neither two durations such as 3s/2s, nor `total` or a share such as 0.99")
        })
    }
}

impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Promised::Limits(limits) => {
                write!(f, "{}ms/{}ms", limits.gap.as_millis(), limits.recovery.as_millis())
            }
            Promised::Share(_) if *self == TOTAL => f.write_str("total"),
            Promised::Share(share) => write!(f, "{share}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_parsed_from_their_display() {
        let parse = str::parse::<Limits>;
        for (typed, shown) in
            [("3s/250ms", "3000ms/250ms"), ("total", "total"), ("1", "total"), ("0.99", "0.99"), ("0", "0")]
        {
            let limits = parse(typed).unwrap();
            assert_eq!((limits.to_string(), parse(shown)), (shown.to_owned(), Ok(limits)));
        }
    }
}
