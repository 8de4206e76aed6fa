//! The time that a run loses because processes outside of it hold the CPUs, and what that does to its time limits.
//!
//! A run is this process with all its descendants, so there is one measurement for the whole process. Until [`watch`] is
//! called, and on a kernel without the counters, no time is lost. `docs/design/time.md` has the reasons.

mod counters;
mod loss;

use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::loss::Sample;

/// A time limit grows at most to this multiple.
const MOST_LIMITS: u32 = 4;
/// The least pause between two samples.
const PERIOD: Duration = Duration::from_millis(500);
/// The pause for each thread of the run. Reading its files takes about a hundredth of that.
const PERIOD_PER_THREAD: Duration = Duration::from_millis(3);
/// Limits that run out within this time of each other are noted once.
const SAME_MOMENT: Duration = Duration::from_secs(1);

static IS_WATCHED: OnceLock<bool> = OnceLock::new();
static LOSSES: Mutex<Vec<Loss>> = Mutex::new(Vec::new());
static STARVED_WAITS: Mutex<Vec<Instant>> = Mutex::new(Vec::new());

/// The time that was lost between two samples.
struct Loss {
    end: Instant,
    length: Duration,
}

/// Why a wait has to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// The system has had its whole time.
    Over,
    /// The limit cannot grow any further, and the system has not had its time. That proves nothing.
    Starved,
}

impl Expiry {
    /// The one rule for all waits. `lost` is a part of the time that has `passed`.
    pub fn of(limit: Duration, passed: Duration, lost: Duration) -> Option<Self> {
        if passed.saturating_sub(lost) >= limit {
            return Some(Self::Over);
        }
        (passed >= limit.saturating_mul(MOST_LIMITS)).then_some(Self::Starved)
    }
}

/// The least time until a limit expires.
pub(crate) fn time_left(limit: Duration, passed: Duration, lost: Duration) -> Duration {
    limit.saturating_add(lost).min(limit.saturating_mul(MOST_LIMITS)).saturating_sub(passed)
}

/// Measures from now on, until the process ends.
pub fn watch() {
    let start = || thread::Builder::new().name("starvation".into()).spawn(measure);
    IS_WATCHED.get_or_init(|| counters::exist() && start().is_ok());
}

fn measure() {
    let mut last: Option<(Instant, Sample)> = None;
    loop {
        let mut sample = counters::read();
        let now = Instant::now();
        if let Some((then, earlier)) = &last {
            let length = sample.lost_since(earlier, now - *then);
            LOSSES.lock().extend((!length.is_zero()).then_some(Loss { end: now, length }));
        }

        let threads = u32::try_from(sample.threads.len()).unwrap_or(u32::MAX);
        last = Some((now, sample));
        thread::sleep(PERIOD.max(PERIOD_PER_THREAD * threads));
    }
}

/// The time that was lost between a moment and the last sample.
pub fn lost_since(moment: Instant) -> Duration {
    let losses = LOSSES.lock();
    let later = losses.iter().rev().take_while(|loss| loss.end > moment);
    later.map(|loss| loss.length.min(loss.end - moment)).sum()
}

/// The same as a share of the time since then. `None` if it is not measured.
pub fn share_since(moment: Instant) -> Option<f64> {
    let passed = moment.elapsed();
    let is_known = IS_WATCHED.get() == Some(&true) && !passed.is_zero();
    is_known.then(|| lost_since(moment).div_duration_f64(passed).min(1.0))
}

/// Whether a wait that has counted the time that has `passed` since it `began` has to end. If it was starved, that is noted.
pub fn ends_wait(limit: Duration, began: Instant, passed: Duration) -> bool {
    let expiry = Expiry::of(limit, passed, lost_since(began));

    if expiry == Some(Expiry::Starved) {
        let mut waits = STARVED_WAITS.lock();
        if waits.last().is_none_or(|last| last.elapsed() > SAME_MOMENT) {
            waits.push(Instant::now());
        }
    }
    expiry.is_some()
}

/// The times after a moment at which [`ends_wait`] has ended a starved wait.
pub fn starved_waits(since: Instant) -> Vec<Instant> {
    STARVED_WAITS.lock().iter().copied().filter(|end| *end >= since).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_time_lengthens_a_limit_at_most_fourfold() {
        for (passed, lost, expiry, left) in [
            (14, 0, None, 1),
            (15, 0, Some(Expiry::Over), 0),
            (20, 10, None, 5),
            (25, 10, Some(Expiry::Over), 0),
            (59, 59, None, 1),
            (60, 46, Some(Expiry::Starved), 0),
            (60, 45, Some(Expiry::Over), 0),
        ] {
            let [limit, passed, lost] = [15, passed, lost].map(Duration::from_secs);
            assert_eq!(Expiry::of(limit, passed, lost), expiry, "{passed:?} {lost:?}");
            assert_eq!(time_left(limit, passed, lost).as_secs(), left, "{passed:?} {lost:?}");
        }
    }
}
