//! The proof of an anomaly in a history without a run: on the terminal, in JSON, and in the report.

use expect_test::expect;

use crate::common::{Folder, assert_has};

/// A write of 5, one of 7, and a read that returns 5, as tools write them that know no clock.
const WITHOUT_TIMES: [(&str, &[&str]); 4] = [
    ("no-times.edn", &["~write 5 -> 5", "~write 7 -> 7", "~read nil -> 5"]),
    ("jepsen.log", &["~write 5 -> 5", "~write 7 -> 7", "~read nil -> 5"]),
    (
        "numbers.jsonl",
        &[
            r#"{"index":0,"time":10,"type":"invoke","process":0,"f":"write","value":5}"#,
            r#"{"index":1,"time":20,"type":"ok","process":0,"f":"write"}"#,
            r#"{"index":2,"time":30,"type":"invoke","process":1,"f":"write","value":7}"#,
            r#"{"index":3,"time":40,"type":"ok","process":1,"f":"write"}"#,
            r#"{"index":4,"time":50,"type":"invoke","process":2,"f":"read"}"#,
            r#"{"index":5,"time":60,"type":"ok","process":2,"f":"read","value":5}"#,
        ],
    ),
    (
        "elle.edn",
        &[
            "~txn [[:append 1 5]] -> [[:append 1 5]]",
            "~txn [[:append 1 7]] -> [[:append 1 7]]",
            "~txn [[:r 1 nil]] -> [[:r 1 [5]]]",
        ],
    ),
];

fn page(dir: &Folder, name: &str) -> String {
    let page = format!("{name}.html");
    assert_has(&dir.run(0, &format!("report {name}")), &[&page]);
    dir.read(&page)
}

#[test]
fn lines_replace_times_if_a_file_has_none() {
    let dir = Folder::new();
    for (name, lines) in WITHOUT_TIMES {
        dir.save(name, lines);
        let (terminal, page) = (dir.run(1, &format!("check {name}")), page(&dir, name));
        for shown in [&terminal, &page] {
            assert!(!shown.contains("0.000") && shown.contains("line 5"), "{name}: {shown}");
        }
        let read = terminal.lines().find(|line| line.trim_start().starts_with("#4 ")).unwrap_or_default();
        assert!(read.ends_with(" 5-6"), "{name}: {terminal}");
        assert!(page.contains(">5-6</td>"), "{name}: the page has no lines");
    }
}

#[test]
fn assumed_initial_value_is_marked_in_every_output() {
    let dir = Folder::new();
    dir.save("history.log", &["~4 read nil -> 0", "~3 cas [0 2] -> [0 2]", "~4 read nil -> 0"]);
    let [terminal, json] = ["check history.log", "check --json history.log"].map(|line| dir.run(1, line));
    assert_has(&terminal, &["write 0, the assumed initial value"]);
    assert_has(&json, &["\"is_assumed\": true", "write 0 (assumed initial value)"]);
    let page = page(&dir, "history.log");
    assert!(page.contains("w 0 (assumed)") && page.contains("<span class=\"quiet\">assumed</span>"));
    for shown in [terminal, json, page] {
        assert!(!shown.contains("4294967295") && !shown.contains("0.000"), "{shown}");
    }
}

#[test]
fn report_overwrites_only_reports() {
    let dir = Folder::new();
    let (name, lines) = WITHOUT_TIMES[0];
    dir.save(name, lines);
    let first = page(&dir, name);
    assert!(page(&dir, name).len().abs_diff(first.len()) < 20, "it is written again");
    dir.save("notes.html", &["<!doctype html>my notes"]);
    expect![[r#"
        2> error: notes.html exists and is not a report that shakedown wrote; move it away, or choose another place
    "#]]
    .assert_eq(&dir.run(2, "report no-times.edn --out notes.html"));
    assert_eq!(dir.read("notes.html"), "<!doctype html>my notes\n");
    dir.run(0, "report no-times.edn --out pages");
    assert!(dir.join("pages/no-times.edn.html").is_file());
}

#[test]
fn values_of_a_history_are_escaped_in_html() {
    let dir = Folder::new();
    let nasty = "</title></svg><script>alert(1)</script>\\\"'><img src=x onerror=alert(1)>\\u202e\\u001b[31m";
    dir.save("h.jsonl", &[r#"~write@K "V" -> null"#, "~write@K 7 -> null", r#"~read@K null -> "V""#]);
    dir.save("<b>.jsonl", &[dir.read("h.jsonl").replace('K', r#"V","node":"V"#).replace('V', nasty).trim()]);
    let (terminal, page) = (dir.run(0, "report <b>.jsonl"), dir.read("<b>.jsonl.html"));
    for shown in [&page, &terminal] {
        assert!(shown.chars().all(|c| (!c.is_control() || c == '\n') && c != '\u{202e}'));
    }
    for markup in ["<script", "<img", "<b>"] {
        assert!(!page.contains(markup), "{markup} is in the page");
    }
    assert!(page.contains("alert(1)"), "the value is shown as text");
}

#[test]
fn page_of_a_foreign_history_has_its_latencies_and_faults() {
    let events = [
        "0, :type :invoke, :f :write, :value 1",
        "0, :type :ok, :f :write, :value 1",
        ":nemesis, :type :info, :f :start-partition, :value :one",
        r#":nemesis, :type :info, :f :start-partition, :value [:isolated {"n1" #{"n2"}, "n2" #{"n1"}}]"#,
        "0, :type :invoke, :f :write, :value 2",
        "0, :type :ok, :f :write, :value 2",
        "1, :type :invoke, :f :read, :value nil",
        "1, :type :ok, :f :read, :value 1",
        ":nemesis, :type :info, :f :stop-partition, :value nil",
        ":nemesis, :type :info, :f :stop-partition, :value :network-healed",
    ];
    let line = |(event, second)| format!("{{:process {event}, :time {second}000000000}}\n");
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("h.edn");
    std::fs::write(&path, events.into_iter().zip(1..).map(line).collect::<String>()).unwrap();

    let mut report = std::process::Command::new(env!("CARGO_BIN_EXE_shakedown"));
    assert!(report.arg("report").arg(&path).output().unwrap().status.success());

    let page = std::fs::read_to_string(dir.path().join("h.edn.html")).unwrap();
    assert!(page.contains("read #4 lies inside a fault: partition n1 | n2 (3.000 s to 10.000 s)"));
    assert!(page.contains("t-latency-raw") && !page.contains("could not be drawn"));
}
