//! The order of events from lines and timestamps.

use super::*;
use crate::EventKind::{Invoke, Ok};

type Line = (u64, u32, EventKind);

/// The times that are assigned to the lines of a file.
fn placed(order: Order, lines: &[Line]) -> (Vec<u64>, Timeline) {
    let mut timeline = Timeline::new(order);
    let place = |(&(time, process, kind), line): (&Line, u64)| {
        timeline.time_of(Moment { time: Nanos(time), kind, process: Process(process), line }).0
    };
    (lines.iter().zip(1..).map(place).collect(), timeline)
}

fn found(lines: &[Line]) -> Found {
    placed(Order::Lines, lines).1.found()
}

/// Consecutive operations of one client, each with the duration `length`.
fn client(process: u32, first: u64, operations: u64, length: u64) -> Vec<Line> {
    let starts = (0..operations).map(|at| first + at * length);
    starts.flat_map(|start| [(start, process, Invoke), (start + length - 1, process, Ok)]).collect()
}

#[test]
fn lines_determine_the_order_for_any_clock_resolution() {
    let lines = [(7, 0, Invoke), (7, 1, Invoke), (7, 0, Ok), (6, 0, Invoke), (7, 1, Ok), (9, 0, Ok)];
    let (times, timeline) = placed(Order::Lines, &lines);
    assert_eq!(times, [7, 8, 9, 10, 11, 12]);
    assert_eq!(timeline.found(), Found::Lines);
    let fine = [(10, 0, Invoke), (20, 1, Invoke), (30, 0, Ok), (40, 1, Ok)];
    assert_eq!(placed(Order::Lines, &fine).0, [10, 20, 30, 40], "increasing times remain unchanged");
}

#[test]
fn equal_times_are_concurrent_if_times_determine_the_order() {
    let lines = [(7, 0, Invoke), (7, 0, Ok), (7, 1, Invoke), (8, 1, Ok), (7, 1, Invoke)];
    assert_eq!(placed(Order::Times, &lines).0, [7, 7, 7, 8, 8], "the events of a process keep their order");
}

#[test]
fn timestamps_of_a_run_remain_unchanged() {
    let mut header = Header::linearizable("register", "CLOCK_MONOTONIC");
    for (run, expected) in [("a-run", 3), ("", 8)] {
        header.run_id = run.into();
        let mut timeline = Timeline::of_header(Some(&header), Order::Lines);
        let mut event = Event { time: Nanos(7), ..Event::default() };
        timeline.place(&mut event, 2);
        event.time = Nanos(3);
        timeline.place(&mut event, 3);
        assert_eq!(event.time.0, expected, "run {run:?}");
    }
}

#[test]
fn concatenated_logs_are_detected() {
    let is_near_zero = false;
    let late = 1_700_000_000_000_000_000;
    let one = client(0, late, 50, 1_000);
    let both = [client(1, late + 700, 50, 1_000), client(2, late + 60_000, 3, 5)].concat();
    assert_eq!(found(&[&one[..], &both].concat()), Found::Joined { line: 101, is_near_zero });
    let busy: Vec<Line> = (0..60).flat_map(|at| client(at as u32 % 3, late + at * 9, 1, 6)).collect();
    let joined = [busy, client(7, late + 30, 4, 10)].concat();
    assert_eq!(found(&joined), Found::Joined { line: 121, is_near_zero });
    let near = [client(0, 500, 20, 100), client(1, 300, 20, 100)].concat();
    assert_eq!(found(&near), Found::Joined { line: 41, is_near_zero: true });
}

#[test]
fn process_that_starts_later_is_not_another_log() {
    let mut lines = client(0, 1_000, 20, 100);
    lines.extend([(2_950, 1, Invoke), (3_000, 0, Invoke), (3_050, 1, Ok), (3_060, 0, Ok)]);
    assert_eq!(found(&lines), Found::Lines);
    let crashed = [(100, 0, Invoke), (200, 1, Invoke), (150, 5, Invoke), (300, 1, Ok), (400, 5, Ok)];
    assert_eq!(found(&crashed), Found::Lines);
}

#[test]
fn late_line_at_the_beginning_is_not_another_log() {
    let late = 1_700_000_000_000_000_000;
    // Process 1 reads the clock before process 0, and writes its line afterwards.
    let first = [(late + 50, 0, Invoke), (late + 90, 0, Ok), (late + 40, 1, Invoke), (late + 120, 0, Invoke)];
    let next = [(late + 150, 0, Ok), (late + 160, 1, Ok)];
    let rest: Vec<Line> =
        (1..50).flat_map(|at| client((at % 2) as u32, late + at * 10_000, 1, 1_000)).collect();
    assert_eq!(found(&[&first[..], &next, &rest].concat()), Found::Lines);
}

#[test]
fn operation_across_a_step_back_shows_a_single_log() {
    let late = 1_700_000_000_000_000_000;
    let log = client(0, late, 20, 10_000_000);
    let set_back = |open| {
        [(late + 200_000_000, 1, Invoke), (late + 50_000_000, 2, Invoke), (late + 60_000_000, open, Ok)]
    };
    assert_eq!(found(&[&log[..], &set_back(1)].concat()), Found::Lines);
    assert_eq!(found(&[&log[..], &set_back(2)].concat()), Found::Joined { line: 42, is_near_zero: false });
}

#[test]
fn operations_written_at_completion_are_detected() {
    let lines: Vec<Line> = (0..30).flat_map(|at| client(at as u32 % 3, 1_000 + at * 10, 1, 26)).collect();
    assert_eq!(found(&lines), Found::Whole { line: 3 });
}

#[test]
fn concatenated_logs_with_equal_process_numbers_are_detected() {
    let twice = [client(0, 1_000, 10, 100), client(0, 1_000, 10, 100)].concat();
    assert_eq!(found(&twice), Found::Restarted { line: 21 });
    let mut set_back = client(0, 1_000, 10, 100);
    set_back.extend(client(0, 1_950, 10, 100));
    assert_eq!(found(&set_back), Found::Lines, "a small correction of the clock");
}

#[test]
fn operations_ordered_only_by_lines_are_counted() {
    let lines =
        [(5, 0, Invoke), (5, 0, Ok), (5, 0, Invoke), (6, 0, Ok), (6, 1, Invoke), (7, 1, Ok), (8, 0, Invoke)];
    assert_eq!(placed(Order::Lines, &lines).1.ties(), 1, "operations of the same process do not count");
}

proptest::proptest! {
    #[test]
    fn two_completions_stand_for_all(all in proptest::collection::vec((0..6_u64, 0..4_u32), 0..10)) {
        let mut ends = Ends::default();
        all.iter().for_each(|(time, process)| ends.add(*time, Process(*process)));
        for (time, process) in (0..6).flat_map(|time| (0..4).map(move |process| (time, process))) {
            let expected = all.iter().any(|(end, owner)| *owner != process && time <= *end);
            proptest::prop_assert_eq!(ends.is_reached(time, Process(process)), expected);
        }
    }
}
