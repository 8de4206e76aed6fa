//! Properties of generated histories: events, mix of operations, sizes, violations.

use std::collections::{BTreeMap, BTreeSet};

use expect_test::expect;
use history::{Event, EventKind, Nanos, Operation, Outcome};
use serde_json::Value;

use super::{history, operations, record, small};
use crate::Spec;
use crate::simulation::{SimulatedModel, Simulation, UNIT_NS};

#[test]
fn every_history_is_legal() {
    for model in SimulatedModel::ALL {
        for (unknown_percent, violations) in [(0.0, 0), (30.0, 0), (5.0, 2), (100.0, 0)] {
            let simulation = Simulation { unknown_percent, violations, ..small(model) };
            let (events, summary) = record(&simulation, Nanos(0));
            assert!((0..).zip(&events).all(|(at, event)| event.index == at), "{simulation:?}");
            assert!(events.is_sorted_by(|one, two| one.time < two.time), "{simulation:?}");
            let expected = (simulation.operations, 2 * simulation.operations, events.last().unwrap().time);
            assert_eq!((summary.operations, summary.events, summary.span), expected);
            assert_eq!(history(&simulation).0.operations.len(), 2000, "{simulation:?}");
        }
    }
}

#[test]
fn clients_are_always_busy_without_think_time() {
    let simulation = Simulation { concurrency: 20, ..small(SimulatedModel::Of(Spec::Register)) };
    let depths = |think_time| {
        let mut open = 0_usize;
        let mut depths = Vec::new();
        for event in record(&simulation, think_time).0 {
            open = if event.kind == EventKind::Invoke { open + 1 } else { open - 1 };
            depths.push(open);
        }
        depths
    };
    let busy = depths(Nanos(0));
    assert!(busy[19..busy.len() - 20].iter().all(|open| (19..=20).contains(open)));
    let thoughtful = depths(Nanos(3 * UNIT_NS));
    let mean = thoughtful.iter().sum::<usize>() / thoughtful.len();
    assert!((3..=7).contains(&mean), "a quarter of 20 clients is busy at a time, not {mean}");
}

#[test]
fn operations_last_between_a_fifth_and_nine_fifths_of_a_unit() {
    let simulation = Simulation { operations: 20_000, ..small(SimulatedModel::Of(Spec::Counter)) };
    let duration = |operation: Operation| operation.ret.unwrap().0 - operation.call.0;
    let durations: Vec<u64> = operations(&simulation).into_iter().map(duration).collect();
    let slack = 1000;
    assert!(durations.iter().all(|ns| (200_000 - slack..=1_800_000 + slack).contains(ns)));
    let mean = durations.iter().sum::<u64>() / durations.len() as u64;
    assert!((980_000..1_020_000).contains(&mean), "{mean}");
}

#[test]
fn share_of_unknown_outcomes_is_as_requested_and_half_of_them_take_effect() {
    for unknown_percent in [0.0, 0.5, 20.0, 100.0] {
        let model = SimulatedModel::Of(Spec::AppendList);
        let simulation = Simulation { unknown_percent, operations: 20_000, ..small(model) };
        let (history, summary) = history(&simulation);
        let rows: Vec<Operation> = history.operations.iter().collect();
        let unknown = || rows.iter().filter(|row| row.outcome == Outcome::Info);
        assert_eq!(unknown().count() as u64, summary.unknown);
        let wanted = unknown_percent * 200.0;
        assert!((summary.unknown as f64 - wanted).abs() <= 4.0 * wanted.sqrt(), "{summary:?}");
        let seen = |row: &Operation| row.output.as_array().cloned().unwrap_or_default();
        let seen: BTreeSet<u64> = rows.iter().flat_map(seen).filter_map(|element| element.as_u64()).collect();
        let appends: Vec<u64> = unknown().filter_map(|row| row.input.as_u64()).collect();
        let late = appends.iter().filter(|element| seen.contains(element)).count();
        let is_half = (35..=55).contains(&(100 * late / appends.len().max(1)));
        assert!(is_half || appends.len() < 100 || seen.is_empty(), "{late} of {}", appends.len());
    }
}

