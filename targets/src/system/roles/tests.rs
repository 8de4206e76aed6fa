//! What roles mean, and what is said about mistakes in them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use expect_test::{expect, expect_file};
use history::Role;
use proptest::prelude::*;

use crate::shipped::Shipped;
use crate::system::System;
use crate::system::setting::Choice;
use crate::system::tests::{mistakes, read, try_read};
use crate::target::tests::launch;
use crate::{Configuration, Launch, Node, NodeCommand, Target};

const HEAD: &str = "name = 'shop'\nclient.redis = { read = 'GET {key}', write = 'SET {key} {value}' }\n";

const STACK: &str = "
[role.api]
nodes   = 2
command = ['app', '{ip}:8000', '{db.ip}']
port    = 8000
after   = ['db']

[role.worker] # no clients
command = ['worker', '{db}']
ready   = 'log: started'

[role.db]
from = 'postgres'
";

/// A node and its launch, in a cluster whose nodes have the addresses 10.0.0.1, 10.0.0.2 and so on.
fn launched(system: &System, name: &str) -> (Node, Launch) {
    let nodes = system.nodes(None).unwrap();
    let node = nodes.iter().find(|node| node.id.0 == name).unwrap().clone();

    let addressed = |(node, host): (&Node, u8)| (node.id.clone(), SocketAddr::from(([10, 0, 0, host], 7)));
    let cluster = nodes.iter().zip(1..).map(addressed).collect();
    let peers = nodes.iter().zip(1..).filter(|(peer, _)| peer.role == node.role).map(addressed).collect();

    let launch = Launch { node: node.id.clone(), peers, cluster, ..launch() };
    (node, launch)
}

fn command(system: &System, name: &str) -> NodeCommand {
    let (node, launch) = launched(system, name);
    node.server.unwrap().command(&launch)
}

fn roles(system: &System) -> Vec<Role> {
    system.roles(&system.nodes(None).unwrap()).all().to_vec()
}

#[test]
fn lists_have_the_data_directory_of_each_node() {
    let roles = "role.db = { nodes = 2, command = ['db', '{peers}'], peers.each = '{peer.data}' }\n\
                 role.api = { command = ['api', '{db...}'], port = 1, lists.db.each = '{peer.ip}:{peer.data}' }";
    let (_dir, system) = read(&format!("{HEAD}{roles}"));

    assert_eq!(command(&system, "db2").args, ["/run/nodes/db1/data,/run/nodes/db2/data"]);
    assert_eq!(
        command(&system, "api1").args,
        ["10.0.0.1:/run/nodes/db1/data", "10.0.0.2:/run/nodes/db2/data"]
    );
}

