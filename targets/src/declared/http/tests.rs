//! What tables make of responses.

use reqwest::header::CONTENT_LENGTH;
use serde_json::{Value, json};
use workloads::Completion;

use super::*;
use crate::declared::Values;

fn answer(status: u16, body: &str) -> Answer {
    let headers = [(CONTENT_LENGTH, body.len().into())].into_iter().collect();
    Answer { status, headers, body: body.as_bytes().to_vec() }
}

/// What a table makes of an answer: `ok` with the result, `fail` or `info`.
fn outcome(table: &str, function: &str, answer: &Answer) -> String {
    outcome_with(Vec::new(), table, function, answer)
}

fn outcome_with(
    arguments: Vec<(&'static str, Value)>,
    table: &str,
    function: &str,
    answer: &Answer,
) -> String {
    let call: HttpCall = toml::from_str(&format!("send = 'POST /'\n{table}")).expect(table);
    let table = Table { leader_hint: toml::from_str("after = 'leader is'").ok(), ..Table::default() };
    let values = Values { constants: &table.constants, arguments };

    let function = Function::built_in(function).unwrap_or_else(|| Function::named(function));
    let response = Response { table: &table, call: &call, function, values, answer };
    match response.completion() {
        Completion::Ok(value) => format!("ok {value}"),
        other => other.kind().to_string(),
    }
}

#[test]
fn text_is_returned_as_it_has_arrived() {
    let read = |table: &str, answer: &Answer| {
        let call: HttpCall = toml::from_str(&format!("send = 'GET /'\n{table}")).expect(table);
        let table = Table::default();
        let values = Values { constants: &table.constants, arguments: Vec::new() };
        let function = Function { is_text: true, ..Function::named("read") };
        Response { table: &table, call: &call, function, values, answer }.completion()
    };

    let field = "value = '/v'";
    for (table, answer, expected) in [
        ("", answer(200, "7_é\n1\n"), json!("7_é\n1")),
        ("", answer(200, ""), json!("")),
        ("", Answer::new(200, "7_1"), json!({"unterminated": "7_1"})),
        (field, answer(200, r#"{"v": ""}"#), json!("")),
        (field, answer(200, r#"{"v": null}"#), Value::Null),
        (field, answer(200, r#"{"v": "N18x"}"#), json!("7_1")),
        (field, Answer::new(200, r#"{"v": "7_1"}"#), json!("7_1")),
    ] {
        assert_eq!(read(table, &answer), Completion::Ok(expected), "{answer:?}");
    }

    let cut_off = Completion::Fail(workloads::outcome::Exchange::CutOff.to_string());
    assert_eq!(read(field, &Answer::new(200, r#"{"v": "7_"#)), cut_off);
}

#[test]
fn statuses_and_texts_decide_the_outcome() {
    let cas = "mismatch = [409, '\"swapped\": false']";
    let table = [
        // table, function, status, body, outcome
        ("", "write", 200, "", "ok null"),
        ("", "write", 204, "", "ok null"),
        ("", "write", 202, "", "info"),
        ("", "write", 307, "", "info"),
        ("", "write", 400, "", "fail"),
        ("", "write", 408, "", "info"),
        ("", "write", 503, "", "info"),
        ("ok = 202", "write", 202, "", "ok null"),
        ("ok = 202", "write", 200, "", "info"),
        ("ok = 'stored'", "write", 200, "failed", "info"),
        ("fail = [307, 503]", "write", 503, "", "fail"),
        ("info = 429", "write", 429, "", "info"),
        ("info = 429", "read", 429, "", "fail"),
        ("fail = 503\ninfo = 'timeout'", "write", 503, "timeout", "info"),
        ("info = 'error'", "write", 200, r#"{"error": "timeout"}"#, "info"),
        ("info = 'error'", "read", 200, r#"{"error": "timeout"}"#, "fail"),
        (cas, "cas", 200, r#"{"swapped": true}"#, "ok true"),
        (cas, "cas", 200, r#"{"swapped": false}"#, "ok false"),
        (cas, "cas", 409, "", "ok false"),
        (cas, "cas", 412, "", "fail"),
        ("absent = 404", "read", 404, "no such key", "ok null"),
        ("absent = 'no such key'", "read", 200, "no such key", "ok null"),
        ("", "read", 404, "", "fail"),
        ("", "read", 500, "5", "fail"),
        ("", "reserve", 200, "5", "ok null"),
        ("mismatch = 409", "reserve", 200, "", "ok true"),
        ("mismatch = 409", "reserve", 409, "sold", "ok false"),
        ("mismatch = 409", "reserve", 503, "", "info"),
        ("value = '/lease'\nmismatch = 409", "reserve", 200, r#"{"lease": [7]}"#, "ok [7]"),
        ("value = 'body'\nabsent = 404", "owner", 200, "Ann", r#"ok "Ann""#),
        ("value = 'body'\nabsent = 404", "owner", 404, "", "ok null"),
        ("value = '/owner'", "owner", 200, "{}", "info"),
    ];
    for (table, function, status, body, expected) in table {
        assert_eq!(outcome(table, function, &answer(status, body)), expected, "{table} {status} {body}");
    }
}

#[test]
fn response_that_is_both_a_result_and_an_error_has_no_result() {
    let table = [
        // table, function, status, body, outcome
        ("absent = 'none'\nfail = 'follower'", "read", 200, "follower, none", "fail"),
        ("absent = 'none'\nfail = 'follower'", "read", 200, "none", "ok null"),
        ("absent = 'none'\ninfo = 'timeout'", "dequeue", 200, "timeout, none", "info"),
        ("mismatch = 'kept'\nfail = 'follower'", "cas", 200, "follower, kept", "fail"),
        ("mismatch = 'kept'\ninfo = 'timeout'", "cas", 200, "timeout, kept", "info"),
        ("ok = 'done'\nfail = 'follower'", "write", 200, "follower, done", "info"),
        ("absent = 'none'\nfail = 307", "read", 307, "none", "fail"),
        ("mismatch = 'kept'", "cas", 504, "kept", "info"),
        ("ok = 'done'\nfail = 503", "write", 503, "done", "info"),
        // The more specific description decides.
        ("absent = ['none', 503]", "read", 503, "none", "ok null"),
        ("absent = 'none'\nfail = 500", "read", 500, "none", "ok null"),
        ("ok = 'done'\nfail = 200", "write", 200, "done", "ok null"),
        ("ok = 'done'\nfail = 'not done'", "write", 200, "not done", "fail"),
        ("absent = 'error: none'\ninfo = 'error'", "read", 200, "error: none", "ok null"),
        ("absent = 'error: none'\ninfo = 'error'", "read", 200, "error: none, error: late", "fail"),
        ("fail = 'follower'\ninfo = 'error'", "write", 200, "error: follower", "fail"),
    ];
    for (table, function, status, body, expected) in table {
        assert_eq!(outcome(table, function, &answer(status, body)), expected, "{table} {status} {body}");
    }
}

#[test]
fn results_are_found_in_texts_and_json() {
    let table = [
        // function, value, body, outcome
        ("read", "body", "5\n", "ok 5"),
        ("read", "body", "\"-5\"", "ok -5"),
        ("read", "body", "NQ==", "ok 5"),
        ("read", "body", "null", "ok null"),
        ("read", "body", "", "ok null"),
        ("read", "body", "five", "fail"),
        ("read", "body", r#"{"value": 5}"#, "fail"),
        ("read", "/data/value", r#"{"data": {"value": "5"}}"#, "ok 5"),
        ("read", "/0/Value", r#"[{"Value": "LTEyMw=="}]"#, "ok -123"),
        ("read", "/value", r#"{"value": null}"#, "ok null"),
        ("read", "/value", r#"{"value": 5.5}"#, "fail"),
        ("read", "/value", r#"{"error": "timeout"}"#, "fail"),
        ("read", "/value?", "{}", "ok null"),
        ("read", "/value", "", "ok null"),
        ("read", "/value?", "Bad Gateway", "fail"),
        ("elements", "body", "[3, \"1\"]", "ok [3,1]"),
        ("elements", "body", "null", "ok []"),
        ("elements", "body", "", "ok []"),
        ("elements", "body", "[null]", "fail"),
        ("elements", "body", "{}", "fail"),
        ("elements", "/kvs/*/value?", r#"{"kvs": [{"value": "MTI="}, {"value": "Mw=="}]}"#, "ok [12,3]"),
        ("elements", "/kvs/*/value?", "{}", "ok []"),
        ("elements", "/*/Value", r#"[{"Key": "k"}]"#, "fail"),
        // A function of a user gets the named part of each item.
        ("list", "/items/*/id", r#"{"items": [{"id": "a"}, {"id": 2}]}"#, r#"ok ["a",2]"#),
    ];
    for (function, place, body, expected) in table {
        let value = format!("value = '{place}'");
        assert_eq!(outcome(&value, function, &answer(200, body)), expected, "{function} {place} {body}");
    }
}

#[test]
fn empty_answer_that_may_have_been_cut_off_is_no_absent_key() {
    assert_eq!(outcome("", "read", &Answer::new(200, "")), "fail");
    assert_eq!(outcome("", "read", &Answer::new(204, "")), "ok null");
}

#[test]
fn write_with_a_hint_is_indefinite_unless_fail_names_the_response() {
    for status in [307, 400, 421, 503] {
        let refusal = answer(status, "the leader is n2");
        assert_eq!(outcome("", "write", &refusal), "info");
        assert_eq!(outcome("", "read", &refusal), "fail");
        assert_eq!(outcome(&format!("fail = {status}"), "write", &refusal), "fail");
    }
    assert_eq!(outcome("mismatch = 'kept'", "cas", &answer(421, "kept, the leader is n2")), "info");
}

#[test]
fn placeholders_in_responses_match_whole_values() {
    let by_prefix = "ok = 'was {expected}'\nmismatch = 'was'";
    let by_suffix = "ok = '{expected} before'\nmismatch = 200";
    for (table, function, body, expected) in [
        (by_prefix, "cas", "was 1.", "ok true"),
        (by_prefix, "cas", "was 12", "ok false"),
        (by_suffix, "cas", "1 before", "ok true"),
        (by_suffix, "cas", "21 before, -1 before", "ok false"),
        ("value = '/{key}'", "read", r#"{"a/~\"*?": "7"}"#, "ok 7"),
        ("value = '/{key}'", "read", "{}", "fail"),
        ("value = '/{key}?'", "read", r#"{"other": 7}"#, "ok null"),
        ("absent = 'no {key}'", "read", r#"no a/~"*?"#, "ok null"),
        ("absent = 'no {key}'", "read", r#"["no a/~\"*?"]"#, "ok null"),
        ("absent = '{{nil}}'", "read", "{nil}", "ok null"),
    ] {
        let arguments = vec![("key", json!("a/~\"*?")), ("expected", json!(1))];
        assert_eq!(outcome_with(arguments, table, function, &answer(200, body)), expected, "{table} {body}");
    }
}

#[test]
fn previous_value_decides_whether_a_cas_matched() {
    let table = "previous = '/old'\nfail = 'follower'\nmismatch = 'missing'";
    let long = crate::sized::text(1);
    for (expected, body, result) in [
        (json!(1), json!({"old": 1}), "ok true"),
        (json!(1), json!({"old": "MQ=="}), "ok true"),
        (json!(long), json!({"old": long}), "ok true"),
        (json!(1), json!({"old": "12"}), "ok false"),
        (json!(0), json!({"old": ""}), "ok false"),
        (json!(0), json!({"old": 0, "key": "missing"}), "ok false"),
        (json!(1), json!({"old": "", "role": "follower"}), "fail"),
        (json!(1), json!({"old": "timeout"}), "info"),
        (json!(1), json!({}), "info"),
        (json!("red"), json!({"old": "red"}), "ok true"),
        (json!("red"), json!({"old": "green"}), "ok false"),
    ] {
        let arguments = vec![("expected", expected), ("new", json!(2))];
        assert_eq!(outcome_with(arguments, table, "cas", &answer(200, &body.to_string())), result, "{body}");
    }

    for (body, result) in [(r#"{"old": null}"#, "ok true"), (r#"{"old": 2}"#, "ok false"), ("", "info")] {
        assert_eq!(outcome_with(vec![("value", json!(2))], table, "create", &answer(200, body)), result);
    }
}

#[test]
fn response_is_not_judged_by_a_part() {
    let timeout = r#"{"error": "timeout", "value": ""}"#;
    for (table, function, body, expected) in [
        ("ok = 'STORED'", "write", "NOT_STORED", "info"),
        ("ok = 'OK'", "write", "BROKEN", "info"),
        ("ok = 'code 0'\nmismatch = 'code 1'", "cas", "code 14", "info"),
        ("ok = 'code 0'\nfail = 'code 1'", "write", "code 14", "info"),
        ("fail = 'code 5'", "write", "code 503", "info"),
        ("mismatch = 'code 5'", "cas", "code 503", "info"),
        ("absent = ':5'\nvalue = '/code'", "read", r#"{"code":503}"#, "fail"),
        ("ok = 'code'\nfail = 'code 5'", "write", "code 503", "info"),
        ("ok = 'code 10'\nfail = 'code 1'", "write", "code 10", "ok null"),
        ("fail = 'code 5'", "write", "code 0", "ok null"),
        ("absent = 'NotFound'", "read", "KeyNotFoundException", "ok null"),
        ("absent = 'exist'", "read", "does not exist", "ok null"),
        ("", "write", timeout, "info"),
        ("", "write", r#"{"errors": [{"message": "timeout"}]}"#, "info"),
        ("mismatch = 409", "cas", timeout, "info"),
        ("value = '/value'", "read", timeout, "fail"),
        ("value = '/other?'", "read", timeout, "fail"),
        ("", "write", r#"{"error": null, "errors": [], "err": "OK", "Error": 0}"#, "ok null"),
        ("ok = 200", "write", timeout, "ok null"),
        ("", "write", "false", "info"),
        ("", "delete", "false", "ok null"),
        ("mismatch = 409", "cas", r#"{"success": false}"#, "info"),
        ("mismatch = 'false'", "cas", r#"{"success": false}"#, "ok false"),
        ("value = '/value?'", "read", r#"{"status": "error"}"#, "fail"),
        ("value = '/result'", "read", r#"{"result": 503}"#, "ok 503"),
        ("value = 'body'", "is-sold", "false", "ok false"),
        ("absent = 'no key'", "read", r#"{"error": "no key"}"#, "ok null"),
        ("value = '/error'", "reserve", r#"{"error": "sold"}"#, r#"ok "sold""#),
    ] {
        assert_eq!(outcome(table, function, &answer(200, body)), expected, "{table} {body}");
    }
}

#[test]
fn different_identifiers_stay_different() {
    let identifier = |place: &str, body: &str| {
        let call: HttpCall = toml::from_str(&format!("send = 'POST /'\nvalue = '{place}'")).unwrap();
        let table = Table::default();
        let values = Values { constants: &table.constants, arguments: Vec::new() };
        let function = Function::built_in("generate").unwrap();

        match (Response { table: &table, call: &call, function, values, answer: &answer(200, body) })
            .completion()
        {
            Completion::Ok(identifier) => Some(identifier),
            _ => None,
        }
    };

    for text in ["011", "0e12", "1.10", "a-1.5"] {
        assert_eq!(identifier("body", text), Some(json!(text)));
    }
    for (place, body, expected) in [
        ("body", "11", Some(json!(11))),
        ("body", "", None),
        ("/id", r#"{"id": "11"}"#, Some(json!(11))),
        ("/id", r#"{"id": "MTE="}"#, Some(json!(11))),
        ("/id", r#"{"id": 1700000000.123456789}"#, Some(json!("1700000000.123456789"))),
        ("/id", r#"{"id": null}"#, None),
    ] {
        assert_eq!(identifier(place, body), expected, "{body}");
    }
    assert_eq!(outcome("value = 'body'", "hash", &answer(200, "0e12")), r#"ok "0e12""#);
}

#[test]
fn padded_token_keeps_its_width() {
    for (body, expected) in [
        ("00000009", r#"ok "00000009""#),
        ("0000000a", r#"ok "0000000a""#),
        ("MDA5", r#"ok "009""#),
        ("MTE=", "ok 11"),
        (r#""11""#, "ok 11"),
        ("busy", "info"),
    ] {
        assert_eq!(outcome("value = 'body'", "acquire", &answer(200, body)), expected, "{body}");
    }
}
