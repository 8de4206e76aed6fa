//! A new bug beside a known one, in all outputs of a campaign and of its run.

use std::fs;

use campaign::Summary;
use serde_json::Value;

use crate::common::{Folder, assert_has};

/// Reports many anomalies of one kind before two others, one of which needs escaping in TOML and HTML.
const CHECK: &str = r#"
import json, sys
lines = len(sys.stdin.readlines())
for kind, why in [("old-bug", "Old")] * 40 + [("new-bug", "New"), ("odd \"<b>\\", "Odd")]:
    print(json.dumps({"violation": kind, "why": why + " case.", "operations": [0]}))
print(json.dumps({"checked": lines}))
"#;
const SYSTEM: &str = r#"
name = "files"
nodes = 1
command = ["python3", "-m", "http.server", "--bind", "{ip}", "{port}"]
port = 28471
faults = []
options = ["--rate", "20", "--extend", "0"]
client.http.fetch = { send = "GET /" }
workload.fetches = { about = "any", check = ["python3", "check.py"], operations = [{ f = "fetch" }] }
"#;
const CELLS: &str = r#"
time-limit = "1s"
cells = [{ target = "./files.toml", label = "shop/\"a\"\t\u202e" }]
"#;
const OLD_BUG: [&str; 4] = ["issue = '12'", "cell = 'shop'", "kind = 'old-bug'", "until = 2099-01-01"];

/// What a reader copies from all blocks of a page that begin with a text.
fn copied(page: &str, start: &str) -> String {
    let blocks = page.split("<code>").filter(|block| block.starts_with(start));
    let html: String = blocks.map(|block| block.split_once("</code>").unwrap().0).collect();
    html.replace("&#34;", "\"").replace("&#60;", "<").replace("&#62;", ">")
}

/// The sentences of a run, and those of a campaign, where the new kinds of one run are one entry.
const OF_RUN: &[&str] = &["New case.", "Odd case.", "Old case."];
const OF_CAMPAIGN: &[&str] = &["New case.", "Old case."];

fn assert_in_order(dir: &Folder, file: &str, sentences: &[&str]) {
    let text = dir.read(file);
    let positions = Vec::from_iter(sentences.iter().map(|sentence| text.find(sentence)));
    assert!(positions[0].is_some() && positions.is_sorted(), "{file}: {positions:?}");
}

#[test]
fn new_kinds_come_first_everywhere_and_copied_entries_tolerate_them() {
    let dir = Folder::in_memory();
    dir.write("check.py", CHECK);
    dir.write("files.toml", SYSTEM);
    let campaign = |code, out: &str, known: String| {
        dir.write("campaign.toml", &format!("{CELLS}{known}"));
        dir.run(code, &format!("campaign --config campaign.toml --date 2027-01-01 --out {out}"))
    };
    let as_list = |more: &str| format!("known = [\n{more}{{ {} }}]", OLD_BUG.join(", "));

    assert_has(&campaign(1, "first", as_list("")), &[": new bug, odd", ", old bug (known)"]);
    let summary: Summary = serde_json::from_str(&dir.read("first/summary.json")).unwrap();
    let result = summary.runs[0].result.as_ref().unwrap();
    assert_eq!((&*result.anomalies[0].id, result.kind.as_deref()), ("A1", Some("new-bug")));
    assert_has(&reports::campaign::annotations(&summary), &["::New case.", "also as odd"]);

    let run = result.directory.as_ref().unwrap();
    let printed = ["A1 new bug", "Odd case.", "Old case.", "VIOLATION: new bug"];
    assert_in_order(&dir, &format!("first/{run}/../output.log"), &printed);
    for file in ["report.html", "junit.xml", "verdict.json"] {
        assert_in_order(&dir, &format!("first/{run}/{file}"), OF_RUN);
    }

    // Earlier versions stored the sentence of the known kind alone.
    let mut stored: Value = serde_json::from_str(&dir.read("first/results.jsonl")).unwrap();
    stored.as_object_mut().unwrap().retain(|key, _| key != "anomalies" && key != "schema");
    stored["kind"] = "old-bug".into();
    stored["reason"] = "Old case.".into();
    dir.write("first/results.jsonl", &format!("{stored}\n"));
    dir.run(1, "campaign merge first --out merged");
    for file in ["index.html", "junit.xml", "summary.md", "summary.json"] {
        assert_in_order(&dir, &format!("first/{file}"), OF_CAMPAIGN);
        assert_in_order(&dir, &format!("merged/{file}"), OF_CAMPAIGN);
    }
    fs::remove_dir_all(dir.join("first/runs")).unwrap();
    dir.run(1, "campaign merge first --out pruned");
    assert_has(&dir.read("pruned/junit.xml"), &["type=\"new-bug\""]);

    let page = dir.read("first/index.html");
    campaign(0, "list", as_list(&copied(&page, "{ issue")));
    campaign(0, "tables", format!("[[known]]\n{}\n{}", OLD_BUG.join("\n"), copied(&page, "[[known]]")));
}
