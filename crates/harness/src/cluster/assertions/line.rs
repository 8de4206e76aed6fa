//! Parses a line of an SDK or a script. Only a complete JSON object is a message; a part of one never is.

use std::borrow::Cow;

use history::assertions::{GapKind, Kind, LossySdk, State};
use serde::Deserialize;
use serde_json::Value;

/// How every line of an SDK begins.
const START: &str = "{\"antithesis_";
/// The SDK for Go reports this as a failed `always` if it was built without cgo. It says nothing about the system.
const CGO_ASSERTION: &str = "Go application under test compiled with CGO enabled";
const DETAILS_KEY: &str = "\"details\"";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message<'a> {
    Assertion(Assertion<'a>),
    SetupComplete,
    /// How an SDK can lose lines, and its language and version.
    LossySdk(GapKind, String),
    /// It decides nothing.
    Other,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Assertion<'a> {
    pub(super) kind: Kind,
    pub(super) state: State,
    pub(super) id: String,
    pub(super) message: String,
    /// The place and the details are parsed only if they are needed. Nothing in them can hide a failure.
    json: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Fields>,
    antithesis_setup: Option<Value>,
    antithesis_sdk: Option<Value>,
}

#[derive(Deserialize)]
struct Fields {
    id: Option<String>,
    message: Option<String>,
    assert_type: String,
    display_type: Option<String>,
    must_hit: Option<bool>,
    hit: bool,
    condition: Option<bool>,
}

#[derive(Deserialize)]
struct Only<T> {
    antithesis_assert: T,
}

/// The messages of a line, and its beginning if that is unreadable. A process that is killed or overwritten leaves a part of
/// a line, and the whole line of another one can follow it directly.
pub(super) fn split(line: &str) -> (Vec<Message<'_>>, Option<&str>) {
    let mut messages = Vec::new();
    let mut rest = line.trim();

    while !rest.is_empty() {
        let last = || {
            let start = rest.rfind(START).filter(|start| *start > 0)?;
            Some((start, parse(&rest[start..])?))
        };

        // The whole line comes first, because details may contain anything.
        let whole = if messages.is_empty() { parse(rest) } else { None };
        let found = whole.map(|message| (0, message)).or_else(last).or_else(|| Some((0, parse(rest)?)));
        let Some((start, message)) = found else { break };

        messages.push(message);
        rest = rest[..start].trim_end();
    }

    messages.reverse();
    (messages, Some(rest).filter(|rest| !rest.is_empty()))
}

/// `None` if the text is not one object, or an assertion lacks what decides about it.
pub(super) fn parse(json: &str) -> Option<Message<'_>> {
    // serde would also take a list for the fields.
    if !json.trim_start().starts_with('{') {
        return None;
    }
    let mut json = Cow::Borrowed(json);
    let line: Line = serde_json::from_str(&json).ok().or_else(|| {
        json = with_details_as_text(&json)?.into();
        serde_json::from_str(&json).ok()
    })?;

    if let Some(fields) = line.antithesis_assert {
        let assertion = fields.into_assertion(json)?;
        return Some(if assertion.id == CGO_ASSERTION {
            Message::Other
        } else {
            Message::Assertion(assertion)
        });
    }
    // The second form is that of the SDK for JavaScript.
    if line.antithesis_setup.is_some_and(|setup| setup["status"] == "complete" || setup == "complete") {
        return Some(Message::SetupComplete);
    }
    Some(line.antithesis_sdk.as_ref().and_then(lossy_sdk).unwrap_or(Message::Other))
}

/// The line with its details in a string. They need not be JSON: Python writes `NaN`, and C++ writes `inf`.
fn with_details_as_text(line: &str) -> Option<String> {
    let after_key = |(at, _)| line[at + DETAILS_KEY.len()..].trim_start().strip_prefix(':');
    let rest = line.match_indices(DETAILS_KEY).find_map(after_key)?;

    let (details, after) = rest.split_at(end_of_value(rest)?);
    let before = &line[..line.len() - rest.len()];
    Some(format!("{before}{}{after}", Value::from(details.trim())))
}

