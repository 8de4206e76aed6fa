//! The table `[client.redis]`, against a real server, and against one that does not reply.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};

use serde_json::{Value, json};
use targets::declared::{Protocol, Table};
use workloads::{Client, Completion};

use crate::{LONG, SHORT, assert_all_functions_work, cas, documented, read, servers, table, write};

fn calls(text: &str) -> Table {
    table(Protocol::Redis, text).expect(text)
}

fn client(table: &str, address: SocketAddr) -> Box<dyn Client> {
    calls(table).client(address, LONG)
}

#[tokio::test]
async fn documented_functions_work_with_a_real_server() {
    let Some(server) = servers::redis(&[]) else { return };
    let calls = documented("[client.redis]").remove(0);
    let mut client = calls.client(server.address, LONG);
    assert_all_functions_work(&mut *client).await;
}

#[tokio::test]
async fn registers_can_hold_texts() {
    let Some(server) = servers::redis(&[]) else { return };
    let table = "texts = true\nread = 'GET {key}'\nwrite = 'SET {key} {value}'";
    let mut texts = client(table, server.address);
    assert_eq!(texts.invoke(&write("k", 16)).await, Completion::Ok(Value::Null));
    assert_eq!(texts.invoke(&read("k")).await, Completion::Ok(json!(16)));
    let stored = client("read = 'STRLEN {key}'", server.address).invoke(&read("k")).await;
    assert_eq!(stored, Completion::Ok(json!(4096)));
}

#[tokio::test]
async fn placeholder_stays_one_word_and_setup_comes_first() {
    let Some(server) = servers::redis(&["--requirepass", "open sesame"]) else { return };
    let commands = "read = 'HGET h {key}'\nwrite = 'HSET h {key} {value}'";
    let refused = client(commands, server.address).invoke(&write("k", 1)).await;
    assert!(matches!(&refused, Completion::Fail(why) if why.starts_with("NOAUTH")), "{refused:?}");
    let mut calls =
        calls(&format!("setup = ['AUTH {{env.PASSWORD}}', 'SELECT {{value.database}}']\n{commands}"));
    let mut with_password = |password: &str| {
        let environment = |name: &str| Some(if name == "value.database" { "2" } else { password }.to_owned());
        calls.set_variables(&environment).expect("they are set");
        calls.client(server.address, LONG)
    };
    let refused = with_password("wrong").invoke(&write("a b", 1)).await;
    assert!(matches!(&refused, Completion::Fail(why) if why.contains("WRONGPASS")), "{refused:?}");
    let mut client = with_password("open sesame");
    assert_eq!(client.invoke(&write("a b", 1)).await, Completion::Ok(Value::Null));
    assert_eq!(client.invoke(&read("a b")).await, Completion::Ok(json!(1)));
    calls.set_variables(&|_| None).expect_err("it is not set");
}

#[tokio::test]
async fn script_that_fails_has_an_unknown_outcome() {
    let Some(server) = servers::redis(&[]) else { return };
    let script = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('SADD', KEYS[1], 1)";
    let table = format!("read = 'GET {{key}}'\nwrite = '''EVAL \"{script}\" 1 {{key}} {{value}}'''");
    let mut client = client(&table, server.address);
    let completion = client.invoke(&write("k", 7)).await;
    assert!(matches!(&completion, Completion::Info(why) if why.starts_with("WRONGTYPE")), "{completion:?}");
    assert_eq!(client.invoke(&read("k")).await, Completion::Ok(json!(7)), "the first write was applied");
}

#[tokio::test]
async fn refusal_of_a_replica_means_no_effect() {
    let Some(primary) = servers::redis(&[]) else { return };
    let (ip, port) = (primary.address.ip().to_string(), primary.address.port().to_string());
    let Some(replica) = servers::redis(&["--replicaof", &ip, &port]) else { return };
    let calls = documented("[client.redis]").remove(0);
    let mut client = calls.client(replica.address, LONG);
    for request in [write("k", 1), cas("k", 1, 2)] {
        let completion = client.invoke(&request).await;
        // A script is only refused when it writes.
        let is_refused = matches!(&completion, Completion::Fail(why) if why.starts_with("READONLY"));
        assert!(is_refused || completion == Completion::Ok(json!(false)), "{completion:?}");
    }
}

#[tokio::test]
async fn late_reply_is_not_taken_for_the_next_one() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        let mut connections = Vec::new();
        for mut stream in listener.incoming().flatten() {
            // The first connection gets its reply with the second command.
            assert!(stream.read(&mut [0; 64]).expect("a command") > 0);
            connections.push(stream);
            if let [first, second] = &mut connections[..] {
                // Its client may have closed it already.
                _ = first.write_all(b":1\r\n");
                second.write_all(b":2\r\n").expect("a reply");
            }
        }
    });
    let mut client = calls("read = 'GET {key}'").client(address, SHORT);
    assert!(matches!(client.invoke(&read("k")).await, Completion::Fail(why) if why.contains("timeout")));
    assert_eq!(client.invoke(&read("k")).await, Completion::Ok(json!(2)));
}

#[test]
fn placeholders_stand_for_constants_and_arguments() {
    let mut calls =
        calls("write = '{key}={value.base64} {env.TOKEN} {env.TOKEN.base64} {value.level.base64}'");
    assert_eq!(calls.set_variables(&|_| None).unwrap_err(), "the environment variable TOKEN is not set");
    let error = calls.set_variables(&|name| (name == "env.TOKEN").then(String::new)).unwrap_err();
    assert_eq!(error, "`{value.level}` needs the key `level` in [values]");
    calls.set_variables(&|_| Some("{key}".to_owned())).expect("they are set");
    let client = calls.client(servers::free(), LONG);
    assert_eq!(client.transcript(&write("k1", -5)).sent, "k1=LTU= {key} e2tleX0= e2tleX0=");
}
