//! Tables that write with the version of an earlier read.

use std::collections::VecDeque;
use std::sync::Mutex;

use serde_json::json;
use targets::declared::{Protocol, Table};
use workloads::{Completion, Request};

use crate::servers::{answer, serve};
use crate::{LONG, cas, documented, table, write};

/// The completion of a request that gets these responses, and the first line of each request that was sent.
async fn exchange(table: &Table, request: &Request, responses: &[String]) -> (Completion, Vec<String>) {
    let responses = Mutex::new(VecDeque::from(responses.to_vec()));
    let (address, received) = serve(move |_| responses.lock().unwrap().pop_front().unwrap_or_default());

    let completion = table.client(address, LONG).invoke(request).await;
    let shown = |request: String| {
        let condition = request.lines().find(|line| line.starts_with("if-"));
        let line = request.split(" HTTP").next().unwrap();
        format!("{line} {}", condition.unwrap_or_default()).trim_end().to_owned()
    };
    (completion, received.try_iter().map(shown).collect())
}

fn found(value: i64, version: i64) -> String {
    answer(200, json!({"val": value, "ver": version}))
}

#[tokio::test]
async fn refused_version_is_never_the_result_of_a_cas() {
    let table = &documented("{version.next}")[0];
    let request = cas("k1", 5, 6);
    let refused = || answer(409, "");

    let (completion, sent) =
        exchange(table, &request, &[found(5, 1), refused(), found(5, 2), answer(200, "")]).await;
    assert_eq!(completion, Completion::Ok(json!(true)));
    assert_eq!(sent, ["GET /kv/k1", "PUT /kv/k1?ver=2", "GET /kv/k1", "PUT /kv/k1?ver=3"]);

    let (completion, sent) = exchange(table, &request, &[found(5, 1), refused(), found(7, 2)]).await;
    assert_eq!((completion, sent.len()), (Completion::Ok(json!(false)), 3));

    let contended = Vec::from_iter((0..9).flat_map(|version| [found(5, version), refused()]));
    let (completion, sent) = exchange(table, &request, &contended).await;
    assert_eq!(completion, Completion::Fail("declined: concurrent writes changed the version".into()));
    assert_eq!(sent.len(), 16);

    let stuck = Vec::from_iter((0..9).flat_map(|_| [found(5, 1), refused()]));
    let why = "the version 1 was refused, although a read returned it again";
    assert_eq!(exchange(table, &request, &stuck).await.0, Completion::Fail(why.into()));
}

#[tokio::test]
async fn outcome_is_unknown_only_after_the_change_was_sent() {
    let table = &documented("{version.next}")[0];
    for (responses, outcome, requests) in [
        (vec![answer(503, "")], "fail", 1),
        (vec![answer(200, r#"{"val": 1}"#)], "fail", 1),
        (vec![answer(200, r#"{"val": 1, "ver": "a"}"#)], "fail", 1),
        (vec![found(1, 1), answer(409, ""), answer(503, "")], "fail", 3),
        (vec![found(1, 1), answer(503, ""), found(1, 1)], "info", 2),
        (vec![answer(404, ""), answer(200, "")], "ok", 2),
    ] {
        let (completion, sent) = exchange(table, &write("k1", 2), &responses).await;
        assert_eq!((&*completion.kind().to_string(), sent.len()), (outcome, requests), "{responses:?}");
    }
}

#[tokio::test]
async fn absent_key_is_created_and_an_existing_one_is_written_with_its_etag() {
    let table = &documented("If-None-Match")[0];
    let tagged = answer(200, 5).replacen("\r\n", "\r\nETag: \"a1\"\r\n", 1);

    let responses = [answer(404, ""), answer(412, ""), tagged, answer(200, "")];
    let (completion, sent) = exchange(table, &write("k1", 2), &responses).await;
    assert_eq!(completion, Completion::Ok(json!(null)));
    assert_eq!([&sent[1], &sent[3]], ["PUT /kv/k1 if-none-match: *", "PUT /kv/k1 if-match: \"a1\""]);
}

#[test]
fn table_must_say_what_its_versions_depend_on() {
    let cas = "cas = { send = 'PUT /{key}/{new}/{version}', mismatch = 409 }\n";
    let read = "read = { send = 'GET /{key}', version = '/v' }\n";
    let delete = "delete = { send = 'DELETE /{key}' }\n";
    let error = |keys: &[&str]| table(Protocol::Http, &keys.concat()).err().map(|error| error.to_string());

    assert!(error(&[cas]).unwrap().contains("`read` needs `version`"));
    assert!(error(&[cas, read, delete]).unwrap().contains("unique_versions"));
    assert_eq!(error(&[cas, read]), None);
    assert_eq!(error(&[cas, read, delete, "unique_versions = true"]), None);
}
