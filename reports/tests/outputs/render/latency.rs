//! Response times and outages on the page of a run.

use std::fs;

use checker::RunOutcome;
use serde_json::json;

use super::{TestRun, rendered, silenced};
use crate::snapshot::lines_with;

#[test]
fn operations_that_never_completed_are_shown() {
    let run = rendered(RunOutcome::Valid);
    let rings = || run.read("plots/latency-raw.svg").matches("stroke=\"#B8192C\" stroke-width").count();
    let before = rings();

    let invocation =
        json!({"index": 9999, "time": 90_000_000_000_u64, "type": "invoke", "process": 999, "f": "hang"});
    fs::write(run.dir.history(), format!("{}{invocation}\n", run.read("history.jsonl"))).unwrap();
    assert_eq!(run.render(), [""; 0]);

    assert_eq!(rings(), before + 1);
    assert!(lines_with(&run.html(), &[">hang</th>"]).contains("1 never completed"));
}

#[test]
fn page_has_the_faults_with_the_longest_outages() {
    let run = TestRun::new(RunOutcome::Valid);
    let fault = |number: u64, phase: &str, time: u64| {
        let time = time * 1_000_000;
        json!({"event": "fault", "time": time, "fault": number, "kind": "kill", "phase": phase, "nodes": ["n2"]})
    };
    let faults = (0..900).flat_map(|number| {
        let from = 2000 + 35 * number;
        [fault(number, "injected", from), fault(number, "healed", from + 20)]
    });
    fs::write(run.dir.nemesis(), faults.map(|fault| format!("{fault}\n")).collect::<String>()).unwrap();
    silenced(&run, 26..28);
    let html = run.html();
    let (_, listed) = html.split_once("had the longest time to recover").unwrap();
    let listed = listed.split("</table>").next().unwrap();
    assert_eq!(listed.matches("<tr><th scope=\"row\"").count(), 10);
    assert!(listed.contains(">26.0"), "the worst moment is missing");
    assert!(html.contains("nemesis.jsonl lists 890 more.") && !html.contains("Shaded areas are faults"));
}

#[test]
fn pause_of_all_clients_is_no_outage() {
    let longest_ms = |kind: &str| {
        let run = TestRun::new(RunOutcome::Valid);
        let fault = |phase, second: u64| json!({"event": "fault", "time": second * 1_000_000_000, "fault": 99, "kind": kind, "phase": phase});
        let events =
            format!("{}{}\n{}\n", run.read("nemesis.jsonl"), fault("injected", 26), fault("healed", 31));
        fs::write(run.dir.nemesis(), events).unwrap();
        silenced(&run, 26..31);

        let metrics: serde_json::Value = serde_json::from_str(&run.read("metrics.json")).unwrap();
        metrics["availability"]["longest_unserved_ms"].as_f64().unwrap()
    };
    assert!(longest_ms("pause") > 4500.0);
    assert!(longest_ms("idle") < 4000.0);
}
