//! Response times and outages on the page of a run.

use std::fs;

use checker::RunOutcome;
use expect_test::expect;
use serde_json::json;

use crate::snapshot::lines_with;
use crate::{TestRun, rendered, silenced};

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
    let (_, behaviour) = html.split_once("The 10 faults with the longest time").unwrap();
    let rows = behaviour.split("</table>").next().unwrap().matches("<tr><th scope=\"row\"").count();
    assert_eq!(rows, 10);
    assert!(behaviour.contains("kill n2, 26."), "the worst moment is missing");
    expect![[r#"
        <summary>The worst of 900 faults</summary>
        </div><p class="quiet">nemesis.jsonl lists 890 more.</p>"#]]
    .assert_eq(&lines_with(&html, &["The worst of", "lists 890", "Shaded areas are faults"]));
}
