//! What only an upgrade from a baseline can break: a job that fails on the old data, and a function that stops working.
//!
//! A function has to succeed after the upgrade if it did before. If it does not, that is a lack of coverage. It is a violation
//! only if the function got the time to recover, and neither chance, a fault nor an outage explains its failures.

use std::collections::{BTreeMap, BTreeSet};

use checker::symptom::{MIGRATION_FAILED, REFUSED_FUNCTION, Symptom, name_of_line};
use history::{Caveat, FaultPhase, Nanos, Operations, Outcome, RunEvent, RunPhase};
use internal::text::{count, shortened};

use crate::requirement::Requirement;
use crate::run_health::show;
use crate::{Assessed, Evidence, Fact, Seen, Sign, Span};

/// The name of the fault, and of the check.
const UPGRADE: &str = "upgrade";
/// The highest probability with which a function that is as reliable as before may be accused.
const CHANCE: f64 = 1e-6;
const ERROR_CHARS: usize = 200;

pub(crate) fn all(requirements: &[Requirement], evidence: &Evidence<'_>) -> Vec<Seen> {
    let operations = &evidence.history.operations;

    let mut all = Vec::from_iter(evidence.caveats.iter().filter_map(failed_job));
    for requirement in requirements {
        let lacking = Lacking::of(requirement, operations, evidence.events);
        all.extend(lacking.iter().filter(|one| one.is_proven).map(|one| one.seen(operations)));
    }
    all
}

/// `None` without a completed upgrade, and if a violation is all that keeps the requirement from being met.
pub(crate) fn assessed(
    requirement: &Requirement,
    operations: &Operations,
    events: &[RunEvent],
) -> Option<Assessed> {
    Course::of(events)?;
    let all = Lacking::of(requirement, operations, events);
    if all.is_empty() {
        return Some(Assessed::Met(requirement.to_string()));
    }

    let lacking = all.iter().find(|one| !one.is_proven)?;
    let attempts = count(lacking.tally.failures.len(), "attempt");
    let after = match lacking.error(operations) {
        Some(error) => format!("in none of {attempts} after it (`{error}`)"),
        None => "was not tried after it".to_owned(),
    };
    let function = lacking.function;
    Some(Assessed::Unmet(format!(
        "`{function}` succeeded before the upgrade, and {after}. Raise --time-limit or --rate."
    )))
}

/// The time from the beginning of the upgrade to the end of its last restart; `None` unless it was completed.
pub fn completed(events: &[RunEvent]) -> Option<Span> {
    Course::of(events).map(|course| Span { from: course.began, to: course.ended })
}

fn failed_job(caveat: &Caveat) -> Option<Seen> {
    let Caveat::JobFailed { time, node, text, detail, is_beside_faults } = caveat else { return None };
    let symptom = Symptom { name: name_of_line(text), ..Symptom::of_kind(MIGRATION_FAILED) };

    let seen = Seen::new(Sign::FailedMigration, UPGRADE, symptom, detail.clone());
    Some(seen.on(node).during(Span::at(*time)).with(is_beside_faults.then_some(Fact::ActiveFault)))
}

/// The times of a completed upgrade.
struct Course {
    load: Nanos,
    began: Nanos,
    /// The end of its last restart.
    ended: Nanos,
    /// The end of the load, unless the run is still going on.
    load_end: Option<Nanos>,
    /// The times after it in which no other fault was active.
    calm: Vec<(Nanos, Nanos)>,
}

