//! Synthetic histories whose true figures are known. Times are in milliseconds.

use checker::availability::service::{Access, Service};
use history::{FaultPhase, NodeId, RunEvent, RunInfo, RunPhase};

use super::impact::Impact;
use super::*;
use crate::faults::{self, Role};

const LOAD: Window = (Nanos(0), Nanos::from_millis(10_000));

fn ms(millis: u64) -> Nanos {
    Nanos::from_millis(millis)
}

fn write(call: u64, end: u64, outcome: Outcome) -> Request {
    let operation = Operation { call: ms(call), ret: Some(ms(end)), outcome, ..Operation::default() };
    Request::new(&operation, true, LOAD.1)
}

/// One client of one node, which behaves as those of a run do. `server` returns the end and outcome of an
/// invocation.
fn client(interval: usize, pause: u64, server: impl Fn(u64) -> (u64, Outcome)) -> Vec<Request> {
    let mut requests = Vec::new();
    let mut free = 0;
    let mut process = 0;
    for due in (0..10_000).step_by(interval) {
        let call = due.max(free);
        let (end, outcome) = server(call);
        requests.push(Request { process: Process(process), ..write(call, end, outcome) });

        free = if outcome == Outcome::Ok { end } else { end + pause };
        process += if outcome == Outcome::Info { 3 } else { 0 };
    }
    requests.retain(|request| request.call < LOAD.1);
    requests
}

/// Responds after 8 ms, except from 4 s to 6 s.
fn stalling(call: u64) -> (u64, Outcome) {
    (if (4000..6000).contains(&call) { 6008 } else { call + 8 }, Outcome::Ok)
}

fn refusing(call: u64) -> (u64, Outcome) {
    if (4000..6000).contains(&call) { (call + 1, Outcome::Fail) } else { stalling(call) }
}

fn with_waiting(requests: &[Request], rate: f64, stalls: &[Window]) -> Series {
    let info = RunInfo { concurrency: 1, nodes: vec![NodeId::numbered(1)], rate, ..RunInfo::default() };
    waiting::series(requests, &info, LOAD, stalls)
}

/// Median, 95 %, 99 % and maximum.
fn figures(series: &Series, from: u64) -> [u64; 4] {
    let all = series.within(&[(ms(from), LOAD.1)]).unwrap();
    [all.p50_ms, all.p95_ms, all.p99_ms, all.max_ms].map(|ms| ms as u64)
}

fn outages_of(requests: &[Request]) -> Vec<Window> {
    let operation = |(index, request): (u64, &Request)| Operation {
        index,
        f: "write".to_owned(),
        call: request.call,
        ret: Some(request.end),
        outcome: request.outcome,
        ..Operation::default()
    };
    let mut ordered = requests.to_vec();
    ordered.sort_by_key(|request| request.call);

    let heal = RunPhase::Heal.event(LOAD.1);
    let service = Service::of(&(0..).zip(&ordered).map(operation).collect(), &[heal], &[]);
    outages::unserved(&service, requests, &[], LOAD, LOAD.1).iter().map(|outage| outage.window).collect()
}

#[test]
fn stall_counts_by_its_share_of_the_time_and_leaves_no_debt() {
    let requests = client(10, 0, stalling);
    assert_eq!(figures(&Series::acknowledged(&requests), 0), [8, 8, 8, 2008]);

    // Of evenly spaced requests, 5 % arrive at least 1.5 s before the end of the stall, and 1 % at least 1.9
    // s.
    let series = with_waiting(&requests, 100.0, &[]);
    assert_eq!(series.all().len(), 1000);
    assert_eq!(figures(&series, 0), [8, 1511, 1911, 2008]);

    // The client is behind its schedule until the end.
    assert!(requests.len() < 1000);
    assert_eq!(figures(&series, 6000), [8; 4]);
}

#[test]
fn pauses_after_refusals_do_not_count() {
    assert_eq!(figures(&with_waiting(&client(10, 200, refusing), 100.0, &[]), 0), [8; 4]);
}

#[test]
fn waiting_continues_across_timeouts_without_the_pauses_between_them() {
    let timing_out = |call| match stalling(call) {
        (end, _) if end > call + 500 => (call + 500, Outcome::Info),
        response => response,
    };
    let series = with_waiting(&client(10, 100, timing_out), 100.0, &[]);
    assert_eq!(figures(&series, 0)[3], 2008 - 3 * 100);
}

#[test]
fn timeouts_of_one_client_do_not_add_up_while_others_are_served() {
    let mut requests = client(10, 0, |call| (call + 500, Outcome::Info));
    let served = client(10, 0, |call| (call + 8, Outcome::Ok));
    requests.extend(served.into_iter().map(|request| Request { process: Process(1), ..request }));
    assert_eq!(figures(&with_waiting(&requests, 100.0, &[]), 0)[3], 500);
}