#[test]
fn functions_and_keys_are_mixed_as_documented() {
    let expected: [(SimulatedModel, &[(&str, usize)]); 10] = [
        (SimulatedModel::Of(Spec::Register), &[("read", 50), ("write", 50)]),
        (SimulatedModel::CasRegister, &[("read", 33), ("write", 33), ("cas", 33)]),
        (SimulatedModel::Of(Spec::VersionedRegister), &[("read", 33), ("write", 33), ("cas", 33)]),
        (SimulatedModel::Of(Spec::Kv), &[("get", 40), ("cas", 10), ("delete", 10)]),
        (SimulatedModel::Of(Spec::Set), &[("add", 33), ("remove", 33), ("contains", 33)]),
        (SimulatedModel::Of(Spec::Counter), &[("add", 50), ("read", 50)]),
        (SimulatedModel::Of(Spec::Queue), &[("enqueue", 50), ("dequeue", 50)]),
        (SimulatedModel::Of(Spec::UnorderedQueue), &[("enqueue", 50), ("dequeue", 50)]),
        (SimulatedModel::Of(Spec::Stack), &[("push", 50), ("pop", 50)]),
        (SimulatedModel::Of(Spec::AppendList), &[("append", 50), ("read", 50)]),
    ];
    for (model, functions) in expected {
        let rows = operations(&Simulation { operations: 20_000, ..small(model) });
        let share = |is_meant: &dyn Fn(&Operation) -> bool| {
            100 * rows.iter().filter(|row| is_meant(row)).count() / rows.len()
        };
        for (function, percent) in functions {
            let found = share(&|row| row.f == *function);
            assert!(found.abs_diff(*percent) <= 4, "{model}: {found} % {function}");
        }
        let first = share(&|row| row.key.as_ref().is_some_and(|key| key.starts_with("k0")));
        assert!(first.abs_diff(33) <= 3, "{model}: {first} % of the operations are on the first of 3 keys");
    }
}

#[test]
fn written_values_are_unique_where_the_model_says_so() {
    let repeats = |spec: &Spec| matches!(spec, Spec::Set | Spec::Counter | Spec::Mutex);
    for spec in Spec::OBJECTS.into_iter().filter(|spec| !repeats(spec)) {
        let mut seen = BTreeSet::new();
        for row in operations(&small(SimulatedModel::Of(spec))) {
            let written = if row.f == "cas" { &row.input[1] } else { &row.input };
            assert!(written.is_null() || seen.insert(written.to_string()), "{spec}: {written} comes twice");
        }
        assert!(seen.len() > 500, "{spec}");
    }
}

#[test]
fn results_stay_short_and_sets_and_locks_in_use() {
    let of = |spec, keys| {
        let usual = Simulation { operations: 20_000, ..small(SimulatedModel::Of(spec)) };
        operations(&Simulation { concurrency: 30, keys, unknown_percent: 5.0, ..usual })
    };
    let largest =
        |spec, size: fn(&Value) -> usize| of(spec, 1).iter().map(|row| size(&row.output)).max().unwrap();
    let list = largest(Spec::AppendList, |value| value.as_array().map_or(0, Vec::len));
    assert!((32..=64).contains(&list), "{list}");
    let text = largest(Spec::Kv, |value| value.as_str().map_or(0, str::len));
    assert!((48..200).contains(&text), "{text}");

    let mut uses: BTreeMap<u64, usize> = BTreeMap::new();
    of(Spec::Set, 1).iter().for_each(|row| *uses.entry(row.input.as_u64().unwrap()).or_default() += 1);
    assert!(uses.values().all(|uses| *uses <= 12));
    assert!(uses.values().filter(|uses| **uses < 12).count() <= 20, "only those in use are unfinished");

    let granted = |part: &[Operation]| part.iter().filter(|row| row.output.is_u64()).count();
    assert!(of(Spec::Mutex, 2).chunks(1000).all(|part| granted(part) >= 10), "locks do not stay held");
}

