//! Forbidden lines are found whatever happens to the log afterwards.

use checker::RunOutcome;
use history::RunEvent;

use crate::common::{Folder, ROOT, assert_has, has};

/// Writes `kv.toml`: a correct server, before which a script runs. In that `$1` is `{data}`, `$first` is set
/// at the first start, and `await_load` returns when the load has begun.
pub(crate) fn server_after(script: &str, keys: &str) -> Folder {
    let launcher = format!(
        r#"#!/bin/sh
        [ -e started ] || first=yes
        touch started
        await_load() {{ until grep -q '"load"' "$SHAKEDOWN_RUN_DIR/nemesis.jsonl"; do sleep 0.05; done; }}
        {script}
        exec python3 {ROOT}/examples/python-kv/mykv.py --id 1 --listen $2 --peers $2 --data "$1" --copies sync
        "#
    );
    let description = format!(
        "name = 'kv'
        nodes = 1
        port = 8001
        election_timeout = '200ms'
        command = ['./node.sh', '{{data}}', '{{ip}}:8001']
        {keys}
        [client.http]
        read = {{ send = 'GET /kv/{{key}}', absent = 404 }}
        write = {{ send = 'PUT /kv/{{key}}', body = '{{value}}', fail = [503] }}"
    );

    let dir = Folder::new();
    dir.write("node.sh", &launcher);
    dir.write("kv.toml", &description);
    dir
}

const RUN: &str = "run kv.toml --time-limit 2s --extend 0 --rate 50 --seed 1";

/// The forbidden lines of the newest run. Each must be at the place that the run names.
fn forbidden_lines(dir: &Folder) -> Vec<String> {
    let mut lines = Vec::new();
    for event in dir.events() {
        if let RunEvent::ForbiddenLog { file, line, text, .. } = event {
            let log = dir.read(&format!("store/latest/{file}"));
            assert_eq!(log.lines().nth(line as usize - 1), Some(&*text), "{file}:{line}");
            lines.push(text);
        }
    }
    lines.sort();
    lines
}

#[test]
fn restart_does_not_erase_forbidden_lines() {
    let script = r#"
        echo "${first:+ERROR} emptied" >emptied.txt
        [ $first ] || mv rotated.txt rotated.old
        echo "${first:+ERROR} rotated" >>rotated.txt
        if [ $first ]; then echo ERROR removed >removed; else rm -f removed; fi
        echo "${first:+ERROR} reopened" >/dev/stderr
        echo fine >/dev/stderr
        echo "${first:+ERROR} redirected" >stdout.log"#;
    let dir = server_after(script, "logs = ['{dir}/*.txt', '{dir}/removed']\nforbidden_log = ['ERROR']");

    let verdict = dir.judged(RunOutcome::Violation, &format!("{RUN} --faults kill"));
    assert_eq!(dir.read("store/latest/nodes/n1/emptied.txt"), " emptied\n", "the node was restarted");
    let expected = ["emptied", "redirected", "removed", "reopened", "rotated"];
    assert_eq!(forbidden_lines(&dir), expected.map(|word| format!("ERROR {word}")));
    assert!(!verdict.coverage.missing.concat().contains("matched no file"));
}

#[test]
fn power_failure_does_not_erase_forbidden_lines() {
    if !has("disks (FUSE)") {
        return;
    }
    let script = r#"[ $first ] && for i in 1 2 3 4 5 6; do echo ERROR $i >>"$1/$i.txt"; done"#;
    let dir = server_after(script, "logs = ['{data}/*.txt']\nforbidden_log = ['ERROR']");

    dir.judged(RunOutcome::Violation, &format!("{RUN} --faults power"));
    assert_eq!(forbidden_lines(&dir).len(), 6);
    assert!(dir.join("store/latest/kept-logs").exists(), "no line was lost");
}

#[test]
fn pattern_without_a_file_is_named() {
    let dir = server_after("echo fine >a.txt", "logs = ['{dir}/a.txt', '{dir}/log/*.txt']");
    dir.run(3, "run kv.toml --time-limit 1s --extend 0 --rate 50 --faults none");

    assert_has(&dir.verdict().reason, &["`{dir}/log/*.txt` in `logs` matched no file"]);
    assert!(!dir.join("store/latest/kept-logs").exists(), "an intact log needs no copy");
}

#[test]
fn file_of_a_sanitizer_is_searched_and_is_not_missed_after_a_clean_run() {
    let script = r#"export UBSAN_OPTIONS=log_path=ubsan
        [ -z "$BUG" ] || echo 'kv.c:7:9: runtime error: division by zero' >ubsan.$$"#;
    let dir = server_after(script, "logs = ['{dir}/ubsan.*']");
    let run = "run kv.toml --time-limit 1s --extend 0 --rate 50 --faults none";

    dir.judged(RunOutcome::Valid, run);
    dir.judged(RunOutcome::Violation, &format!("{run} --node-env BUG=1"));
    assert_eq!(forbidden_lines(&dir), ["kv.c:7:9: runtime error: division by zero"]);
}

#[test]
fn line_without_a_timestamp_is_placed_where_it_arrived() {
    let script = r#"echo early; (await_load; sleep 1; echo late | tee own.log) &"#;
    let dir = server_after(script, "logs = ['{dir}/own.log']");
    dir.run(0, "run kv.toml --time-limit 3s --rate 20 --faults none");

    let load = history::RunPhase::Load.began(&dir.events()).unwrap().as_secs_f64();
    let text = dir.run(0, &format!("logs store/latest --from {load}s"));
    assert_eq!(
        [" early", " late"].map(|word| text.lines().filter(|line| line.ends_with(word)).count()),
        [0, 2],
        "{text}"
    );
}
