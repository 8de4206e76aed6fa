//! Reads one JUnit file. The format has no standard, so this follows what common runners write.

use std::collections::HashSet;

use checker::commands::cases::{Case, Cases, MOST_TESTS, Passes, without_parents};
use checker::commands::runners::go_message_in;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

/// The `classname` of all tests of `node --test`.
const NO_CLASS: &str = "test";
/// How Catch2 ends the message of `skipped` for a test that is expected to fail.
const MAY_FAIL: &str = "!mayfail";
/// How deep elements are nested.
const MOST_DEPTH: usize = 100;

#[derive(Debug, derive_more::Display)]
pub(super) enum Error {
    #[display("it is XML of another kind")]
    OtherFormat,
    Damaged(String),
}

#[derive(Default)]
struct Test {
    case: Case,
    has_failed: bool,
    is_skipped: bool,
    /// Node and Catch2 have both `skipped` and `failure` for a test that is expected to fail.
    may_fail: bool,
    /// Whether an attribute says that it has failed, and no element has yet.
    has_failed_status: bool,
}

/// An open element.
struct Element {
    /// The name of a suite.
    suite: Option<String>,
    /// The failures that a suite counts, if it does.
    declared: Option<u64>,
    /// The same for its tests.
    tests: Option<usize>,
    seen_before: u64,
}

#[derive(Default)]
struct File {
    open: Vec<Element>,
    test: Option<Test>,
    /// The failures of the present suite, and of those before it.
    recent: Vec<Case>,
    failed: Vec<Case>,
    /// The names in the present suite, and the passed tests whose name an earlier one had.
    names: HashSet<String>,
    repeated: Vec<Case>,
    passed: u64,
    passes: Passes,
    is_partial: bool,
    /// The elements so far that a suite can count as failures.
    seen: u64,
    /// Whether a suite counts more.
    lacks_failure: bool,
    /// The text so far of a failure without a useful `message`, and whether it is the output of a Go test.
    text: Option<(String, bool)>,
}

/// Adds the tests of a file to `cases`, also those before any damage.
pub(super) fn read(bytes: &[u8], cases: &mut Option<Cases>) -> Result<(), Error> {
    let mut file = File::default();
    let result = file.parse(&text(bytes)?);
    if matches!(result, Err(Error::OtherFormat)) {
        return result;
    }
    file.end_test();
    file.end_suite(None);
    while !file.open.is_empty() {
        file.close();
    }

    let cases = cases.get_or_insert_default();
    cases.has_failure |= file.lacks_failure || !file.failed.is_empty();
    cases.is_partial |= file.lacks_failure || file.is_partial || result.is_err();
    cases.passed = Some(cases.passed.unwrap_or(0) + file.passed);
    cases.passes.append(file.passes);

    cases.failed.append(&mut file.failed);
    cases.is_partial |= cases.failed.len() > 2 * MOST_TESTS;
    cases.failed.truncate(2 * MOST_TESTS);
    result
}

/// Runners copy the output of tests into their files, so invalid bytes are replaced wherever the encoding is known.
fn text(bytes: &[u8]) -> Result<String, Error> {
    let declared = match Reader::from_reader(bytes).read_event() {
        Ok(Event::Decl(declaration)) => declaration.encoding().and_then(Result::ok).map(String::from),
        _ => None,
    };
    let encoding = declared.as_deref().unwrap_or("UTF-8").as_bytes();

    std::io::read_to_string(internal::files::decoded(bytes, Some(encoding))).map_err(|_| {
        let name = internal::text::quoted(encoding);
        Error::Damaged(format!("its encoding {name} is unknown; let the runner write UTF-8"))
    })
}

impl File {
    fn parse(&mut self, xml: &str) -> Result<(), Error> {
        let mut reader = Reader::from_str(xml);
        reader.config_mut().expand_empty_elements = true;
        reader.config_mut().allow_dangling_amp = true;

        let mut has_root = false;
        loop {
            let event = reader.read_event();
            let part = match event
                .map_err(|_| Error::Damaged(format!("invalid XML at byte {}", reader.error_position())))?
            {
                Event::Start(element) => {
                    let is_known =
                        matches!(element.local_name().as_ref(), "testsuites" | "testsuite" | "testcase");
                    if !std::mem::replace(&mut has_root, true) && !is_known {
                        return Err(Error::OtherFormat);
                    }
                    if self.open.len() == MOST_DEPTH {
                        return Err(Error::Damaged(format!("more than {MOST_DEPTH} nested elements")));
                    }
                    self.start(&element);
                    continue;
                }
                Event::End(element) => {
                    self.end(element.local_name().as_ref());
                    continue;
                }
                Event::Eof if !has_root => return Err(Error::Damaged("it has no XML".to_owned())),
                Event::Eof if !self.open.is_empty() => {
                    return Err(Error::Damaged("it ends too early".to_owned()));
                }
                Event::Eof => return Ok(()),
                _ if self.text.is_none() => continue,
                Event::Text(part) => (*part).to_owned(),
                Event::CData(part) => (*part).to_owned(),
                Event::GeneralRef(name) => {
                    let reference = format!("&{};", &*name);
                    quick_xml::escape::unescape(&reference).unwrap_or_default().into_owned()
                }
                _ => continue,
            };
            self.text.iter_mut().for_each(|(text, _)| *text += &part);
        }
    }

