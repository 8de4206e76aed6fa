//! Reads files of every format: samples, as programs save them, and damaged.

mod fuzz;
mod inputs;
mod never_returned;
mod newest_first;
mod saved_tables;
mod values;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use expect_test::expect;
use history::{
    Event, EventReader, Format, History, ModelGuess, Outcome, ReadError, ReadOptions, Truncation,
    guess_model, read_history_with, write_edn,
};
use tempfile::{NamedTempFile, TempPath};

/// The sample files, and their formats.
const SAMPLES: [(&str, Format); 11] = [
    ("own.jsonl", Format::Jsonl),
    ("register.edn", Format::Edn),
    ("list.edn", Format::Edn),
    ("independent.edn", Format::Edn),
    ("register.log", Format::JepsenLog),
    ("kv.txt", Format::PorcupineKv),
    ("txn.json", Format::ElleJson),
    ("mutex.json", Format::ElleJson),
    ("etcd-deletes.json", Format::EtcdOperations),
    ("events.csv", Format::Csv),
    ("operations.csv", Format::Csv),
];

fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/import").join(name)
}

/// A file with this content, which is removed when the path is dropped.
fn temporary(content: impl AsRef<[u8]>) -> TempPath {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(content.as_ref()).unwrap();
    file.into_temp_path()
}

