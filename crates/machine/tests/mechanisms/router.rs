//! The router: programs exchange lines over their standard input and output, and it applies the rules of their links.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use history::RunEvent;
use machine::guardian::SpawnCommand;
use machine::links::{Latency, Link, Links, Messaging, Odds, Rule, Service};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::common::cluster::TestHost;
use crate::common::{FAULT, LIMIT, eventually, forth, n, own_address, within};

/// How long to wait for probes that are lost.
const WAIT: Duration = Duration::from_millis(100);
const DELAY: Duration = Duration::from_millis(40);

/// A program that answers `init` and all requests of clients. A request also says what it sends, and to whom. It logs what it hears.
const PROGRAM: &str = r#"
answer() { printf '{"src":"%s","dest":"%s","body":{"type":"%s","in_reply_to":1}}\n' "$1" "$2" "$3"; }
while read -r line; do
    case $line in
        *'"init"'*) answer "$1" c0 init_ok ;;
        *'"say"'*) echo "$line" | sed 's/.*"say":"\([^"]*\)".*/\1/; s/|/"/g'; answer "$1" c7 say_ok ;;
        *) echo "heard $line" >&2 ;;
    esac
done
"#;

/// Two nodes that have started.
struct Scene {
    host: TestHost,
    links: Links,
    ports: [SocketAddr; 2],
}

impl Scene {
    async fn new() -> Self {
        Self::of(PROGRAM).await
    }

    async fn of(program: &str) -> Self {
        let host = TestHost::new();
        let nodes = [n(1), n(2)];
        let double: Service = Box::new(|_, body| {
            let number = body.get("number")?.as_i64()?;
            json!({ "type": "doubled", "number": 2 * number }).as_object().cloned()
        });
        let services = BTreeMap::from([("double".to_owned(), double)]);
        let messaging = Messaging {
            seed: 7,
            latency: Latency::default(),
            services,
            greeting: None,
            journal: host.path("messages.jsonl"),
        };
        let links = Links::routed(&host.processes, &nodes, messaging, host.sink.clone()).unwrap();
        let mut ports = Vec::new();
        for node in &nodes {
            let command = host.command(node, "/bin/sh", &["sh", "-c", program, "program", &node.0]).await;
            host.processes.add(node.clone(), SpawnCommand { is_piped: true, ..command.unwrap() });
            let port = own_address();
            links.listen_messages(port, node).await.unwrap();
            ports.push(port);
            host.processes.launch(node).await.unwrap();
        }
        let scene = Self { host, links, ports: [ports[0], ports[1]] };
        for node in [1, 2] {
            scene.has_started(node).await;
        }
        scene
    }

    async fn has_started(&self, node: usize) {
        eventually("init is answered", || self.links.has_started(&n(node)) == Some(true)).await;
    }

    /// Lets a node print a line, and returns its answer to the client.
    async fn say(&self, node: usize, line: &str) -> Value {
        let mut stream = BufReader::new(TcpStream::connect(self.ports[node - 1]).await.unwrap());
        let say = line.replace('"', "|");
        let request = json!({ "src": "c7", "dest": n(node), "body": { "say": say, "msg_id": 1 } });
        stream.write_all(format!("{request}\n").as_bytes()).await.unwrap();
        let mut answer = String::new();
        within(stream.read_line(&mut answer)).await.unwrap();
        serde_json::from_str(&answer).unwrap()
    }

