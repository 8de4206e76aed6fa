//! Secrets of a system that a file describes: nothing that a run keeps or prints has them.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Output;

use flate2::read::GzDecoder;

use crate::common::{Folder, assert_has, said};

const DESCRIPTION: &str = r#"
name = "kv"
nodes = 1
command = ["./server.py", "{ip}", "{env.KV_TOKEN}"]
port = 8001
[client.http]
read = { send = "GET /{key}", value = "body", absent = 404 }
write = { send = "PUT /{key}", body = "{value}", fail = [503] }
"#;

const TOKEN: &str = "s3cr=t/'&x";
/// The beginning of the token, and its parts in base64 and in URLs.
const WRITTEN: [&str; 4] = ["s3cr", "czNjcj10LycmeA", "zY3I9dC8nJn", "zM2NyPXQvJyZ4"];

/// A store that writes the token to its logs and into its answers.
const SERVER: &str = r##"#!/usr/bin/env python3
import base64, os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote

token, values, writes = sys.argv[2], {}, []
basic = [base64.b64encode((user + token).encode()).decode() for user in ("", "ann:", "bob.:")]
print(token, *basic, quote(token, safe=""), flush=True)
PREPARATION

class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        value = values.get(self.path)
        self.answer(404 if value is None else 200, value or b"")
    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        writes.append(body)
        if len(writes) % 5 == 0:
            # The history has only the beginning of a long answer, which ends within one of these tokens.
            return self.answer(503, f"refused: {basic[1]} {'.' * (len(writes) % 11)}{token * 50}".encode())
        values[self.path] = body
        self.answer(200)
    def log_message(self, *_):
        pass

ThreadingHTTPServer((sys.argv[1], 8001), Handler).serve_forever()
"##;

/// Runs the store, which first does something in the directory of its node.
fn run(dir: &Folder, preparation: &str) -> Output {
    dir.save("kv.toml", &[DESCRIPTION]);
    dir.save("server.py", &[&SERVER.replace("PREPARATION", preparation)]);
    let line = "run ./kv.toml --faults none --net links --time-limit 1s --rate 200 --extend 60s";
    dir.command(line).env("KV_TOKEN", TOKEN).output().unwrap()
}

/// All files below a directory.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn assert_has_no_secrets(place: &str, text: &str) {
    for written in WRITTEN {
        assert!(!text.contains(written), "{place} has {written}:\n{text}");
    }
}

#[test]
fn no_file_of_a_run_has_secrets_in_any_notation() {
    let dir = Folder::in_memory();
    let output = run(&dir, "");
    let paths = dir.latest();
    assert!(dir.verdict().operations.ok > 0, "{}", said(&output));
    assert_has_no_secrets("the terminal", &said(&output));
    let (mut removed, files) = (0, files(&paths.dir));
    for file in &files {
        let mut bytes = fs::read(file).unwrap();
        if file.extension().is_some_and(|end| end == "gz") {
            bytes.clear();
            GzDecoder::new(File::open(file).unwrap()).read_to_end(&mut bytes).unwrap();
        }
        let text = String::from_utf8_lossy(&bytes);
        assert_has_no_secrets(&file.display().to_string(), &text);
        removed += text.matches("[removed]").count();
    }
    assert!(removed >= 5, "{removed} {files:?}");
}

#[test]
fn file_that_keeps_its_secrets_is_deleted_after_the_verdict() {
    let dir = Folder::in_memory();
    // The copy without secrets cannot be written.
    let output = run(&dir, "os.makedirs('own.redacted/full'); open('own.log', 'w').write(token)");
    let paths = dir.latest();
    assert!(dir.verdict().operations.ok > 0 && paths.report().exists(), "{}", said(&output));
    assert!(said(&output).contains("nodes/n1/own.log was deleted"), "{}", said(&output));
    assert!(!paths.dir.join("nodes/n1/own.log").exists());
}

