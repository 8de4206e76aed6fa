//! Which roles and jobs the services of a Compose file become.

use expect_test::{expect, expect_file};
use serde_json::{Value, json};

use crate::system::System;
use crate::{Configuration, Node, Target};

const CLIENT: &str = "client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }\n";

fn try_read(services: &Value, keys: &str) -> Result<System, String> {
    let dir = tempfile::tempdir().unwrap();
    let saved = json!({ "name": "shop", "services": services });
    std::fs::write(dir.path().join("compose.json"), saved.to_string()).unwrap();

    let path = dir.path().join("shop.toml");
    std::fs::write(&path, format!("name = 'shop'\ncompose = 'compose.json'\n{keys}")).unwrap();
    System::read(&path, None).map_err(|error| error.replace(&format!("{}/", dir.path().display()), ""))
}

/// `depends_on`, from entries such as `db:healthy`.
fn on(entries: &str) -> Value {
    let pairs = entries.split(' ').filter_map(|entry| entry.split_once(':'));
    pairs.map(|(name, condition)| (name, json!({ "condition": format!("service_{condition}") }))).collect()
}

fn shop() -> Value {
    json!({
        "pg1": { "image": "pg", "expose": ["5432"] },
        "pg2": { "image": "pg", "expose": ["5432"], "depends_on": on("pg1:started") },
        "schema": { "image": "app", "depends_on": on("pg1:healthy") },
        "api": {
            "image": "app",
            "scale": 2,
            "restart": "always",
            "ports": [{ "target": 8000 }],
            "depends_on": on("schema:completed_successfully grafana:started"),
        },
        "grafana": { "image": "grafana", "privileged": true },
    })
}

const SHOP_ROLES: &str = "role.db.services = ['pg1', 'pg2']\nrole.grafana.skip = true\n";

/// The roles, what each node and job waits for, and the notes.
fn summary(system: &System) -> String {
    let nodes = system.nodes(None).unwrap();
    let mut lines = Vec::new();
    for role in system.roles(&nodes).all() {
        let main = if role.serves_clients { " (main)" } else { "" };
        lines.push(format!("{}{main}: after {:?}, needs {:?}", role.name, role.after, role.needs));
    }

    for node @ Node { id, first_start, .. } in nodes.iter().chain(&system.jobs()) {
        let awaits: Vec<String> = first_start.awaits.iter().map(ToString::to_string).collect();
        let ports = &node.fixed_ports().unwrap().clients;
        let retried = if first_start.is_retried { ", retried" } else { "" };
        lines.push(format!("{id}: ports {ports:?}, awaits {awaits:?}{retried}"));
    }
    [&lines, system.notes()].concat().join("\n")
}

