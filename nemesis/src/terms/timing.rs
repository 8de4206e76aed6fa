//! The timing options of a user: intervals, fault-free times, and the effect on the quorum.

use std::str::FromStr;
use std::time::Duration;

use internal::duration;
use machine::SeededRng;

/// The longest exponential interval, in multiples of its mean.
const LONGEST_MEANS: f64 = 10.0;
/// The shortest interval that the nemesis can execute.
const SHORTEST: Duration = Duration::from_millis(10);

/// The timing options of a schedule. The default leaves a short gap after each fault, and allows everything.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Timing {
    /// The time between the starts of two faults or compositions.
    pub interval: Option<Interval>,
    pub quiet: Option<Quiet>,
    pub quorum: Quorum,
}

impl Timing {
    /// Whether the schedule may choose all times itself.
    pub fn is_free(&self) -> bool {
        self.interval.is_none() && self.quiet.is_none()
    }
}

/// A distribution of times: `fixed:5s`, `uniform:1s..4s`, `exp:3s`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Interval {
    Fixed(Duration),
    /// Uniform between two times.
    Uniform(Duration, Duration),
    /// Exponential with this mean: faults are independent of each other.
    Exponential(Duration),
}

/// A fault-free time per period: `2s/10s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quiet {
    /// The fault-free time at the end of each period.
    pub quiet: Duration,
    pub period: Duration,
}

/// Whether faults may leave less than a majority of the nodes running and connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Quorum {
    /// Never: a fault that would break the quorum, alone or together with active ones, is skipped.
    Never,
    /// By chance.
    #[default]
    AtMost,
    /// Whenever the kind of fault can.
    Break,
}

/// A time of these options.
fn time(text: &str) -> Option<Duration> {
    duration::with_unit(text).ok()
}

impl Interval {
    /// Draws a time, in seconds.
    pub(crate) fn draw(self, rng: &mut SeededRng) -> f64 {
        let drawn = match self {
            Self::Fixed(time) => time.as_secs_f64(),
            Self::Uniform(low, high) => rng.even(low.as_secs_f64(), high.as_secs_f64()),
            Self::Exponential(mean) => {
                let means = -(1.0 - rng.fraction()).ln();
                mean.as_secs_f64() * means.min(LONGEST_MEANS)
            }
        };
        drawn.max(SHORTEST.as_secs_f64())
    }
}

impl FromStr for Interval {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = |text: &str| time(text).filter(|time| *time >= SHORTEST);
        let interval = text.split_once(':').and_then(|(name, times)| match name {
            "fixed" => time(times).map(Self::Fixed),
            "exp" => time(times).map(Self::Exponential),
            "uniform" => {
                let (low, high) = times.split_once("..")?;
                (time(low) <= time(high)).then_some(Self::Uniform(time(low)?, time(high)?))
            }
            _ => None,
        });
        let expected = "`fixed:5s`, `uniform:1s..4s` or `exp:3s`, with times from 10 ms to a year";
        interval.ok_or_else(|| format!("{text:?} is not {expected}"))
    }
}

impl FromStr for Quiet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/').and_then(|(quiet, period)| Some((time(quiet)?, time(period)?)));
        let parts = parts.filter(|(quiet, period)| !quiet.is_zero() && quiet < period);
        let expected =
            "two times such as `2s/10s`: nothing for the last 2 s of every 10 s, which may be up to a year";
        let (quiet, period) = parts.ok_or_else(|| format!("{text:?} is not {expected}"))?;
        Ok(Self { quiet, period })
    }
}

impl FromStr for Quorum {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_have_the_mean_and_the_ends_that_they_name() {
        for (text, expected, ends) in
            [("fixed:500ms", 0.5, 0.5..0.501), ("uniform:1s..4s", 2.5, 1.0..4.0), ("exp:3s", 3.0, 0.01..30.1)]
        {
            let (interval, mut rng) = (text.parse::<Interval>().unwrap(), SeededRng::new(1));
            let times: Vec<f64> = (0..4000).map(|_| interval.draw(&mut rng)).collect();
            let mean = times.iter().sum::<f64>() / 4000.0;
            assert!((mean / expected - 1.0).abs() < 0.05, "{text}: {mean}");
            assert!(times.iter().all(|time| ends.contains(time)), "{text}");
        }
    }

    #[test]
    fn invalid_timing_is_rejected() {
        for wrong in ["exp", "exp:3", "exp:0s", "uniform:1s", "uniform:4s..1s", "often:1s", "fixed:-1s"] {
            assert!(wrong.parse::<Interval>().is_err(), "{wrong}");
        }
        for wrong in ["2s", "0s/10s", "10s/10s", "2/10"] {
            assert!(wrong.parse::<Quiet>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_are_written_as_in_other_options() {
        let ninety = Duration::from_secs(90);
        assert_eq!("fixed:1m30s".parse(), Ok(Interval::Fixed(ninety)));
        assert_eq!("1m30s/2min".parse(), Ok(Quiet { quiet: ninety, period: Duration::from_mins(2) }));
    }
}