    /// Lets the first node send a word to another host.
    async fn send(&self, to: &str, word: &str) {
        let message = format!(r#"{{"src":"n1","dest":"{to}","body":{{"word":"{word}"}}}}"#);
        assert_eq!(self.say(1, &message).await["body"]["type"], "say_ok");
    }

    fn has_heard(&self, node: usize, word: &str) -> bool {
        self.host.output(&n(node)).contains(word)
    }

    async fn hears(&self, node: usize, word: &str) {
        eventually(word, || self.has_heard(node, word)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn message_over_a_held_link_is_lost() {
    let scene = Scene::new().await;
    scene.send("n2", "first").await;
    scene.hears(2, "first").await;
    scene.links.impose(FAULT, &forth(), Rule::HOLD);
    assert_eq!(scene.links.probe(&forth(), WAIT).await.unwrap(), None);
    assert!(scene.links.probe(&forth().reversed(), LIMIT).await.unwrap().is_some());
    scene.send("n2", "second").await;
    scene.links.lift(FAULT);
    scene.send("n2", "third").await;
    scene.hears(2, "third").await;
    assert!(!scene.has_heard(2, "second"));
    assert!(scene.links.stats()[&forth()].bytes_held > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_show_the_rules_of_a_link() {
    let scene = Scene::new().await;
    scene.links.impose(FAULT, &forth(), Rule::late(DELAY, Duration::ZERO));
    assert!(scene.links.probe(&forth(), LIMIT).await.unwrap().unwrap() >= DELAY);
    scene.links.impose(FAULT, &forth(), Rule { messages: Odds { lost: 5, ..Odds::NONE }, ..Rule::OPEN });
    assert!(scene.links.probe_series(&forth(), 200, WAIT).await.unwrap().unwrap().lost > 0);

    let odds = Odds { repeated: 5, late: 5, late_by: DELAY, ..Odds::NONE };
    scene.links.impose(FAULT, &forth(), Rule { messages: odds, ..Rule::OPEN });
    let shown = scene.links.probe_series(&forth(), 200, LIMIT).await.unwrap().unwrap();
    assert!(shown.lost == 0 && shown.repeated > 0 && shown.reordered > 0, "{shown}");
    scene.links.lift(FAULT);
    assert!(scene.links.probe_series(&forth(), 200, LIMIT).await.unwrap().unwrap().is_clean());
}

/// The evidence of a latency must not fail because another fault loses messages.
#[tokio::test(flavor = "multi_thread")]
async fn lost_probe_is_sent_again() {
    let scene = Scene::new().await;
    scene.links.impose(FAULT, &forth(), Rule { messages: Odds { lost: 3, ..Odds::NONE }, ..Rule::OPEN });
    for _ in 0..20 {
        assert!(scene.links.probe(&forth(), LIMIT).await.unwrap().is_some());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_refuses_clients_and_is_greeted_again() {
    let scene = Scene::new().await;
    scene.host.kill(&n(2)).await;
    eventually("the end is noticed", || scene.links.has_started(&n(2)) == Some(false)).await;
    assert_eq!(scene.say(2, "{}").await["body"]["code"], 1);
    scene.send("n2", "early").await;
    scene.host.processes.launch(&n(2)).await.unwrap();
    scene.has_started(2).await;
    scene.send("n2", "late").await;
    scene.hears(2, "late").await;
    assert!(!scene.has_heard(2, "early"));
}

#[tokio::test(flavor = "multi_thread")]
async fn service_answers_although_the_nodes_are_separated() {
    let scene = Scene::new().await;
    Link::both(n(1), n(2)).iter().for_each(|link| scene.links.impose(FAULT, link, Rule::HOLD));
    assert!(!scene.links.has_used_services());
    scene.say(1, r#"{"src":"n1","dest":"double","body":{"number":21,"msg_id":5}}"#).await;
    scene.hears(1, r#""in_reply_to":5,"number":42"#).await;
    assert!(scene.links.has_used_services());
}

#[tokio::test(flavor = "multi_thread")]
async fn program_can_use_a_service_before_it_answers_init() {
    let question =
        r#"printf '{"src":"%s","dest":"double","body":{"number":1,"msg_id":9}}\n' "$1"; read -r line;"#;
    let program = PROGRAM.replacen("answer \"$1\" c0", &format!("{question} answer \"$1\" c0"), 1);
    assert!(Scene::of(&program).await.links.has_used_services());
}

#[tokio::test(flavor = "multi_thread")]
async fn each_mistake_of_a_program_is_reported_once() {
    let mut scene = Scene::new().await;
    for line in [
        "debugging",
        "more debugging",
        r#"{"src":"n1","dest":"n9","body":{"in_reply_to":1}}"#,
        r#"{"src":"n1","dest":"c7","body":{"type":"answer"}}"#,
    ] {
        scene.say(1, line).await;
    }
    let mut mistakes = String::new();
    while mistakes.lines().count() < 3 {
        if let RunEvent::Protocol { detail, .. } = scene.host.next_event(|_| true).await {
            mistakes += &(detail + "\n");
        }
    }
    expect_test::expect![[r#"
        n1 printed a line that is not a message (standard output is for messages, one JSON object a line; print anything else to standard error): `debugging`
        n1 sent a message to `n9`, which does not exist: `{"src":"n1","dest":"n9","body":{"in_reply_to":1}}`
        n1 answered without `in_reply_to`, which must be the `msg_id` of the request: `{"src":"n1","dest":"c7","body":{"type":"answer"}}`
    "#]].assert_eq(&mistakes);
}