impl Course {
    fn of(events: &[RunEvent]) -> Option<Self> {
        let faults = Vec::from_iter(events.iter().filter_map(|event| match event {
            RunEvent::Fault { time, fault, kind, phase, .. } => {
                Some((*time, *fault, *phase, kind.split([':', '@', ' ']).next() == Some(UPGRADE)))
            }
            _ => None,
        }));
        let last = |phases: &[FaultPhase]| {
            let own = faults.iter().rfind(|(_, _, phase, is_upgrade)| *is_upgrade && phases.contains(phase));
            own.map(|(time, ..)| *time)
        };
        last(&[FaultPhase::Effect])?;
        let ended = last(&[FaultPhase::Verified, FaultPhase::Acted])?;

        let mut calm = Vec::new();
        let mut active = BTreeSet::new();
        let mut since = ended;
        for &(time, fault, phase, _) in faults.iter().filter(|(.., is_upgrade)| !is_upgrade) {
            if phase == FaultPhase::Injected {
                calm.extend((active.is_empty() && since < time).then_some((since, time)));
                active.insert(fault);
            } else if phase == FaultPhase::Healed && active.remove(&fault) {
                since = time.max(ended);
            }
        }
        calm.extend(active.is_empty().then_some((since, Nanos(u64::MAX))));

        let load = RunPhase::Load.began(events)?;
        let began = last(&[FaultPhase::Injected])?;
        Some(Self { load, began, ended, load_end: RunPhase::Heal.began(events), calm })
    }
}

/// What became of the operations of one function.
#[derive(Default)]
struct Tally {
    tried_before: usize,
    served_before: usize,
    /// Whether one succeeded in the second half of the baseline's time. Others belong to the setup of a workload.
    was_in_use: bool,
    /// How many have failed between the last success and the upgrade.
    last_failures: usize,
    /// The start of the first success after the upgrade.
    served_after: Option<Nanos>,
    /// The positions of those that have ended without success after the upgrade.
    failures: Vec<usize>,
}

impl Tally {
    fn of_each<'a>(operations: &'a Operations, course: &Course) -> BTreeMap<&'a str, Self> {
        let middle = Nanos(course.load.0.midpoint(course.began.0));

        let mut all: BTreeMap<&str, Self> = BTreeMap::new();
        for at in 0..operations.len() {
            let Some(function) = operations.names().get(operations.function(at)) else { continue };
            let Some(end) = operations.ret(at) else { continue };
            let call = operations.call(at);
            let is_served = operations.outcome(at) == Outcome::Ok;

            let tally = all.entry(function).or_default();
            if call >= course.ended && is_served {
                tally.served_after.get_or_insert(call);
            } else if call >= course.ended {
                tally.failures.push(at);
            } else if call >= course.load && end < course.began {
                tally.tried_before += 1;
                tally.served_before += usize::from(is_served);
                tally.last_failures = if is_served { 0 } else { tally.last_failures + 1 };
                tally.was_in_use |= is_served && call >= middle;
            }
        }
        all
    }

    /// The probability that all successes come before so many further attempts, if the upgrade changes nothing. This is
    /// Fisher's exact test.
    fn chance(&self, failures: usize) -> f64 {
        let share = |i| (self.tried_before - i) as f64 / (self.tried_before + failures - i) as f64;
        (0..self.served_before).map(share).product()
    }
}

/// A function that has succeeded only before the upgrade.
struct Lacking<'a> {
    function: &'a str,
    tally: Tally,
    is_proven: bool,
}

impl<'a> Lacking<'a> {
    /// None for a requirement of another kind.
    fn of(requirement: &Requirement, operations: &'a Operations, events: &[RunEvent]) -> Vec<Self> {
        let Requirement::ServedAfterUpgrade { recovery_ms, readers, only } = requirement else {
            return Vec::new();
        };

        let mut all = Self::all(Nanos::from_millis(*recovery_ms), readers, operations, events);
        all.retain(|one| only.is_empty() || only.iter().any(|name| name == one.function));
        all
    }

