//! The table `[client.http]`, against servers that answer as the tests tell them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;

use history::EventKind::{Fail, Info};
use serde_json::{Value, json};
use targets::declared::Protocol;
use workloads::{Client, Completion, Request};

use crate::servers::{self, answer, serve};
use crate::{LONG, SHORT, assert_all_functions_work, assert_registers_work, documented, read, table, write};

fn client(text: &str, address: SocketAddr) -> Box<dyn Client> {
    table(Protocol::Http, text).expect(text).client(address, SHORT)
}

const WRITE: &str = "write = { send = 'PUT /{key}', body = '{value}' }";
const READ: &str = "read = { send = 'GET /{key}', absent = 404 }";

/// A key-value store with the API of the first example in the documentation.
fn store() -> SocketAddr {
    let state = Mutex::new((BTreeMap::new(), Vec::<(String, Value)>::new()));
    let respond = move |request: &str| {
        let (registers, elements) = &mut *state.lock().expect("a lock");
        let path = request.split(' ').nth(1).expect("a path").to_owned();
        let body = request.split("\r\n\r\n").nth(1).expect("a body");
        let value: Value = serde_json::from_str(body).unwrap_or_default();
        match (&request[..3], path.as_str()) {
            ("GET", "/elements") => {
                let values = elements.iter().map(|(_, value)| value.clone());
                answer(200, values.collect::<Value>())
            }
            ("GET", _) => registers.get(&path).map_or(answer(404, "no such key"), |value| answer(200, value)),
            ("PUT", _) => {
                registers.insert(path, value);
                answer(204, "")
            }
            ("DEL", _) if registers.remove(&path).is_some() => answer(204, ""),
            ("DEL", oldest) => {
                let found = elements.iter().position(|(name, _)| oldest == format!("{name}/oldest"));
                found.map_or(answer(404, "empty"), |found| answer(200, elements.remove(found).1))
            }
            (_, "/elements" | "/queues/q1") => {
                elements.push((path, value));
                answer(201, "")
            }
            _ if *registers.get(&path).unwrap_or(&Value::Null) == value["expect"] => {
                registers.insert(path, value["set"].clone());
                answer(200, "")
            }
            _ => answer(409, ""),
        }
    };
    serve(respond).0
}

#[tokio::test]
async fn documented_functions_work_with_a_store() {
    let calls = documented("GET /elements").remove(0);
    let mut client = calls.client(store(), LONG);
    assert_all_functions_work(&mut *client).await;
}

#[tokio::test]
async fn documented_functions_work_with_etcd() {
    let calls = documented("/v3/kv/txn").remove(0);
    let Some(server) = servers::etcd(&[]) else { return };
    let mut client = calls.client(server.address, LONG);
    assert_registers_work(&mut *client).await;
}

#[tokio::test]
async fn request_is_sent_as_the_table_describes_it() {
    let (address, requests) = serve(|_| answer(200, ""));
    let text = r#"
        headers = { Authorization = "Bearer {env.TOKEN}", X-Consistency = "{value.level}" }
        write = { send = "PUT /kv/{key}?value={value}&token={env.TOKEN}&level={value.level}", body = '{"set": {"{key}": {value}}, "safe": {value.safe}}' }
    "#;
    let mut calls = table(Protocol::Http, text).expect("a table");
    let constants = [("env.TOKEN", "a/b &c"), ("value.level", "strong & safe"), ("value.safe", "true")];
    let constants = BTreeMap::from(constants);
    calls.set_variables(&|name| constants.get(name).map(ToString::to_string)).expect("it is set");
    assert!(!format!("{calls:?}").contains("a/b"));
    let mut client = calls.client(address, LONG);
    assert_eq!(client.invoke(&write("k 1", -5)).await, Completion::Ok(Value::Null));
    let request = requests.recv_timeout(LONG).expect("a request");
    let request = request.replace(&address.to_string(), "ADDRESS").replace("\r\n", "\n");
    expect_test::expect_file!["snapshots/request.txt"].assert_eq(&request);
}

