//! What a file means, and what is said about mistakes in it.

use std::fs;
use std::net::SocketAddr;

use expect_test::expect_file;
use history::NodeId;
use tempfile::TempDir;

use super::*;
use crate::target::StatusProbe;
use crate::target::tests::launch;
use crate::{ClientOptions, Control, Executable, Launch, Promise, Routes, Server, Target};

const FILE: &str = r#"
name    = "mykv"
command = ["python3", "mykv.py", "--id={index}", "{ip}:8001", "{others...}"]
port    = 8001
peers   = { each = "{peer.name}@{peer.ip}" }
files   = { "conf/node.yaml" = "node.template" }
env     = { PEERS = "{peers}" }

[client.http]
read  = { send = "GET /{key}", value = "body" }
write = { send = "PUT /{key}", body = "{value}" }
"#;

/// Reads a text as the file of a system, with a server and a template beside it.
pub(super) fn try_read(text: &str) -> (TempDir, Result<System, String>) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("mykv.py"), "").unwrap();
    fs::write(dir.path().join("node.template"), "id: {index}\nunknown: {thing}\n").unwrap();
    let path = dir.path().join("mykv.toml");
    fs::write(&path, text).unwrap();
    let system = System::read(&path, None);
    let folder = format!("{}/", dir.path().display());
    (dir, system.map_err(|error| error.replace(&folder, "")))
}

pub(super) fn read(text: &str) -> (TempDir, System) {
    let (dir, system) = try_read(text);
    (dir, system.unwrap())
}

#[test]
fn system_with_queues_needs_nothing_to_emulate_them() {
    let queues = "enqueue = { send = 'POST /{key}', body = '{value}' }\n\
                  dequeue = { send = 'DELETE /{key}', value = 'body' }";
    let lacks = |text: &str| read(text).1.lacks(&*workloads::find("queue").unwrap());
    assert_ne!(lacks(FILE), []);
    assert_eq!(lacks(&format!("{FILE}{queues}")), []);
}

#[test]
fn node_gets_its_own_values() {
    let (dir, system) = read(FILE);
    let command = system.command(&launch());
    let script = dir.path().canonicalize().unwrap().join("mykv.py").display().to_string();
    assert_eq!(command.args, [&*script, "--id=2", "127.0.0.2:8001", "n1@127.0.0.51", "n3@127.0.0.53"]);
    assert_eq!(command.env["PEERS"], "n1@127.0.0.51,n2@127.0.0.52,n3@127.0.0.53");
    assert_eq!(command.files[Path::new("conf/node.yaml")], "id: 2\nunknown: {thing}\n");
    let joining = system.command(&Launch { joins: Some([2, 3].map(NodeId::numbered).into()), ..launch() });
    assert_eq!(joining.env["PEERS"], "n2@127.0.0.52,n3@127.0.0.53", "it knows the members only");
}

#[test]
fn each_start_gets_its_own_arguments() {
    let keys = "first_node = ['first']\nother_nodes = ['other']\nfirst_start = ['new']\nbootstrap = ['bootstrap']\n\
                join = ['{first.index0}@{first.ip}']";
    let (_dir, system) =
        read(&format!("{keys}{}", FILE.replace("{others...}", "{start_args...}\", \"{index0}")));

    for (node, is_empty, was_wiped, expected) in [
        (1, true, false, "first new bootstrap 0"),
        (1, false, false, "first 0"),
        (2, true, false, "other new 0@127.0.0.51 1"),
        (2, false, false, "other 1"),
        (1, true, true, "other 2@127.0.0.53 0"),
        (1, false, true, "other 0"),
    ] {
        let joins = was_wiped.then(|| [1, 2, 3].map(NodeId::numbered).into());
        let contact = was_wiped.then(|| NodeId::numbered(3));
        let launch = Launch { node: NodeId::numbered(node), is_empty, joins, contact, ..launch() };
        assert_eq!(system.command(&launch).args[3..].join(" "), expected);
    }
}