#[test]
fn services_become_roles_and_jobs() {
    let system = try_read(&shop(), &format!("{CLIENT}{SHOP_ROLES}clients = 'api'")).unwrap();

    expect![[r#"
        db: after [], needs []
        api (main): after ["db"], needs ["db"]
        db1: ports [], awaits []
        db2: ports [], awaits ["db1 has started"]
        api1: ports [8000], awaits ["schema1 has completed"], retried
        api2: ports [8000], awaits ["schema1 has completed"], retried
        schema1: ports [], awaits ["db1 is ready"]
        compose.json: the nodes db1 to db2 are the services pg1, pg2"#]]
    .assert_eq(&summary(&system));
    assert_eq!(system.kept_files(), [std::path::Path::new("shop.toml")]);
    assert_eq!(
        system.nodes(Some(3)).unwrap_err(),
        "--nodes 3: the role `api` has 2 containers in the Compose file, and a node for each"
    );
}

#[test]
fn name_and_file_are_enough_whatever_the_services_are_called() {
    let services = json!({
        "Admin.UI": { "image": "ui", "depends_on": on("server:started") },
        "db": { "image": "db" },
        "db1": { "image": "db" },
        "db-init": { "image": "db", "depends_on": on("db:started") },
        "server": { "image": "app", "ports": [{ "target": 80 }] },
        "setup": { "image": "app", "command": ["sleep", "infinity"] },
    });

    expect![[r#"
        server-svc (main): after [], needs []
        admin-ui: after ["server-svc"], needs ["server-svc"]
        db: after [], needs []
        db1-svc: after [], needs []
        setup: after [], needs []
        server-svc1: ports [], awaits []
        admin-ui1: ports [], awaits ["server-svc1 has started"]
        db1: ports [], awaits []
        db1-svc1: ports [], awaits []
        setup1: ports [], awaits []
        db-init1: ports [], awaits ["db1 has started"]
        compose.json: some services have other names as roles: db1 is db1-svc, Admin.UI is admin-ui, server is server-svc
        compose.json: db-init is taken to run once and exit; if not, write `role.db-init.once = false`"#]].assert_eq(&summary(&try_read(&services, "role.server.env.A = 'b'").unwrap()));
}

#[test]
fn grouped_services_may_wait_for_each_other_in_turns() {
    let services = json!({
        "a1": { "image": "a" },
        "b1": { "image": "b", "depends_on": on("a1:healthy") },
        "a2": { "image": "a", "depends_on": on("b1:healthy") },
    });
    let system = try_read(&services, "role.a.services = ['a1', 'a2']\nrole.b.services = ['b1']").unwrap();

    expect![[r#"
        a (main): after [], needs ["b"]
        b: after [], needs ["a"]
        a1: ports [], awaits []
        a2: ports [], awaits ["b1 is ready"]
        b1: ports [], awaits ["a1 is ready"]"#]]
    .assert_eq(&summary(&system));
}

#[test]
fn plain_role_can_run_once_between_others() {
    let keys = "
        role.db      = { from = 'postgres' }
        role.migrate = { once = true, command = ['migrate', '{db.ip}'] }
        role.api     = { command = ['app'], port = 80, after = ['migrate'] }";
    let (_dir, system) = crate::system::tests::read(&format!("name = 'shop'\n{CLIENT}{keys}"));

    expect![[r#"
        db: after [], needs []
        api (main): after ["db"], needs ["db"]
        db1: ports [5432], awaits []
        api1: ports [80], awaits ["migrate is ready"]
        migrate1: ports [], awaits ["db is ready"]"#]]
    .assert_eq(&summary(&system));
}

#[test]
fn mistakes_are_named_with_their_line() {
    let lines = [
        "role.api.nodes = 3",
        "role.apy.port = 80",
        "role.other.services = ['pg1']",
        "role.other.services = []",
        "role.api.from = 'redis'",
        "role.schema.once = false",
        "role.db.after = ['api']",
        "role.api.env.A = '{schema.ip}'",
        "clients = 'schema'",
    ];
    let error = |keys: &str| {
        format!("{keys}\n    {}\n", try_read(&shop(), &format!("{SHOP_ROLES}{keys}")).unwrap_err())
    };
    let mut errors = lines.map(error).concat();

    let too_many = json!({ "a": { "image": "a", "scale": 17 } });
    for services in [shop(), too_many, json!({})] {
        errors += &format!("{}\n", try_read(&services, "").unwrap_err());
    }
    expect_file!["../snapshots/compose.txt"].assert_eq(&errors);
}

#[test]
fn replicas_without_a_volume_need_a_majority_unless_they_have_no_data() {
    let services = json!({ "kv": { "image": "kv", "scale": 3 } });
    let quorum = |keys| {
        let system = try_read(&services, keys).unwrap();
        system.roles(&system.nodes(None).unwrap()).all()[0].quorum(3)
    };
    assert_eq!(["", "role.kv.data = false"].map(quorum), [2, 1]);
}

#[test]
fn nothing_on_the_machine_is_sent_to_a_fixed_address() {
    let services = json!({ "kv": { "image": "kv", "expose": ["80"], "networks": { "n": { "ipv4_address": "192.0.2.9" } } } });
    for (keys, advice) in [
        ("ready = 'http://192.0.2.9:80/'", "write `{ip}`"),
        ("role.kv.operations.compact = 'POST http://{advertised}:80/'", "write `{ip}`"),
        ("client = ['client', '{ip}']", "`{addresses}`"),
    ] {
        let error = try_read(&services, keys).map(drop).unwrap_err();
        assert!(error.contains(advice), "{error}");
    }
    assert!(try_read(&services, "ready = 'http://{ip}:80/'").is_ok());
}
