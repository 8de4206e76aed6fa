//! Names the options that the user typed, and that did nothing or less than they ask. That changes no outcome.

use history::{FaultPhase, Operations, RunEvent, RunPhase};
use internal::situations::is_case;
use internal::text::count;
use judge::crash_test::Sweep;
use workloads::Run;
use workloads::kept::is_kept;

use crate::store::{Demand, Record, TypedOption};

/// Faults hold clients up, so only a rate below this share of the typed one is named.
const LEAST_RATE_SHARE: f64 = 0.5;

/// Operations begin at random times, so a load that is meant to have fewer may miss its rate by chance.
const LEAST_OPERATIONS: f64 = 8.0;

/// A sentence on such options of a run, if it has any.
pub(super) fn of_run(record: &Record, run: &Run<'_>) -> Option<String> {
    sentence(record, |demand| lack_of_run(demand, run))
}

/// The same for a crash test.
pub(super) fn of_crash_test(record: &Record, sweep: &Sweep) -> Option<String> {
    sentence(record, |demand| lack_of_crash_test(demand, sweep))
}

fn sentence(record: &Record, lack: impl Fn(&Demand) -> Option<String>) -> Option<String> {
    let named = |TypedOption { option, demand }: &TypedOption| {
        let reason = match demand {
            Demand::Unmet(reason) => reason.clone(),
            _ => lack(demand)?,
        };
        Some(format!("`{option}` ({reason})"))
    };

    let all = Vec::from_iter(record.typed.iter().filter_map(named));
    (!all.is_empty()).then(|| format!("Options without their full effect: {}.", all.join(", ")))
}

fn lack_of_run(demand: &Demand, Run { history, events, .. }: &Run<'_>) -> Option<String> {
    let operations = &history.operations;
    let names = operations.names();
    let start = RunPhase::Load.began(events)?;
    let end = RunPhase::Heal.began(events)?;
    let of_load = || (0..operations.len()).filter(|at| (start..end).contains(&operations.call(*at)));

    match demand {
        Demand::Cases(least) => {
            let is_completed = |event: &&RunEvent| matches!(event, RunEvent::Fault { kind, phase: FaultPhase::Effect, .. } if is_case(kind));
            let completed = events.iter().filter(is_completed).count();
            (completed < *least as usize).then(|| format!("{} completed", count(completed, "scenario")))
        }
        Demand::Rate(rate) => {
            let seconds = (end - start).as_secs_f64();
            let reached = of_load().count() as f64 / seconds;
            (reached < rate * LEAST_RATE_SHARE && rate * seconds >= LEAST_OPERATIONS)
                .then(|| format!("the clients reached {reached:.1} per second"))
        }
        Demand::KeptKeys => {
            let has_any = of_load().any(|at| names.get(operations.key(at)).is_some_and(is_kept));
            (!has_any).then(|| "none was written".to_owned())
        }
        Demand::Keys(keys) => unused(keys, |key| has_key(operations, key)),
        Demand::Clients(nodes) => {
            unused(nodes, |node| of_load().any(|at| names.get(operations.home(at)) == Some(node)))
        }
        Demand::BrokenQuorum => {
            let breaks = |event: &RunEvent| matches!(event, RunEvent::Fault { time, leaves_quorum: Some(false), .. } if *time < end);
            (!events.iter().any(breaks)).then(|| "no fault took the quorum".to_owned())
        }
        Demand::States(_) | Demand::Jobs(_) | Demand::Unmet(_) => None,
    }
}

fn lack_of_crash_test(demand: &Demand, sweep: &Sweep) -> Option<String> {
    match demand {
        Demand::States(wanted) => {
            let states = sweep.total(|row| row.states);
            (states < *wanted).then(|| format!("{} tried", count(states as usize, "state")))
        }
        Demand::Jobs(wanted) => {
            (sweep.jobs < *wanted as usize).then(|| format!("{} ran", count(sweep.jobs, "job")))
        }

        // A crash test has no faults, and keeps only the history of its first recording.
        Demand::Cases(_)
        | Demand::Rate(_)
        | Demand::KeptKeys
        | Demand::Keys(_)
        | Demand::Clients(_)
        | Demand::BrokenQuorum
        | Demand::Unmet(_) => None,
    }
}

/// The keys of a transaction are in its argument.
fn has_key(operations: &Operations, key: &str) -> bool {
    operations.names().find(key).is_some() || operations.values().find_str(key).is_some()
}

fn unused(names: &[String], is_used: impl Fn(&str) -> bool) -> Option<String> {
    let unused = Vec::from_iter(names.iter().map(String::as_str).filter(|name| !is_used(name)));
    (!unused.is_empty()).then(|| format!("no operation used {}", unused.join(", ")))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use history::{History, Nanos, NodeId, Operation};

    use super::*;

    #[test]
    fn demand_that_the_facts_do_not_meet_is_named() {
        let read = Operation {
            f: "read".into(),
            key: Some("k1".into()),
            node: Some(NodeId::numbered(1)),
            ..Operation::default()
        };
        let history = History { header: None, operations: [read].into_iter().collect() };
        let case = RunEvent::Fault {
            time: Nanos(1),
            fault: 0,
            kind: format!("{}contested-election", internal::situations::PREFIX),
            phase: FaultPhase::Effect,
            nodes: Vec::new(),
            leaves_quorum: None,
            detail: String::new(),
        };
        let events = [RunPhase::Load.event(Nanos(0)), case, RunPhase::Heal.event(Nanos::from_millis(1000))];

        let names = |all: &[&str]| Vec::from_iter(all.iter().map(ToString::to_string));
        let typed = [
            ("--min-cases 50", Demand::Cases(50)),
            ("--situations 10", Demand::Cases(1)),
            ("--rate 1", Demand::Rate(1.0)),
            ("--rate 9", Demand::Rate(9.0)),
            ("--keys k1,k2", Demand::Keys(names(&["k1", "k2"]))),
            ("--clients n1", Demand::Clients(names(&["n1"]))),
            ("--kept-keys 5", Demand::KeptKeys),
        ];
        let typed = typed.map(|(option, demand)| TypedOption { option: option.to_owned(), demand }).into();

        let run = Run { history: &history, events: &events, promised: None };
        expect!["Options without their full effect: `--min-cases 50` (1 scenario completed), `--rate 9` (the clients reached 1.0 per second), `--keys k1,k2` (no operation used k2), `--kept-keys 5` (none was written)."].assert_eq(&of_run(&Record { typed, ..Record::default() }, &run).unwrap());
        assert_eq!(of_run(&Record::default(), &run), None);
    }
}
