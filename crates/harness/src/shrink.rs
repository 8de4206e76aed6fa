//! Makes the plan of a run with a violation smaller while the violation persists: shorter, with fewer faults, keys and clients.
//!
//! Each change is tried separately and kept if the violation still appears; then everything is tried again, until nothing more
//! can be removed or the limit is reached. Faults are removed by delta debugging. Violations may appear by chance, so the
//! caller decides how many attempts each probe takes.

use std::ops::Range;
use std::time::Duration;

use checker::delta_debugging::reduce;
use history::Nanos;
use internal::text::count;
use workloads::kept::is_kept;

use crate::plan::Plan;

/// The load time after the operations that prove the anomaly.
const MARGIN_MS: u64 = 500;
/// The minimum load time.
const SHORTEST_MS: u64 = 500;
/// The factor for the load time if the time of the anomaly does not help.
const SHORTER: (u64, u64) = (3, 4);

/// What a probe shows of the violation.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Seen {
    /// The time from the start of the load to the end of the operations that prove it.
    pub after: Option<Duration>,
    /// The key of these operations.
    pub key: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Probe {
    Violates(Seen),
    /// It did not appear, or not often enough.
    Holds,
    /// The search cannot go on, for example because the limit was reached.
    Over,
}

pub fn size(plan: &Plan) -> String {
    let keys = match plan.options.keys.len() {
        0 => "all keys".to_owned(),
        keys => count(keys, "key"),
    };
    let (faults, clients) = (count(plan.schedule.len(), "fault"), count(plan.concurrency as usize, "client"));
    let restart = if plan.last_restart(Duration::ZERO).is_some() { " and the last restart" } else { "" };
    format!("{faults}{restart}, {} s, {clients}, {keys}", plan.time_limit_ms as f64 / 1000.0)
}

/// The smallest plan with the violation, starting from one and what it showed.
pub fn shrink(plan: Plan, seen: Seen, probe: impl FnMut(&Plan) -> Probe) -> Plan {
    let mut search = Search { plan, seen, probe, over: false };
    loop {
        let before = search.plan.clone();
        search.time();
        search.faults();
        search.restart();
        search.keys();
        search.clients();
        if search.over || search.plan == before {
            return search.plan;
        }
    }
}

struct Search<T> {
    plan: Plan,
    seen: Seen,
    probe: T,
    over: bool,
}

impl<T: FnMut(&Plan) -> Probe> Search<T> {
    /// Tries a plan, and continues with it if the violation appears.
    fn accepts(&mut self, candidate: Plan) -> bool {
        if self.over || candidate == self.plan {
            return false;
        }
        let probe = (self.probe)(&candidate);
        self.over = probe == Probe::Over;
        let Probe::Violates(seen) = probe else { return false };
        (self.plan, self.seen) = (candidate, seen);
        true
    }

    /// Ends the load soon after the anomaly, and then tries shorter loads.
    fn time(&mut self) {
        if let Some(after) = self.seen.after {
            let needed = u64::try_from(after.as_millis()).unwrap_or(u64::MAX).saturating_add(MARGIN_MS);
            if needed < self.plan.time_limit_ms {
                self.accepts(ended_at(&self.plan, needed));
            }
        }
        loop {
            let shorter = self.plan.time_limit_ms * SHORTER.0 / SHORTER.1;
            if shorter < SHORTEST_MS || !self.accepts(ended_at(&self.plan, shorter)) {
                return;
            }
        }
    }

    /// Many violations need no fault at all, so that is tried first.
    fn faults(&mut self) {
        self.accepts(without_faults(&self.plan, 0..self.plan.schedule.len()));
        let faults = |plan: &Plan| plan.schedule.len();
        reduce(self.plan.clone(), faults, |plan, range| {
            Ok::<_, !>(self.accepts(without_faults(plan, range)).then(|| self.plan.clone()))
        });
    }

    /// The restart of all nodes after the load is a fault, too, and can be the only one that is needed.
    fn restart(&mut self) {
        let mut candidate = self.plan.clone();
        candidate.forget_unused_nemeses(false);
        self.accepts(candidate);
    }

    /// Does without kept keys, and then uses only the key of the anomaly. Which kept key a fault hits is a matter of chance.
    fn keys(&mut self) {
        if self.seen.key.as_deref().is_some_and(is_kept) && self.plan.keepers() > 0 {
            let mut candidate = self.plan.clone();
            candidate.options.kept_keys = Some(0);
            self.accepts(candidate);
        }
        if let Some(key) = self.seen.key.clone() {
            let mut candidate = self.plan.clone();
            candidate.options.keys = vec![key];
            candidate.forget_usual_kept_keys();
            self.accepts(candidate);
        }
    }

    /// Tries half the clients, then three quarters, then one less.
    fn clients(&mut self) {
        for (numerator, denominator) in [(1, 2), (3, 4)] {
            while self.accepts_clients(self.plan.concurrency * numerator / denominator) {}
        }
        while self.accepts_clients(self.plan.concurrency - 1) {}
    }

    fn accepts_clients(&mut self, concurrency: u32) -> bool {
        concurrency > 0 && self.accepts(Plan { concurrency, ..self.plan.clone() })
    }
}

fn without_faults(plan: &Plan, range: Range<usize>) -> Plan {
    let mut smaller = plan.clone();
    smaller.schedule.drain(range);
    smaller.forget_unused_nemeses(true);
    smaller
}

