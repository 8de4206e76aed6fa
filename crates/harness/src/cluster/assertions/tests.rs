//! Files as SDKs and scripts write them, and what is stored of them.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use history::Clock;
use history::assertions::{self, Entry, GapKind, State};
use proptest::prelude::*;
use serde_json::json;

use super::log::MOST_ASSERTIONS;
use super::tail::{FILE_LIMIT_BYTES, LINE_LIMIT_BYTES};
use super::*;

const SECRET: &str = "s3cret-\"token\"";

fn always(message: &str, condition: bool) -> String {
    with_details(message, condition, "")
}

fn with_details(message: &str, condition: bool, details: &str) -> String {
    let fields = json!({"assert_type": "always", "hit": true, "condition": condition, "message": message, "details": details});
    format!("{}\n", json!({ "antithesis_assert": fields }))
}

fn sink() -> EventSink {
    EventSink::new(Clock::start(), tokio::sync::mpsc::channel(1).0)
}

/// A source that is read only when a test says so.
struct Fixture {
    run: tempfile::TempDir,
    log: Log,
    source: Source,
}

impl Fixture {
    fn new() -> Self {
        let run = tempfile::tempdir().unwrap();
        let log = Log::create(&RunPaths::new(run.path()), &[SECRET], &sink()).unwrap();
        let source = Source::create(run.path().join("1"), Reporter::default()).unwrap();
        Self { run, log, source }
    }

    /// Opens the file as the SDK for Go 0.5.0 does.
    fn truncating_writer(&self) -> File {
        File::create(&self.source.environment()[0].1).unwrap()
    }

    fn script_file(&self) -> PathBuf {
        Path::new(&self.source.environment()[1].1).join("sdk.jsonl")
    }

    fn append(&self, bytes: impl AsRef<[u8]>) {
        let mut file = File::options().create(true).append(true).open(self.script_file()).unwrap();
        file.write_all(bytes.as_ref()).unwrap();
    }

    fn read(&mut self) {
        self.source.read(&self.log);
    }

    fn close(mut self) -> Vec<Entry> {
        self.source.close(&self.log);
        assertions::read(&RunPaths::new(self.run.path())).unwrap()
    }
}

fn failures(entries: &[Entry]) -> Vec<&str> {
    Vec::from_iter(entries.iter().filter_map(|entry| match entry {
        Entry::Assertion(report) if report.state == State::Failed => Some(&*report.message),
        _ => None,
    }))
}

fn gaps(entries: &[Entry]) -> Vec<GapKind> {
    Vec::from_iter(entries.iter().filter_map(|entry| match entry {
        Entry::Gap(gap) => Some(gap.kind),
        _ => None,
    }))
}

#[test]
fn repeated_lines_are_stored_once() {
    let fixture = Fixture::new();
    fixture.append((always("a", true) + &always("a", false)).repeat(1000));
    assert_eq!(fixture.close().len(), 2);
}

#[test]
fn truncating_processes_that_start_one_after_another_get_their_own_files() {
    let mut fixture = Fixture::new();
    let mut first = fixture.truncating_writer();
    fixture.read();
    first.write_all(always("first", false).as_bytes()).unwrap();

    let mut second = fixture.truncating_writer();
    second.write_all(always("second", false).as_bytes()).unwrap();
    first.write_all(always("third", false).as_bytes()).unwrap();

    let entries = fixture.close();
    assert_eq!(failures(&entries), ["first", "third", "second"]);
    assert_eq!(gaps(&entries), []);
}

#[test]
fn truncating_processes_that_share_a_file_are_read_again_and_reported() {
    let mut fixture = Fixture::new();
    let mut first = fixture.truncating_writer();
    let mut second = fixture.truncating_writer();

    first.write_all(always("a long message of the first", false).as_bytes()).unwrap();
    fixture.read();
    second.write_all(always("second", false).as_bytes()).unwrap();

    let entries = fixture.close();
    assert_eq!(failures(&entries), ["a long message of the first", "second"]);
    assert_eq!(gaps(&entries), [GapKind::Overwritten, GapKind::UnreadableLine]);
}

#[test]
fn line_after_a_hole_is_read() {
    let fixture = Fixture::new();
    let mut writer = fixture.truncating_writer();
    writer.write_all(always("lost", true).as_bytes()).unwrap();
    fixture.truncating_writer();
    writer.write_all(always("kept", false).as_bytes()).unwrap();

    assert_eq!(failures(&fixture.close()), ["kept"]);
}

#[test]
fn file_that_a_script_replaces_is_read_too() {
    let mut fixture = Fixture::new();
    fixture.append(always("old", false));
    fixture.read();
    fs::remove_file(fixture.script_file()).unwrap();
    fixture.append(always("new", false).trim_end());

    assert_eq!(failures(&fixture.close()), ["old", "new"]);
}

