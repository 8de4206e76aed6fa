//! The names of lines of real loggers, and of tests.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const LINES: &str = include_str!("lines.txt");
const MESSAGES: [&str; 4] = [
    "the peer is slow",
    "the peer is gone",
    "compaction failed, error: timeout",
    "replication failed, error: timeout",
];

fn templates() -> impl Iterator<Item = &'static str> {
    LINES.lines().skip(1).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Fills in a template. `state` is that of a linear congruential generator.
fn filled(template: &str, message: &str, state: &mut u64) -> String {
    let mut below = |limit: usize| {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (*state >> 33) as usize % limit
    };

    let mut parts = template.split('<');
    let mut line = parts.next().unwrap().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('>').unwrap();
        let choice = below(1 << 30);
        let mut of = |letters: &str, length| {
            String::from_iter((0..length).map(|_| char::from(letters.as_bytes()[below(letters.len())])))
        };
        let mut hex = |length| of("0123456789abcdef", length);

        line += &match name {
            "message" => message.to_owned(),
            "n" => (1 + (choice >> (choice % 29))).to_string(),
            "hex" => hex(8),
            "uuid" => [8, 4, 4, 4, 12].map(hex).join("-"),
            "word" => of("abcdefghijklmnopqrstuvwxyz", 8),
            "base36" => of("0123456789abcdefghijklmnopqrstuvwxyz", 8),
            "ulid" => format!("01{}", of("0123456789ABCDEFGHJKMNPQRSTVWXYZ", 24)),
            "long" => of("ghijk /", 2000),
            "role" => of("MSC", 1),
            "ip" => format!("10.0.{}.{}:{}", choice % 3, choice % 251, choice % 65_521),
            "clock" => format!("{:02}:{:02}:{:02}", choice % 24, choice % 59, choice % 53),
            "iso" => format!(
                "2027-01-{:02}T10:{:02}:00.{}{}",
                1 + choice % 28,
                choice % 59,
                choice % 997,
                ["Z", "+01:00"][choice % 2]
            ),
            "month" => ["Jan", "Feb", "Dec"][choice % 3].to_owned(),
            "duration" => ["15ms", "1.5s", "1m30.2s", "870µs", "2 s"][choice % 5].to_owned(),
            "list" => ["[1]", "[1 2 3]", "[4, -5]"][choice % 3].to_owned(),
            other => panic!("{other}"),
        };
        line += rest;
    }
    line
}

#[test]
fn thousand_lines_of_a_logger_have_one_name_for_each_message() {
    let mut state = 1;
    let mut shown = String::new();
    for template in templates() {
        let names = MESSAGES.map(|message| name_of_line(&filled(template, message, &mut state)));
        assert_eq!(internal::lists::distinct(&names).len(), MESSAGES.len(), "{template}");

        for _ in 0..1000 {
            let line = filled(template, MESSAGES[0], &mut state);
            assert_eq!(name_of_line(&line), names[0], "{line}");
        }
        shown.extend([&names[0], "\n"]);
    }
    expect_test::expect_file!["names.txt"].assert_eq(&shown);
}

