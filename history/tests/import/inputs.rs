//! Reads compressed, damaged and truncated files, other encodings, Python dicts, and lines that only `serde_json` can read.

use std::fs;
use std::io::Write;

use history::{Event, Format, History, HistoryReader, ReadError, Truncation, read_history};
use proptest::{collection::vec, prelude::*, sample::select};

use crate::{compressed, temporary, without_path};

const EVENTS: &str = r#"{"index":0,"time":10,"type":"invoke","process":0,"f":"write","value":"é𝄞"}
{"index":1,"time":20,"type":"ok","process":0,"f":"write"}
{"index":2,"time":30,"type":"invoke","process":1,"f":"read"}
{"index":3,"time":40,"type":"ok","process":1,"f":"read","value":"é𝄞"}
"#;

/// The events of a file with this content, and its truncation.
fn read(bytes: &[u8]) -> Result<(Vec<Event>, Option<Truncation>), String> {
    let path = temporary(bytes);
    let (events, reader) = crate::read(&path, None, None).map_err(|error| without_path(&path, error))?;
    Ok((events, reader.truncation().cloned()))
}

fn whole() -> Vec<Event> {
    EVENTS.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn truncated_gzip_file_is_detected() {
    let bytes = compressed(EVENTS.as_bytes());
    for length in 10..bytes.len() {
        let (events, truncation) = read(&bytes[..length]).unwrap();
        assert_eq!(events, whole()[..events.len()], "{length}");
        assert!(truncation.is_some(), "{length}");
    }
    let (first, second) = EVENTS.split_at(EVENTS.find("{\"index\":2").unwrap());
    let second = compressed(second.as_bytes());
    for length in 1..second.len() {
        let bytes = [&compressed(first.as_bytes())[..], &second[..length]].concat();
        let (events, truncation) = read(&bytes).unwrap();
        assert!(events.len() >= 2 && truncation.is_some(), "{length}: {events:?}");
    }
}

#[test]
fn damaged_gzip_file_gives_no_other_events() {
    let bytes = compressed(EVENTS.as_bytes());
    let header_bytes = 10;
    for bit in header_bytes * 8..bytes.len() * 8 {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);

        // Damage close to the end looks like a missing end, and the last byte of the data has padding bits.
        if let Ok((events, truncation)) = read(&damaged) {
            assert!(whole().starts_with(&events), "{bit}: {events:?}");
            assert!(truncation.is_some() || events == whole(), "{bit}");
        }
    }
}

#[test]
fn damage_is_detected_when_a_history_is_read() {
    let mut bytes = compressed(EVENTS.as_bytes());
    let checksum = bytes.len() - 8;
    bytes[checksum] ^= 1;
    let path = temporary(&bytes);
    let message = read_history(&path).unwrap_err().to_string();
    assert!(message.contains("checksum") && message.contains("copy it again"), "{message}");
}

#[test]
fn members_of_a_gzip_file_are_concatenated() {
    let (first, second) = EVENTS.split_at(100);
    let [first, second, empty] = [first, second, ""].map(|text| compressed(text.as_bytes()));
    for parts in [vec![&first, &second], vec![&empty, &first, &empty, &empty, &second, &empty]] {
        let bytes: Vec<u8> = parts.into_iter().flatten().copied().collect();
        assert_eq!(read(&bytes), Ok((whole(), None)));
    }
    let followed = [first, second, EVENTS.as_bytes().to_vec()].concat();
    let message = read(&followed).unwrap_err();
    assert!(message.contains("the gzip file is damaged"), "{message}");
}

/// A text in UTF-16 with its byte order mark.
fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect()
}

#[test]
fn byte_order_mark_determines_the_encoding_in_every_format() {
    let edn = "{:process 0, :type :invoke, :f :write, :value \"é𝄞\"}\n{:process 0, :type :ok, :f :write, :value \"é𝄞\"}\n";
    let log = "0\t:invoke\t:write\t\"é𝄞\"\n0\t:ok\t:write\t\"é𝄞\"\n";
    let elle = "[{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":\"é𝄞\"}]";
    // It is longer than one chunk of the conversion, so that characters of four bytes are split between chunks.
    let long = EVENTS.replace('é', &"é𝄞".repeat(10_001));
    for text in [EVENTS, edn, log, elle, &long] {
        let expected = read(text.as_bytes()).unwrap();
        assert!(!expected.0.is_empty());
        let marked = format!("\u{feff}{text}").into_bytes();
        for bytes in [marked, utf16(text, u16::to_le_bytes), utf16(text, u16::to_be_bytes)] {
            assert_eq!(read(&bytes), Ok(expected.clone()), "{text:.60}");
            assert_eq!(read(&compressed(&bytes)), Ok(expected.clone()), "{text:.60}");
        }
    }
}

#[test]
fn incomplete_character_at_the_end_is_a_truncation() {
    let bytes = utf16(EVENTS, u16::to_le_bytes);
    for length in [bytes.len() - 3, bytes.len() - 15] {
        let (events, _) = read(&bytes[..length]).unwrap();
        assert_eq!(events, whole()[..events.len()]);
    }
}