#[test]
fn collections_stay_small_and_are_rarely_empty() {
    for spec in [Spec::Queue, Spec::UnorderedQueue, Spec::Stack] {
        let simulation = Simulation { operations: 20_000, keys: 1, ..small(SimulatedModel::Of(spec)) };
        let rows = operations(&simulation);
        let inserted = rows.iter().filter(|row| !row.input.is_null()).count();
        let removed = rows.iter().filter(|row| !row.output.is_null()).count();
        let empty = rows.len() - inserted - removed;
        assert!(inserted - removed <= 5 * simulation.concurrency as usize, "{spec}: {inserted}, {removed}");
        assert!((20..2000).contains(&empty), "{spec}: {empty} removals found nothing");
    }
}

#[test]
fn single_violation_is_at_sixty_percent_and_several_are_spread() {
    for model in SimulatedModel::ALL {
        for (violations, expected) in [(1, vec![60]), (2, vec![40, 80]), (4, vec![30, 50, 70, 90])] {
            let simulation = Simulation { operations: 50_000, violations, ..small(model) };
            let summary = record(&simulation, Nanos(0)).1;
            let percent = |at: u64| at * 100 / summary.events;
            let found: Vec<u64> = summary.violations.iter().map(|found| percent(found.operation)).collect();
            let is_close =
                found.iter().zip(&expected).all(|(found, wanted)| (wanted - 1..wanted + 4).contains(found));
            assert!(found.len() == expected.len() && is_close, "{model}: {found:?}, not {expected:?}");
        }
    }
}

#[test]
fn violation_changes_only_the_result_that_it_names() {
    for model in SimulatedModel::ALL {
        let right = Simulation { unknown_percent: 3.0, ..small(model) };
        let (wrong, summary) = record(&Simulation { violations: 3, ..right.clone() }, Nanos(0));
        let mut changed = BTreeSet::new();
        let mut open = BTreeMap::new();
        for (right, wrong) in record(&right, Nanos(0)).0.into_iter().zip(wrong) {
            if right.kind == EventKind::Invoke {
                open.insert(right.process, right.index);
            }
            if right.value != wrong.value {
                changed.insert(open[&right.process]);
            }
            assert_eq!(right, Event { value: right.value.clone(), ..wrong });
        }
        let named: BTreeSet<u64> = summary.violations.iter().map(|violation| violation.operation).collect();
        assert_eq!((changed, summary.violations.len()), (named, 3), "{model}");
    }
}

#[test]
fn impossible_violation_is_left_out() {
    for model in SimulatedModel::ALL {
        let simulation = Simulation { unknown_percent: 100.0, violations: 1, ..small(model) };
        let (events, summary) = record(&simulation, Nanos(0));
        assert_eq!((events.len(), summary.violations), (4000, vec![]), "{model}");
    }
}

#[test]
fn invalid_simulations_are_rejected() {
    let right = small(SimulatedModel::Of(Spec::Set));
    assert_eq!(right.check(), Ok(()));
    let wrong = [
        (Simulation { operations: 0, ..right.clone() }, "operations 0"),
        (Simulation { concurrency: 0, ..right.clone() }, "concurrency 0"),
        (Simulation { concurrency: 5000, ..right.clone() }, "concurrency 5000"),
        (Simulation { keys: 0, ..right.clone() }, "keys 0"),
        (Simulation { values: 0, ..right.clone() }, "values 0"),
        (Simulation { unknown_percent: f64::NAN, ..right.clone() }, "unknown NaN"),
        (Simulation { unknown_percent: -0.1, ..right.clone() }, "unknown -0.1"),
        (Simulation { violations: 2001, ..right.clone() }, "violations 2001"),
        (Simulation { keys: 1 << 20, ..right.clone() }, "keys 1048576 with 20 values"),
    ];
    for (simulation, words) in wrong {
        let error = simulation.check().unwrap_err().to_string();
        assert!(error.starts_with(words), "{words}: {error}");
    }
}

#[test]
fn names_of_models_are_parsed() {
    for model in SimulatedModel::ALL {
        assert_eq!(model.to_string().parse(), Ok(model));
    }
    let error = "regsiter".parse::<SimulatedModel>().unwrap_err().to_string();
    expect!["unknown model `regsiter`; known are register, versioned-register, kv, set, counter, queue, unordered-queue, stack, mutex, append-list, list-append, rw-register, cas-register"].assert_eq(&error);
}