#[test]
fn line_of_a_killed_process_is_unreadable_and_no_result() {
    let fixture = Fixture::new();
    let line = always("torn", false);
    fixture.append(&line[..line.len() - 2]);

    let entries = fixture.close();
    assert_eq!((failures(&entries), gaps(&entries)), (vec![], vec![GapKind::UnreadableLine]));
}

#[test]
fn failure_with_wrong_quotes_is_not_passed_over() {
    let fixture = Fixture::new();
    fixture.append(always("a", false).replace("\"a\"", "\"say \"a\"\""));
    assert_eq!(gaps(&fixture.close()), [GapKind::UnreadableFailure]);
}

#[test]
fn finished_report_in_another_form_is_not_passed_over() {
    let line = always("a", false);
    let indented = format!("{:#}\n", line.parse::<serde_json::Value>().unwrap());
    let wide = String::from_iter(line.chars().flat_map(|character| [character, '\0']));

    for text in [indented, wide, line.replace("false", "0"), format!("[{}]", line.trim())] {
        let fixture = Fixture::new();
        fixture.append(&text);
        assert!(gaps(&fixture.close()).contains(&GapKind::UnreadableFailure), "{text}");
    }
}

#[test]
fn empty_file_hides_assertions_only_if_it_was_opened_as_in_cpp() {
    for (has_changed_mode, expected) in [(true, vec![GapKind::BufferingSdk]), (false, vec![])] {
        let mut fixture = Fixture::new();
        fixture.truncating_writer();
        fixture.source.has_changed_mode = has_changed_mode;
        assert_eq!(gaps(&fixture.close()), expected);
    }
}

#[test]
fn long_line_is_reported_and_the_next_one_is_read() {
    let fixture = Fixture::new();
    fixture.append(with_details("long", false, &"x".repeat(3 * LINE_LIMIT_BYTES)) + &always("next", false));

    let entries = fixture.close();
    assert_eq!((failures(&entries), gaps(&entries)), (vec!["next"], vec![GapKind::LineTooLong]));
}

#[test]
fn large_file_is_reported() {
    let fixture = Fixture::new();
    fixture.truncating_writer().set_len(FILE_LIMIT_BYTES + 1).unwrap();
    assert_eq!(gaps(&fixture.close()), [GapKind::FileTooLarge]);
}

#[test]
fn failure_is_stored_beyond_the_limit_of_assertions() {
    let fixture = Fixture::new();
    fixture
        .append(String::from_iter((0..MOST_ASSERTIONS + 9).map(|number| always(&number.to_string(), true))));
    fixture.append(always("last", false));

    let entries = fixture.close();
    assert_eq!((failures(&entries), gaps(&entries)), (vec!["last"], vec![GapKind::TooManyAssertions]));
    assert_eq!(entries.len(), MOST_ASSERTIONS + 2);
}

#[test]
fn folder_in_place_of_the_file_is_reported() {
    let fixture = Fixture::new();
    fs::create_dir(fixture.script_file()).unwrap();
    assert_eq!(gaps(&fixture.close()), [GapKind::UnreadableFile]);
}

#[test]
fn secrets_are_removed_before_texts_are_shortened() {
    let fixture = Fixture::new();
    for padding in [0, 297, 1996] {
        let text = "x".repeat(padding) + SECRET;
        fixture.append(with_details(&text, false, &text));
    }
    fixture.append("{\"token\": \"s3cret-");

    let entries = fixture.close();
    assert_eq!(entries.len(), 4);
    assert!(!format!("{entries:?}").contains("s3c"), "{entries:?}");
}

#[tokio::test]
async fn setup_message_arrives_while_its_process_runs_and_no_file_stays() {
    let run = tempfile::tempdir().unwrap();
    let paths = RunPaths::new(run.path());
    let assertions = Assertions::new(&paths, &[], &sink()).unwrap();

    let environment = assertions.of_node(&NodeId::numbered(1)).unwrap();
    fs::write(&environment[0].1, r#"{"antithesis_setup": {"status": "complete"}}"#).unwrap();
    tokio::time::timeout(Duration::from_secs(30), assertions.setup_complete()).await.unwrap();

    let command = assertions.of_command("run", None).unwrap();
    fs::write(&command.environment()[0].1, always("a", false)).unwrap();
    drop(command);
    assert_eq!(failures(&assertions::read(&paths).unwrap()), ["a"]);

    assertions.finish().await.unwrap();
    assert_eq!(files::entries(run.path()), [assertions::path(&paths)]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn result_does_not_depend_on_when_the_file_is_read(sizes in prop::collection::vec(1..150_usize, 0..8)) {
        let text = always("é", false) + &always("b", true) + &always("c", false);
        let mut fixture = Fixture::new();

        let mut rest = text.as_bytes();
        for size in sizes {
            fixture.append(rest.split_off(..size.min(rest.len())).unwrap());
            fixture.read();
        }
        fixture.append(rest);

        let entries = fixture.close();
        prop_assert_eq!((failures(&entries), entries.len()), (vec!["é", "c"], 3));
    }
}