    fn start(&mut self, element: &BytesStart<'_>) {
        let get = |key| attribute(element, key);
        let mut opened = Element { suite: None, declared: None, tests: None, seen_before: self.seen };

        match element.local_name().as_ref() {
            name @ ("testsuites" | "testsuite") => {
                let numbers =
                    ["failures", "errors"].into_iter().filter_map(|key| get(key)?.parse::<u32>().ok());
                opened.declared = numbers.map(u64::from).reduce(u64::saturating_add);
                opened.tests = get("tests").and_then(|number| number.parse().ok());
                opened.suite = get("name").filter(|_| name == "testsuite");
            }
            "testcase" => self.test = Some(self.test_of(element)),
            "skipped" => {
                // pytest has both elements for a skipped test whose teardown fails, and counts that.
                let is_uncounted = self.open.iter().rev().find_map(|open| open.declared) == Some(0);
                let is_marked = get("type").is_some_and(|kind| kind == "todo")
                    || get("message").is_some_and(|message| message.ends_with(MAY_FAIL));
                if let Some(test) = &mut self.test {
                    test.is_skipped = true;
                    test.may_fail |= is_marked || is_uncounted;
                }
            }
            "failure" | "error" | "flakyFailure" | "flakyError" | "rerunFailure" | "rerunError" => {
                self.seen += 1;
                self.is_partial |= self.test.is_none();
                let test = self.test.get_or_insert_default();
                test.has_failed = true;
                test.has_failed_status = false;

                // The converters for Go have the same message for every failure.
                match get("message") {
                    Some(message) if message != "Failed" => test.case.explain(&message),
                    message => self.text = Some((String::new(), message.is_some())),
                }
            }
            _ => {}
        }
        self.open.push(opened);
    }

    fn test_of(&self, element: &BytesStart<'_>) -> Test {
        let class = attribute(element, "classname");
        let name = attribute(element, "name");

        let whole = match &class {
            Some(class) if name.as_ref() == Some(class) => class.clone(),
            Some(class) if class != NO_CLASS => {
                Vec::from_iter([class].into_iter().chain(&name).map(String::as_str)).join(".")
            }
            _ => Vec::from_iter(
                self.open.iter().filter_map(|open| open.suite.as_ref()).chain(&name).map(String::as_str),
            )
            .join(" › "),
        };
        let states = ["status", "result"].map(|key| attribute(element, key).unwrap_or_default());
        let has_state = |wanted: &[&str]| states.iter().any(|state| wanted.contains(&&*state.to_lowercase()));
        Test {
            is_skipped: has_state(&["notrun", "disabled", "skipped"]),
            has_failed_status: has_state(&["fail", "failed", "failure", "error", "errored"]),
            case: Case::new(&whole),
            ..Test::default()
        }
    }

    fn close(&mut self) {
        let Some(Element { declared, seen_before, .. }) = self.open.pop() else { return };
        self.lacks_failure |= declared > Some(self.seen - seen_before);
    }

    fn end(&mut self, element: &str) {
        let tests = self.open.last().and_then(|open| open.tests);
        self.close();
        if let Some(((text, is_of_go), test)) = self.text.take().zip(self.test.as_mut()) {
            self.is_partial |= is_of_go && text.lines().any(|line| line.starts_with("panic: "));
            let message = if is_of_go { go_message_in(&text) } else { String::new() };
            test.case.explain(if message.is_empty() && !text.contains("--- FAIL: ") {
                &text
            } else {
                &message
            });
        }

        match element {
            "testcase" => self.end_test(),
            "failure" | "error" if self.test.as_ref().is_some_and(|test| test.case.name.is_empty()) => {
                self.end_test()
            }
            "testsuite" => self.end_suite(tests),
            _ => {}
        }
    }

    fn end_test(&mut self) {
        let Some(test) = self.test.take() else { return };
        self.seen += u64::from(test.has_failed_status);
        let is_repeated = !self.names.insert(test.case.name.clone());

        if (test.has_failed || test.has_failed_status) && !test.may_fail {
            if self.recent.len() + self.failed.len() < 2 * MOST_TESTS {
                self.recent.push(test.case);
            } else {
                self.is_partial = true;
            }
        } else if !test.is_skipped {
            self.passed += 1;
            self.passes.add(&test.case.name);
            if is_repeated && self.repeated.len() < 2 * MOST_TESTS {
                self.repeated.push(test.case);
            }
        }
    }

    /// `tests` is how many the suite counts.
    fn end_suite(&mut self, tests: Option<usize>) {
        // pytest writes an empty case for each failed attempt, and counts the test once. `go test -count` counts each case.
        let mut repeated = std::mem::take(&mut self.repeated);
        if tests == Some(std::mem::take(&mut self.names).len()) {
            self.recent.append(&mut repeated);
        }
        self.failed.extend(without_parents(std::mem::take(&mut self.recent)));
    }
}

