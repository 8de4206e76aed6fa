//! `campaign --explore` on another server, without root, namespaces and FUSE.

use campaign::{Status, Summary};

use crate::common::assert_has;
use crate::machine::{Machine, PROXIES, Rights};

/// One round without other workloads and faults, so that it has five runs.
const EXPLORE: &str = "campaign --target store.toml --explore --workload register --faults kill --time-limit 2s --jobs 3 --date 2026-12-20";
const OF_RUNS: &str = "-- --extend 90s --rate 100";
/// The store takes keys and values from the path of a request, and does not decode them.
const LIMITS: &str = "limits = { value_characters = [], value_bytes = 4096, key_bytes = 256 }";

fn summary(machine: &Machine, campaign: &str) -> Summary {
    serde_json::from_str(&machine.dir.read(&format!("{campaign}/summary.json"))).unwrap()
}

/// It drops zero bytes, and after a kill it loads a key only when that has been read once.
const CARELESS: &str = r#"
import json, os, signal, socketserver, sys, threading
from http.server import BaseHTTPRequestHandler
log = open(sys.argv[3] + "/log", "a+b", buffering=0)
log.seek(0)
stored, values, lock = dict(json.loads(line) for line in log if line.endswith(b"\n")), {}, threading.Lock()
if stored.get("stopped"):
    values = stored
log.write(b'["stopped", false]\n')
signal.signal(signal.SIGTERM, lambda *_: (log.write(b'["stopped", true]\n'), os._exit(0)))
class Handler(BaseHTTPRequestHandler):
    def answer(self, code, body):
        self.wfile.write(b"HTTP/1.0 %d -\r\nContent-Length: %d\r\n\r\n%s" % (code, len(body), body))
    def do_GET(self):
        with lock:
            value = values.get(self.path)
            values.setdefault(self.path, stored.get(self.path))
        self.answer(404, b"") if value is None else self.answer(200, value.encode())
    def do_PUT(self):
        size = int(self.headers.get("Content-Length", 0))
        if len(body := self.rfile.read(size)) == size:
            with lock:
                values[self.path] = body.decode().replace("\0", "")
                log.write(json.dumps([self.path, values[self.path]]).encode() + b"\n")
            self.answer(200, b"")
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 128
Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"#;
const OF_CARELESS: &str = r#"
name = "careless"
nodes = 1
command = ["python3", "careless.py", "{ip}", "{port}", "{data}"]
port = 28473
client.http.read = { send = "GET /{key}", absent = 404 }
client.http.write = { send = "PUT /{key}", body = "{value}" }
"#;

fn careless() -> Machine {
    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("careless.py", CARELESS);
    machine.dir.write("careless.toml", OF_CARELESS);
    machine
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn changed_sample_leaves_a_night_undecided_and_try_prints_the_same_table() {
        const TABLE: [&str; 2] = ["[limits]\n", r#"value_characters = ["punctuation","control","unicode"]"#];
        let machine = careless();
        assert_has(&machine.run(0, "try careless.toml"), &TABLE);

        let night = "campaign --target careless.toml --explore --workload register --faults none --time-limit 2s --out night";
        assert_has(&machine.run(3, &format!("{night} {OF_RUNS}")), &["other bytes came back", "[limits]"]);
        assert_has(&machine.dir.read("night/summary.md"), &TABLE);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn data_that_appears_late_after_a_crash_is_not_lost() {
        if Rights::Own.are_available_with_disks() {
            let printed = careless().run(1, "crashes careless.toml --fail-fast --jobs 1 --time-limit 1s");
            assert_has(&printed, &["VIOLATION: stale read"]);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn green_night_names_what_it_lacked_and_the_next_one_goes_on_to_a_new_bug() {
        if !Rights::Container.are_available() {
            return;
        }
        let machine = Machine::new(Rights::Container, "", &format!("{PROXIES}\n{LIMITS}"));

        assert_has(
            &machine.run(0, &format!("{EXPLORE} --out first {OF_RUNS}")),
            &["tested: ", "1 of 1 fault"],
        );
        let first = summary(&machine, "first");
        let sweeps = first.tried.iter().find(|one| one.aspect.name == "crash states").unwrap();
        assert!(sweeps.aspect.obstacle.as_ref().unwrap().contains("FUSE"), "{sweeps:?}");
        assert!(first.runs.iter().any(|row| !row.planned.cell.variant.is_empty()));

        let second =
            format!("{EXPLORE} --fail-fast --out second --previous first {OF_RUNS} --node-arg --bug=amnesia");
        assert_has(&machine.run(1, &second), &["--fail-fast", "1 new bug: "]);
        let second = summary(&machine, "second");
        assert_eq!(second.plan.exploration.as_ref().unwrap().first_turn, first.runs.len() as u64);

        // The command of a run needs no campaign.
        let failed = second.with(Status::Failed).next().unwrap().result.as_ref().unwrap();
        let command = failed.repro.strip_prefix("shakedown ").unwrap();
        machine.run(0, &format!("{command} --dry-run"));
    }
}