#[test]
fn nothing_is_due_while_the_harness_is_stalled() {
    let series = with_waiting(&client(10, 0, stalling), 100.0, &[(ms(4000), ms(6000))]);
    assert_eq!(figures(&series, 0), [8, 8, 8, 2008]);
}

#[test]
fn operation_without_a_completion_blocks_its_client_until_the_end() {
    let open = Request::new(&Operation { call: ms(9000), ..Operation::default() }, true, LOAD.1);
    assert_eq!(figures(&with_waiting(&[open], 100.0, &[]), 0), [495, 945, 985, 1000]);
    assert_eq!(outages_of(&[open]), [(ms(9000), LOAD.1)]);
}

#[test]
fn unreachable_and_unlimited_rates_build_no_backlog() {
    let requests = client(1, 0, stalling);
    for rate in [0.0, 1000.0, 1e12] {
        let series = with_waiting(&requests, rate, &[]);
        assert!(figures(&series, 0)[2] > 1800, "{rate}");
        assert!(figures(&series, 6008)[3] <= 16, "{rate}");
    }
}

#[test]
fn healthy_system_has_no_outage_at_a_low_rate() {
    assert_eq!(outages_of(&client(750, 0, |call| (call + 2, Outcome::Ok))), []);
    assert_eq!(outages_of(&client(750, 0, |call| (call + 400, Outcome::Ok))), []);

    // One refusal, and one client that hangs while others are served.
    let mut requests = client(750, 0, |call| (call + 2, Outcome::Ok));
    requests.extend([write(100, 101, Outcome::Fail), write(1490, 6490, Outcome::Info)]);
    assert_eq!(outages_of(&requests), []);
}

#[test]
fn stalls_and_refusals_are_outages_at_any_rate() {
    assert_eq!(outages_of(&client(10, 0, stalling)), [(ms(4000), ms(6008))]);
    assert_eq!(outages_of(&client(10, 0, refusing)), [(ms(4000), ms(6008))]);
    assert_eq!(outages_of(&client(750, 0, stalling)), [(ms(4500), ms(6008))]);
    assert_eq!(outages_of(&client(750, 0, refusing)), [(ms(4500), ms(5251))]);
}

/// Kills in a cluster of three nodes that n1 leads: the node, the start and the end of each.
fn kills(kills: &[(&str, u64, u64)]) -> Vec<faults::Fault> {
    let mut events = vec![RunEvent::Leader { time: Nanos(0), node: Some(NodeId::numbered(1)), term: 1 }];
    for (fault, &(node, from, to)) in (0..).zip(kills) {
        for (time, phase) in [(from, FaultPhase::Injected), (to, FaultPhase::Healed)] {
            events.push(RunEvent::Fault {
                time: ms(time),
                fault,
                kind: "kill".into(),
                phase,
                nodes: vec![NodeId(node.into())],
                leaves_quorum: None,
                detail: String::new(),
            });
        }
    }

    let mut faults = faults::without_scopes(&events, LOAD.1);
    faults::assign_roles(&mut faults, &events, &Vec::from_iter((1..=3).map(NodeId::numbered)));
    faults
}

fn by_kind(requests: &[Request], faults: &[faults::Fault], recovered: Option<Nanos>) -> Vec<impact::KindRow> {
    let impact = Impact {
        load: LOAD,
        windows: faults.iter().filter_map(|fault| fault.window).collect(),
        acknowledged: &Series::acknowledged(requests),
        with_timeouts: &Series::with_timeouts(requests),
        with_waiting: &with_waiting(requests, 100.0, &[]),
        outages: &outages_of(requests),
        recovered,
    };
    impact.by_kind(faults)
}

#[test]
fn death_of_the_leader_is_measured_apart_from_that_of_a_follower() {
    let faults = kills(&[("n2", 1000, 2000), ("n1", 4000, 8000), ("n1", 10_000, 10_100)]);
    let rows = by_kind(&client(10, 0, refusing), &faults, None);
    let [leader, follower] = &rows[..] else { panic!("{} rows", rows.len()) };

    assert_eq!((leader.hit, leader.count, leader.overlapping), (Some(Role::Leader), 1, 0));
    let periods = [&leader.before, &leader.during, &leader.after];
    assert_eq!(periods.map(|period| period.ok_per_s.map(f64::round)), [100.0, 50.0, 100.0].map(Some));
    assert_eq!(leader.time_to_serve.max_ms, Some(2008.0));

    assert_eq!((follower.hit, follower.during.ok_per_s), (Some(Role::Followers), Some(100.0)));
    assert_eq!(follower.time_to_serve.max_ms, Some(0.0));
}