    fn all(
        recovery: Nanos,
        readers: &[String],
        operations: &'a Operations,
        events: &[RunEvent],
    ) -> Vec<Self> {
        let Some(course) = Course::of(events) else { return Vec::new() };
        let tallies = Tally::of_each(operations, &course);

        // A system may serve reads while it has no leader, so only a write shows that it is up.
        let takes_writes = tallies.iter().any(|(function, tally)| {
            let is_in_load = |time| course.load_end.is_none_or(|end| time < end);
            readers.iter().all(|reader| reader != function) && tally.served_after.is_some_and(is_in_load)
        });
        let has_outage = events.iter().any(|event| matches!(event, RunEvent::NotRecovered { .. }));

        let lasts = |failures: &[usize]| match failures {
            [first, .., last] => operations.call(*last) >= operations.call(*first) + recovery,
            _ => false,
        };
        let is_proven = |tally: &Tally| {
            let within = |&(from, to): &(Nanos, Nanos)| {
                let is_within = |at: &usize| operations.call(*at) >= from && operations.ret(*at) <= Some(to);
                Vec::from_iter(tally.failures.iter().copied().filter(is_within))
            };
            let calm = Vec::from_iter(course.calm.iter().map(within));
            let lasts_without_faults = calm.iter().any(|failures| lasts(failures));

            // While the load goes on, the function may yet get its time to recover from the last fault.
            let had_time = match course.load_end {
                None => takes_writes && lasts_without_faults,
                Some(_) if takes_writes => lasts(&tally.failures),
                Some(_) => lasts_without_faults && !has_outage,
            };
            let had_stopped = 2 * tally.last_failures >= tally.tried_before;
            !had_stopped && had_time && tally.chance(calm.iter().map(Vec::len).sum()) < CHANCE
        };

        let is_lacking = |tally: &Tally| {
            let is_expected = tally.was_in_use || tally.served_before > 0 && !tally.failures.is_empty();
            is_expected && tally.served_after.is_none()
        };
        let lacking = tallies.into_iter().filter(|(_, tally)| is_lacking(tally));
        lacking.map(|(function, tally)| Self { function, is_proven: is_proven(&tally), tally }).collect()
    }

    /// The most frequent error.
    fn error(&self, operations: &Operations) -> Option<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for at in &self.tally.failures {
            *counts.entry(operations.get(*at).error.unwrap_or_default()).or_default() += 1;
        }
        let (error, _) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        Some(shortened(error.lines().next().unwrap_or_default(), ERROR_CHARS))
    }

    fn seen(&self, operations: &Operations) -> Seen {
        let Tally { tried_before, served_before, failures, .. } = &self.tally;
        let from = operations.call(failures[0]);
        let to = operations.call(failures[failures.len() - 1]);

        let text = format!(
            "`{}` works only before the upgrade: it succeeded in {served_before} of {tried_before} attempts before, and in none of \
             {} from {} to {}. The most frequent error was `{}`.",
            self.function,
            failures.len(),
            show(from),
            show(to),
            self.error(operations).unwrap_or_default(),
        );
        let symptom = Symptom { name: self.function.to_owned(), ..Symptom::of_kind(REFUSED_FUNCTION) };
        Seen::new(Sign::RefusedFunction, UPGRADE, symptom, text).during(Span { from, to })
    }
}

#[cfg(test)]
mod tests {
    use history::Operation;
    use serde_json::json;

    use super::*;

    const RECOVERY_MS: u64 = 15_000;

    /// A load whose upgrade lasts from 10 s to 12 s. Each function is tried ten times a second.
    struct Load {
        seconds: u64,
        is_over: bool,
        /// Whether an attempt succeeds, by its function and its time in tenths of a second.
        is_served: fn(&str, u64) -> bool,
        /// The seconds at which other faults begin and end.
        faults: Vec<(u64, u64)>,
        only: Vec<String>,
    }

    fn refuses_cas(function: &str, tenths: u64) -> bool {
        function != "cas" || tenths < 100
    }

    impl Load {
        fn of(seconds: u64, is_served: fn(&str, u64) -> bool) -> Self {
            Self { seconds, is_over: true, is_served, faults: Vec::new(), only: Vec::new() }
        }

