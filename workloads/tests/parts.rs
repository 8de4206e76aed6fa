//! Workloads with several parts: who performs which, and the names of their checks.

use std::collections::BTreeSet;

use checker::{Budget, Claim};
use history::{History, Nanos, Operation, Outcome};
use serde_json::{Value, json};
use workloads::{Invocation, Request, Template, Workload};

#[test]
fn checks_of_different_parts_have_different_names() {
    let operations = [
        ("write", Some("k1"), json!(1)),
        ("write", Some("k1"), json!(2)),
        ("txn", None, json!([["append", "l1", 1]])),
        ("txn", None, json!([["append", "o1", 1]])),
    ];
    let row = |(at, (f, key, input)): (u64, (&str, Option<&str>, Value))| Operation {
        index: 2 * at,
        f: f.to_owned(),
        key: key.map(str::to_owned),
        output: if f == "txn" { input.clone() } else { Value::Null },
        input,
        call: Nanos(2 * at),
        ret: Some(Nanos(2 * at + 1)),
        outcome: Outcome::Ok,
        ..Operation::default()
    };
    let history = History { header: None, operations: (0..).zip(operations).map(row).collect() };
    let names = |workload: &dyn Workload| -> Vec<String> {
        let findings = workload.check(&history, &Budget::default()).unwrap();
        findings.into_iter().map(|finding| finding.result.name).collect()
    };
    let mixed = workloads::find("mixed").unwrap();
    let expected =
        ["linearizable", "strict-serializable of list-append", "strict-serializable of exactly-once"];
    assert_eq!(names(&*mixed), expected);
    let sequential = names(&*mixed.for_claim(Claim::Sequential).unwrap());
    assert_eq!(sequential.iter().collect::<BTreeSet<_>>().len(), 3, "{sequential:?}");
}

#[test]
fn readers_of_several_parts_only_read_registers() {
    let mixed = workloads::find("mixed").unwrap();
    let is_read = |template| matches!(template, Template::Known(Invocation::Request(Request::Read { .. })));
    let only_reads = |worker: &u32| (0..200).all(|i| is_read(mixed.template(1, *worker, 15, i)));
    assert_eq!((0..15).filter(only_reads).collect::<Vec<_>>(), [10, 11, 12, 13, 14]);
}
