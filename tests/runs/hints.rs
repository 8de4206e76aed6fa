//! A store whose followers redirect, and whose responses have the previous value under the name of the key.

use std::collections::BTreeMap;

use history::{NodeId, Outcome, Process};

use crate::common::{Folder, ROOT, assert_has, ended};

const CLIENTS: u32 = 6;

/// A folder with the description of three nodes, of which n3 serves.
fn described(functions: &str) -> Folder {
    let description = r#"
        name = "redirecting"
        command = ["python3", "ROOT/tests/clients/redirecting.py", "{name}", "{ip}", "{peers...}", "{here}"]
        peers = { each = "{peer.ip}" }
        port = 8001
        request_timeout = "10s"

        [client.http]
        leader_hint = { header = "Location" }
        read = { send = "GET /{key}", value = "/{key}" }
        write = { send = "GET /{key}", headers = { New = "{value}" } }
    "#;

    let dir = Folder::in_memory();
    dir.write("system.toml", &(description.replace("ROOT", ROOT) + functions));
    dir
}

#[test]
fn redirect_chooses_the_node_of_the_next_operation_and_repeats_nothing() {
    let dir = described("");
    dir.run(0, &format!("run system.toml --faults none --time-limit 2s --rate 100 --concurrency {CLIENTS}"));

    let mut was_redirected = BTreeMap::new();
    let mut followed = 0;
    let mut recorded = Vec::new();
    for operation in dir.history().operations.iter().filter(|operation| !operation.is_final) {
        let node = operation.node.clone().unwrap();
        let is_redirected = node != NodeId::numbered(3);

        let client = operation.process.0 % Process::stride(CLIENTS, 3);
        if was_redirected.insert(client, is_redirected) == Some(true) {
            assert!(!is_redirected, "{operation:?}");
            followed += 1;
        }

        if operation.f == "write" {
            assert_eq!(operation.outcome, if is_redirected { Outcome::Info } else { Outcome::Ok });
            recorded.push(format!("{node} {} {}", operation.key.as_ref().unwrap(), operation.input));
        }
    }
    assert!(followed > 0);

    let writes = dir.read("writes");
    let mut arrived: Vec<&str> = writes.lines().filter(|line| !line.contains("shakedown")).collect();
    arrived.sort_unstable();
    recorded.sort_unstable();
    assert_eq!(arrived, recorded);
}

#[test]
fn try_explains_responses_and_shows_the_first_one_that_was_misunderstood() {
    let dir = described(
        r#"
            cas = { send = "GET /{key}", headers = { Expected = "{expected}", New = "{new}" }, mismatch = 200 }
            pay = { send = "GET /{key}", headers = { New = "{arg.cents}" } }
            paid = { send = "GET /{key}", value = "/{key}" }

            [workload.payments]
            about = "anything is allowed"
            check = ["awk", 'END { print "{\"checked\": " NR "}" }']
            keys = 1
            operations = [
                { f = "pay", value = { cents = 75 } },
                { f = "paid", weight = 0, reads = true, final = true },
            ]
        "#,
    );
    let text = ended(1, &dir.command("try system.toml").env("TMPDIR", dir.path()).output().unwrap());
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");

    assert_has(&text, &[r#"[Expected: 1] [New: 2] ← 200 {"k1": "1"}"#, "the status 200 means `mismatch`"]);
    assert_has(&text, &["n2 cas", "it has a hint, and `fail` does not name it", "/k12` names n3"]);
    assert_has(
        &text,
        &["[New: 75] ← 307 {} counts as `info`", "n1 paid → GET /k80001 ← 307 {} counts as `fail`"],
    );
    assert_has(&text, &["n3 paid", r#"counts as `ok` with "75""#, "Found a bug"]);
}