#[test]
fn overlapping_faults_have_no_figures_of_their_own() {
    let rows = by_kind(&client(10, 0, stalling), &kills(&[("n2", 3000, 5000), ("n1", 4000, 7000)]), None);
    let found =
        |row: &impact::KindRow| (row.count, row.overlapping, row.during.ok_per_s, row.time_to_serve.max_ms);
    assert_eq!(Vec::from_iter(rows.iter().map(found)), [(1, 1, None, None); 2]);
}

#[test]
fn outage_that_begins_with_a_second_fault_belongs_to_it() {
    let requests = client(10, 0, stalling);
    let windows = [(ms(3000), ms(5000)), (ms(4000), ms(7000))];
    let impact = Impact {
        with_timeouts: &Series::with_timeouts(&requests),
        load: LOAD,
        windows: windows.into(),
        acknowledged: &Series::acknowledged(&requests),
        with_waiting: &with_waiting(&requests, 100.0, &[]),
        outages: &outages_of(&requests),
        recovered: None,
    };
    assert_eq!(windows.map(|window| impact.time_to_serve(window)), [Some(ms(0)), Some(ms(2008))]);
}

#[test]
fn outage_at_the_end_of_the_load_lasts_until_a_later_write() {
    let requests = client(10, 0, |call| (call + 1, if call < 9000 { Outcome::Ok } else { Outcome::Fail }));
    let recovery = |recovered| {
        let row = by_kind(&requests, &kills(&[("n1", 9000, 10_200)]), recovered).remove(0);
        (row.time_to_serve.max_ms, row.not_recovered)
    };
    assert_eq!(recovery(Some(ms(10_500))), (Some(1500.0), 0));
    assert_eq!(recovery(None), (None, 1));
}

#[test]
fn time_before_a_fault_has_neither_its_operations_nor_an_earlier_outage() {
    let rows = by_kind(&client(10, 0, stalling), &kills(&[("n1", 4004, 4500), ("n2", 7608, 8000)]), None);
    assert_eq!(rows[0].before.with_waiting.map(|all| all.max_ms), Some(8.0));
    assert_eq!(rows[1].before.ok_per_s, Some(125.0));
}

#[test]
fn fault_without_a_recovery_stays_in_the_median() {
    let dying = |call| if call < 4000 { (call + 8, Outcome::Ok) } else { (call + 1, Outcome::Fail) };
    let rows = by_kind(&client(10, 0, dying), &kills(&[("n2", 1000, 2000), ("n2", 4000, 5000)]), None);
    assert_eq!(rows[0].time_to_serve, impact::TimeToServe { p50_ms: Some(0.0), max_ms: None });
}

/// One request in twenty takes 300 ms, or ends in another way.
fn with_slow_requests(duration: u64, outcome: Outcome) -> ResponseTime {
    let server = |call: u64| match call % 10_000 {
        0..500 => (call + duration, outcome),
        _ => (call + 2, Outcome::Ok),
    };
    let requests = client(500, 0, server);
    ResponseTime::of(&requests, &with_waiting(&requests, 2.0, &[]), &[], Some(ms(400)))
}

#[test]
fn timeouts_and_failures_never_make_a_latency_look_better() {
    let p99 = |times: Option<Quantiles>| times.unwrap().p99_ms;
    assert_eq!(p99(with_slow_requests(300, Outcome::Ok).all_outside_faults), 300.0);

    // Writes time out with `info`, and reads with `fail`.
    for outcome in [Outcome::Info, Outcome::Fail] {
        let times = with_slow_requests(400, outcome);
        assert_eq!([times.ok, times.with_timeouts, times.all_outside_faults].map(p99), [2.0, 400.0, 400.0]);
        assert!(p99(times.with_waiting) >= 400.0, "{outcome:?}");
    }

    let refused = with_slow_requests(1, Outcome::Fail);
    assert_eq!(p99(refused.all_outside_faults), 400.0);
    assert_eq!(
        refused.quantiles().unwrap(),
        "p50 2.00 ms, p95 2.00 ms, p99 2.00 ms (5.0 % failed or timed out)"
    );
}

#[test]
fn refused_reads_are_an_outage_while_writes_are_served() {
    let operation = |at: u64| {
        let is_read = at.is_multiple_of(20);
        let outcome = if is_read && (4000..6000).contains(&at) { Outcome::Fail } else { Outcome::Ok };
        let f = if is_read { "read" } else { "write" }.to_owned();
        Operation { index: at, f, call: ms(at), ret: Some(ms(at + 1)), outcome, ..Operation::default() }
    };
    let operations = (0..10_000).step_by(10).map(operation).collect();

    let service = Service::of(&operations, &[], &[]);
    let expected = outages::Outage { window: (ms(4000), ms(6001)), access: Access::Read };
    assert_eq!(outages::unserved(&service, &[], &[], LOAD, LOAD.1), [expected]);
}