/// Like the password `postgres` in `postgres.toml`.
#[test]
fn run_can_be_repeated_if_a_variable_is_part_of_its_names() {
    let dir = Folder::in_memory();
    dir.write("staging.toml", &DESCRIPTION.replace("\"kv\"", "'mykv'"));
    dir.write("server.py", &SERVER.replace("PREPARATION", ""));
    for word in ["staging", "server", "mykv"] {
        let run = "$0 run staging.toml --faults none --net links --time-limit 500ms --rate 100 --extend 60s";
        dir.bash(0, &format!("export KV_TOKEN={word}; {run} && $0 rerun store/latest"));
        assert!(dir.latest().dir.ends_with(dir.verdict().run_id), "{word}");
    }
}

#[test]
fn client_that_fails_to_start_prints_no_secret() {
    let dir = Folder::new();
    let client = "client = ['sh', '-c', 'echo wrong $0 >&2', '{env.KV_TOKEN}']";
    dir.save("kv.toml", &["name = 'kv'", "command = ['sh']", "port = 8001", client]);
    let text = said(&dir.command("run kv.toml").env("KV_TOKEN", TOKEN).output().unwrap());
    assert!(text.contains("[removed]"), "{text}");
    assert_has_no_secrets("the terminal", &text);
}

#[test]
fn logs_and_trace_of_a_killed_run_have_no_secrets() {
    let dir = Folder::in_memory();
    dir.write("kv.toml", &format!("logs = ['{{dir}}/own.log']{DESCRIPTION}"));
    dir.write("server.py", &SERVER.replace("PREPARATION", "open('own.log', 'w').close()"));
    let with_token = |line: &str| said(&dir.command(line).env("KV_TOKEN", TOKEN).output().unwrap());
    with_token("run ./kv.toml --faults none --net links --time-limit 500ms --rate 20 --extend 0");

    fs::remove_file(dir.latest().verdict()).unwrap();
    fs::rename(dir.latest().dir, dir.join("run.partial")).unwrap();
    dir.write("run.partial/nodes/n1/own.log", &format!("login with {TOKEN}\n"));

    for line in ["logs run.partial", "export run.partial --format trace"] {
        let text = with_token(line);
        assert!(text.contains("login with [removed]"), "{text}");
        assert_has_no_secrets(line, &text);
        assert!(dir.run(2, line).contains("KV_TOKEN"));
    }
}

/// It prints each secret so often in one line that every limit of a line's length is within one, and crashes at the first request.
const TALKATIVE_SERVER: &str = r#"#!/usr/bin/env python3
import os, socket, sys
ip, state, token, value = sys.argv[1:]
key = "Kqst-3-of-the-state-Kqsz"
open(state + "/key", "w").write(key + "\n")
secrets = [token, os.environ["PASSED"], os.environ["DB_PASSWORD"], value, key]
server = socket.create_server((ip, 8001))
while not server.accept()[0].recv(4) == b"stop":
    pass
for secret in secrets:
    print("error: refused", secret * 40, file=sys.stderr)
print("panic: cannot use", *secrets * 8, file=sys.stderr, flush=True)
os._exit(1)
"#;

const TALKATIVE_TEST: &str = r#"#!/usr/bin/env python3
import os, socket, sys, time
host, port = os.environ["SHAKEDOWN_ADDRESSES"].split(":")
print("error: cannot reach", *sys.argv[1:] * 8, flush=True)
socket.create_connection((host, int(port))).sendall(b"stop")
sys.exit(1)
"#;