fn compressed(content: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

/// All events of a file, and the reader at its end.
fn read(
    path: &Path,
    format: Option<Format>,
    independent: Option<bool>,
) -> Result<(Vec<Event>, EventReader), ReadError> {
    let mut reader = EventReader::open_with(path, ReadOptions { format, independent })?;
    Ok((std::iter::from_fn(|| reader.next_event().transpose()).collect::<Result<_, _>>()?, reader))
}

fn events(path: &Path) -> Vec<Event> {
    read(path, None, None).unwrap().0
}

fn history_of(text: &str) -> History {
    read_history_as(&temporary(text), None).unwrap_or_else(|error| panic!("{error}\n{text}")).0
}

/// The events as lines of `#index @time process type function key value (error)`.
fn shown(events: &[Event]) -> String {
    let line = |Event { index, time, process, kind, f, key, value, error, .. }: &Event| {
        let key = key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();
        let error = error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        format!("#{index} @{} {process} {kind:?} {f}{key} {value}{error}", time.0)
    };
    Vec::from_iter(events.iter().map(line)).join("\n")
}

/// The line and the reason of an error in this file.
fn without_path(path: &Path, error: ReadError) -> String {
    error.to_string().strip_prefix(&format!("{}:", path.display())).expect("it starts with the file").into()
}

fn error_of(content: impl AsRef<[u8]>, format: impl Into<Option<Format>>) -> String {
    let path = temporary(content);
    without_path(&path, read_history_as(&path, format.into()).unwrap_err())
}

fn exported(events: &[Event]) -> String {
    let mut text = Vec::new();
    write_edn(events.iter().cloned(), &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn read_history_as(path: &Path, format: Option<Format>) -> Result<(History, Option<Truncation>), ReadError> {
    read_history_with(path, ReadOptions { format, independent: None })
}

#[test]
fn formats_are_detected_in_plain_and_compressed_files() {
    let client = ("etcd-test/client-1/operations.json", Format::EtcdOperations);
    for (name, format) in SAMPLES.into_iter().chain([client]) {
        let compressed = temporary(compressed(&fs::read(sample(name)).unwrap()));
        assert_eq!(Format::detect(&sample(name)).unwrap(), format, "{name}");
        assert_eq!(Format::detect(&compressed).unwrap(), format, "{name}, compressed");
    }
    assert_eq!(Format::detect(&sample("etcd-test")).unwrap(), Format::EtcdOperations);
}

#[test]
fn error_for_an_unknown_format_lists_all_formats() {
    let message = error_of("a poem\nof two lines\n", None);
    expect!["1: cannot detect the format of a file that starts with `a poem`; choose one with --format: jsonl, edn, jepsen-log, porcupine-kv, elle-json, etcd-operations, csv, plume, dbcop. A table needs a line with the names of its columns, such as `client,op,key,input,output,start,end`"].assert_eq(&message);
    assert_eq!(error_of("\n```json\n{}\n```\n", None), message.replace("a poem", "```json"));
}

#[test]
fn lines_that_end_with_carriage_returns_are_rejected() {
    let own = r#"{"index":0,"time":1,"type":"invoke","process":0,"f":"read"}"#;
    for text in [format!("{own}\r{own}\r"), "w(1,1,0,0)\rr(1,1,1,1)\r".into()] {
        assert!(error_of(&text, None).contains("carriage returns only"), "{text}");
    }
}

#[test]
fn empty_file_is_an_empty_history_in_every_format() {
    for format in Format::ALL.map(Some).into_iter().chain([None]) {
        let header = EventReader::open(&temporary(""), format).unwrap().header().cloned();
        let empty = History { header, ..History::default() };
        assert_eq!(read_history_as(&temporary(""), format).unwrap(), (empty, None));
    }
}

#[test]
fn jepsen_history_with_one_map_per_line() {
    let (found, reader) = read(&sample("register.edn"), None, None).unwrap();
    // The sixth event has an earlier timestamp than the fifth, but the lines determine the order.
    expect![[r##"
        #0 @1000 0 Invoke read null
        #3 @1300 1 Invoke write 3
        #4 @1400 0 Ok read null
        #5 @1500 1 Ok write null
        #6 @1600 0 Invoke cas [3,4]
        #7 @1601 0 Ok cas true
        #8 @1700 1 Invoke cas [3,1]
        #9 @1800 1 Fail cas null
        #10 @1900 0 Invoke write 9
        #11 @2000 0 Info write null (["timeout","5 s"])
        #12 @2100 5 Invoke read null
        #13 @2200 5 Ok read 4"##]]
    .assert_eq(&shown(&found));
    assert_eq!((reader.skipped(), reader.truncation(), reader.header()), (2, None, None));
    let (history, _) = read_history_as(&sample("register.edn"), None).unwrap();
    assert_eq!(history.operations.len(), 6);
    assert_eq!(history.operations.iter().filter(|operation| operation.outcome == Outcome::Info).count(), 1);
}

#[test]
fn jepsen_history_in_one_list_with_tags_and_comments() {
    expect![[r##"
        #0 @0 0 Invoke read null
        #1 @1 0 Ok read 0
        #2 @2 1 Invoke write 1
        #3 @3 1 Info write null (["java.net.SocketException",7982,"reset"])"##]]
    .assert_eq(&shown(&events(&sample("list.edn"))));
}

#[test]
fn independent_keys_are_detected_unless_specified() {
    let path = sample("independent.edn");
    expect![[r#"
        #0 @10 0 Invoke write 7 [1,2]
        #1 @20 1 Invoke read 7 null
        #2 @30 0 Ok write 7 null
        #3 @40 1 Ok read 7 [1,2]
        #4 @50 0 Invoke cas 8 [1,2]
        #5 @60 0 Info cas 8 null (timeout)"#]]
    .assert_eq(&shown(&events(&path)));
    assert_eq!(read(&path, None, Some(true)).unwrap().0, events(&path));
    let options = ReadOptions { format: None, independent: Some(true) };
    assert_eq!(read_history_with(&path, options).unwrap(), read_history_as(&path, None).unwrap());
    expect!["#1 @20 1 Invoke read [7,null]"]
        .assert_eq(&shown(&read(&path, None, Some(false)).unwrap().0[1..2]));
    let message = read_history_with(&sample("register.edn"), options).unwrap_err().to_string();
    assert!(message.contains("register.edn:1: the value must be `[key value]`"), "{message}");
    let other_key = "{:process 0, :type :invoke, :f :read, :value [7 nil]}\n{:process 0, :type :ok, :f :read, :value [8 3]}\n";
    let message = error_of(other_key, Format::Edn);
    assert_eq!(message, "2: process 0 completes an operation on key 8 although it invoked one on 7");
}

#[test]
fn late_contradiction_about_independent_keys_is_an_error() {
    let writes =
        (0..300).map(|key| format!("{{:process {key}, :type :invoke, :f :write, :value [{key} 1]}}\n"));
    let text = writes.collect::<String>() + "{:process 999, :type :invoke, :f :read, :value [7 nil]}\n";
    assert!(error_of(&text, Format::Edn).starts_with("301: "), "{}", error_of(&text, Format::Edn));
    for independent in [true, false] {
        assert_eq!(read(&temporary(&text), None, Some(independent)).unwrap().0.len(), 301);
    }
}

#[test]
fn jepsen_log() {
    let (found, reader) = read(&sample("register.log"), None, None).unwrap();
    expect![[r#"
        #0 @0 0 Invoke read null
        #1 @1 1 Invoke write 4
        #2 @2 0 Ok read null
        #3 @3 1 Ok write null
        #4 @4 0 Invoke cas [4,2]
        #5 @5 1 Invoke cas [9,2]
        #6 @6 0 Ok cas true
        #7 @7 1 Fail cas null
        #8 @8 0 Invoke write 1
        #9 @9 0 Info write null (timed-out)
        #10 @10 1 Invoke read null
        #11 @11 1 Fail read null (timed-out)"#]]
    .assert_eq(&shown(&found));
    assert_eq!(reader.skipped(), 2);
}

#[test]
fn porcupine_log_has_the_model_kv() {
    let path = sample("kv.txt");
    expect![[r##"
        #0 @0 0 Invoke get 0 null
        #1 @1 1 Invoke append 0 "x 1 0 y"
        #2 @2 0 Ok get 0 null
        #3 @3 1 Ok append 0 null
        #4 @4 1 Invoke delete 3 null
        #5 @5 0 Invoke get 0 null
        #6 @6 1 Ok delete 3 null
        #7 @7 0 Ok get 0 "x 1 0 y""##]]
    .assert_eq(&shown(&events(&path)));
    let (history, truncation) = read_history_as(&path, None).unwrap();
    assert_eq!((history.header.unwrap().workload.as_str(), truncation), ("kv", None));
    for (operation, reason) in [
        (":f :append, :key \"0\", :value \"\"", "`append` of an empty string is not supported"),
        (":f :cas, :key \"0\", :value [1 2]", "function `cas` is none of get, put, append"),
        (":f :get, :value nil", "the operation has no `key`"),
    ] {
        let message = error_of(format!("{{:process 0, :type :invoke, {operation}}}\n"), Format::PorcupineKv);
        assert_eq!(message, format!("1: {reason}"));
    }
}

#[test]
fn elle_json_in_an_array_and_in_lines() {
    expect![[r##"
        #0 @0 0 Invoke txn [["append",253,1],["r",255,null]]
        #1 @1 0 Ok txn [["append",253,1],["r",255,[2,3]]]
        #3 @2 1 Invoke txn [["append",253,2]]
        #4 @3 1 Info txn [["append",253,2]] (timeout)
        #0 @371408519 0 Invoke acquire null
        #1 @584312016 1 Invoke release null
        #2 @585400396 0 Ok acquire null
        #4 @585400397 1 Fail release null (not-held)"##]]
    .assert_eq(&shown(&["txn.json", "mutex.json"].map(|name| events(&sample(name))).concat()));
}

#[test]
fn transactions_called_read_or_write_are_detected_in_every_format() {
    let edn = "{:time 1, :process 0, :type :invoke, :f :write, :value [[:w 9 2]]}\n\
               {:time 2, :process 0, :type :ok, :f :write, :value [[:w 9 2]]}\n\
               {:time 3, :process 1, :type :invoke, :f :read, :value [[:r 9 nil] [:r 9 nil]]}\n\
               {:time 4, :process 1, :type :ok, :f :read, :value [[:r 9 2] [:r 9 2]]}\n";
    let log = "0\t:invoke\t:write\t[[:w 9 2]]\n0\t:ok\t:write\t[[:w 9 2]]\n\
               1\t:invoke\t:read\t[[:r 9 nil] [:r 9 nil]]\n1\t:ok\t:read\t[[:r 9 2] [:r 9 2]]\n";
    let json = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"write","value":[["w",9,2]]}
        {"index":1,"time":2,"process":0,"type":"ok","f":"write","value":[["w",9,2]]}
        {"index":2,"time":3,"process":1,"type":"invoke","f":"read","value":[["r",9,null],["r",9,null]]}
        {"index":3,"time":4,"process":1,"type":"ok","f":"read","value":[["r",9,2],["r",9,2]]}"#;
    for text in [edn, log, json] {
        let found = events(&temporary(text));
        assert!(found.iter().all(|event| event.f == "txn" && event.key.is_none()), "{text}");
        let values = Vec::from_iter(found.iter().map(|event| event.value.to_string())).join(" ");
        assert_eq!(values, r#"[["w",9,2]] [["w",9,2]] [["r",9,null],["r",9,null]] [["r",9,2],["r",9,2]]"#);
    }
}

#[test]
fn rows_of_complete_operations_are_sorted_by_time() {
    let text = "client,op,input,output,start,end\n1,read,,5,20,40\n0,write,5,,10,20\n0,write,6,,30,\n";
    expect![[r#"
        #0 @11 0 Invoke write 5
        #1 @21 1 Invoke read null
        #2 @21 0 Ok write null
        #3 @31 0 Invoke write 6
        #4 @31 0 Info write null
        #5 @41 1 Ok read 5"#]]
    .assert_eq(&shown(&events(&temporary(text))));
}

#[test]
fn etcd_operations_of_all_clients_are_merged_by_time() {
    let path = sample("etcd-test");
    expect![[r##"
        #0 @100 1 Invoke range ["k0","",0,0]
        #1 @200 1 Ok range [1,[0,[]]]
        #2 @300 1 Invoke txn [[],[["put","k0","a",false]],[]]
        #3 @400 2 Invoke range ["k0","",0,0]
        #4 @500 1 Ok txn [2,true,[null]]
        #5 @600 1 Invoke txn [[["k0",2]],[["put","k0","b",false]],[["range","k0","",0]]]
        #6 @650 2 Ok range [2,[1,[["k0","a",2,1]]]]
        #7 @700 1 Ok txn [3,true,[null]]
        #8 @750 2 Invoke txn [[["k0",2]],[["put","k0","z",false]],[["range","k0","",0]]]
        #9 @800 1 Invoke txn [[],[["put","k0","c",false]],[]]
        #10 @800 1 Info txn null (context deadline exceeded)
        #11 @900 2 Ok txn [3,false,[[1,[["k0","b",3,2]]]]]
        #12 @910 2 Invoke txn [[],[["range","k0","",0]],[]]
        #13 @940 2 Ok txn [3,true,[[1,[["k0","b",3,2]]]]]
        #14 @950 4 Invoke range ["k0","",0,0]
        #15 @990 4 Fail range null (etcdserver: leader changed)"##]]
    .assert_eq(&shown(&events(&path)));
    let (history, _) = read_history_as(&path, None).unwrap();
    assert_eq!((history.header.unwrap().workload.as_str(), history.operations.len()), ("etcd", 8));
}

#[test]
fn etcd_requests_for_leases_and_compaction_are_operations() {
    let requests = [
        ("{\"Type\":\"leaseGrant\",\"LeaseGrant\":{\"LeaseID\":7}}", "lease-grant 7200", "lease-grant [5,7]"),
        ("{\"Type\":\"leaseRevoke\",\"LeaseRevoke\":{\"LeaseID\":7}}", "lease-revoke 7", "lease-revoke 5"),
        ("{\"Type\":\"compact\",\"Compact\":{\"Revision\":4}}", "compact 4", "compact null"),
    ];
    for (request, invocation, completion) in requests {
        let found = shown(&events(&temporary(etcd(request))));
        assert_eq!(found, format!("#0 @1 1 Invoke {invocation}\n#1 @2 1 Ok {completion}"));
    }
}

#[test]
fn etcd_request_without_a_response_fails_only_if_it_was_rejected_or_changes_nothing() {
    let revoke = r#"{"Type":"leaseRevoke","LeaseRevoke":{"LeaseID":7}}"#;
    let delete = r#"{"Type":"txn","Txn":{"OperationsOnFailure":[{"Type":"delete-operation","Delete":{"Key":"a"},
        "Range":{"Start":"","End":"","Limit":0},"Put":{"Key":"","Value":{},"LeaseID":0}}]}}"#;
    for (request, response, outcome) in [
        (revoke, r#""Persisted":true"#, Outcome::Info),
        (revoke, r#""PartialResponse":true"#, Outcome::Info),
        (revoke, r#""ClientError":"no lease""#, Outcome::Fail),
        (delete, r#""Error":"timeout""#, Outcome::Info),
        (r#"{"Type":"txn","Txn":{}}"#, r#""Error":"timeout""#, Outcome::Fail),
    ] {
        let text = etcd(request).replace(r#""Revision":5"#, response);
        assert_eq!(history_of(&text).operations.outcome(0), outcome, "{text}");
    }
}

#[test]
fn file_of_a_single_etcd_client_is_rejected_if_others_exist() {
    let path = sample("etcd-test/client-1/operations.json");
    let message = without_path(&path, read_history_as(&path, None).unwrap_err());
    assert!(message.starts_with("1: ") && message.contains("etcd-test"), "{message}");
}

#[test]
fn truncated_etcd_operations_are_rejected() {
    let text = fs::read_to_string(sample("etcd-test/client-2/operations.json")).unwrap();
    let message = error_of(&text[..text.len() - 20], Format::EtcdOperations);
    expect!["3: the last object is incomplete; other clients may have observed the missing operations"]
        .assert_eq(&message);
}

/// An operation of client 1 with the given request and an empty response.
fn etcd(input: &str) -> String {
    format!(
        "\n{{\"ClientId\":1,\"Input\":{input},\"Call\":1,\"Output\":{{\"Txn\":{{\"Failure\":false}},\"Revision\":5}},\"Return\":2}}\n"
    )
}

#[test]
fn unsupported_etcd_requests_are_errors_with_their_line() {
    let operation = |kind: &str| {
        format!(
            "{{\"Type\":\"{kind}-operation\",\"Range\":{{\"Start\":\"a\",\"End\":\"\",\"Limit\":0}},\
             \"Put\":{{\"Key\":\"a\",\"Value\":{{\"Value\":\"1\"}},\"LeaseID\":0}},\"Delete\":{{\"Key\":\"a\"}}}}"
        )
    };
    let txn = |conditions: &str, success: &str, failure: &str| {
        etcd(&format!(
            "{{\"Type\":\"txn\",\"Txn\":{{\"Conditions\":[{conditions}],\"OperationsOnSuccess\":[{success}],\
             \"OperationsOnFailure\":[{failure}]}}}}"
        ))
    };
    let put = operation("put");
    for (text, named) in [
        (txn("", &operation("watch"), ""), "watch-operation"),
        (etcd("{\"Type\":\"snapshot\"}"), "\"snapshot\""),
        (txn("{\"Key\":\"a\",\"ExpectedRevision\":4,\"ExpectedValue\":\"x\"}", &put, ""), "ExpectedValue"),
    ] {
        let message = error_of(&text, Format::EtcdOperations);
        assert!(message.starts_with("2: ") && message.contains(named), "{named}: {message}");
    }
}

#[test]
fn invalid_lines_are_errors_with_file_and_line() {
    let valid = "{:process 0, :type :invoke, :f :read, :value nil}\n";
    for (invalid, reason) in [
        ("{:process 0, :type :maybe, :f :read}", "type `maybe`"),
        ("{:process -3, :type :ok, :f :read}", "process"),
        ("{:process 5000000000, :type :ok, :f :read}", "process"),
        ("{:type :ok, :f :read}", "process"),
        ("{:process 0, :type :ok}", "function"),
        ("{:process 0, :type :ok, :f :read, :time :soon}", "time"),
        ("{:process 0, :type :ok, :f :read, :time -2}", "time"),
        ("[1 2]", "must be a map"),
        ("}", "unexpected"),
    ] {
        let message = error_of(format!("{valid}{invalid}\n"), Format::Edn);
        assert!(message.starts_with("2: ") && message.contains(reason), "{invalid}: {message}");
    }
    let message =
        error_of("{\"process\":0,\"type\":\"ok\",\"f\":\"read\"}\n{\"process\":}\n", Format::ElleJson);
    assert!(message.starts_with("2: "), "{message}");
}

#[test]
fn malformed_histories_are_errors_with_their_line() {
    let text = ["invoke", "info", "ok"].map(|kind| format!("{{:process 0, :type :{kind}, :f :write}}\n"));
    expect!["3: process 0 is used again after an operation of unknown outcome (`info`), which may still take effect; continue with a new process number"].assert_eq(&error_of(text.concat(), None));
}

#[test]
fn complete_events_of_a_truncated_file_are_read() {
    for (text, complete) in [
        ("{:process 0, :type :invoke, :f :read, :value nil}\n{:process 0, :type :ok, :f", 1),
        ("[{:process 0, :type :invoke, :f :read, :value nil}\n", 1),
        ("INFO  jepsen.util - 0\t:invoke\t:write\t1\nINFO  jepsen.util - 1\t:invoke\t:write\t2", 1),
        ("[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"},\n", 1),
        ("process,type,f,value\n0,invoke,write,\"5\n0,ok,write,5\n", 0),
    ] {
        let path = temporary(text);
        let (history, truncation) = read_history_as(&path, None).unwrap();
        assert_eq!(history.operations.len(), complete, "{text}");
        assert!(truncation.is_some(), "{text}");
    }
}

#[test]
fn models_of_the_samples_are_detected() {
    for (name, model) in [
        ("register.edn", Some("cas-register")),
        ("independent.edn", Some("cas-register")),
        ("list.edn", Some("register")),
        ("register.log", Some("cas-register")),
        ("kv.txt", Some("kv")),
        ("mutex.json", Some("mutex")),
        ("txn.json", Some("list-append")),
    ] {
        let mut guess = ModelGuess::default();
        events(&sample(name)).iter().for_each(|event| guess.observe(event));
        assert_eq!(guess.model(), model, "{name}: {:?}", guess.candidates());
    }
    assert_eq!(guess_model(&["dance"]), None);
}

#[test]
fn samples_are_exported_and_imported_without_loss() {
    for name in
        ["register.edn", "independent.edn", "register.log", "kv.txt", "txn.json", "mutex.json", "etcd-test"]
    {
        let mut expected = events(&sample(name));
        (0..).zip(&mut expected).for_each(|(index, event)| event.index = index);
        assert_eq!(events(&temporary(exported(&expected))), expected, "{name}");
    }
}

#[test]
fn export_has_the_format_of_knossos_and_elle() {
    let exported = |name: &str| exported(&events(&sample(name)));
    let register = exported("register.log");
    let lines: Vec<&str> = register.lines().collect();
    assert_eq!(lines[1], "{:index 1, :time 1, :process 1, :type :invoke, :f :write, :value 4}");
    assert_eq!(lines[3], "{:index 3, :time 3, :process 1, :type :ok, :f :write, :value 4}");
    assert_eq!(lines[6], "{:index 6, :time 6, :process 0, :type :ok, :f :cas, :value [4 2]}");
    let txn = exported("txn.json");
    assert!(txn.contains(":type :ok, :f :txn, :value [[:append 253 1] [:r 255 [2 3]]]"), "{txn}");
    let keyed = exported("independent.edn");
    assert!(keyed.contains(":type :invoke, :f :read, :value [7 nil]"), "{keyed}");
    let etcd = exported("etcd-test");
    assert!(etcd.contains(r#":f :txn, :value [3 false [[1 [["k0" "b" 3 2]]]]]"#), "{etcd}");
}

#[test]
fn export_rejects_events_with_and_without_keys() {
    let mut some = events(&sample("independent.edn"));
    some[3].key = None;
    assert!(write_edn(some, Vec::new()).unwrap_err().to_string().contains("either all events have a key"));
}

#[test]
fn lines_of_a_table_are_counted_with_both_line_ends() {
    for end in ["\n", "\r\n"] {
        let text = ["process,type,f", "0,invoke,read", "0,what,read", ""].join(end);
        assert_eq!(error_of(text, None), "3: outcome `what` is none of ok, fail, info");
    }
}

#[test]
fn character_of_a_table_may_span_two_buffers() {
    for padding in ["", " "] {
        let text = format!("process,type,f,value\n0,invoke,write,{padding}{}\n", "é".repeat(40_000));
        assert_eq!(events(&temporary(text)).len(), 1);
    }
}