#[test]
fn order_clients_data_and_needs_follow_from_the_keys() {
    let (_dir, system) = read(&format!("{HEAD}{STACK}"));
    let lines: Vec<String> = roles(&system).iter().map(|role| serde_json::to_string(role).unwrap()).collect();

    expect![[r#"
        {"name":"db","nodes":["db1"],"serves_clients":false,"keeps_data":true}
        {"name":"api","nodes":["api1","api2"],"min_up":1,"needs":["db"],"after":["db"],"serves_clients":true,"keeps_data":false}
        {"name":"worker","nodes":["worker1"],"min_up":1,"needs":["db"],"after":["db"],"serves_clients":false,"keeps_data":false}"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn lists_of_other_roles_are_in_the_order_of_their_numbers() {
    let keys = "
        peers.each = '{peer.index}'
        role.s3 = { nodes = 11, port = 9, command = ['s', '{index}/{peers.count}', '{others}'] }
        role.kv = { nodes = 2, port = 5, command = ['kv'] }
        [role.api]
        port     = 80
        lists.s3 = { each = '{peer.index}:{port}', join = ' ' }
        command  = ['api', '{s3}', '{s3-10.ip}', '{kv}', '{kv.ip...}', '{kv.port}', '{kv2}']";
    let (_dir, system) = read(&format!("{HEAD}{keys}"));

    assert_eq!(command(&system, "s3-10").args, ["10/11", "1,2,3,4,5,6,7,8,9,11"]);
    expect![[r#"
        1:9 2:9 3:9 4:9 5:9 6:9 7:9 8:9 9:9 10:9 11:9
        10.0.0.10
        10.0.0.12:5,10.0.0.13:5
        10.0.0.12
        10.0.0.13
        5
        10.0.0.13:5"#]]
    .assert_eq(&command(&system, "api1").args.join("\n"));
}

#[test]
fn top_level_keys_are_defaults_that_roles_extend_replace_or_remove() {
    let keys = "
        command = ['app', '-v']
        port    = 80
        env     = { CACHE = '{cache.ip}', LEVEL = 'low' }
        forbidden_log = ['Traceback']
        role.db     = { from = 'postgres' }
        role.cache  = { from = 'redis' }
        role.api    = { args = ['serve'], env.LEVEL = 'high', forbidden_log = ['500'] }
        role.worker = { port = false }";
    let (_dir, system) = read(&format!("{HEAD}{keys}"));
    let node = |name| launched(&system, name).0;

    let api = command(&system, "api1");
    assert_eq!(api.args, ["-v", "serve"]);
    assert_eq!([&api.env["CACHE"], &api.env["LEVEL"]], ["10.0.0.2", "high"]);
    assert_eq!(node("api1").server.unwrap().forbidden_log(), ["Traceback", "500"]);
    assert!(node("worker1").fixed_ports().unwrap().clients.is_empty());

    assert_eq!(node("cache1").server.unwrap().forbidden_log(), ["BUG REPORT START"]);
    assert_eq!(node("db1").fixed_ports().unwrap().clients, [5432]);
    assert!(roles(&system)[0].needs.is_empty(), "the database does not use the cache");
}

#[test]
fn templates_of_every_role_get_addresses_and_are_kept_with_their_secrets() {
    let worker = "command = ['mykv.py']\nfiles = { conf = 'node.template' }";
    let (dir, _) = read(&format!("{HEAD}{}", STACK.replace("command = ['worker', '{db}']", worker)));
    std::fs::write(dir.path().join("node.template"), "{db} {data} {env.PATH}").unwrap();
    let system = System::read(&dir.path().join("mykv.toml"), None).unwrap();

    assert!(command(&system, "worker1").files[Path::new("conf")].starts_with("10.0.0.1:5432 /"));
    assert_eq!(system.kept_files(), ["mykv.toml", "mykv.py", "node.template"].map(Path::new));
    assert_eq!(system.secrets(), [std::env::var("PATH").unwrap()]);

    let worker = &roles(&system)[2];
    assert!(worker.keeps_data);
    assert_eq!(worker.needs, ["db"]);
}

#[test]
fn part_has_its_own_values_which_a_setting_of_the_user_can_change() {
    let keys = "
        values = { log = 'of the user', mode = '' }
        settings.fast = { about = '', values.mode = 'everysec' }
        [role.cache]
        from    = 'redis'
        setting = '{value.mode}'
        port    = 7000
        args    = ['--x', '{value.log}']";
    let (_dir, system) = read(&format!("{HEAD}{keys}"));
    let fast = system.with_choice(Choice { setting: Some("fast".to_owned()), ..Choice::default() }).unwrap();

    for (system, fsync) in [(&system, "always"), (&fast, "everysec")] {
        let line = command(system, "cache1").args.join(" ");
        assert!(line.contains("--port 7000"), "{line}");
        assert!(line.ends_with(&format!("--appendonly yes --appendfsync {fsync} --x of the user")), "{line}");
        assert_eq!(system.faults().survived, None, "the faults of the part are not taken");
    }
}

#[test]
fn every_shipped_system_is_a_part_without_open_placeholders() {
    for shipped in Shipped::all() {
        let (_dir, system) = read(&format!("{HEAD}{}", STACK.replace("postgres", shipped.name)));
        assert_eq!(system.role_name(), "api");
        assert_eq!(system.kept_files(), [Path::new("mykv.toml")], "{}", shipped.name);

        for node in system.nodes(None).unwrap() {
            let text = format!("{:?}", command(&system, &node.id.0));
            let open = ["{value.", "{here}", ".ip}", "{db", "{etcd", "{pd"].map(|name| text.contains(name));
            assert!(!open.contains(&true), "{}: {text}", shipped.name);
        }
    }
}

#[test]
fn other_build_replaces_only_the_server_of_the_main_role() {
    let keys = "
        server  = '/own/app'
        command = ['run', '{server}']
        role = { api = { port = 80 }, worker = {}, proxy = { server = '/own/proxy' } }";
    let (_dir, system) = read(&format!("{HEAD}{keys}"));
    assert_eq!(system.missing().unwrap().what, "not found: /own/app, /own/proxy");

    let other =
        system.with_choice(Choice { servers: [(None, "/new".into())].into(), ..Choice::default() }).unwrap();
    let servers = ["api1", "worker1", "proxy1"].map(|node| command(&other, node).args.concat());
    assert_eq!(servers, ["/new", "/new", "/own/proxy"]);
}

#[test]
fn only_roles_whose_nodes_know_each_other_need_peer_ports() {
    let lacks_proxies = |text: &str| {
        let nodes = read(&format!("{HEAD}{text}")).1.nodes(None).unwrap();
        nodes.iter().any(|node| node.fixed_ports().unwrap().lack_proxies)
    };

    assert!(!lacks_proxies(STACK));
    assert!(lacks_proxies(&STACK.replace("{db.ip}']", "{others...}']")));
    assert!(!lacks_proxies(&STACK.replace("{db.ip}']", "{others...}']\npeer_ports = [7000]")));
}

#[test]
fn fewer_nodes_than_the_file_relies_on_are_refused() {
    let (_dir, system) = read(&format!("{HEAD}{}", STACK.replace("'{db}'", "'{api2.ip}'")));
    let error = system.role_nodes(&BTreeMap::from([("api".to_owned(), 1)])).unwrap_err();

    expect!["`{api2.ip}` has no value: the role `api` has 1 node, counted from 1"].assert_eq(&error);
}

#[test]
fn mistakes_are_reported_with_their_line() {
    let from = "from = 'postgres'";
    let name = "name = 'shop'";
    let replaced = [
        (from, "from = 'postgres'\nafter = ['api']"),
        ("['db']", "['api']"),
        ("['db']", "['dbs']"),
        ("['db']", "'db'"),
        ("after ", "afer "),
        ("{db.ip}", "{dbs.ip}"),
        ("{db.ip}", "{db.host}"),
        ("{db.ip}", "{db2.ip}"),
        ("{db.ip}", "{worker.port}"),
        ("{db}", "{api.ip}:8000"),
        ("{db}", "{port}"),
        ("log: started", "tcp://{db.ip}:5432"),
        ("role.worker", "role.data"),
        ("role.worker", "role.peer"),
        ("role.worker", "role.env"),
        ("role.worker", "role.clients"),
        ("role.worker", "role.api2"),
        ("role.worker", "role.n1"),
        ("role.worker", "role.'../x'"),
        ("role.worker", "role"),
        ("role.worker", "roles.worker"),
        ("nodes   = 2", "nodes = 0"),
        ("nodes   = 2", "nodes = 16"),
        ("nodes   = 2", "min_up = 2"),
        ("nodes   = 2", "faults = ['kill']"),
        ("nodes   = 2", "setting = 'fast'"),
        ("nodes   = 2", "lists.dbs.each = '{peer.ip}'"),
        ("command = ['worker', '{db}']", ""),
        ("ready   = 'log: started'", "port = 9000"),
        (from, "from = 'postgre'"),
        (from, "from = 'raft'\n[role.locks]\nfrom = 'raft'"),
        (from, "from = 'postgres'\nnodes = 2"),
        (from, "from = 'postgres'\ncommand = ['pg']"),
        (from, "from = 'postgres'\nschema = 'missing.sql'"),
        (from, "from = 'redis'\nsetting = 'everysek'"),
        (from, "from = 'redis'\nvalues.fsinc = 'no'"),
        (name, "name = 'shop'\nnodes = 3"),
        (name, "name = 'shop'\nclients = 'worker'"),
        (name, "name = 'shop'\nclients = 'apy'"),
        (name, "name = 'shop'\nversion = ['{db.ip}']"),
    ];

    expect_file!["../snapshots/roles.txt"].assert_eq(&mistakes(&format!("{HEAD}{STACK}"), &replaced));
}

#[test]
fn unknown_top_level_key_is_a_mistake_also_if_no_role_inherits_it() {
    let error = try_read(&format!("{HEAD}fauls = []\nrole.db.from = 'etcd'")).1.unwrap_err();

    expect!["mykv.toml:3: fauls: no role uses this key, because all have `from`; check its spelling, or move it into one"].assert_eq(&error);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn roles_start_after_those_that_they_await_unless_there_is_a_cycle(
        awaits in prop::collection::vec((0..4_usize, 0..4_usize), 0..5),
        named in prop::array::uniform4(0..4_usize),
    ) {
        let names = ["a", "b", "c", "d"];
        let mut text = format!("{HEAD}role.api = {{ command = ['x'], port = 1 }}\n");
        for (role, name) in names.iter().enumerate() {
            let edges = awaits.iter().filter(|edge| edge.0 == role);
            let after: Vec<_> = edges.map(|edge| names[edge.1]).collect();
            let used = names[named[role]];
            text += &format!("role.{name} = {{ command = ['{{{used}}}'], after = {after:?} }}\n");
        }

        // Only a cycle has a path that is longer than the number of roles.
        let step = |ends: Vec<usize>| {
            awaits.iter().filter(|edge| ends.contains(&edge.0)).map(|edge| edge.1).collect()
        };
        let has_cycle = !names.iter().fold(vec![0, 1, 2, 3], |ends, _| step(ends)).is_empty();

        let system = try_read(&text).1;
        prop_assert_eq!(system.is_err(), has_cycle, "{}", text);

        let mut started = Vec::new();
        for role in system.iter().flat_map(roles) {
            prop_assert!(role.after.iter().all(|name| started.contains(name)), "{}", text);
            started.push(role.name);
        }
    }
}
