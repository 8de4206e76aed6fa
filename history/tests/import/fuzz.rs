//! Property tests of the readers: arbitrary and truncated files, and export followed by import.

use std::fs;
use std::path::Path;

use history::operation::Pairing;
use history::{Event, EventKind, Format, Nanos, NodeId, Process, ReadError};
use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Map, Value};

use crate::{SAMPLES, compressed, error_of, exported, temporary};

/// Further samples.
const TEXTS: [(Format, &str); 8] = [
    (Format::Csv, "process,type,f,value,time\n0,invoke,cas,\"[1, 2]\",1\n0,ok,cas,\"[1, 2]\",2\n"),
    (
        Format::Csv,
        "Client;Op;Input;Result;Start (ms);End (ms)\nalice;write;\"a;\"\"b\";;1,5;2\nbob;read;;a;1,5;3\n",
    ),
    (Format::Plume, "w(1,5,1,1)\nr(1,0,2,2)\nr(1,5,1,3)\nw(3,0,-1,-1)\n"),
    (Format::Dbcop, "// sessions\n[x:=1 y:=2] [y==2]!\n---\n[x==? y==0]\n"),
    (Format::Dbcop, r#"[[{"events":[{"Write":{"variable":0,"version":1}},["r",0,1]],"committed":true}]]"#),
    (
        Format::JepsenLog,
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:read\t1\n0\t:ok\t:read\t1\n",
    ),
    (
        Format::Edn,
        "{:process 0, :type :invoke, :f :send, :value [[:send 3 9]]}\n{:process 0, :type :ok, :f :send, :value [[:send 3 [0 9]]]}\n",
    ),
    (
        Format::EtcdOperations,
        r#"{"ClientId":1,"Input":{"Type":"range","Range":{"Start":"a","End":"c","Limit":1,"Revision":0}},"Call":1,"Output":{"Range":{"KVs":[{"Key":"a","Value":{"Value":"1"},"ModRevision":2}]},"Revision":2},"Return":2}"#,
    ),
];

fn sample(name: &str) -> Vec<u8> {
    fs::read(crate::sample(name)).unwrap()
}

/// Reads all events. There must be at most one for each byte, or an error with file and line.
fn read_safely(path: &Path, bytes: usize, format: Option<Format>, keys: Option<bool>) -> Option<Vec<Event>> {
    let lines = 1..=bytes as u64 + 1;
    match crate::read(path, format, keys) {
        Ok((events, reader)) => {
            assert!(events.len() <= bytes, "more events than bytes");
            assert!(reader.truncation().is_none_or(|truncation| lines.contains(&truncation.line)));
            Some(events)
        }
        Err(ReadError::Line { path: named, line, .. }) if named == path && lines.contains(&line) => None,
        // The mutation changed the version in the header.
        Err(ReadError::TooNew { path: named, .. }) if named == path => None,
        Err(error) => panic!("{error}"),
    }
}

fn read_in_every_format(content: &[u8], bytes: usize) {
    let path = temporary(content);
    for format in Format::ALL.map(Some).into_iter().chain([None]) {
        read_safely(&path, bytes, format, None);
    }
    // This must not panic either.
    let _: Result<_, _> = crate::read_history_as(&path, None);
}

/// A change at a position of a valid file.
#[derive(Debug, Clone)]
enum Mutation {
    Replace(u8),
    Insert(u8),
    Delete(usize),
    Repeat(usize),
}

fn mutated(mut bytes: Vec<u8>, mutations: Vec<(usize, Mutation)>) -> Vec<u8> {
    for (at, mutation) in mutations {
        let at = at % bytes.len().max(1);
        let range = |count: usize| at..bytes.len().min(at + count);
        let (removed, added) = match mutation {
            Mutation::Replace(byte) => (range(1), vec![byte]),
            Mutation::Insert(byte) => (range(0), vec![byte]),
            Mutation::Delete(count) => (range(count), Vec::new()),
            Mutation::Repeat(count) => (range(0), bytes[range(count)].to_vec()),
        };
        bytes.splice(removed, added);
    }
    bytes
}

/// Bytes with a meaning in one of the formats are more likely than others.
fn syntax_byte() -> impl Strategy<Value = u8> {
    prop_oneof![prop::sample::select(&b"{}[]()\"\\#_:;,/-+0 \n\tNMe.x\xff"[..]), any::<u8>()]
}

fn mutation() -> impl Strategy<Value = (usize, Mutation)> {
    (any::<usize>(), syntax_byte(), 0..40_usize, 0..4_usize).prop_map(|(at, byte, count, kind)| {
        use Mutation::*;
        (at, [Replace(byte), Insert(byte), Delete(count), Repeat(count)][kind].clone())
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_text_gives_events_or_an_error_with_file_and_line(bytes in vec(syntax_byte(), 0..200)) {
        read_in_every_format(&bytes, bytes.len());
    }

    #[test]
    fn mutated_files_give_events_or_an_error_with_file_and_line(
        at in 0..SAMPLES.len() + TEXTS.len(),
        mutations in vec(mutation(), 1..6),
    ) {
        let text = at.checked_sub(SAMPLES.len()).map(|at| TEXTS[at].1.as_bytes().to_vec());
        let bytes = mutated(text.unwrap_or_else(|| sample(SAMPLES[at].0)), mutations);
        read_in_every_format(&bytes, bytes.len());
    }

    #[test]
    fn mutated_gzip_files_give_events_or_an_error_with_file_and_line(
        (name, _) in prop::sample::select(&SAMPLES[..]),
        mutations in vec(mutation(), 1..4),
    ) {
        let plain = sample(name);
        let bytes = mutated(compressed(&plain), mutations);
        // A repeated part of a gzip file can expand to more text than the sample had.
        let limit = (plain.len() + bytes.len()) * 64;
        read_in_every_format(&bytes, limit);
    }

    #[test]
    fn events_are_exported_and_imported_without_loss(history in history(1..4)) {
        let found = through_edn(&history);
        prop_assert_eq!(found, history);
    }

    #[test]
    fn events_with_equal_times_are_exported_as_a_well_formed_history(history in history(0..2)) {
        let found = through_edn(&history);
        let mut pairing = Pairing::default();
        for event in &found {
            pairing.push(event.clone()).unwrap();
        }
        prop_assert_eq!(of_processes(found), of_processes(history));
    }
}

/// The number of cases; `SHAKEDOWN_CASES=100000` sets another one.
fn cases(default: u32) -> u32 {
    std::env::var("SHAKEDOWN_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(default)
}

#[test]
fn texts_are_detected_and_read() {
    for (format, text) in TEXTS {
        let path = temporary(text);
        assert_eq!(Format::detect(&path).unwrap(), format, "{text}");
        assert!(read_safely(&path, text.len(), None, None).unwrap().len() >= 2, "{text}");
    }
}

#[test]
fn truncated_file_has_the_first_events_or_an_error_with_file_and_line() {
    for (name, format) in SAMPLES {
        // Format and keys of a truncated sample cannot always be detected.
        let read =
            |path: &Path, bytes| read_safely(path, bytes, Some(format), Some(name == "independent.edn"));
        let (plain, packed) = (sample(name), compressed(&sample(name)));
        let whole = crate::events(&temporary(&packed));
        for length in 0..plain.len() {
            let path = temporary(&plain[..length]);
            let may_fail = matches!(format, Format::EtcdOperations | Format::Csv);
            let mut events = read(&path, length).or(may_fail.then(Vec::new)).expect(name);
            // The last value of a log or a table may be incomplete.
            events.pop_if(|_| matches!(format, Format::JepsenLog | Format::Csv));
            assert_eq!(events, whole[..events.len()], "{name} {length}");
            let detected = read_safely(&path, length, None, None).unwrap_or_default();
            assert!(detected.len() <= whole.len(), "{name} {length}");
        }
        for length in 2..packed.len() {
            let events = read(&temporary(&packed[..length]), plain.len()).unwrap_or_default();
            assert_eq!(events, whole[..events.len()], "{name} {length}, compressed");
        }
    }
}

#[test]
fn sizes_are_limited() {
    let is_rejected = |start: &str, repeated: &str, count: usize, format: Format, reason: &str| {
        let members = compressed(repeated.repeat(1 << 16).as_bytes()).repeat((count >> 16) + 1);
        let message = error_of([compressed(start.as_bytes()), members].concat(), format);
        assert!(message.contains(reason), "{message}");
    };
    let bytes = usize::try_from(history::import::FORM_LIMIT_BYTES).unwrap();
    let values = usize::try_from(history::import::FORM_LIMIT_VALUES).unwrap();
    is_rejected("{:a [", "1 ", values, Format::Edn, "values");
    is_rejected("{:a \"", "x", bytes, Format::Edn, "longer than");
    is_rejected("{:a ", "x", bytes, Format::Edn, "longer than");
    is_rejected("{:a [", &format!("{:100}", 1), bytes / 100, Format::Edn, "a form is longer than");
    is_rejected("{:a ", "[", 1024, Format::Edn, "nested deeper");
    is_rejected("{\"a\":[", "1,", values, Format::ElleJson, "values");
    is_rejected("{\"a\":\"", "x", bytes, Format::ElleJson, "longer than");
    is_rejected("{\"a\":", "[", 1024, Format::ElleJson, "nested deeper");
    is_rejected("INFO  jepsen.util - 0\t:invoke\t:write\t", "x", bytes, Format::JepsenLog, "longer than");
    is_rejected("process,type,f,value\n0,invoke,write,\"", "x", bytes, Format::Csv, "a row is longer than");
    is_rejected("process,type,f,value\n0,invoke,write,1", ",", values, Format::Csv, "cells");
}

const FUNCTIONS: [&str; 10] =
    ["read", "write", "cas", "txn", "add", "enqueue", "dequeue", "acquire", "two words", "été"];

/// Any text except the names of micro-operations, because the reader converts values that look like transactions.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![any::<String>(), "[a-z]{1,3}"]
        .prop_filter("a step of a transaction", |text| !matches!(text.as_str(), "r" | "w" | "append"))
}

fn json() -> impl Strategy<Value = Value> {
    let number = prop_oneof![
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(|float| serde_json::Number::from_f64(float).map_or(Value::Null, Value::Number)),
        (0..4).prop_map(Value::from),
    ];
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        number,
        text().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 20, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::from),
            vec((any::<String>(), inner), 0..4).prop_map(|entries| Value::Object(Map::from_iter(entries))),
        ]
    })
}