/// Each secret begins with `Kq` and two letters of its own, and ends with `Kq`, one of these and `z`.
#[test]
fn no_rendering_has_a_secret_and_markdown_has_no_typed_one_or_key_of_the_state() {
    let dir = Folder::in_memory();
    let command = "command = ['./server.py', '{ip}', '{state}', '{env.KV_TOKEN}', '{value.token}']";
    dir.save("kv.toml", &["name = 'kv'", "nodes = 1", command, "port = 8001", "values = { token = 'none' }"]);
    dir.save("server.py", &[TALKATIVE_SERVER]);
    dir.save("test.py", &[TALKATIVE_TEST]);

    let terminal = dir.bash(
        1,
        r#"export KV_TOKEN=Kqen-7-of-the-description-Kqez PASSED=Kqpa-9-of-the-option-Kqpz
        export GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=job.md
        $0 campaign --target ./kv.toml --faults none --time-limit 2s --seed 1 --out night \
            --test "./test.py db://app:Kqur-1-in-an-address-Kquz@db -H 'Authorization: Bearer Kqhe-2-in-a-header-Kqhz'" \
            -- --net links --node-env PASSED --node-env 'DB_PASSWORD=Kqdb-5-typed!-Kqdz' --value token=Kqva-6-typed-Kqvz
        status=$?
        unset KV_TOKEN PASSED GITHUB_ACTIONS
        $0 campaign merge night --out report
        exit $status"#,
    );

    let all = [files(&dir.join("night")), files(&dir.join("report")), vec![dir.join("job.md")]].concat();
    let is_rendering = |file: &&PathBuf| {
        file.extension().is_some_and(|end| ["md", "html", "xml", "json"].iter().any(|known| end == *known))
            || file.ends_with("output.log")
    };
    let read = |file: &PathBuf| (file.display().to_string(), fs::read_to_string(file).unwrap());
    let mut renderings = Vec::from_iter(all.iter().filter(is_rendering).map(read));
    renderings.push(("the terminal".to_owned(), terminal));

    for (name, text) in &renderings {
        let forbidden: &[&str] =
            if name.ends_with(".md") { &["Kq"] } else { &["Kqen", "Kqez", "Kqpa", "Kqpz"] };

        // A cut leaves at most three characters.
        let is_left = |(at, _): &(usize, &str)| !text[*at..].chars().take(4).any(|c| c == '…');
        let found = forbidden.iter().find_map(|part| text.match_indices(part).find(is_left));
        assert_eq!(found, None, "{name}:\n{text}");
    }

    for (name, part) in [
        ("failure.md", "looks like a secret"),
        ("job.md", "looks like a secret"),
        ("/bugs/", "looks like a secret"),
        ("/bugs/", "panic: cannot use"),
        ("report/summary.md", "error: refused"),
        ("report/junit.xml", "error: refused"),
        ("report.html", "[removed]"),
        ("verdict.json", "Kqdb-5-typed!-Kqdz"),
    ] {
        let mut own = renderings.iter().filter(|(file, _)| file.contains(name));
        assert!(own.any(|(_, text)| text.contains(part)), "{name} lacks {part}");
    }
    assert!(files(&dir.join("report")).iter().all(|file| !file.ends_with("state/key")));
}

#[test]
fn published_run_is_repeated_only_with_the_files_that_git_does_not_track() {
    let dir = Folder::in_memory();
    dir.save(
        "kv.toml",
        &["name = 'kv'", "nodes = 1", "command = ['./server.sh', 'settings']", "port = 8001"],
    );
    dir.save("server.sh", &["#!/bin/sh", "exit 1"]);
    dir.write("settings", "");
    dir.run(5, "campaign --target ./kv.toml --faults none --test true --out night -- --net links");
    dir.run(5, "campaign merge night --out report");

    let rerun = "mv -n server.sh fixed.sh; $0 rerun report/runs/*/*-1 --out store --binary ./fixed.sh";
    assert_has(
        &dir.bash(2, rerun),
        &["`target/settings` is withheld, because git does not track it; put the file at"],
    );

    dir.bash(0, "cp settings report/runs/*/*-1/target/");
    assert_has(&dir.bash(5, rerun), &["1 of 1 reproduced"]);
}