#[test]
fn mistakes_in_joins_and_operations_are_named_with_their_line() {
    let lines = [
        "workdir = 'data'",
        "join = ['{first.address}']",
        "join = ['{start_args...}']",
        "join_request = 'curl /join'",
        "join_request = ['POST /a', 'POST /b']",
        "join_request = []",
        "join_request = { send = 'POST /join', bdy = '' }",
        "join_request = { send = 'POST /join', body = '{data}' }",
        "join_request = 'POST http://{ip}/join'",
        "join_request = 'POST http://{first.ip}:8001/join'",
        "operations.transfer = 'POST /transfer'",
        "operations.'a,b' = ['true']",
        "members = { list = ['true'], add = ['true'] }",
        "status = { ask = ['true'], leader = '{nme}' }",
        "status = { ask = ['true'], leader = 'x', raft_terms = true }",
        "status = { ask = ['true'] }",
        "status = { leader_log = 'leads', term = 'term' }",
        "status = { leader_log = 'term (' }",
        "status = { leader_log = 'x*' }",
    ];
    let errors =
        lines.map(|line| format!("{line}\n    {}\n", try_read(&format!("{line}{FILE}")).1.unwrap_err()));
    expect_file!["snapshots/joins.txt"].assert_eq(&errors.concat());
}

#[test]
fn run_keeps_description_scripts_and_templates() {
    let kept = |text: &str| read(text).1.kept_files();
    assert_eq!(kept(FILE), ["mykv.toml", "mykv.py", "node.template"].map(PathBuf::from));
    let members = "[members]\nlist = ['true']\nadd = ['true']\nremove = ['true']\njoin = ['mykv.py']";
    let only_for_joining = FILE.replace("mykv.py", "-V") + members;
    assert!(kept(&only_for_joining).contains(&"mykv.py".into()));
}

