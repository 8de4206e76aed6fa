//! A crash and an anomaly of the history are two bugs, and each is accepted by itself.

use campaign::{Status, Summary, Symptom};
use reports::campaign::render;

use crate::incidents::{failed, night, offered};

fn crash() -> Symptom {
    Symptom { name: "fatal: no segments".into(), ..Symptom::of_kind("crash") }
}

/// The kinds in each block of entries on the page.
fn blocks(summary: &Summary) -> Vec<Vec<String>> {
    let page = render(summary, "").unwrap().html.replace("&#34;", "");
    let blocks = page.split("<code>").filter(|block| block.starts_with("[[known]]"));
    let kinds = |block: &str| {
        let lines = block.split_once("</code>").unwrap().0.lines();
        lines.filter_map(|line| Some(line.strip_prefix("kind = ")?.to_owned())).collect()
    };
    blocks.map(kinds).collect()
}

#[test]
fn crash_is_not_joined_with_an_anomaly_of_its_run_even_through_an_outage() {
    for kinds in
        [["lost", "not-recovered"], ["not-recovered", "stale"], ["command-failed:final", "forbidden-log"]]
    {
        for position in 0..=kinds.len() {
            let mut symptoms = kinds.map(Symptom::of_kind).to_vec();
            symptoms.insert(position, crash());
            let bugs = night(None, &[], &[failed(&symptoms)]).plan.past.bugs;

            let of_crash = bugs.iter().find(|bug| bug.has_kind("crash")).unwrap();
            assert_eq!(bugs.len(), 2, "{symptoms:?}");
            assert!(["lost", "stale", "command-failed:final"].iter().all(|kind| !of_crash.has_kind(kind)));
        }
    }
}

#[test]
fn crash_stays_one_bug_with_the_outage_of_its_run() {
    let summary = night(None, &[], &[failed(&[crash(), Symptom::of_kind("not-recovered")])]);
    assert_eq!(blocks(&summary), [["crash", "not-recovered"]]);
}

#[test]
fn block_of_one_bug_does_not_accept_the_other() {
    let results = [failed(&[Symptom::of_kind("lost"), crash()])];
    let first = night(None, &[], &results);
    assert_eq!(blocks(&first), [["lost"], ["crash"]]);

    let entries = offered(&first);
    let outcomes = [1, 2].map(|accepted| night(Some(&first), &entries[..accepted], &results).outcome);
    assert_eq!(outcomes, [Status::Failed, Status::Known]);
}

#[test]
fn stored_bug_with_both_keeps_its_id_and_has_two_blocks() {
    let mut stored = night(None, &[], &[failed(&[Symptom::of_kind("lost")])]);
    stored.plan.past.bugs[0].symptoms.push(crash());

    let next = night(Some(&stored), &[], &[failed(&[Symptom::of_kind("lost"), crash()])]);
    assert_eq!(Vec::from_iter(next.plan.past.bugs.iter().map(|bug| &bug.id)), [&stored.plan.past.bugs[0].id]);
    assert_eq!(blocks(&next), [["lost"], ["crash"]]);
}