prop_compose! {
    /// A step of a simulated recorder: a completion, whose time is that since the previous event.
    fn step(advance: std::ops::Range<u64>)(
        (process, time) in ((0..4_u32).prop_map(Process), advance.prop_map(Nanos)),
        f in prop::sample::select(&FUNCTIONS[..]),
        kind in prop::sample::select(&[EventKind::Ok, EventKind::Ok, EventKind::Fail, EventKind::Info][..]),
        key in prop_oneof![(-3..4_i64).prop_map(|key| key.to_string()), any::<String>()],
        value in json(),
        [node, error] in [(); 2].map(|()| prop::option::weighted(0.1, any::<String>())),
        intended in prop::option::weighted(0.1, any::<u64>().prop_map(Nanos)),
        is_final in prop::bool::weighted(0.1),
    ) -> Event {
        let (node, f, key) = (node.map(NodeId), f.into(), Some(key));
        Event { index: 0, time, kind, process, node, f, key, value, intended, is_final, error }
    }
}

/// A well-formed history; `advance` is the time between events.
fn history(advance: std::ops::Range<u64>) -> impl Strategy<Value = Vec<Event>> {
    (any::<bool>(), vec(step(advance), 1..30)).prop_map(|(is_keyed, steps)| recorded(is_keyed, steps))
}