/// The length of the first value, by its quotes and brackets alone; `None` if it does not end.
fn end_of_value(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut bytes = text.bytes().enumerate();

    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b',' | b'}' | b']' if depth == 0 => return Some(at),
            b'}' | b']' if depth == 1 => return Some(at + 1),
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Whether unreadable text is an assertion, and not just the part of one that a killed process has left.
pub(super) fn looks_like_assertion(text: &str, is_whole_line: bool) -> bool {
    text.contains("antithesis_assert") && (is_whole_line || end_of_value(text) == Some(text.len()))
}

fn lossy_sdk(sdk: &Value) -> Option<Message<'static>> {
    let LossySdk { language, gap, fixed_in } = LossySdk::of(sdk["language"]["name"].as_str()?)?;
    let version = sdk["sdk_version"].as_str()?;

    let numbers =
        version.trim_start_matches('v').split(['.', '-', '+']).map_while(|number| number.parse::<u32>().ok());
    let is_fixed = fixed_in.is_some_and(|fixed| numbers.ge(fixed));
    (!is_fixed).then(|| Message::LossySdk(gap, format!("{language} {version}")))
}

impl Fields {
    fn into_assertion(self, json: Cow<'_, str>) -> Option<Assertion<'_>> {
        let kind = self.kind()?;
        let state = match kind {
            _ if !self.hit => State::Declared,
            Kind::Reachable => State::Satisfied,
            Kind::Unreachable => State::Failed,
            _ if self.condition? => State::Satisfied,
            Kind::Sometimes => State::Unsatisfied,
            Kind::Always | Kind::AlwaysOrUnreachable => State::Failed,
        };

        let id = self.id.filter(|id| !id.is_empty()).or_else(|| self.message.clone())?;
        let message = self.message.unwrap_or_else(|| id.clone());
        Some(Assertion { kind, state, id, message, json })
    }

    fn kind(&self) -> Option<Kind> {
        Some(match (&*self.assert_type, self.display_type.as_deref(), self.must_hit) {
            ("always", Some("AlwaysOrUnreachable"), _) | ("always", _, Some(false)) => {
                Kind::AlwaysOrUnreachable
            }
            ("always", ..) => Kind::Always,
            ("sometimes", ..) => Kind::Sometimes,
            ("reachability", Some("Unreachable"), _) => Kind::Unreachable,
            ("reachability", Some("Reachable"), _) | ("reachability", _, Some(true)) => Kind::Reachable,
            ("reachability", _, Some(false)) => Kind::Unreachable,
            _ => return None,
        })
    }
}

impl Assertion<'_> {
    /// `bank.py:12 in transfer`, or as much of that as is known.
    pub(super) fn location(&self) -> String {
        #[derive(Deserialize)]
        struct Fields {
            location: Value,
        }

        let Ok(line) = serde_json::from_str::<Only<Fields>>(&self.json) else { return String::new() };
        let location = line.antithesis_assert.location;
        let text = |field: &str| location[field].as_str().filter(|text| !text.is_empty());

        let file = text("file").map(|file| match location["begin_line"].as_u64() {
            Some(line @ 1..) => format!("{file}:{line}"),
            _ => file.to_owned(),
        });
        Vec::from_iter(file.as_deref().into_iter().chain(text("function"))).join(" in ")
    }

