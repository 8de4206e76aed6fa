//! What becomes of the output of `docker compose config`.

use expect_test::{expect, expect_file};
use proptest::prelude::*;
use serde_json::json;

use super::*;

/// As Docker Compose 2 prints it.
const SAVED: &str = include_str!("snapshots/shop.json");
/// The value of a variable in it.
const SECRET: &str = "hunter2";

fn project(json: &str) -> Result<Project, String> {
    Project::parse(json, "/shop".into())
}

/// The notes or the refusals for these services.
fn remarks(services: &Value, skipped: &[&str]) -> String {
    let project = project(&json!({ "name": "shop", "services": services }).to_string()).unwrap();
    project.select(skipped).map_or_else(|refusals| refusals, |selection| selection.notes).join("\n")
}

#[test]
fn supported_keys_keep_their_meaning() {
    let selection = project(SAVED).unwrap().select(&[]).unwrap();

    let mut lines = selection.notes.clone();
    for service in &selection.services {
        let Service { entrypoint, command, environment, health, .. } = service;
        lines.push(format!(
            "\n{service:?}\n{entrypoint:?} {command:?} {environment:?} {:?}",
            health.own_check()
        ));
    }
    expect_file!["snapshots/shop.txt"].assert_eq(&(lines.join("\n") + "\n"));
}

#[test]
fn skipped_service_is_not_awaited_and_shares_no_volume() {
    let services = project(SAVED).unwrap().select(&["api", "db"]).unwrap().services;

    let [migrate] = &services[..] else { panic!("{services:?}") };
    assert_eq!(migrate.depends_on, []);
    assert_eq!(migrate.mounts[0].source, crate::MountSource::Volume);
}

#[test]
fn all_refusals_name_their_key_and_services() {
    let in_volume = |subpath| json!([{ "type": "volume", "source": "v", "target": "/v", "volume": { "subpath": subpath } }]);
    let services = json!({
        "a": { "image": "a", "privileged": true, "cap_add": ["NET_ADMIN"], "volumes": in_volume("") },
        "b": { "image": "b", "privileged": true, "network_mode": "host", "volumes": in_volume("b") },
        "c": { "image": "c", "networks": { "n": { "ipv4_address": "127.0.0.2" } }, "future": 1 },
        "d": { "environment": [SECRET], "extra_hosts": ["h=10.0.0.1"], "secrets": [{ "source": "s" }] },
        "e": { "image": "e", "depends_on": { "e": { "condition": "service_started" } }, "tmpfs": ["/../x"] },
        "skipped": { "image": "f", "pid": "host" },
    });

    expect![[r#"
        `cap_add` of a needs privileges, which nodes do not have
        `depends_on` of e leads to a cycle
        `environment` of d is not as `docker compose config --format json` prints it
        `extra_hosts` of d names other hosts, which nodes cannot reach
        `future` of c is not a key that shakedown knows
        `image` of d is missing
        `network_mode` of b is not possible, because each node has its own namespaces
        `networks.ipv4_address` of c is not an address that a host can have
        `privileged` of a, b needs privileges, which nodes do not have
        `secrets` of d is supported only with `file`
        `tmpfs` of e has a target that is not an absolute path below `/`, without `..`
        `volumes.subpath` of b is inside another mount of the same volume"#]]
    .assert_eq(&remarks(&services, &["skipped"]));
}

#[test]
fn harmless_values_of_refused_keys_are_ignored() {
    let service = json!({
        "image": "a",
        "privileged": false,
        "cap_add": ["IPC_LOCK"],
        "network_mode": "bridge",
        "extra_hosts": ["host.docker.internal=host-gateway"],
        "x-own": 1,
    });

    assert_eq!(
        remarks(&json!({ "a": service }), &[]),
        "these keys are ignored: cap_add, extra_hosts, network_mode"
    );
}

#[test]
fn fixed_address_has_its_subnet_and_belongs_to_one_container() {
    let service = json!({ "image": "a", "networks": { "n": { "ipv4_address": "10.1.2.3" } }, "extra_hosts": ["old=10.1.2.3"] });
    let pools = json!([{ "subnet": "fd00::/64" }, { "subnet": "10.9.0.0/20" }, { "subnet": "10.1.0.10/16" }]);
    let file = json!({ "services": { "a": service }, "networks": { "n": { "ipam": { "config": pools } } } });

    let read = project(&file.to_string()).unwrap().select(&[]).unwrap().services.remove(0);
    assert_eq!(read.addresses, [internal::cluster::HostAddress { ip: [10, 1, 2, 3].into(), prefix: 16 }]);
    assert_eq!(read.extra_hosts, [("old".to_owned(), [10, 1, 2, 3].into())]);
    assert_eq!(
        remarks(&json!({ "a": service, "b": service }), &[]),
        "`networks.ipv4_address` of b is the address of another container too"
    );
}

#[test]
fn only_a_file_with_a_default_name_has_an_override() {
    let dir = tempfile::tempdir().unwrap();
    let added = dir.path().join("compose.override.yaml");
    std::fs::write(&added, "").unwrap();

    assert_eq!(
        ["docker-compose.yml", "ci-compose.yaml"].map(|name| override_of(&dir.path().join(name))),
        [Some(added), None]
    );
}

/// The JSON pointers of all values.
fn pointers(value: &Value, at: &str) -> Vec<String> {
    let inner: Vec<(String, &Value)> = match value {
        Value::Object(entries) => entries.iter().map(|(key, value)| (key.clone(), value)).collect(),
        Value::Array(entries) => {
            entries.iter().enumerate().map(|(i, value)| (i.to_string(), value)).collect()
        }
        _ => Vec::new(),
    };
    let below = inner.into_iter().flat_map(|(key, value)| pointers(value, &format!("{at}/{key}")));
    below.chain([at.to_owned()]).collect()
}

fn any_value() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        prop::sample::select(vec![-1, 0, 3, 1 << 31, i64::MAX]).prop_map(Value::from),
        "([0-9.]{0,30}|[hmsµ/$:]|\\.\\.){0,4}".prop_map(Value::from),
        Just(json!([])),
        Just(json!({})),
    ]
}

proptest! {
    #[test]
    fn damaged_output_is_read_or_refused_without_its_secrets(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any_value()), 1..4),
    ) {
        let mut saved: Value = serde_json::from_str(SAVED).unwrap();
        for (place, value) in changes {
            let pointer = place.get(&pointers(&saved, "")).clone();
            *saved.pointer_mut(&pointer).unwrap() = value;
        }

        let project = project(&saved.to_string());
        let selection = project.as_ref().map(|project| project.select(&[]));
        let shown = format!("{project:?} {selection:?}");
        prop_assert!(!shown.contains(SECRET));

        let services = selection.ok().and_then(Result::ok).map(|selection| selection.services);
        for mount in services.iter().flatten().flat_map(|service| &service.mounts) {
            prop_assert!(mount.target.is_absolute() && mount.target.iter().all(|part| part != ".."));
        }
    }
}
