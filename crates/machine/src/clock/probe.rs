//! A small process with the clocks of a node, which prints the time.
//!
//! It is the guardian's own executable, started by the guardian like the node, so it reads the same time as a process
//! of the node. It reads the true time from the kernel before and after each reading, so that the expected time is
//! known to the precision of a system call, even if the probe is suspended.

use std::time::Duration;

use history::NodeId;
use strum::VariantArray;

use super::ClockFile;
use super::page::{Area, NodeClock, Reader};
use super::skew::{Skew, Span};
use super::system::{called_ns, shown_ns, true_ns};
use crate::guardian::ExitStatus;
use crate::process::{ProcessError, Processes};

/// Makes the guardian's executable a probe: the clock, and the pause between two readings in nanoseconds.
const VARIABLE: &str = "SHAKEDOWN_CLOCK_CANARY";
/// The prefix of its output lines.
const MARK: &str = "clock reading:";
/// The readings: by the vDSO, and by a system call. They are a period apart, so one shows the second time of a strobe.
const READINGS: [fn(libc::clockid_t) -> i64; 2] = [shown_ns, called_ns];
/// The pause between two readings of a clock without a strobe.
const PAUSE: Duration = Duration::from_millis(1);
const LIMIT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// It has failed, or read another time than expected.
    #[error("{0}")]
    Unexpected(String),
}

/// Prints the time and exits, if this process was started as a probe.
pub(crate) fn run_if_requested() {
    let Ok(asked) = std::env::var(VARIABLE) else { return };
    let Some((area, pause)) = parse(&asked) else { std::process::exit(2) };
    let clock = area.clock();
    for read in READINGS {
        let before = true_ns(clock);
        let shown = read(clock);
        let after = true_ns(clock);
        println!("\n{MARK} {before} {shown} {after}");
        std::thread::sleep(pause);
    }
    std::process::exit(0)
}

fn parse(asked: &str) -> Option<(Area, Duration)> {
    let (name, pause) = asked.rsplit_once(' ')?;
    let area = Area::VARIANTS.iter().copied().find(|area| area.name() == name)?;
    Some((area, Duration::from_nanos(pause.parse().ok()?)))
}

/// One reading of a probe, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Reading {
    /// The true time before the reading.
    before: i64,
    shown: i64,
    /// The true time after the reading.
    after: i64,
}

impl Reading {
    fn parse(line: &str) -> Option<Self> {
        let mut times = line.strip_prefix(MARK)?.split_ascii_whitespace().map(str::parse);
        let mut next = || times.next()?.ok();
        Some(Self { before: next()?, shown: next()?, after: next()? })
    }

    /// Whether a clock with this skew can show this time. A strobe may change between the two true times.
    fn fits(&self, skew: &Skew) -> bool {
        let ends = [skew.apply(self.before), skew.apply(self.after)];
        let side = if skew.period_ns == 0 { 0 } else { self.after - self.before };
        (ends[0].min(ends[1]) - side..=ends[0].max(ends[1]) + side).contains(&self.shown)
    }

    /// The smallest distance from the true time.
    fn off(&self) -> Span {
        Span(self.shown - self.shown.clamp(self.before, self.after))
    }
}

/// Starts a probe with a clock of a node that has the skew `skew`, and returns how wrong the clock is.
///
/// # Errors
/// When the probe cannot be started, or reads another time than expected.
pub async fn send(
    processes: &Processes,
    name: &NodeId,
    clock: &NodeClock,
    area: Area,
    skew: &Skew,
) -> Result<String, ProbeError> {
    let output = clock.path.with_file_name(format!("{name}.log"));
    let pause = if skew.period_ns == 0 { PAUSE.as_nanos() } else { skew.period_ns.unsigned_abs().into() };
    let mut command = processes.guardian_again().await?;
    command.environment.push((VARIABLE.to_owned(), format!("{area} {pause}")));
    command.clock = Some(ClockFile { path: clock.path.clone(), reader: Reader::Probe, areas: vec![area] });
    let status = processes.execute(name, command.logged_to(&output), LIMIT).await?;
    let printed = std::fs::read_to_string(&output).unwrap_or_default();
    // The recorded event or the error has its output.
    let _ = std::fs::remove_file(&output);
    judge(&printed, status, area, skew).map_err(ProbeError::Unexpected)
}

fn judge(printed: &str, status: Option<ExitStatus>, area: Area, skew: &Skew) -> Result<String, String> {
    let readings: Vec<Reading> = printed.lines().filter_map(Reading::parse).collect();
    if status != Some(ExitStatus::Code(0)) || readings.len() != READINGS.len() {
        return Err(format!("the probe of the {area} ended with {status:?} and printed {printed:?}"));
    }
    if let Some(wrong) = readings.iter().find(|reading| !reading.fits(skew)) {
        return Err(format!("a probe reads a {area} that is off by {}, which {skew:?} is not", wrong.off()));
    }
    let mut off: Vec<String> = readings.iter().map(|reading| reading.off().to_string()).collect();
    off.dedup();
    Ok(off.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const AHEAD: Skew = Skew { base_ns: 0, rate: 0, offset_ns: 500, period_ns: 0, delta_ns: 0 };

    #[test]
    fn only_a_complete_probe_with_readings_in_range_is_accepted() {
        let say = |rest: &str, status| {
            let printed = format!("clock reading: 100 600 101\n{rest}");
            judge(&printed, Some(status), Area::Wall, &AHEAD)
        };
        assert!(say("noise\nclock reading: 200 701 201", ExitStatus::Code(0)).is_ok());
        let wrong = say("clock reading: 200 702 201", ExitStatus::Code(0)).unwrap_err();
        assert!(wrong.starts_with("a probe reads a wall clock"), "{wrong}");
        assert!(say("", ExitStatus::Code(0)).is_err());
        assert!(say("clock reading: 200 701 201", ExitStatus::KILLED).is_err());
    }

    #[test]
    fn strobe_is_on_one_side_or_the_other() {
        let strobe = Skew { offset_ns: 0, period_ns: 100, delta_ns: 5000, ..AHEAD };
        let reading = |before, shown, after| Reading { before, shown, after };
        assert!(reading(10, 11, 12).fits(&strobe) && reading(110, 5111, 112).fits(&strobe));
        assert!(reading(98, 5101, 102).fits(&strobe) && reading(98, 99, 102).fits(&strobe));
        assert!(!reading(10, 5011, 12).fits(&strobe) && !reading(110, 111, 112).fits(&strobe));
    }
}