const PAY: &str = r#"
    headers = { idempotency-key = "none", Content-Type = "application/x-www-form-urlencoded" }
    pay = { send = "POST /{arg.to}", body = "to={arg.to}", headers = { Idempotency-Key = "{arg.order}" } }
"#;

fn pay(value: Value) -> Request {
    Request::Own { function: "pay", key: None, value, reads: false }
}

#[tokio::test]
async fn parts_of_an_argument_fill_the_path_the_headers_and_a_form() {
    let (address, requests) = serve(|_| answer(200, ""));
    let mut client = table(Protocol::Http, PAY).expect("a table").client(address, LONG);
    assert!(client.invoke(&pay(json!({"order": 7, "to": "a/b&c"}))).await.is_ok());

    let request = requests.recv_timeout(LONG).expect("a request");
    assert!(request.starts_with("POST /a%2Fb%26c ") && request.ends_with("\nto=a%2Fb%26c"), "{request}");
    assert!(request.contains("idempotency-key: 7\r") && !request.contains("none"), "{request}");
}

#[tokio::test]
async fn argument_that_would_change_the_request_is_not_sent() {
    let (address, requests) = serve(|_| answer(200, ""));
    for argument in
        [json!({"order": "7\r\nA: b", "to": 1}), json!({"order": 7, "to": ".."}), json!({"to": 1})]
    {
        let outcome = client(PAY, address).invoke(&pay(argument)).await;
        assert!(matches!(&outcome, Completion::Fail(why) if why.starts_with("not sent")), "{outcome:?}");
    }
    assert_eq!(requests.try_iter().count(), 0);
}

#[test]
fn variable_that_a_header_cannot_have_is_an_error() {
    let mut calls = table(Protocol::Http, "headers = { Authorization = '{env.TOKEN}' }").expect("a table");
    let error = calls.set_variables(&|_| Some("secret\n".to_owned())).expect_err("it has a line break");
    assert!(error.contains("`Authorization` has a line break") && !error.contains("secret"), "{error}");
}

#[tokio::test]
async fn request_is_sent_once_despite_a_broken_answer_or_a_redirect() {
    let redirect = "HTTP/1.1 307 Moved\r\nlocation: /elsewhere\r\ncontent-length: 0\r\n\r\n";
    for (bytes, writes, expected) in [
        ("", WRITE, Info),
        ("HTTP/1.1 200 OK\r\ncontent-le", WRITE, Info),
        ("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n5", WRITE, Info),
        (redirect, WRITE, Info),
        (redirect, &WRITE.replace(" }", ", fail = 307 }"), Fail),
    ] {
        let (address, requests) = serve(|_| bytes.to_owned());
        assert_eq!(client(writes, address).invoke(&write("k", 1)).await.kind(), expected, "{bytes}");
        assert_eq!(client(READ, address).invoke(&read("k")).await.kind(), Fail, "{bytes}");
        assert_eq!(requests.try_iter().count(), 2, "{bytes}");
    }
}

#[tokio::test]
async fn refused_connection_means_no_effect() {
    let refused = client(WRITE, servers::free()).invoke(&write("k", 1)).await;
    assert!(matches!(&refused, Completion::Fail(why) if why.starts_with("not-connected")), "{refused:?}");
}

#[tokio::test]
async fn server_that_ends_before_its_value_has_not_lost_the_key() {
    let answered = async |bytes: &'static str| {
        let (address, _) = serve(move |_| format!("HTTP/1.0 200 OK\r\n\r\n{bytes}"));
        client(READ, address).invoke(&read("k")).await
    };
    assert!(matches!(answered("").await, Completion::Fail(why) if why.contains("Content-Length")));
    assert_eq!(answered("5").await, Completion::Ok(5.into()));
}