    /// As JSON; empty if there are none.
    pub(super) fn details(&self) -> String {
        #[derive(Deserialize)]
        struct Fields {
            #[serde(default)]
            details: Value,
        }

        match serde_json::from_str::<Only<Fields>>(&self.json).map(|line| line.antithesis_assert.details) {
            Ok(Value::Null) => String::new(),
            Ok(Value::Object(fields)) if fields.is_empty() => String::new(),
            Ok(Value::String(text)) if matches!(self.json, Cow::Owned(_)) => text,
            Ok(details) => details.to_string(),
            Err(error) => format!("(unreadable: {error})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn line(assert_type: &str, must_hit: bool, hit: bool, condition: bool, message: &str) -> String {
        let fields = json!({
            "assert_type": assert_type, "must_hit": must_hit, "hit": hit, "condition": condition,
            "id": message, "message": message, "details": {"text": message},
            "location": {"file": "a.go", "function": "main", "begin_line": 7},
        });
        json!({ "antithesis_assert": fields }).to_string()
    }

    fn assertion(json: &str) -> Assertion<'_> {
        match parse(json) {
            Some(Message::Assertion(assertion)) => assertion,
            other => panic!("{json} is {other:?}"),
        }
    }

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_fail() {
        for (assert_type, must_hit, kind, if_true, if_false) in [
            ("always", true, Kind::Always, State::Satisfied, State::Failed),
            ("always", false, Kind::AlwaysOrUnreachable, State::Satisfied, State::Failed),
            ("sometimes", true, Kind::Sometimes, State::Satisfied, State::Unsatisfied),
            ("reachability", true, Kind::Reachable, State::Satisfied, State::Satisfied),
            ("reachability", false, Kind::Unreachable, State::Failed, State::Failed),
        ] {
            for (hit, condition, state) in
                [(true, true, if_true), (true, false, if_false), (false, false, State::Declared)]
            {
                let json = line(assert_type, must_hit, hit, condition, "m");
                assert_eq!((assertion(&json).kind, assertion(&json).state), (kind, state), "{json}");
            }
        }
    }

    #[test]
    fn assertion_of_go_about_cgo_is_ignored() {
        assert_eq!(parse(&line("always", true, true, false, CGO_ASSERTION)), Some(Message::Other));
    }

    #[test]
    fn other_lines_decide_nothing() {
        let sdk =
            |name, version| json!({"antithesis_sdk": {"language": {"name": name}, "sdk_version": version}});
        for other in [
            sdk("Go", "0.10.0"),
            sdk("C++", "0.5.1"),
            sdk("Python", "0.4.0"),
            json!({"antithesis_setup": {}}),
            json!({"mine": 1}),
        ] {
            assert_eq!(parse(&other.to_string()), Some(Message::Other));
        }
        for (name, version, gap) in [
            ("Go", "0.5.0", GapKind::TruncatingSdk),
            ("Rust", "0.2.9", GapKind::TruncatingSdk),
            ("JavaScript", "0.1.0-dev.1", GapKind::TruncatingSdk),
            ("C++", "0.4.5", GapKind::BufferingSdk),
        ] {
            assert_eq!(
                parse(&sdk(name, version).to_string()),
                Some(Message::LossySdk(gap, format!("{name} {version}")))
            );
        }
    }

    #[test]
    fn assertion_without_a_condition_or_of_another_type_is_unreadable() {
        assert_eq!(parse(r#"{"antithesis_assert":{"assert_type":"always","hit":true,"id":"a"}}"#), None);
        assert_eq!(parse(&line("eventually", true, true, false, "m")), None);
        assert_eq!(parse("[null, null, null]"), None);
    }

    #[test]
    fn odd_details_do_not_hide_a_failure() {
        let deep = "[".repeat(1000) + &"]".repeat(1000);
        for details in [&deep, r#""\udc80""#, "1e999"] {
            let json = line("always", true, true, false, "m").replace(r#"{"text":"m"}"#, details);
            assert_eq!(assertion(&json).state, State::Failed);
            assert_eq!(assertion(&json).location(), "a.go:7 in main");
            assert!(assertion(&json).details().starts_with("(unreadable"));
        }
    }

    #[test]
    fn details_need_not_be_json() {
        for details in [r#"{"a": NaN, "b": [-Infinity, "}"]}"#, "inf", "{'a': None}", "\"a\tb\"", ""] {
            for (condition, state) in [(false, State::Failed), (true, State::Satisfied)] {
                let json = line("always", true, true, condition, "details")
                    .replace(r#"{"text":"details"}"#, details);
                assert_eq!((assertion(&json).state, &*assertion(&json).details()), (state, details));
            }
        }
    }

    proptest! {
        #[test]
        fn message_is_read_as_it_was_written(message in "(?s).{1,20}", condition: bool) {
            let json = line("always", true, true, condition, &message);
            prop_assert_eq!(&assertion(&json).message, &message);
            prop_assert_eq!(assertion(&json).details(), json!({"text": message}).to_string());
        }

        #[test]
        fn part_of_a_line_is_never_an_assertion(message in "[a-z{}\":\\\\ ]{1,20}", cut: prop::sample::Index) {
            let torn = line("always", true, true, false, &message);
            let (head, tail) = torn.split_at(1 + cut.index(torn.len() - 1));
            for part in [head, tail] {
                prop_assert_eq!(split(part), (Vec::new(), Some(part.trim())));
                prop_assert!(!looks_like_assertion(head, false));
            }

            let whole = line("sometimes", true, true, true, &message);
            let joined = format!("{head}{whole}{whole}");
            let expected = vec![parse(&whole).unwrap(), parse(&whole).unwrap()];
            prop_assert_eq!(split(&joined), (expected, Some(head.trim())));
        }

        #[test]
        fn any_text_is_survived(text in r#"(\{"antithesis_(assert|sdk|setup)":|[{}\[\]",:0é ]|null){0,12}"#) {
            let (messages, _) = split(&text);
            prop_assert!(!messages.iter().any(|message| matches!(message, Message::Assertion(_))));
        }
    }
}
