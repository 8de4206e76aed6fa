//! When commands use the nodes, and at which moment of that a fault should come. It reads no clock and no counter itself.
//!
//! The *work* of an execution is the time in which it has recently used a node. It does not grow while a runner starts or
//! compiles, so the same share of the work is about the same place in each execution.

use std::collections::BTreeMap;
use std::time::Duration;

/// A shorter pause between two uses belongs to the work: the command waits for the server then, or holds a transaction.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Faults avoid the very end, which a slightly faster execution would not reach.
const LATEST_SHARE: f64 = 0.95;
/// This share of the faults begins just before the work, so that it meets the first connection and its handshake.
const EARLY_SHARE: f64 = 0.125;
/// The same if the work is over before a fault can be injected.
const BRIEF_EARLY_SHARE: f64 = 0.5;
const BRIEF_WORK: Duration = Duration::from_millis(50);
const LEAD: Duration = Duration::from_millis(200);
/// The least and the most time that is assumed for a command which has never ended by itself.
const LEAST_HORIZON: Duration = Duration::from_millis(500);
const MOST_HORIZON: Duration = Duration::from_secs(30);

/// What was seen of one execution, in times since its start.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Activity {
    pub(super) elapsed: Duration,
    first_use: Option<Duration>,
    last_use: Duration,
    work: Duration,
    work_at_last_use: Duration,
}

impl Activity {
    /// `has_used` is whether it has used a node since the last call.
    pub(super) fn observe(&mut self, elapsed: Duration, has_used: bool) {
        if self.first_use.is_some() {
            self.work += elapsed.min(self.last_use + LONGEST_PAUSE).saturating_sub(self.elapsed);
        }
        self.elapsed = elapsed;

        if has_used {
            self.first_use.get_or_insert(elapsed);
            self.last_use = elapsed;
            self.work_at_last_use = self.work;
        }
    }

    fn is_using(&self) -> bool {
        self.first_use.is_some() && self.last_use == self.elapsed
    }
}

/// How an execution has ended. A later variant tells more about the next execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Killed,
    UnderFaults,
    Undisturbed,
}

/// The execution that tells most about each command.
#[derive(Debug, Default)]
pub(super) struct Profiles {
    /// Whether every use of a node can be seen. Inside a node, a plain disk and loopback cannot.
    sees_all: bool,
    by_command: BTreeMap<String, (Ending, Activity)>,
}

impl Profiles {
    pub(super) fn new(sees_all: bool) -> Self {
        Self { sees_all, ..Self::default() }
    }

    pub(super) fn learn(&mut self, command: &str, ending: Ending, activity: Activity) {
        let known = self.by_command.entry(command.to_owned()).or_insert((ending, activity));
        if ending == Ending::Undisturbed || (ending, activity.elapsed) > (known.0, known.1.elapsed) {
            *known = (ending, activity);
        }
    }

    /// `None` until it has ended by itself.
    pub(super) fn duration(&self, command: &str) -> Option<Duration> {
        let (ending, activity) = self.by_command.get(command)?;
        (*ending != Ending::Killed).then_some(activity.elapsed)
    }

    /// Whether faults have ended every execution of a command, perhaps before it began to work.
    pub(super) fn are_incomplete(&self) -> bool {
        self.by_command.values().any(|(ending, longest)| {
            *ending == Ending::Killed && longest.first_use.is_none() && longest.elapsed < MOST_HORIZON
        })
    }

