//! Clients: those that a table describes, as the documentation shows them, and those of etcd and PostgreSQL. They talk to servers that
//! misbehave, and to real ones.

mod etcd;
mod http;
mod postgres;
mod raft;
mod redis;
mod servers;
mod tables;
mod versions;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use history::NodeId;
use serde::de::DeserializeSeed;
use serde_json::{Value, json};
use targets::declared::{Protocol, Table};
use targets::{ClientOptions, Clients};
use workloads::{Client, Completion, Reads, Request};

/// How long a client waits for an answer that never comes.
const SHORT: Duration = Duration::from_millis(300);
/// Timeout for answers on a busy machine.
const LONG: Duration = Duration::from_secs(60);

fn table(protocol: Protocol, text: &str) -> Result<Table, toml::de::Error> {
    protocol.deserialize(toml::Deserializer::parse(text)?)
}

/// The examples of the documentation that have this text.
fn documented(text: &str) -> Vec<Table> {
    let page = include_str!("../../../docs/clients.md");
    let blocks = page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let read = |block: &str| {
        let (name, keys) =
            block.split_once("[client.").and_then(|(_, rest)| rest.split_once(']')).expect(block);
        let protocol = if name == "redis" { Protocol::Redis } else { Protocol::Http };
        let keys = keys.split_once("[settings.").map_or(keys, |(keys, _)| keys);
        table(protocol, &keys.replace("[client.http.", "["))
    };
    blocks.filter(|block| block.contains(text)).map(|block| read(block).expect(block)).collect()
}

/// A client of a target with one node.
fn client_of(target: &dyn Clients, address: SocketAddr) -> Box<dyn Client> {
    target.client(&options(&[address], false))
}

/// Those of a client of the first of these nodes.
fn options(nodes: &[SocketAddr], follow_hints: bool) -> ClientOptions {
    let (home, reads) = (NodeId::numbered(1), Reads::Linearizable);
    let endpoints = (1..).map(NodeId::numbered).zip(nodes.iter().copied()).collect();
    ClientOptions {
        home,
        endpoints,
        names: Default::default(),
        reads,
        isolation: None,
        follow_hints,
        timeouts: 1,
        connections: Default::default(),
    }
}

/// Repeats an attempt until it succeeds; `None` if that takes too long.
async fn eventually<T>(attempt: impl AsyncFn() -> Option<T>) -> Option<T> {
    let begin = Instant::now();
    loop {
        match attempt().await {
            None if begin.elapsed() < LONG => tokio::time::sleep(Duration::from_millis(20)).await,
            result => return result,
        }
    }
}

fn read(key: &str) -> Request {
    Request::Read { key: key.into() }
}

fn write(key: &str, value: i64) -> Request {
    Request::Write { key: key.into(), value }
}

fn cas(key: &str, expected: i64, new: i64) -> Request {
    Request::Cas { key: key.into(), expected, new }
}

/// Every operation on registers has the result that it must have on an empty store.
async fn assert_registers_work(client: &mut dyn Client) {
    let operations = [
        (read("k1"), Value::Null),
        (cas("k1", 1, 2), json!(false)),
        (write("k1", 1), Value::Null),
        (write("k2", -12), Value::Null),
        (read("k1"), json!(1)),
        (cas("k1", 2, 3), json!(false)),
        (cas("k1", 1, 3), json!(true)),
        (read("k1"), json!(3)),
        (read("k2"), json!(-12)),
    ];
    for (request, expected) in operations {
        assert_eq!(client.invoke(&request).await, Completion::Ok(expected), "{request:?}");
    }
}

/// So has every other operation of a table.
async fn assert_all_functions_work(client: &mut dyn Client) {
    assert_registers_work(client).await;
    let create = |value| Request::Create { key: "k9".into(), value };
    let delete = || Request::Delete { key: "k9".into() };
    let enqueue = |value| Request::Enqueue { key: "q1".into(), value };
    let dequeue = || Request::Dequeue { key: "q1".into() };
    let operations = [
        // A key can be created if it is absent, and deleted whether it is or not.
        (delete(), Value::Null),
        (create(16), json!(true)),
        (create(5), json!(false)),
        (read("k9"), json!(16)),
        (delete(), Value::Null),
        (read("k9"), Value::Null),
        // Elements can be added to an empty set, and are read.
        (Request::ReadAll, json!([])),
        (Request::Add { element: 3 }, Value::Null),
        (Request::Add { element: 14 }, Value::Null),
        (Request::ReadAll, json!([3, 14])),
        // A queue returns its elements once, in order.
        (enqueue(5), Value::Null),
        (enqueue(4), Value::Null),
        (dequeue(), json!(5)),
        (dequeue(), json!(4)),
        (dequeue(), Value::Null),
    ];
    for (request, expected) in operations {
        assert_eq!(client.invoke(&request).await, Completion::Ok(expected), "{request:?}");
    }
}