/// The plan with a shorter load, without faults that would start after it.
fn ended_at(plan: &Plan, time_limit_ms: u64) -> Plan {
    let mut shorter = Plan { time_limit_ms, ..plan.clone() };
    shorter.schedule.retain(|fault| fault.at < Nanos::from_millis(time_limit_ms));
    shorter.forget_unused_nemeses(true);
    shorter
}

#[cfg(test)]
pub(crate) mod tests {
    use history::ScheduledFault;
    use nemesis::Kind;

    use super::*;
    use crate::plan::arguments::tests::plan_of;

    fn fault(second: u64, kind: &str) -> ScheduledFault {
        let (at, duration) = (Nanos::from_millis(second * 1000), Nanos::from_millis(500));
        ScheduledFault { at, duration, kind: kind.into(), selector: "one".into(), seed: second }
    }

    /// A plan with the faults kill, pause and partition.
    pub(crate) fn plan() -> Plan {
        let line = "raft --workload register --rate 800 --time-limit 20s --extend 0 --seed 1";
        let kinds = ["kill", "pause", "partition"];
        let schedule = (1..18).map(|at| fault(at, kinds[at as usize % 3])).collect();
        Plan { schedule, ..plan_of(line).unwrap() }
    }

    /// A system whose violation needs two particular faults, some time after them, a few clients and one key.
    fn needs(plan: &Plan, faults: [u64; 2], after_ms: u64, clients: u32) -> Probe {
        let has = |second| plan.schedule.iter().any(|fault| fault.seed == second);
        let keys = &plan.options.keys;
        let wanted = keys.is_empty() || keys.contains(&"k3".to_owned());
        let enough = plan.time_limit_ms >= after_ms && plan.concurrency >= clients;
        if faults.into_iter().all(has) && wanted && enough {
            let after = Some(Duration::from_millis(after_ms));
            Probe::Violates(Seen { after, key: Some("k3".into()) })
        } else {
            Probe::Holds
        }
    }

    #[test]
    fn load_time_is_shown_in_whole_milliseconds() {
        assert_eq!(
            size(&ended_at(&plan(), 1801)),
            "1 fault and the last restart, 1.801 s, 30 clients, all keys"
        );
    }

    #[test]
    fn only_necessary_parts_are_kept() {
        let mut probes = 0;
        let smallest = shrink(plan(), Seen { after: Some(Duration::from_secs(12)), key: None }, |plan| {
            probes += 1;
            needs(plan, [4, 9], 10_000, 4)
        });
        let left: Vec<u64> = smallest.schedule.iter().map(|fault| fault.seed).collect();
        assert_eq!(left, [4, 9]);
        assert_eq!((smallest.concurrency, smallest.options.keys), (4, vec!["k3".to_owned()]));
        assert_eq!(smallest.time_limit_ms, 10_500, "the anomaly was seen after ten seconds");
        assert_eq!(smallest.nemesis, [Kind::Kill.into(), Kind::Pause.into()], "unused kinds are removed");
        assert!(probes < 60, "{probes} probes");
    }

    #[test]
    fn fault_that_waits_for_an_event_is_kept_if_the_violation_needs_it() {
        let kinds = ["power@acked", "kill@acked:2", "kill"];
        let mut plan = plan();
        plan.nemesis = kinds.map(|kind| kind.parse().unwrap()).into();
        plan.schedule = (1..18).map(|at| fault(at, kinds[at as usize % 3])).collect();
        let smallest = shrink(plan, Seen::default(), |plan| needs(plan, [6, 7], 3_000, 2));
        let left: Vec<&str> = smallest.schedule.iter().map(|fault| fault.kind.as_str()).collect();
        assert_eq!(left, ["power@acked", "kill@acked:2"]);
        assert_eq!(smallest.nemesis, ["power@acked", "kill@acked:2"].map(|kind| kind.parse().unwrap()));
    }

    #[test]
    fn violation_without_faults_needs_no_faults() {
        let always = |plan: &Plan| {
            let after = Some(Duration::from_millis(plan.time_limit_ms.min(700)));
            Probe::Violates(Seen { after, key: Some("k3".into()) })
        };
        let smallest = shrink(plan(), Seen::default(), always);
        assert_eq!((smallest.schedule.len(), smallest.nemesis.len(), smallest.concurrency), (0, 0, 1));
        assert!((SHORTEST_MS..700).contains(&smallest.time_limit_ms), "{}", smallest.time_limit_ms);
    }

    #[test]
    fn final_restart_can_be_the_only_fault_that_is_kept() {
        let smallest = shrink(plan(), Seen::default(), |plan| match plan.last_restart(Duration::ZERO) {
            Some(_) => Probe::Violates(Seen::default()),
            None => Probe::Holds,
        });
        assert!(size(&smallest).starts_with("0 faults and the last restart,"), "{}", size(&smallest));
    }

    #[test]
    fn minimal_plan_is_unchanged() {
        let seen = || Seen { after: Some(Duration::from_secs(1)), key: Some("k3".into()) };
        assert_eq!(shrink(plan(), seen(), |_| Probe::Holds), plan());
        let mut probes = 0;
        let over = shrink(plan(), seen(), |_| {
            probes += 1;
            Probe::Over
        });
        assert_eq!((over, probes), (plan(), 1));
    }

    #[test]
    fn smallest_plan_so_far_is_kept_at_the_limit() {
        let mut left = 3;
        let smallest = shrink(plan(), Seen::default(), |plan| {
            left -= 1;
            if left == 0 { Probe::Over } else { needs(plan, [1, 2], 3_000, 2) }
        });
        assert!(smallest.time_limit_ms < 20_000 && smallest.concurrency == 30, "{}", size(&smallest));
    }
}
