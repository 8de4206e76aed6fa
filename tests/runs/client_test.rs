//! `shakedown try` with correct clients, and with clients that have one bug each.

use std::process::Output;

use crate::common::{Folder, ROOT, assert_has, ended, has_server};

/// A secret of the systems.
const PASSWORD: &str = "open-sesame";

/// Tests a client of a small key-value store.
fn tested(nodes: usize, client: &str) -> Output {
    let description = format!(
        r#"
            name = "store"
            nodes = {nodes}
            command = [
                "python3", "{ROOT}/examples/python-kv/mykv.py", "--id", "{{index}}", "--listen", "{{ip}}:8001",
                "--peers", "{{peers}}", "--data", "{{data}}", "--copies", "async",
            ]
            port = 8001
            # Copies arrive after half a second.
            request_timeout = "{nodes}s"
            {client}
        "#
    );
    tries(&description)
}

/// The output of `shakedown try`, whose logs are removed.
fn tries(description: &str) -> Output {
    output_of(&Folder::in_memory(), "try system.toml", description)
}

/// The output of a command about a system that is described in a folder.
fn output_of(dir: &Folder, line: &str, description: &str) -> Output {
    dir.write("system.toml", description);
    dir.command(line).env("TMPDIR", dir.path()).env("PASSWORD", PASSWORD).output().unwrap()
}

