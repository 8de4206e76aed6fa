//! Each family of workloads against a store that keeps its old data, and one that does not.

use serde_json::json;

use super::*;
use crate::memory::{self, Defect, Store};
use crate::own::{Definition, OwnWorkload};
use crate::{Feature, Promises, all, find};

const WORKERS: u32 = 4;
/// The templates of each worker on the first keys, on the next ones before the upgrade, and after it.
const TEMPLATES: [u64; 3] = [15, 15, 200];

/// Whether a run of a workload shows old data, if its first keys are left for so many templates.
fn shows(workload: &dyn Workload, skipped: u64, upgrade: fn(&mut Store)) -> bool {
    let [first, next, late] = TEMPLATES;
    let numbers = Vec::from_iter((0..first).chain((first..first + next + late).map(|i| i + skipped)));

    let mut time = Nanos(0);
    let before = |position: usize, now, store: &mut Store| {
        if position as u64 == (first + next) * u64::from(WORKERS) {
            time = now;
            upgrade(store);
        }
    };
    let offers = [workload.needs(), &[Feature::CompareAndSet, Feature::Deletes]].concat();
    let history = memory::run_with(workload, Defect::None, &offers, WORKERS, &numbers, before);
    was_read(workload, &history, UpgradeTime { began: time, ended: time })
}

#[test]
fn each_workload_shows_old_data_unless_the_upgrade_loses_it() {
    for workload in all() {
        let name = workload.name();
        let stores_nothing = workload.properties().stored == Stored::Nothing;

        assert!(shows(&*workload, workload.key_lifetime(), |_| {}), "{name}");
        assert_eq!(shows(&*workload, workload.key_lifetime(), Store::lose_all), stores_nothing, "{name}");
    }
}

#[test]
fn identifiers_do_not_stand_in_for_the_data_of_other_parts() {
    let offers = [Feature::Registers, Feature::Identifiers];
    let mixed = find("mixed").unwrap().fitted(&offers, &Promises::USUAL).unwrap();
    let generated = [("generate", crate::unique_ids::KEY, json!(null), json!(1))];

    assert!(is_shown(&*mixed, &generated, &generated));
    assert!(!is_shown(&*mixed, &[generated[0].clone(), ("write", "k1", json!(7), json!(null))], &generated));
}

/// A function, its key or `""`, its argument and its result.
type Call = (&'static str, &'static str, Value, Value);

fn is_shown(workload: &dyn Workload, before: &[Call], after: &[Call]) -> bool {
    let operation = |(index, (function, key, input, output)): (u64, &Call)| Operation {
        index,
        f: (*function).to_owned(),
        key: Some((*key).to_owned()).filter(|key| !key.is_empty()),
        input: input.clone(),
        output: output.clone(),
        call: Nanos(index),
        ret: Some(Nanos(index)),
        outcome: Outcome::Ok,
        is_final: index as usize + 1 == before.len() + after.len(),
        ..Operation::default()
    };
    let operations = (0..).zip(before.iter().chain(after)).map(operation).collect();

    let time = Nanos(before.len() as u64);
    was_read(workload, &History { header: None, operations }, UpgradeTime { began: time, ended: time })
}

#[test]
fn value_is_old_only_if_it_was_not_written_again() {
    let register = find("register").unwrap();
    let write = |key, value: i64| ("write", key, json!(value), json!(null));
    let read = |key, value: Value| ("read", key, json!(null), value);
    let old = [write("k0", 1), write("k1", 2)];

    assert!(!is_shown(&*register, &old, &[write("k0", 3), read("k0", json!(3))]));
    assert!(!is_shown(&*register, &old, &[write("k0", 1), read("k0", json!(1))]));
    assert!(
        is_shown(&*register, &old, &[read("k1", json!(null)), read("k0", json!(1))]),
        "one write is lost"
    );
}

fn own(operations: Value) -> OwnWorkload {
    let definition =
        json!({"name": "own", "about": "", "model": ["true"], "keys": 1, "operations": operations});
    OwnWorkload::new(
        &serde_json::from_value::<Definition>(definition).unwrap(),
        Box::new(|_, _| unreachable!()),
    )
}

#[test]
fn workload_of_the_user_needs_an_old_argument_or_the_state_of_an_untouched_key() {
    let workload = own(json!([{"f": "pay", "value": "{unique}"}, {"f": "sum", "final": true}]));
    let pay = |amount: i64| ("pay", "k0", json!(amount), json!(true));
    let sum = |result| ("sum", "k0", json!(null), result);

    assert!(is_shown(&workload, &[pay(1), pay(2)], &[sum(json!({"total": 3}))]));
    assert!(!is_shown(&workload, &[pay(1), pay(2)], &[sum(json!({"total": 0}))]));
    assert!(!is_shown(&workload, &[pay(1)], &[pay(2), sum(json!([2]))]));
    assert!(is_shown(&workload, &[pay(1)], &[pay(2), sum(json!(["1", "2"]))]));
}

#[test]
fn model_without_a_final_operation_has_its_first_keys_read() {
    let functions = |operations| {
        let templates = own(operations).old_data_templates();
        Vec::from_iter(templates.iter().map(|template| memory::invocation(template).function()))
    };

    assert_eq!(functions(json!([{"f": "put", "value": 1}, {"f": "ticket"}])), ["ticket"]);
    assert!(functions(json!([{"f": "ticket"}, {"f": "get", "final": true}])).is_empty());
}