/// A step becomes an invocation if its client has no open operation.
fn recorded(is_keyed: bool, steps: Vec<Event>) -> Vec<Event> {
    let (mut clients, mut time) = ([0, 1, 2, 3].map(|number| (Process(number), None)), Nanos(1));
    let record = |(index, step): (u64, Event)| {
        time = time + step.time;
        let (process, open) = &mut clients[step.process.0 as usize];
        let Some(invoked): Option<Event> = open.take() else {
            let (kind, process, key) = (EventKind::Invoke, *process, step.key.filter(|_| is_keyed));
            return open.insert(Event { index, time, kind, process, key, error: None, ..step }).clone();
        };
        process.0 += if step.kind == EventKind::Info { 4 } else { 0 };
        // Repeated arguments and mismatches are the difficult cases of the export.
        let value = [invoked.value, Value::Null, step.value][step.time.0 as usize % 3].take();
        Event { index, time, kind: step.kind, value, error: step.error, ..invoked }
    };
    (0..).zip(steps).map(record).collect()
}

fn through_edn(events: &[Event]) -> Vec<Event> {
    crate::read(&temporary(exported(events)), Some(Format::Edn), None).unwrap().0
}

/// The events of each process in order, without indices.
fn of_processes(mut events: Vec<Event>) -> Vec<Event> {
    events.iter_mut().for_each(|event| event.index = 0);
    events.sort_by_key(|event| event.process);
    events
}
