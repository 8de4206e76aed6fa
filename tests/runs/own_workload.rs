//! Workloads that a description defines: runs keep their programs, and a check of the user decides about a run.

use std::fs;

use checker::RunOutcome;

use crate::common::{Folder, assert_has};

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/shop");

/// A check that finds a violation in every sale.
const CHECK: &str = r#"
import json, sys
events = [json.loads(line) for line in sys.stdin]
sold = next(event for event in events if event["type"] == "ok" and event.get("value") is True)
print(json.dumps({"violation": "sold", "why": f"Seat {sold['key']} was sold.", "operations": [sold["index"]]}))
print(json.dumps({"checked": len(events)}))
"#;

/// The workload of the shop under the name of a built-in one, with a check instead of its model.
fn with_check(text: &str) -> String {
    text.replace(r#"model = ["python3", "seats.py"]"#, r#"check = ["python3", "check.py"]"#)
        .replace("[workload.seats]", "[workload.register]")
}

/// A folder with the files of the shop.
fn shop() -> Folder {
    let dir = Folder::in_memory();
    for file in fs::read_dir(SHOP).unwrap().map(|file| file.unwrap().path()).filter(|path| path.is_file()) {
        dir.copy(file);
    }
    dir
}

#[test]
fn try_shows_that_a_model_does_not_fit_the_client() {
    let dir = shop();
    dir.run(0, "try shop.toml");
    let model = dir.read("seats.py");
    let wrong = model.replace("int(state.removeprefix(SOLD))", "state.removeprefix(SOLD)");
    assert_ne!(wrong, model);
    dir.write("seats.py", &wrong);
    assert_has(&dir.run(1, "try shop.toml"), &["`python3 seats.py` does not accept the results"]);
}

#[test]
fn run_is_judged_by_the_programs_that_it_had() {
    let dir = shop();
    let load = "--time-limit 1s --rate 100 --faults none --seed 1";
    assert_eq!(dir.judged(RunOutcome::Valid, &format!("run shop.toml {load}")).workload, "seats");
    dir.write("seats.py", "raise SystemExit('changed')");
    dir.run(0, "check store/latest");
    dir.run(0, "rerun store/latest");

    dir.write("orders.toml", &with_check(&dir.read("shop.toml")));
    dir.write("check.py", CHECK);
    let (text, violation) = (dir.run(1, &format!("run orders.toml {load}")), dir.verdict());
    assert!(text.contains("the workload `register` is the one of orders.toml"), "{text}");
    assert_eq!(violation.anomalies[0].kind, "sold", "{text}");
    assert!(violation.reason.starts_with("Seat k") && violation.checks[0].name == "register", "{text}");
    assert!(dir.read("store/latest/junit.xml").contains("was sold."));
    // The original has changed too, so that the copy counts.
    dir.write("check.py", "");
    dir.write("store/latest/target/check.py", "print('all good')");
    assert_has(&dir.run(5, "check store/latest"), &["`python3 check.py` wrote `all good` instead of"]);
}
