//! Generates campaigns with every status. The output depends only on the arguments.

use std::collections::BTreeMap;

use campaign::{Cell, Earlier, Figures, Known, Night, PlanHeader, PlannedRun, RunResult, SCHEMA, Status};
use checker::RunOutcome;

const TARGETS: [&str; 2] = ["etcd", "raft"];
const WORKLOADS: [&str; 5] = ["register", "set", "list-append", "bank", "unique-ids"];
const FAULTS: [&str; 10] =
    ["kill", "pause", "partition", "power", "clock", "wipe", "membership", "message", "disk-full", "none"];

pub(crate) fn campaign(runs: u32) -> (PlanHeader, Vec<PlannedRun>, Vec<RunResult>) {
    let planned: Vec<PlannedRun> = (1..=runs).map(planned).collect();
    let results = planned.iter().filter_map(result).collect();
    (header(runs), planned, results)
}

fn header(runs: u32) -> PlanHeader {
    let night = |day: i8| Night {
        bugs: (day % 2 == 0).then_some(day as usize % 3),
        date: jiff::civil::date(2026, 12, day),
        digest: format!("{day:064}"),
        commit: format!("{day:040x}"),
        counts: [(Status::Failed, (day % 5) as u32), (Status::Unknown, 1), (Status::Passed, 40)].into(),
    };
    let known = |cell: &str, kind: &str, until: &str, absent| Known {
        issue: "https://example.org/issues/20418".into(),
        cell: cell.into(),
        kind: kind.into(),
        until: until.parse().unwrap(),
        absent,
        ..Known::default()
    };
    PlanHeader {
        positions: [].into(),
        missing_faults: Vec::new(),
        schema: SCHEMA,
        id: "0123abcd".into(),
        campaign: "nightly".into(),
        date: jiff::civil::date(2026, 12, 20),
        seed: 20_261_220,
        digest: "d".repeat(64),
        suite_version: "0.1.0".into(),
        runs,
        estimated_s: u64::from(runs) * 38,
        about: BTreeMap::from([("commit".into(), "4f1c22ab90".repeat(4)), ("branch".into(), "main".into())]),
        builds: BTreeMap::from([("etcd".into(), "e".repeat(64))]),
        left_out: vec!["raft bank kill 5: the target `raft` offers no transactions".into()],
        known: vec![
            known("etcd/register", "nonlinearizable", "2027-03-01", 0),
            known("etcd/set/pause", "lost", "2027-03-01", 14),
        ],
        nights: if runs > 1 { (1..20).map(night).collect() } else { Vec::new() },
        ..PlanHeader::default()
    }
}

fn planned(run: u32) -> PlannedRun {
    let n = run as usize - 1;
    let (target, workload, faults) = (TARGETS[n % 2], WORKLOADS[n / 2 % 5], FAULTS[n / 10 % 10]);
    let cell = Cell::new(target, workload, vec![faults.to_owned()], 3);
    let seed = u64::from(run) * 1_000_003 % 4_000_000_007;
    let earlier = (run == 7).then(|| Earlier {
        date: jiff::civil::date(2026, 12, 19),
        kinds: vec!["lost".into()],
        target_digest: "7".repeat(64),
        needs_other_seeds: false,
    });
    PlannedRun {
        run,
        arguments: vec![target.into(), format!("--workload={workload}"), format!("--seed={seed}")],
        cell,
        seed,
        time_limit_ms: 30_000,
        extend_ms: 0,
        sweep: None,
        expect: "valid".into(),
        earlier,
        step: None,
        purpose: None,
        on_baseline: false,
        site_aims: Default::default(),
    }
}

/// Every 23rd run violates, some are unknown or infrastructure, and some have no result.
fn result(planned: &PlannedRun) -> Option<RunResult> {
    let run = planned.run;
    let (outcome, code, kind, reason) = match run {
        _ if run % 97 == 96 => return None,
        _ if run % 23 == 2 => (RunOutcome::Violation, 1, Some("nonlinearizable"), "Key k51 returned 25896."),
        _ if run % 61 == 9 => (RunOutcome::Violation, 1, Some("lost"), "Element 812 is lost."),
        _ if run % 41 == 5 => (RunOutcome::Unknown, 3, None, "The coverage of the run is too low."),
        _ if run % 89 == 17 => (RunOutcome::Infrastructure, 5, None, "Node n2 did not start."),
        _ => (RunOutcome::Valid, 0, None, "Every check was satisfied."),
    };
    let seconds = 34.0 + f64::from(run * 7 % 13);
    Some(RunResult {
        missing_faults: Vec::new(),
        run,
        outcome,
        code,
        reason: reason.into(),
        headline: None,
        kind: kind.map(str::to_owned),
        title: None,
        kinds: kind.into_iter().map(str::to_owned).collect(),
        anomalies: Vec::new(),
        doubts: Vec::new(),
        ledger: Default::default(),
        on_strict_disk: Vec::new(),
        detectors: Vec::new(),
        missed: Vec::new(),
        excused: 0,
        private_values: Vec::new(),
        starved_share: None,
        assertions: Vec::new(),
        coverage: None,
        started_ms: 1_797_724_800_000 + u64::from(run) * 17_000,
        seconds,
        detected_s: kind.map(|_| f64::from(run % 29) + 0.4),
        directory: Some(format!("runs/{run:04}-{}/{}-1", planned.cell.target, planned.cell.target)),
        target_version: "3.4.23".into(),
        target_digest: "7".repeat(64),
        version_end: None,
        build_digest: None,
        wider_digest: None,
        seed_version: 0,
        machine: String::new(),
        repro: format!("shakedown run {}", planned.arguments.join(" ")),
        needs: None,
        figures: Figures { ok: 9000 + u64::from(run * 31 % 4000), ..Figures::default() },
        schema: SCHEMA,
    })
}