/// A value with an unknown entity stays as it is.
fn attribute(element: &BytesStart<'_>, key: &str) -> Option<String> {
    let found = element.try_get_attribute(key).ok()??;
    let value = found.normalized_value(XmlVersion::Implicit1_0).unwrap_or_else(|_| found.value.clone());
    Some(value.into_owned()).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const XML: &str = "<testsuites><testsuite name='shop'><testcase classname='a' name='Flaky'><failure/></testcase>\
        <testcase classname='a' name='Tötal/1'><failure message='Failed'>a.go:5: 99 &lt; <![CDATA[100]]></failure></testcase>\
        <testcase classname='a' name='Tötal'><failure message='Failed'>--- FAIL: Tötal (0.00s)</failure></testcase>\
        <testcase classname='a' name='Flaky'/><testcase classname='a' name='rerun'><flakyFailure message='lost'/></testcase>\
        <testcase classname='test' name='later'><skipped type='todo'/><failure/></testcase>\
        <testcase classname='test' name='twice'><error message='no'/></testcase><testcase classname='test' name='twice'/>\
        </testsuite></testsuites>";

    #[test]
    fn list_has_every_failed_attempt_in_each_encoding() {
        let latin = format!("<?xml version='1.0' encoding='ISO-8859-1'?>{XML}")
            .chars()
            .map(|one| one as u8)
            .collect();
        let little = format!("\u{feff}{XML}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = format!("\u{feff}{XML}").encode_utf16().flat_map(u16::to_be_bytes).collect();

        for bytes in [XML.as_bytes().to_vec(), latin, little, big] {
            let mut cases = None;
            read(&bytes, &mut cases).unwrap();
            let cases = cases.unwrap();
            let failed =
                Vec::from_iter(cases.failed.iter().map(|case| format!("{}: {}", case.name, case.message)));
            assert_eq!(
                failed,
                ["a.Flaky: ", "a.Tötal/1: a.go:5: 99 < 100", "a.rerun: lost", "shop › twice: no"]
            );
            assert_eq!((cases.passed, cases.is_partial), (Some(2), false));
        }
    }

    #[test]
    fn names_keep_their_declared_encoding() {
        let name = |encoding: &str, name: &[u8]| {
            let start = format!("<?xml version='1.0' encoding='{encoding}'?><testcase name='");
            let mut cases = None;
            read(&[start.as_bytes(), name, b"'><failure/></testcase>"].concat(), &mut cases)
                .map(|()| cases.unwrap().failed.remove(0).name)
                .unwrap_or_else(|error| error.to_string())
        };

        assert_eq!(name("Shift_JIS", b"\x8d\x87\x8c\x76"), "合計");
        assert_eq!(name("utf-16", "合計".as_bytes()), "合計");
        assert_eq!(name("UTF-8", b"a\xff"), "a\u{fffd}");
        assert_eq!(name("cp932", b"total"), "total");
        assert_eq!(name("cp932", b"\x8d\x87"), "its encoding `cp932` is unknown; let the runner write UTF-8");
    }

    #[test]
    fn failure_counts_in_any_form_unless_it_is_expected() {
        let table = [
            ("<testsuite errors='1'/><testsuite><testcase name='a'/></testsuite>", true),
            (
                "<testsuite failures='1'/><testsuite><testcase name='a'><flakyFailure/></testcase></testsuite>",
                true,
            ),
            ("<testsuite><testcase name='a' status='FAILED'/></testsuite>", true),
            ("<testsuite errors='1'><testcase name='a'><skipped/><error/></testcase></testsuite>", true),
            ("<testsuite><testcase name='a'/><testcase name='a'><failure/></testcase></testsuite>", true),
            ("<testsuite failures='0'><testcase name='a'><skipped/><failure/></testcase></testsuite>", false),
            (
                "<testcase name='a'><skipped message='TEST_CASE tagged with !mayfail'/><failure/></testcase>",
                false,
            ),
            ("<testcase name='a'><failure/></testcase><testcase name='a'/>", true),
            ("<testcase name='a'><flakyError><stackTrace>x</stackTrace></flakyError></testcase>", true),
            ("<testcase name='a'><rerunFailure/></testcase>", true),
            ("<testsuite tests='1'><testcase name='a'/><testcase name='a'/></testsuite>", true),
            ("<testsuite tests='2'><testcase name='a'/><testcase name='a'/></testsuite>", false),
            ("<testsuite><testcase name='a'/><testcase name='a'/></testsuite>", false),
        ];
        for (suites, has_failure) in table {
            let mut cases = None;
            read(format!("<testsuites>{suites}</testsuites>").as_bytes(), &mut cases).unwrap();

            assert_eq!(cases.unwrap().has_failure, has_failure, "{suites}");
        }
    }

    proptest! {
        #[test]
        fn file_that_is_cut_off_is_an_error(end in 0..XML.len()) {
            prop_assert!(read(&XML.as_bytes()[..end], &mut None).is_err());
        }
    }
}