fn program(bug: &str) -> String {
    format!(r#"client = ["python3", "{ROOT}/tests/clients/faulty.py", "{bug}", "{{ip}}:{{port}}"]"#)
}

fn finds(bug: &str, summary: &str) {
    assert_has(&ended(1, &tested(1, &program(bug))), &[summary]);
}

#[test]
fn node_gets_the_places_of_toolchains_and_its_failed_start_names_the_other_variables() {
    let dir = Folder::new();
    dir.write("home/.cargo/config.toml", "");
    dir.write(
        "kv.toml",
        r#"name = "kv"
        nodes = 1
        port = 8001
        command = ["sh", "-c", "echo got $CARGO_HOME $KV_MODE; exit 1"]
        client.redis = { read = "GET {key}", write = "SET {key} {value}" }"#,
    );

    let printed =
        dir.bash(5, "env -i PATH=\"$PATH\" HOME=$PWD/home KV_MODE=not-to-be-shown \"$0\" run kv.toml");

    assert_has(&printed, &["home/.cargo", "lacked KV_MODE"]);
    assert!(!printed.contains("not-to-be-shown"), "{printed}");
}

#[test]
fn client_that_answers_fail_for_an_applied_write_is_found() {
    finds("fail", "answered `fail`, but the write took effect");
}

#[test]
fn client_that_answers_ok_for_a_lost_write_is_found() {
    finds("ok", "answered `ok`, but the write had no effect");
}

#[test]
fn client_that_sends_a_write_twice_is_found() {
    finds("retry", "sent the write twice");
}

#[test]
fn client_that_does_not_answer_is_found() {
    finds("hang", "did not answer in time");
}

/// The store and the client of `tests/clients/mistaken.py`.
fn mistaken(bugs: &str, file: &str) -> String {
    format!(
        r#"
            name = "mistaken"
            nodes = 1
            command = ["python3", "-S", "{ROOT}/tests/clients/mistaken.py", "serve", "{{ip}}", "{file}"]
            port = 8001
            client = ["python3", "-S", "{ROOT}/tests/clients/mistaken.py", "{bugs}", "{{ip}}:{{port}}"]
        "#
    )
}

#[test]
fn mistakes_in_other_functions_than_write_are_found() {
    let bugs = "read:null,cas:false,delete:fails,increment:repeats";
    let text = ended(1, &tries(&mistaken(bugs, "{data}/values")));

    assert_has(&text, &["with a wrong result", "the same BUG in `read`", "but the write took effect"]);
    assert_has(&text, &["sent the write twice", "another client saw its effect twice"]);
    assert!(!text.contains("BUG in `write`") && !text.contains("BUG in `sum`"), "{text}");
}

#[test]
fn own_function_that_is_repeated_is_found_by_the_check_of_its_workload() {
    let dir = Folder::in_memory();
    let check = "import json, sys
total = 0
events = list(map(json.loads, sys.stdin))
for event in events:
    total += event['f'] == 'deposit' and event['type'] == 'invoke'
    if event['f'] == 'balance' and event.get('value', 0) > total:
        print(json.dumps({'violation': 'excess', 'why': 'It has too much.', 'operations': [event['index']]}))
print(json.dumps({'checked': len(events)}))";
    dir.write("check.py", check);
    let workload = "
        [workload.account]
        about = 'each deposit counts once'
        check = ['python3', 'check.py']
        keys = 1
        operations = [{ f = 'deposit', value = 1 }, { f = 'balance', reads = true }]";

    let description = mistaken("deposit:repeats", "{data}/values") + workload;
    let text = ended(1, &output_of(&dir, "try system.toml", &description));
    assert_has(&text, &["`deposit` ended `ok` although the reply was lost", "Found a bug"]);
}

#[test]
fn values_of_an_earlier_run_are_named_as_old_data() {
    let dir = Folder::in_memory();
    dir.write("values", r#"{"k0": 7, "k1": 8}"#);

    for line in ["run system.toml --workload register --faults none", "try system.toml"] {
        let text = ended(5, &output_of(&dir, line, &mistaken("none", "{here}/values")));
        assert_has(&text, &["the system has old data", "{data}"]);
    }
}

#[test]
fn server_that_a_script_starts_again_is_recorded() {
    let dir = Folder::in_memory();
    let script = "import os, sys, mistaken
apply = mistaken.apply
def apply_or_exit(values, operation):
    if len(values) > 3 and not os.path.exists('exited'):
        os.mkdir('exited')
        os._exit(1)
    return apply(values, operation)
mistaken.apply = apply_or_exit
mistaken.main()";
    dir.write("exits.py", script);
    dir.write("mistaken.py", include_str!("../clients/mistaken.py"));

    let server = format!(r#""python3", "-S", "{ROOT}/tests/clients/mistaken.py", "serve""#);
    let looping = r#""sh", "-c", "while :; do python3 -S $0 serve $@; done", "{here}/exits.py""#;
    let description = mistaken("none", "{data}/values").replace(&server, looping);
    let line = "run system.toml --workload register --faults none --time-limit 2s --rate 100 --extend 0";

    let text = ended(3, &output_of(&dir, line, &description));
    assert_has(&text, &["server exit", "`restart = \"always\"`"]);
}

#[test]
fn correct_clients_pass_although_reads_are_stale() {
    let http = r#"
        [client.http]
        read = { send = "GET /kv/{key}", value = "body", absent = 404 }
        write = { send = "PUT /kv/{key}", body = "{value}", ok = [204], fail = [503] }
    "#;
    for client in [program("none").as_str(), http] {
        let text = ended(0, &tested(2, client));
        assert!(!text.contains("ot tested"), "{text}");
    }
}

#[test]
fn client_for_redis_passes() {
    if !has_server("redis-server", "redis-server") {
        return;
    }
    let description = r#"
        name = "redis"
        nodes = 1
        command = ["redis-server", "--bind", "{ip}", "--port", "6379", "--dir", "{data}", "--requirepass", "test"]
        port = 6379
        [client.redis]
        setup = ["AUTH test"]
        read = "GET {key}"
        write = "SET {key} {value}"
    "#;
    ended(0, &tries(description));
}

#[test]
fn cluster_that_does_not_start_is_no_bug_of_the_client() {
    let description = r#"
        name = "broken"
        nodes = 1
        command = ["python3", "-c", "exit('no disk')"]
        port = 8001
        [client.redis]
        read = "GET {key}"
        write = "SET {key} {value}"
    "#;
    assert_has(&ended(5, &tries(description)), &["no disk"]);
}

/// A server that answers every request with the same status and text.
const REFUSING: &str = r#"
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(503)
        self.end_headers()
        self.wfile.write(b"no quorum")

HTTPServer((sys.argv[1], 8001), Handler).serve_forever()
"#;

fn refusing(keys: &str) -> String {
    format!(
        r#"
            name = "refusing"
            nodes = 1
            command = ["python3", "refusing.py", "{{ip}}"]
            port = 8001
            {keys}
            [client.http]
            read = {{ send = "GET /kv/{{key}}" }}
            write = {{ send = "PUT /kv/{{key}}", body = "{{value}}", fail = 503 }}
        "#
    )
}

#[test]
fn run_without_a_successful_write_shows_the_error_of_the_client() {
    let dir = Folder::in_memory();
    dir.write("refusing.py", REFUSING);
    let description = refusing("start_timeout = '2s'\n[settings.strict]\nabout = 'nothing else'");
    let text = ended(5, &output_of(&dir, "run system.toml --faults none --setting strict", &description));
    assert_has(&text, &["through n1: 503: ", "→ PUT /kv/shakedown 1", "no quorum"]);
    assert_has(&text, &["shakedown try system.toml --setting strict"]);
}

#[test]
fn failed_init_script_is_shown_with_the_beginning_and_the_end_of_its_log() {
    let dir = Folder::in_memory();
    dir.write("refusing.py", REFUSING);
    dir.write("count.sh", "echo first for $CLUSTER; seq 100; echo last $KEY; exit 3");
    dir.write("create.sh", "#!/bin/sh\n. \"$(dirname \"$0\")/count.sh\"\n");
    let keys = "init = ['./create.sh']\nenv = { CLUSTER = 'cluster-{index}', KEY = '{env.PASSWORD}' }";
    let text = ended(5, &output_of(&dir, "try system.toml", &refusing(keys)));
    assert_has(&text, &["create.sh ended with exit status 3"]);
    assert_has(&text, &["first for cluster-1", "more lines", "last [removed]"]);
}

/// Three nodes of `tests/clients/leader.py`, whose leader changes after these numbers of writes.
fn leader_only(changes: &str, client: &str) -> String {
    format!(
        r#"
            name = "leader-only"
            command = ["python3", "{ROOT}/tests/clients/leader.py", "{{index}}", "{{ip}}", "{{here}}", "{changes}"]
            port = 8001
            {client}
        "#
    )
}

/// The response of a follower matches both `absent` and `fail`.
const AMBIGUOUS: &str = r#"
    [client.http]
    read = { send = "GET /kv/{key}", absent = "found: false", fail = "not the leader" }
    write = { send = "PUT /kv/{key}", body = "{value}", fail = 307 }
"#;

#[test]
fn responses_of_followers_are_shown_and_leader_changes_are_followed() {
    let text = ended(0, &tries(&leader_only("1,9", AMBIGUOUS)));

    assert_has(&text, &["n3 write", "n3 read", "n3 absent", "matched both `absent` and `fail`"]);
    assert_has(&text, &["Moved to n2", "Moved to n3"]);
}

#[test]
fn ambiguous_responses_are_quoted_and_prove_no_violation() {
    let dir = Folder::in_memory();
    dir.write("system.toml", &leader_only("1", AMBIGUOUS));
    dir.run(0, "run system.toml --faults none --time-limit 1s --rate 100");

    assert_has(&dir.verdict().reason, &["to `read` matched both", "`307 not the leader; found: false`"]);
}

#[test]
fn client_that_ignores_its_address_is_found() {
    let client = format!(r#"client = ["sh", "-c", "exec python3 {ROOT}/examples/client.py $(cat n1):8001"]"#);
    let description = leader_only("1000", &client);
    let text = ended(1, &output_of(&Folder::in_memory(), "try system.toml --net links", &description));

    assert_has(&text, &["the client does not use {ip}:{port}"]);
}

#[test]
fn daemon_and_wrong_address_are_explained() {
    let dir = Folder::in_memory();
    dir.write("refusing.py", REFUSING);
    let description = refusing("start_timeout = '4s'");

    let daemon = description.replace(r#""python3", "refusing.py""#, r#""sh", "-c", "sleep 60 &""#);
    assert_has(&ended(5, &output_of(&dir, "try system.toml", &daemon)), &["foreground"]);

    // Without a switch, all tests share this address.
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port().to_string();
    dir.write("refusing.py", &REFUSING.replace("8001", &port));
    let local = description.replace("{ip}", "127.0.0.1").replace("8001", &port);
    assert_has(&ended(5, &output_of(&dir, "try system.toml", &local)), &["listens on 127.0.0.1:", "`{ip}`"]);
}

#[test]
fn functions_that_the_description_lacks_are_named_in_new_runs_only() {
    let dir = Folder::in_memory();
    dir.write("system.toml", &leader_only("100000", AMBIGUOUS));
    dir.run(0, "run system.toml --nodes 1 --faults none --time-limit 1s --rate 100");
    assert_has(&dir.verdict().reason, &["not tested: `cas`, `create`, `delete`."]);

    dir.edit_run(|run| _ = run.as_object_mut().unwrap().remove("evidence").unwrap());
    assert!(!dir.run(0, "check store/latest --json").contains("not tested"));
}