        fn events(&self) -> Vec<RunEvent> {
            let time = |second: u64| Nanos::from_millis(1000 * second);
            let fault = |fault: usize, kind, phase, second| json!({"event": "fault", "time": time(second), "fault": fault, "kind": kind, "phase": phase});

            let mut all = vec![json!({"event": "phase", "time": 0, "name": "load"})];
            let steps = [("injected", 10), ("evidenced", 12), ("effect", 13), ("healed", 13)];
            all.extend(steps.map(|(phase, second)| fault(0, UPGRADE, phase, second)));
            for (number, (from, to)) in (1..).zip(&self.faults) {
                all.extend([fault(number, "kill", "injected", *from), fault(number, "kill", "healed", *to)]);
            }
            all.extend(
                self.is_over.then(|| json!({"event": "phase", "time": time(self.seconds), "name": "heal"})),
            );
            all.into_iter().map(|event| serde_json::from_value(event).unwrap()).collect()
        }

        /// The functions that lack a success, with `!` after those that are accused.
        fn lacking(&self) -> String {
            let attempt = |tenths: u64, function: &str| Operation {
                f: function.to_owned(),
                call: Nanos::from_millis(100 * tenths),
                ret: Some(Nanos::from_millis(100 * tenths + 1)),
                outcome: if (self.is_served)(function, tenths) { Outcome::Ok } else { Outcome::Fail },
                ..Operation::default()
            };
            let each = |tenths| ["read", "write", "cas"].map(|function| attempt(tenths, function));
            let operations = Operations::from_iter((0..10 * self.seconds).flat_map(each));

            let readers = vec!["read".to_owned()];
            let requirement = Requirement::ServedAfterUpgrade {
                recovery_ms: RECOVERY_MS,
                readers,
                only: self.only.clone(),
            };
            let lacking = Lacking::of(&requirement, &operations, &self.events());
            let shown =
                |one: &Lacking<'_>| format!("{}{}", one.function, if one.is_proven { "!" } else { "" });
            Vec::from_iter(lacking.iter().map(shown)).join(" ")
        }
    }

    #[test]
    fn function_is_accused_only_after_its_time_to_recover() {
        assert_eq!(Load::of(30, refuses_cas).lacking(), "cas!");
        assert_eq!(Load { is_over: false, ..Load::of(30, refuses_cas) }.lacking(), "cas!");
        assert_eq!(Load::of(20, refuses_cas).lacking(), "cas");
        assert_eq!(
            Load::of(30, |function, tenths| refuses_cas(function, tenths) || tenths > 290).lacking(),
            ""
        );
    }

    #[test]
    fn command_that_the_new_template_lacks_need_not_succeed() {
        let having = |name: &str| Load { only: vec![name.to_owned()], ..Load::of(30, refuses_cas) }.lacking();
        assert_eq!([having("write"), having("cas")], ["", "cas!"]);
    }

    #[test]
    fn function_that_seldom_succeeds_is_not_accused() {
        let seldom = |function: &str, tenths| function != "cas" || [20, 60, 90].contains(&tenths);
        assert_eq!(Load::of(120, seldom).lacking(), "cas");
    }

    #[test]
    fn function_that_has_stopped_on_the_baseline_is_not_accused() {
        assert_eq!(Load::of(60, |function, tenths| function != "cas" || tenths < 40).lacking(), "cas");
    }

    #[test]
    fn failures_under_faults_prove_nothing() {
        assert_eq!(Load { faults: vec![(11, 60)], ..Load::of(60, refuses_cas) }.lacking(), "cas");

        let faults = vec![(15, 20), (25, 30), (35, 40)];
        assert_eq!(Load { faults: faults.clone(), ..Load::of(45, refuses_cas) }.lacking(), "cas!");
        assert_eq!(Load { faults, is_over: false, ..Load::of(45, refuses_cas) }.lacking(), "cas");
    }

    #[test]
    fn outage_of_all_writes_is_left_to_the_examination_while_the_load_goes_on() {
        let only_reads = |function: &str, tenths| function == "read" || tenths < 100;
        assert_eq!(Load { is_over: false, ..Load::of(40, only_reads) }.lacking(), "cas write");
        assert_eq!(Load::of(40, only_reads).lacking(), "cas! write!");
    }
}
