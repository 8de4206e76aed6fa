//! What is measured of a load: coverage with its advice, and the rate that clients could have reached.

use history::{FaultPhase, Nanos, Operations, Outcome, RunEvent, RunInfo};
use serde_json::Value;

use crate::coverage::possible_rate;
use crate::rows::{Rows, fault};
use crate::{Requirements, RunOutcome, decide};

/// A load of 10 s. Faults are active from its beginning to its middle.
const LOAD_MS: u64 = 10_000;
const HEALED_MS: u64 = 5_000;

pub(super) fn info(nemesis: &[&str], rate: f64) -> RunInfo {
    let (nemesis, nodes) =
        (nemesis.iter().map(|name| (*name).to_owned()).collect(), vec![history::NodeId::numbered(1)]);
    RunInfo { nemesis, nodes, concurrency: 3, rate, time_limit_ms: LOAD_MS, ..RunInfo::default() }
}

fn faults(kind: &str, phases: &[(u64, FaultPhase)]) -> Vec<RunEvent> {
    let event = |(millis, phase): &(u64, FaultPhase)| {
        fault(Nanos::from_millis(*millis), (0, kind), *phase, (1, Some(true)))
    };
    phases.iter().map(event).collect()
}

/// Adds reads that begin a millisecond after each other, and take equally long. The first ones end ok.
fn read(rows: &mut Rows, start_ms: u64, [ok, all]: [u64; 2], length_ms: u64) {
    for at in 0..all {
        let time = [start_ms + at, start_ms + at + length_ms].map(|millis| Nanos::from_millis(millis).0);
        let outcome = if at < ok { Outcome::Ok } else { Outcome::Fail };
        rows.push(at as u32, ("read", Value::Null), (outcome, Value::Null), time.into());
    }
}

/// A run with successful and all reads during its faults, and afterwards.
struct Run {
    info: RunInfo,
    during_faults: [u64; 2],
    afterwards: [u64; 2],
    read_ms: u64,
    required: Requirements,
}

impl Run {
    /// The first missing requirement, and the advice. Of the faults only the first one is carried out.
    fn missing(&self) -> (String, String) {
        use FaultPhase::{Effect, Healed, Injected, Verified};
        let phases = [(0, Injected), (0, Verified), (0, Effect), (HEALED_MS, Healed)];
        let mut events: Vec<RunEvent> =
            self.info.nemesis.first().into_iter().flat_map(|kind| faults(kind, &phases)).collect();
        let time = Nanos::from_millis(LOAD_MS + 1);
        events.push(RunEvent::Recovered { time, after: Nanos(1) });
        events.push(RunEvent::LogsSearched { time, lines: 1 });
        let mut rows = Rows::default();
        read(&mut rows, 0, self.during_faults, self.read_ms);
        read(&mut rows, HEALED_MS + 1, self.afterwards, self.read_ms);
        let verdict = decide(&self.info, &rows.history(), &events, Ok(Vec::new()), &self.required);
        assert_eq!(verdict.outcome, RunOutcome::Unknown, "{}", verdict.reason);
        let missing = verdict.coverage.missing[0].clone();
        let advice = verdict.reason.split_once(&format!("{missing}. ")).expect("the reason has an advice").1;
        (missing, advice.to_owned())
    }
}

fn at_least(reads: u64) -> Requirements {
    Requirements { functions: vec![("read", reads)], ..Requirements::default() }
}

#[test]
fn advice_names_what_the_measured_load_lacked() {
    const RATE: f64 = 10.0;
    let run = |nemesis: &[&str], [during_faults, afterwards]: [[u64; 2]; 2], required| Run {
        info: info(nemesis, RATE),
        during_faults,
        afterwards,
        read_ms: 60,
        required,
    };
    let overlaps = Requirements { writers: vec!["write"], overlaps: 1, ..at_least(1) };
    let final_reads = Requirements { final_reads: true, ..at_least(1) };
    for (run, advice) in [
        (run(&[], [[0, 0], [100, 100]], at_least(101)), "Use a longer --time-limit or a higher --rate."),
        // A higher rate would only add waiting operations.
        (run(&[], [[0, 0], [20, 20]], at_least(101)), "Use a longer --time-limit."),
        (
            Run { info: info(&[], 0.0), ..run(&[], [[0, 0], [100, 100]], at_least(101)) },
            "Use a longer --time-limit.",
        ),
        (
            Run { read_ms: 1100, ..run(&[], [[0, 0], [20, 20]], at_least(101)) },
            "Use a lower --rate (the clients could have kept up with 2) or a longer --time-limit.",
        ),
        (
            run(&["kill"], [[5, 50], [48, 50]], at_least(10)),
            "10 % of the operations during faults succeeded, and 96 % of the others. Use fewer faults \
             (--nemesis-interval) or a longer --time-limit.",
        ),
        // The faults did not cause the failures.
        (run(&["kill"], [[9, 20], [9, 20]], at_least(10)), "Use a longer --time-limit."),
        (
            run(&["kill"], [[50, 50], [50, 50]], overlaps),
            "Use a longer --time-limit, a higher --rate or more clients (--concurrency).",
        ),
        (
            run(&["kill", "pause"], [[5, 50], [48, 50]], at_least(1)),
            "Use a longer --time-limit or fewer kinds of faults (--nemesis).",
        ),
        (run(&[], [[0, 0], [9, 9]], final_reads), "See the logs of the nodes (nodes/*/*.log)."),
        (run(&[], [[0, 0], [0, 100]], at_least(25)), "See the most frequent errors of the clients."),
    ] {
        let (missing, found) = run.missing();
        assert_eq!(found, advice, "{missing}");
    }
    let (missing, _) = run(&["kill"], [[5, 50], [48, 50]], at_least(10)).missing();
    let expected = "only 5 of 50 `read` operations ended ok while a fault was active that left a quorum, at least 10 needed";
    assert_eq!(missing, expected);
}

#[test]
fn possible_rate_follows_from_operations_without_faults() {
    let mut rows = Rows::default();
    read(&mut rows, 0, [9, 9], 300);
    read(&mut rows, HEALED_MS + 1, [3, 5], 30);
    let operations = rows.history().operations;
    let until = |healed| faults("pause", &[(0, FaultPhase::Injected), (healed, FaultPhase::Healed)]);
    assert_eq!(possible_rate(3, &operations, &until(HEALED_MS)), Some(100.0));
    assert_eq!(possible_rate(3, &operations, &until(LOAD_MS)), Some(10.0), "there are no others");
    assert_eq!(possible_rate(3, &Operations::default(), &[]), None);
}