/// The same system with a server apart from its command, and with settings.
fn with_settings() -> String {
    let keys = r#"
server  = "{packages}/mykv/{value.build}"
install = "make -C {here}"
options = ["--workload", "set", "--rate=5"]
values  = { copies = "sync", build = "release" }
"#;
    let setting = r#"
[settings.async]
about   = "copies are written later"
values  = { copies = "async" }
options = ["--faults", "scenario:{here}/cut.scenario", "--workload=log"]
expect  = "violation"
"#;
    let command = r#""python3", "mykv.py", "{server}", "{value.copies}", "#;
    keys.to_owned() + &FILE.replace(r#""python3", "mykv.py", "#, command) + setting
}

#[test]
fn setting_changes_values_and_options() {
    let (dir, system) = read(&with_settings());
    let choice = Choice {
        setting: Some("async".to_owned()),
        servers: [(None, "/other/build".into())].into(),
        ..Choice::default()
    };
    let chosen = system.with_choice(choice).unwrap();
    assert!(system.command(&launch()).args[1].ends_with("/shakedown/mykv/release"));
    assert_eq!(system.command(&launch()).args[2], "sync");
    assert_eq!(chosen.command(&launch()).args[1..3], ["/other/build", "async"]);
    let scenario = format!("scenario:{}/cut.scenario", dir.path().canonicalize().unwrap().display());
    assert_eq!(system.option_lists().usual[..2], ["--workload", "set"]);
    assert!(system.option_lists().of_setting.is_empty());
    let expected = ["--faults", &scenario, "--workload=log", "--expect=violation"];
    assert_eq!(chosen.option_lists().of_setting, expected);
    let misspelled = Choice { setting: Some("asinc".to_owned()), ..Choice::default() };
    assert!(system.with_choice(misspelled).unwrap_err().ends_with("did you mean `async`?"));
}

#[test]
fn missing_server_is_named_with_the_line_that_installs_it_but_without_secrets() {
    let (dir, system) = read(&with_settings().replace("make -C", "make CODE={env.PATH} -C"));
    let here = dir.path().canonicalize().unwrap();
    let missing = system.missing().unwrap().to_string();
    assert!(missing.contains("/shakedown/mykv/release\n"), "{missing}");
    assert!(missing.ends_with(&format!("make CODE=$PATH -C {}", here.display())), "{missing}");
}

#[test]
fn variables_in_urls_are_read_and_placeholders_without_a_value_are_accepted() {
    let url = "http://{ip}:8001/?token={env.PATH}&ignored={name}{env.NOT_SET}{value.none}";
    for key in ["ready = 'URL'", "status = { ask = 'URL', leader = 'yes' }"] {
        let (_dir, system) = read(&(key.replace("URL", url) + FILE));
        assert_eq!(system.secrets(), [std::env::var("PATH").unwrap()], "{key}");
    }
}

#[test]
fn variable_that_only_a_template_names_is_filled_in_and_secret() {
    let (dir, _) = read(FILE);
    fs::write(dir.path().join("node.template"), "{env.PATH} {env.NOT_SET}").unwrap();
    let system = System::read(&dir.path().join("mykv.toml"), None).unwrap();
    let (value, files) = (std::env::var("PATH").unwrap(), system.command(&launch()).files);
    assert_eq!(files[Path::new("conf/node.yaml")], format!("{value} {{env.NOT_SET}}"));
    assert_eq!(system.secrets(), [value]);
}

#[test]
fn state_in_a_template_stays_text_unless_a_command_has_it() {
    let written = |description: &str| {
        let (dir, _) = read(description);
        fs::write(dir.path().join("node.template"), "echo ${state}").unwrap();
        let system = System::read(&dir.path().join("mykv.toml"), None).unwrap();
        system.command(&launch()).files[Path::new("conf/node.yaml")].clone()
    };

    assert_eq!(written(FILE), "echo ${state}");
    let with_state = FILE.replace("--id={index}", "--keys={state}");
    assert_eq!(written(&with_state), format!("echo ${}", launch().state.display()));
}

/// The messages about a description after each of some replacements.
pub(super) fn mistakes(text: &str, replacements: &[(&str, &str)]) -> String {
    let message = |(right, wrong): &(&str, &str)| {
        assert!(text.contains(right), "{right}");
        let error = try_read(&text.replacen(right, wrong, 1)).1.map(drop).unwrap_err();
        format!("{right:?} -> {wrong:?}\n    {error}\n")
    };
    replacements.iter().map(message).collect()
}

#[test]
fn mistakes_are_reported_with_line_key_and_remedy() {
    let replaced = [
        ("port    = 8001", "prot    = 8001"),
        ("port    = 8001", "port    = \"x\""),
        ("port    = 8001", "port 8001"),
        ("port    = 8001\n", ""),
        ("{index}", "{indx}"),
        ("{others...}", "{value.a}"),
        ("{others...}", "{server}"),
        ("{peers}\"", "{peer.ip}\""),
        ("{peers}\"", "{env.NOT_SET}\""),
        ("node.template", "missing"),
        ("conf/node", "../node"),
        ("\"mykv\"", "\"etcd\""),
        ("\"mykv\"", "\"my kv\""),
        ("[client.http]", "[client.htp]"),
        ("{value}\"", "{valu}\""),
        ("GET /{key}", "GET /{key}?{value.level}"),
    ];
    let added = [
        "ready = \"soon\"",
        "ready = \"http://{ip}:{prot}\"",
        "claim = \"strong\"",
        "start_timeout = \"soon\"",
        "logs = [\"/var/log/*.log\"]",
        "logs = [\"{dir}/../*.log\"]",
        "logs = [\"{dir}/***\"]",
        "promise_source = \"javascript:1\"",
    ];
    let port = "port    = 8001\n";
    let added = added.map(|line| mistakes(FILE, &[(port, &format!("{port}{line}\n"))]));
    expect_file!["snapshots/mistakes.txt"].assert_eq(&(mistakes(FILE, &replaced) + &added.concat()));
}

#[test]
fn setting_changes_requests_of_clients_and_the_promise() {
    let client = FILE.replace("GET /{key}", "GET /{key}?level={value.level}");
    let keys = "values = { level = \"all\" }\npromise = \"Reads are current.\"\npromise_source = \"https://kv.test\"\n";
    let setting = "[settings.fast]\nabout = \"one replica\"\nvalues = { level = \"one & only\" }\npromise = \"Reads may be stale.\"";
    let (_dir, system) = read(&format!("{keys}{client}{setting}"));
    let fast = system.with_choice(Choice { setting: Some("fast".to_owned()), ..Choice::default() }).unwrap();
    for (system, sent, promise) in [
        (&system, "GET /k1?level=all", "Reads are current."),
        (&fast, "GET /k1?level=one%20%26%20only", "Reads may be stale."),
    ] {
        let home = NodeId::numbered(1);
        let options = ClientOptions {
            names: Default::default(),
            timeouts: 1,
            connections: Default::default(),
            endpoints: [(home.clone(), "127.0.0.1:8001".parse().unwrap())].into(),
            home,
            reads: workloads::Reads::Linearizable,
            isolation: None,
            follow_hints: false,
        };
        let read = workloads::Request::Read { key: "k1".to_owned() };
        assert_eq!(system.clients(&Routes::default()).client(&options).transcript(&read).sent, sent);
        let documented = Promise::documented(promise, "https://kv.test/");
        assert_eq!(system.promise(None), Some(documented));
    }
}

#[test]
fn own_logs_are_found_in_directories_with_any_name() {
    let logs = "logs = [\"{dir}/**/*.log\", \"{data}/{name}-?.txt\"]\n";
    let (dir, system) = read(&(logs.to_owned() + FILE));
    let node = dir.path().join("a [b]* {c}");
    let data = node.join("data");
    for file in ["out.log", "log/old/server.log", "data/n2-1.txt", "data/n1-1.txt", "data/n2-10.txt"] {
        let file = node.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
    let found = system.own_logs(&NodeId::numbered(2), &node, &data);
    let mut found: Vec<_> = found.into_iter().map(|(_, file)| file).collect();
    found.sort();
    assert_eq!(found, ["data/n2-1.txt", "log/old/server.log", "out.log"].map(|file| node.join(file)));
}

/// A system whose nodes are asked for their state by this command, and the probe of one node.
fn probe(ask: &str, more: &str) -> (TempDir, Box<dyn StatusProbe>, SocketAddr) {
    let status = format!("[status]\nask = {ask}\nleader = \"leader 10.0.0.9\"\n{more}");
    let (dir, system) = read(&(FILE.to_owned() + &status));
    let node = SocketAddr::from(([127, 0, 0, 9], 8001));
    let probe = system.probe(
        crate::access::Connector::default(),
        [(node, (NodeId::numbered(1), [10, 0, 0, 9].into()))].into(),
        [].into(),
    );
    (dir, probe, node)
}

#[tokio::test]
async fn status_command_gets_the_advertised_address() {
    let (_dir, probe, node) = probe(r#"["echo", "{ip}: leader {advertised}"]"#, "");
    assert!(probe.leadership(node).await.unwrap().leads);
    let (_dir, probe, node) = self::probe(r#"["echo", "no leader"]"#, "");
    assert!(!probe.leadership(node).await.unwrap().leads);
    let why = probe.why_no_leader(node).unwrap();
    assert_eq!(why, "`leader 10.0.0.9` is not in the response: no leader");
}

#[tokio::test]
async fn status_command_that_takes_too_long_is_named_with_its_limit() {
    let (_dir, probe, node) = probe(r#"["sleep", "1000"]"#, "timeout = \"100ms\"");
    assert_eq!(probe.leadership(node).await, None);
    assert_eq!(probe.why_no_leader(node).unwrap(), "sleep took longer than 0.1 s (`timeout`)");
}

#[tokio::test]
async fn last_answer_counts_while_a_slow_status_command_runs() {
    let ask = r#"["sh", "-c", "while [ ! -e answer ]; do sleep 0.01; done; cat answer"]"#;
    let (dir, probe, node) = probe(ask, "timeout = \"1h\"");
    assert_eq!(probe.leadership(node).await, None);
    let answer = dir.path().join("answer");
    fs::write(&answer, "leader 10.0.0.9").unwrap();
    while !probe.leadership(node).await.is_some_and(|node| node.leads) {}
    fs::remove_file(&answer).unwrap();
    // The first of these answers are recent, the others come while the command waits.
    let begin = std::time::Instant::now();
    while begin.elapsed() < 3 * status::COMMAND_PERIOD {
        assert!(probe.leadership(node).await.is_some_and(|node| node.leads));
    }
}

/// The same system with a workload of the user.
fn with_workload() -> String {
    let client = r#"reserve = { send = "POST /{key}/{value}", mismatch = 409 }
owner = { send = "GET /{key}" }
"#;
    let workload = r#"
[workload.seats]
about = "a seat is sold once"
model = ["{python}", "mykv.py", "--kind={value.kind}"]
keys = 5
operations = [{ f = "reserve", value = "{unique}" }, { f = "release" }, { f = "owner", final = true }]

[workload.all]
about = "no seat is lost"
check = ["./check.sh"]
keys = 5
operations = [{ f = "read" }]
"#;
    format!("values = {{ kind = \"seat\" }}\n{FILE}{client}{workload}")
}

#[test]
fn workloads_of_the_user_are_read_with_their_programs() {
    let (_dir, system) = read(&with_workload());
    let workloads = system.own_workloads();
    let names: Vec<&str> = workloads.iter().map(|workload| workload.name.as_str()).collect();
    assert_eq!(names, ["seats", "all"]);
    let words = ["python3", "mykv.py", "--kind=seat"].map(str::to_owned).to_vec();
    assert_eq!(workloads[0].judged_by, workloads::own::JudgedBy::Model(words));
    let own = ["owner", "read", "reserve"].map(Feature::Function);
    assert_eq!(system.offers(), [&[Feature::Registers][..], &own].concat());
}

#[test]
fn mistakes_in_workloads_are_reported_with_their_place() {
    let replaced = [
        ("{python}", "{env.PATH}"),
        ("{unique}", "{unqiue}"),
        ("keys = 5", "keys = 5\ncheck = [\"x\"]"),
        ("check = [\"./check.sh\"]\n", ""),
        ("workload.seats", "workload.Seats"),
        ("reserve = ", "resrve = "),
        ("POST /{key}/{value}", "POST /{key}"),
        ("keys = 5\n", ""),
        ("POST /{key}/{value}", "POST /{key}/{arg.order}"),
        ("owner = { ", "owner = { ok = 'is {value}', "),
        ("owner = { ", "add = { send = 'PUT /{arg.id}' }\nowner = { "),
    ];
    expect_file!["snapshots/workloads.txt"].assert_eq(&mistakes(&with_workload(), &replaced));
}

#[test]
fn own_compare_and_set_needs_a_pair() {
    let text = with_workload().replace("reserve", "cas").replace("/{value}", "/{expected}/{new}");
    let error = |value| try_read(&text.replace("\"{unique}\"", value)).1.err();
    assert_eq!(
        ["[1, '{unique}']", "'{[1,2]|[2,1]}'", "'{last.owner.result}'"].map(error),
        [None, None, None]
    );
    let expected =
        "mykv.toml:13: cas: the value of the operation in the workload `seats` must be `[expected, new]`";
    for value in ["'{unique}'", "[1, 2, 3]", "{ expected = 1, new = 2 }"] {
        assert_eq!(error(value).as_deref(), Some(expected), "{value}");
    }
}

/// A cluster that runs already, with a set.
const RUNNING: &str = r#"
name  = "staging"
nodes = ["localhost:8001", "127.0.0.1:8002"]

[client.redis]
read     = "GET {key}"
write    = "SET {key} {value}"
add      = "SADD {run}-set {value}"
elements = "SMEMBERS {run}-set"

[fault.restart]
start   = ["./mykv.py", "{node}", "{ip}:{port}", "{name}"]
timeout = "5s"
"#;

#[test]
fn nodes_that_run_already_have_addresses_and_faults_of_the_user() {
    let (dir, system) = read(RUNNING);
    assert_eq!(
        (system.properties().default_nodes, system.executable()),
        (2, Executable::Running(system.path.clone()))
    );
    assert_eq!(system.faults().survived, Some(vec!["custom:restart".to_owned()]));
    let address = "127.0.0.1:8001".parse().unwrap();
    let commands = system.fault_commands("restart", &NodeId::numbered(1), address, None).unwrap();
    let script = dir.path().canonicalize().unwrap().join("mykv.py").display().to_string();
    assert_eq!(commands.start, [&*script, "localhost:8001", "127.0.0.1:8001", "n1"]);
    assert!(commands.heal.is_empty() && system.kept_files().len() == 2);
}

#[test]
fn function_without_a_key_is_offered_by_a_running_cluster_only_if_its_request_has_the_run() {
    let cluster = "name = 'staging'\nnodes = ['127.0.0.1:8001']\n";
    let program = r#"client = ["sh", "-c", 'echo "{\"shakedown\":1,\"functions\":[\"add\",\"read\"]}"; read x', "{run}"]"#;
    let own = |function: &str| {
        let client = format!("[client.redis]\n{function} = 'RPUSH {{run}}-log {{value}}'");
        let workload = "[workload.log]\nabout = 'nothing is lost'\ncheck = ['true']";
        format!("{cluster}{client}\n{workload}\noperations = [{{ f = '{function}', value = '{{unique}}' }}]")
    };
    for (text, with_run, without_run, feature) in [
        (RUNNING.to_owned(), "SMEMBERS {run}-set", "SMEMBERS set", Feature::Set),
        (format!("{cluster}{program}"), "{run}", "{ip}", Feature::Set),
        (own("push"), "{run}-log", "log", Feature::Function("push")),
        (own("add"), "{run}-log", "log", Feature::Function("add")),
    ] {
        let offers = |text: &str| read(text).1.offers().contains(&feature);
        assert!(offers(&text) && !offers(&text.replace(with_run, without_run)), "{text}");
    }
}

#[test]
fn keys_about_processes_are_mistakes_for_nodes_that_run_already() {
    let replaced = [
        ("", "command = ['kv']\n"),
        ("", "forbidden_log = ['panic']\n"),
        ("", "ready = 'log: started'\n"),
        ("localhost:8001", "localhost"),
        ("localhost:8001", "127.0.0.1:8002"),
        ("fault.restart", "fault.all"),
        ("fault.restart", "fault.'stop,start'"),
        (r#"["./mykv.py", "{node}", "{ip}:{port}", "{name}"]"#, "[]"),
    ];
    let started = mistakes(FILE, &[("[client.http]", "[fault.restart]\nstart = []\n[client.http]")]);
    expect_file!["snapshots/running.txt"].assert_eq(&(mistakes(RUNNING, &replaced) + &started));
}
