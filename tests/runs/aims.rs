//! Faults that name a node, a role or a link, and the visits of those that name none.

use history::{FaultPhase, RunEvent};
use serde_json::Value;

use crate::common::{Folder, assert_has, has};

const RUN: &str = "run retrying.toml --workload set --rate 100 --concurrency 3 --seed 2";

/// Two front ends and a store. With `once` their retries are harmless.
fn system(store: &str, faults: &[&str]) -> Folder {
    let description = format!(
        r#"name = "retrying"
clients = "front"
election_timeout = "300ms"
faults = {faults:?}

[role.store]
command = ["python3", "retrying.py", "store", "{{ip}}", "{store}"]
port = 8001

[role.front]
nodes = 2
command = ["python3", "retrying.py", "front", "{{ip}}", "{{store.ip}}"]
port = 8001
after = ["store"]

[client.http]
add = {{ send = "POST /", body = "{{value}}" }}
elements = {{ send = "GET /" }}
"#
    );

    let dir = Folder::new();
    dir.write("retrying.py", include_str!("../clients/retrying.py"));
    dir.write("retrying.toml", &description);
    dir
}

/// Each role and link with the kinds of faults that have hit it.
fn hits(dir: &Folder) -> Vec<String> {
    let metrics: Value = serde_json::from_str(&dir.read("store/latest/metrics.json")).unwrap();
    let rows = ["roles", "links"].into_iter().flat_map(|table| metrics["hits"][table].as_array().unwrap());
    let line = |row: &Value| {
        let kinds: Vec<&str> = row["faults"].as_object().unwrap().keys().map(String::as_str).collect();
        format!("{}: {}", row["name"].as_str().unwrap(), kinds.join(" "))
    };
    rows.map(line).collect()
}

#[test]
fn lost_reply_late_in_a_connection_shows_a_harmful_retry() {
    for net in
        ["links", "switch"].into_iter().filter(|net| *net == "links" || has("network namespaces (switch)"))
    {
        let dir = system("twice", &["lost-reply front -> store"]);
        dir.run(1, &format!("{RUN} --time-limit 2m --fail-fast --net {net}"));

        assert_has(&dir.verdict().anomalies[0].kind, &["duplicate"]);
        assert_eq!(hits(&dir), ["store: ", "front: ", "clients -> front: ", "front -> store: lost-reply"]);
    }
}

#[test]
fn fault_hits_only_its_node_and_one_that_hits_nothing_is_not_valid() {
    let dir = system("once", &["kill n2", "partition front1 <-> front2"]);
    dir.run(3, &format!("{RUN} --time-limit 3s --extend 0"));
    assert_has(&dir.verdict().reason, &["`partition front1 <-> front2`", "nothing was sent over its links"]);
    assert_has(&dir.verdict().reason, &["`--accept-missing partition`"]);
    assert_has(&dir.read("store/latest/report.html"), &["<strong>not hit</strong>"]);

    let killed = |event: RunEvent| match event {
        RunEvent::Fault { kind, phase: FaultPhase::Injected, nodes, .. } if kind.starts_with("kill") => nodes,
        _ => Vec::new(),
    };
    let mut killed: Vec<String> = dir.events().into_iter().flat_map(killed).map(|node| node.0).collect();
    killed.dedup();
    assert_eq!(killed, ["front2"]);
}

#[test]
fn scenario_names_roles_and_nodes() {
    let dir = system("once", &[]);
    let run = format!("{RUN} --time-limit 3s --faults scenario:./a");
    dir.write("a", "pause n1\ncut front -> db");
    assert_has(&dir.run(2, &run), &["./a:2: `cut front -> db`: `db` is not a role or a node"]);

    dir.write("a", "others as R; pause n1; resume front1; lose replies R -> store; sleep 3 units");
    dir.run(0, &run);
    assert_has(&dir.read("store/latest/nemesis.jsonl"), &["a request over front2→store1 arrived"]);
    assert_eq!(
        hits(&dir),
        ["store: ", "front: ./a", "clients -> front: ", "front -> store: ./a"]
            .map(|row| row.replace("./a", "scenario:./a"))
    );
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn faults_without_aims_visit_every_role_and_every_link_with_traffic() {
        let dir = system("once", &["pause", "lost-reply"]);
        dir.run(0, &format!("{RUN} --time-limit 8s"));

        let all =
            ["store: pause", "front: pause", "clients -> front: lost-reply", "front -> store: lost-reply"];
        assert_eq!(hits(&dir), all);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn spared_role_and_its_links_get_no_fault() {
        let dir = system("twice", &["kill", "lost-reply"]);
        dir.write(
            "retrying.toml",
            &dir.read("retrying.toml").replace("[role.store]", "[role.store]\nspared = true"),
        );
        dir.run(0, &format!("{RUN} --time-limit 8s --extend 60s"));
        assert_eq!(hits(&dir), ["front: kill", "clients -> front: lost-reply", "front -> store: "]);
    }
}