    /// Whether the time between two observations of an execution is the moment for a fault at this share of it, in [0, 1).
    pub(super) fn is_due(&self, command: &str, share: f64, before: &Activity, now: &Activity) -> bool {
        // A moment that has passed counts only while the work goes on.
        let at_work = |work| now.work >= work && (before.work < work || now.is_using());
        let (ending, known) =
            self.by_command.get(command).copied().unwrap_or((Ending::Killed, Activity::default()));

        match (ending, known.first_use) {
            // Each fault lets such a command get further, until it ends or shows its work.
            (Ending::Killed, None) if now.first_use.is_none() && !self.sees_all => {
                now.elapsed >= known.elapsed.clamp(LEAST_HORIZON, MOST_HORIZON).mul_f64(1.0 + share)
            }
            (Ending::Killed, _) => {
                let horizon = known.work_at_last_use.clamp(LEAST_HORIZON, MOST_HORIZON);

                // A command that never ends may go on unseen, or wait for a job that it has given to the system.
                let is_idle = now.first_use.is_some() && now.elapsed > now.last_use + horizon;
                is_idle || at_work(horizon.mul_f64(2.0 * share))
            }
            (_, None) if self.sees_all => now.is_using(),
            (_, None) => now.elapsed >= known.elapsed.mul_f64(share * LATEST_SHARE),
            (_, Some(first_use)) => {
                let work = known.work_at_last_use;
                let early_share = if work < BRIEF_WORK { BRIEF_EARLY_SHARE } else { EARLY_SHARE };
                match self.sees_all && share < early_share {
                    true => now.is_using() || now.first_use.is_none() && now.elapsed + LEAD >= first_use,
                    false => at_work(work.mul_f64(share * LATEST_SHARE)),
                }
            }
        }
    }

    /// Whether an execution that has survived a fault is ready for the next.
    pub(super) fn is_working(&self, now: &Activity) -> bool {
        now.is_using() || !self.sees_all && now.first_use.is_none()
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// The observations of an execution that uses a node at these times, in tenths of a second.
    fn execution(length: u64, uses: &[Range<u64>]) -> Vec<Activity> {
        let observe = |activity: &mut Activity, tenth: u64| {
            activity
                .observe(Duration::from_millis(100 * tenth), uses.iter().any(|time| time.contains(&tenth)));
            Some(*activity)
        };
        (0..=length).scan(Activity::default(), observe).collect()
    }

    fn moment(profiles: &Profiles, share: f64, next: &[Activity]) -> Option<usize> {
        (1..next.len()).find(|at| profiles.is_due("run", share, &next[at - 1], &next[*at]))
    }

    fn after(sees_all: bool, first: &[Activity]) -> Profiles {
        let mut profiles = Profiles::new(sees_all);
        profiles.learn("run", Ending::Undisturbed, *first.last().unwrap());
        profiles
    }

    #[test]
    fn faults_are_spread_over_the_work_even_if_the_first_execution_had_to_compile() {
        let profiles = after(true, &execution(900, &[300..320, 700..720]));
        let next = execution(610, &[10..30, 410..430]);
        let moments = [0.0, 0.3, 0.7, 0.99].map(|share| moment(&profiles, share, &next).unwrap());
        assert_eq!(moments, [10, 23, 415, 427]);
        assert_eq!(moment(&profiles, 0.5, &execution(900, &[])), None, "a cached result gets no fault");
    }

    #[test]
    fn fault_comes_before_work_that_is_too_brief_to_be_caught() {
        let brief = execution(40, &[30..31, 0..0]);
        assert_eq!(moment(&after(true, &brief), 0.4, &brief), Some(28));
    }

    #[test]
    fn unseen_work_gets_faults_over_the_whole_duration() {
        let unseen = execution(70, &[]);
        assert_eq!(
            [0.1, 0.9].map(|share| moment(&after(false, &unseen), share, &unseen)),
            [Some(7), Some(60)]
        );
    }

    #[test]
    fn command_that_faults_keep_killing_gets_more_time_until_it_ends() {
        let unseen = execution(70, &[]);
        let mut profiles = Profiles::new(false);
        let kills = std::iter::from_fn(|| {
            let at = moment(&profiles, 0.5, &unseen)?;
            profiles.learn("run", Ending::Killed, unseen[at]);
            Some(at)
        });
        assert_eq!(Vec::from_iter(kills.take(20)), [8, 12, 18, 27, 41, 62]);
        assert!(profiles.are_incomplete());
    }
}