#[test]
fn different_messages_have_different_names() {
    let long = "very ".repeat(200);
    let pairs = [
        ("invalid key size", "invalid key type"),
        ("key not found", "key not allowed"),
        ("bad request: ERR_EMPTY", "bad request: ERR_TOO_LONG"),
        ("request id missing", "request id mismatch"),
        ("id allocation failed", "id verification failed"),
        (r#"cannot handle request: "timed out""#, r#"cannot handle request: "wrong checksum""#),
        (
            r#"{"Level":"Error","MessageTemplate":"slow","Exception":"EOF"}"#,
            r#"{"Level":"Error","MessageTemplate":"torn","Exception":"EOF"}"#,
        ),
        (
            r#"{"level":"error","text":"slow","error":"EOF"}"#,
            r#"{"level":"error","text":"torn","error":"EOF"}"#,
        ),
        (
            r#"{"level":"error","step":"read","error":true}"#,
            r#"{"level":"error","step":"sync","error":true}"#,
        ),
        (r#"level=error msg="" step=read"#, r#"level=error msg="" step=sync"#),
        ("request GetUser failed", "request PutUser failed"),
        ("cannot vote in state=leader", "cannot vote in state=follower"),
        ("read/write conflict", "write/write conflict"),
        ("crc32 mismatch", "sha256 mismatch"),
        ("Http2ConnectionException", "Http2StreamException"),
        ("[raft] failed", "[storage] failed"),
        ("ERROR [raft] failed", "ERROR [storage] failed"),
        ("ERROR [pool] failed", "ERROR [worker] failed"),
        (r#"assertion "a > b" failed"#, r#"assertion "a < b" failed"#),
        (
            r#"ERROR peer said {"code":"FULL","message":"no"}"#,
            r#"ERROR peer said {"code":"TORN","message":"no"}"#,
        ),
        (r#"{"msg":"failed","error":"EOF"}"#, r#"{"msg":"failed","error":"bad checksum"}"#),
        (r#"{"msg":"failed","err":{"reason":"full"}}"#, r#"{"msg":"failed","err":{"reason":"torn"}}"#),
        (r#"{"level":"error","what":"slow"}"#, r#"{"level":"error","what":"torn"}"#),
        ("level=error msg=disk is full", "level=error msg=disk is gone"),
        ("level=error what=slow", "level=error what=torn"),
        ("panicked at src/log.rs:1:2: None", "panicked at src/vote.rs:1:2: None"),
        (&format!("{long} slow"), &format!("{long} torn")),
    ];
    for (one, other) in pairs {
        assert_ne!(name_of_line(one), name_of_line(other), "{one}");
    }
}

#[test]
fn name_of_a_test_loses_only_generated_parts() {
    let table = [
        ("test_get[0b9e4a1c-abcd-4f00-9c1d-77e2a3b4c5d6]", "test_get[#]"),
        ("TestKeys/seed_1799090407", "TestKeys/seed_#"),
        ("p(Order)[com.shop.Order@1b6d3586]", "p(Order)[com.shop.Order@#]"),
        ("opens /tmp/pytest-3/db at 2027-01-04T10:02:03.5Z", "opens # at #"),
        ("test_ping[redis://127.0.0.1:40123/0]", "test_ping[redis://#]"),
    ];
    for (name, expected) in table {
        assert_eq!(without_generated(name), expected);
    }
    for name in [
        "test_issue_101",
        "tests/a.py::test_total[1-2]",
        "TestHttp2ReadsUtf8/key=a",
        "a  #",
        "TestV1ToV2Migration",
        "test_20240101[4294967295]",
        "max[0x7FFFFFFF]",
    ] {
        assert_eq!(without_generated(name), name);
    }
}

#[test]
fn fields_that_name_a_place_count_without_its_line() {
    let name =
        |fields: &str| name_of_line(&format!(r#"{{"c":"ASSERT","msg":"failed","attr":{{{fields}}}}}"#));
    for (fields, expected) in [
        (r#""expr":"a <= b","file":"src/repl/log.cpp","line":7"#, "failed: a <= b (log.cpp)"),
        (r#""msgid":40507"#, "failed (40507)"),
        (r#""reason":"torn page 7","file":"/data/7.sst""#, "failed: torn page #"),
        (
            r#""source":{"file":"/src/log.go","function":"a.org/kv.Flush","line":7}"#,
            "failed (log.go, kv.Flush)",
        ),
    ] {
        assert_eq!(name(fields), expected);
    }
}

#[test]
fn entry_is_named_with_its_exceptions_and_its_frame() {
    let entry = with_details("10:02:03 ERROR task 7 failed", &["KeyError: 'k7'"], Some("kv.decode_v2"));

    assert_eq!(name_of_entry(&entry), "ERROR task # failed; KeyError: # in kv.decode_v2");
    assert_eq!(quoted_line(&entry), "10:02:03 ERROR task 7 failed; KeyError: 'k7' in kv.decode_v2");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn numbers_and_addresses_make_no_difference(text in "\\PC{0,40}", one: u32, other: u32) {
        let line = |number: u32| format!("{number} panic: at {number:#x} on n{number} {text}");
        prop_assert_eq!(name_of_line(&line(one)), name_of_line(&line(other)));
    }

    #[test]
    fn any_mix_of_syntax_has_a_name_without_digits(
        parts in prop::collection::vec("key|id|msg|err|é|[a-f]{1,7}|[0-9]{1,9}|10:02:03|/tmp/|[-_ \t=:/.,\\\\\"'`#\\[\\]{}()]", 0..30),
    ) {
        let line = parts.concat();
        prop_assert!(!name_of_line(&line).contains(|c: char| c.is_ascii_digit()));

        let test = without_generated(&line);
        prop_assert!(test.len() <= line.len() + parts.len());
    }
}