#[test]
fn archive_or_unsupported_encoding_is_no_text() {
    let wide = "\u{feff}{}".chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
    let tar = [&b"history.jsonl"[..], &[0; 244], b"ustar\0", EVENTS.as_bytes()].concat();
    for bytes in [
        utf16(EVENTS, u16::to_le_bytes)[2..].to_vec(),
        utf16(EVENTS, u16::to_be_bytes)[2..].to_vec(),
        wide,
        compressed(&tar),
        tar,
        b"PK\x03\x04\x14\0".to_vec(),
        b"\xfd7zXZ\0\0\x04".to_vec(),
    ] {
        let message = read(&bytes).unwrap_err();
        assert!(message.starts_with("1: this is not a text file"), "{message}");
    }
}

#[test]
fn first_event_of_a_growing_file_without_a_header_needs_no_second_one() {
    let first = EVENTS.split_inclusive('\n').next().unwrap();
    let path = temporary(first);
    let mut reader = HistoryReader::follow(&path, || panic!("it waits for more")).unwrap();
    assert_eq!(reader.next_event().unwrap().as_ref(), whole().first());
}

#[test]
fn growing_file_may_have_a_byte_order_mark() {
    let bytes = utf16(EVENTS, u16::to_le_bytes);
    let path = temporary(&bytes[..1]);
    // Appends a few bytes whenever the reader is at the end of the file.
    let (mut written, growing) = (1, path.to_path_buf());
    let wait = move || {
        let next = bytes.len().min(written + 7);
        let mut file = fs::OpenOptions::new().append(true).open(&growing).unwrap();
        file.write_all(&bytes[written..next]).unwrap();
        written = next;
        written < bytes.len()
    };
    let mut reader = HistoryReader::follow(&path, wait).unwrap();
    let events: Vec<Event> = std::iter::from_fn(|| reader.next_event().unwrap()).collect();
    assert_eq!(events, whole());
}

#[test]
fn error_for_events_in_an_array_explains_the_conversion() {
    let message = read(b"[\n  {\"shakedown_history\": 1}\n]\n").unwrap_err();
    assert!(message.contains("one event per line"), "{message}");
}

#[test]
fn error_for_python_dicts_explains_the_conversion() {
    let dict = "{'process': 0, 'type': 'invoke', 'f': 'write', 'value': None}";
    let quoted = "{\"process\": 0, \"type\": \"invoke\", \"f\": \"write\", \"value\": None}";
    for text in
        [format!("{dict}\n"), format!("[{dict}, {dict}]"), format!("{quoted}\n"), format!("[{quoted}]")]
    {
        let message = read(text.as_bytes()).unwrap_err();
        assert!(message.starts_with("1: ") && message.contains("json.dumps(event)"), "{text}: {message}");
    }
    let other = read(b"{\"index\":0,\"time\":1,\"type\":\"invoke\",\"process\":0,\"f\":\"read\",\"error\":\"a: None\",\"x\":1}\n");
    assert!(!other.is_err_and(|message| message.contains("json.dumps")));
}

/// A line without its index, and whether its time goes on.
fn line() -> impl Strategy<Value = String> {
    let kind = select(vec!["invoke", "ok", "ok", "fail", "info"]);
    let plain = ["1", "-7", "null", "true", "\"a\"", "[1, [\"é\"]]", "12345678901"];
    let values = [&plain[..], &["1.0", "{\"a\":1}", "\"\\n\"", "-0", "01"]].concat();
    let rest = [
        r#","key":"k1""#,
        r#", "final": true"#,
        r#","error":"none","node":"n1""#,
        r#","intended":5"#,
        r#","x":1"#,
        "",
    ];
    (kind, 0..3_u32, select(vec!["read", "write", "cas"]), select(values), select(rest.to_vec())).prop_map(
        |(kind, process, f, value, rest)| {
            format!(r#""type":"{kind}","process":{process},"f":"{f}","value":{value}{rest}}}"#)
        },
    )
}

proptest! {
    #[test]
    fn history_does_not_depend_on_how_its_lines_are_read(lines in vec(line(), 0..8), cut in 0..2_usize) {
        let path = temporary("");
        // Lines that end with a tab are read by `serde_json`.
        let [plain, other] = ["", "\t"].map(|end| {
            let numbered = lines.iter().enumerate();
            let text: String =
                numbered.map(|(at, line)| format!("{{\"index\":{at},\"time\":{at}0,{line}{end}\n")).collect();
            fs::write(&path, &text[..text.len().saturating_sub(cut)]).unwrap();
            let reasons = |read: Result<(History, Option<Truncation>), ReadError>| {
                read.map_err(|error| error.to_string().split(" at line").next().map(str::to_owned))
            };
            (reasons(read_history(&path)), reasons(crate::read_history_as(&path, Some(Format::Jsonl))))
        });
        prop_assert_eq!(plain, other);
    }
}
