//! Assertions of nodes and commands, written by scripts in the formats of the SDKs.

use campaign::Summary;
use checker::RunOutcome;

use crate::common::{Folder, assert_has};

/// Defines `report TYPE HIT CONDITION MESSAGE [DETAILS]`, which prints a line.
const REPORT: &str = r#"
report() {
    printf '{"antithesis_assert": {"assert_type": "%s", "hit": %s, "condition": %s, "must_hit": true, ' "$1" "$2" "$3"
    printf '"message": "%s", "details": "%s", "location": {"file": "node.sh", "begin_line": 7}}}\n' "$4" "$5"
}
"#;
const SYSTEM: &str = r#"
name = "files"
nodes = 1
command = ["sh", "{here}/node.sh", "{ip}", "{port}"]
port = 28473
faults = []
options = ["--rate", "20"]
client.http.fetch = { send = "GET /" }
workload.fetches = { about = "any", check = ["sh", "check.sh"], operations = [{ f = "fetch" }] }
"#;

/// A system whose node runs these lines at each start, and then serves.
fn system(lines: &str) -> Folder {
    let dir = Folder::in_memory();
    dir.write("files.toml", &format!("assertions = true{SYSTEM}"));
    dir.write("check.sh", r#"echo "{\"checked\": $(wc -l)}""#);
    dir.write("node.sh", &format!("{REPORT}{lines}\nexec python3 -m http.server --bind \"$1\" \"$2\"\n"));
    dir
}

#[test]
fn failure_after_a_restart_ends_the_run_and_stays_text() {
    // Like the SDK for Go 0.5.0, it empties the file.
    let dir = system(
        r#"
        if [ -e started ]; then
            report always true false 'log is <b>whole</b>\u001b[2J' "token $TOKEN"
        else
            report sometimes true true 'first start'
        fi >"$ANTITHESIS_SDK_LOCAL_OUTPUT"
        touch started
        "#,
    );
    dir.write("files.toml", &(dir.read("files.toml") + "env = { TOKEN = \"{env.TOKEN}\" }\n"));

    let run = "run files.toml --faults kill --nemesis-interval fixed:500ms --time-limit 5m --fail-fast";
    let text = dir.bash(0, &format!("TOKEN=s3cret-42 $0 {run} --expect violation:assertion-failed"));
    let reason = dir.verdict().reason;
    assert_has(&reason, &["failed in node n1 (node.sh:7)", "token [removed]", "`kill` of n1"]);
    assert!(dir.events().iter().any(|event| matches!(event, history::RunEvent::FailedFast { .. })));

    let page = dir.read("store/latest/report.html");
    let logs = dir.run(0, "logs store/latest");
    assert_has(&logs, &["sometimes \"first start\" reached in node n1"]);
    assert!(!page.contains("<b>whole") && !dir.join("store/latest/assertions.incoming").exists());

    let files = ["junit.xml", "assertions.jsonl"].map(|file| dir.read(&format!("store/latest/{file}")));
    for output in [text, page, logs].iter().chain(&files) {
        assert!(
            output.contains("whole") && !output.contains('\x1b') && !output.contains("s3cret"),
            "{output}"
        );
    }
    dir.run(1, "check store/latest");
}

#[test]
fn run_without_a_hit_is_unknown() {
    let cgo = "Go application under test compiled with CGO enabled";
    let dir = system(&format!("report always true false '{cgo}' >>\"$ANTITHESIS_SDK_LOCAL_OUTPUT\""));

    dir.run(3, "run files.toml --time-limit 1s");
    assert_has(&dir.verdict().reason, &["no assertion was reported", "switched the SDK off"]);
}

#[test]
fn commands_that_run_at_once_report_through_the_folder() {
    let dir = system("");
    let test = r#"
        python3 -c "import urllib.request; urllib.request.urlopen('http://$SHAKEDOWN_ADDRESSES/')" || exit
        report always true true 'page is served' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
        report always false false 'never evaluated' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
    "#;
    dir.write("test.sh", &format!("#!/bin/sh{REPORT}{test}"));

    let verdict = dir.judged(
        RunOutcome::Valid,
        "run files.toml --test ./test.sh --concurrency 3 --rate 6 --time-limit 1s",
    );
    assert_has(&verdict.reason, &["1 `always` assertion (\"never evaluated\")"]);
    assert_eq!(dir.read("store/latest/assertions.jsonl").lines().count(), 3, "repetitions are not stored");

    let page = dir.read("store/latest/report.html");
    assert!(page.contains("Duration of commands") && !page.to_lowercase().contains("response time"));
}

#[test]
fn campaign_sums_what_was_reached_and_tolerates_only_the_known_assertion() {
    let dir = system(
        r#"
        {
            report always true false 'old bug'
            report always true false 'new bug'
            report sometimes true true 'cache is hit'
            report sometimes true false 'cache is full'
        } >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"
        "#,
    );
    let known = "{ issue = '1', cell = 'files', kind = 'assertion-failed:old-bug', until = 2099-01-01 }";
    let cells = "time-limit = '1s'\nseeds = 2\ncells = [{ target = './files.toml' }]";
    dir.write("campaign.toml", &format!("{cells}\nknown = [{known}]\n"));

    let text = dir.run(1, "campaign --config campaign.toml --date 2027-01-01 --out night");
    assert_has(&text, &["assertion-failed:new-bug, assertion-failed:old-bug (known)"]);

    let summary: Summary = serde_json::from_str(&dir.read("night/summary.json")).unwrap();
    let sums =
        Vec::from_iter(summary.assertions.iter().map(|goal| (&*goal.message, goal.reached, goal.runs)));
    assert_eq!(sums, [("cache is full", 0, 2), ("cache is hit", 2, 2)]);
    assert_has(&dir.read("night/index.html"), &["cache is full", "not reached"]);
}
