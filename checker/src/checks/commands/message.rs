//! Finds the test that failed, and its message, in the output of a test runner.
//!
//! The result only explains a failure. The exit status alone decides whether there is one.

use internal::text::shortened;

/// Begins a line that a run puts before an output, if it knows more than the kept end shows. It is a stored format.
const STATED: &str = "first failure: ";
const NAME_CHARS: usize = 120;
const MESSAGE_CHARS: usize = 200;
/// How far a message can be from the name of its test.
const NEAR_LINES: usize = 12;

/// The name of a test and its message. One of them may be empty.
type Found<'a> = Option<(&'a str, &'a str)>;

/// `NAME: MESSAGE` of the first failed test, or the message of a panic.
pub fn first_failure(output: &str) -> Option<String> {
    let lines = Vec::from_iter(output.lines());
    if let Some(stated) = lines.first()?.strip_prefix(STATED) {
        return Some(stated.to_owned());
    }

    let readers: [for<'a> fn(&[&'a str]) -> Found<'a>; 9] =
        [pytest, unittest, go, cargo, maven, tap, javascript, panic, uncaught];
    let (name, message) = readers.iter().find_map(|read| read(&lines))?;
    Some(failure(name, message))
}

/// A test and its message in one line of limited length.
pub fn failure(name: &str, message: &str) -> String {
    let in_one_line =
        |text: &str, limit| shortened(&Vec::from_iter(text.split_whitespace()).join(" "), limit);
    let parts = [in_one_line(name, NAME_CHARS), in_one_line(message, MESSAGE_CHARS)];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(": ")
}

/// An output for which [`first_failure`] returns this one.
pub fn with_failure(output: String, failure: &str) -> String {
    if first_failure(&output).as_deref() == Some(failure) {
        output
    } else {
        format!("{STATED}{failure}\n{output}")
    }
}

/// The line of any other output that most likely says what went wrong. Test runners frame their result, PostgreSQL's tools
/// indent advice below the error, and `make` only repeats the status.
pub fn last_message<'a>(output: impl DoubleEndedIterator<Item = &'a str> + Clone) -> Option<&'a str> {
    let mut lines = output.rev().filter(|line| line.contains(char::is_alphanumeric));
    let is_aside =
        |line: &str| [" ", "\t", "make:", "make[", "Node.js v"].iter().any(|start| line.starts_with(start));
    let last = lines.clone().find(|line| !is_aside(line)).or_else(|| lines.next());
    last.map(|line| line.trim_matches([' ', '\t', '=']))
}

/// What `read` finds in the first line that fits, without its blanks, and the lines after it.
fn find<'a, 'b>(
    lines: &'b [&'a str],
    read: impl Fn(&'a str) -> Option<&'a str>,
) -> Option<(&'a str, &'b [&'a str])> {
    lines.iter().enumerate().find_map(|(at, line)| Some((read(line.trim())?, &lines[at + 1..])))
}

fn first_text<'a>(lines: &[&'a str]) -> &'a str {
    lines.iter().map(|line| line.trim()).find(|line| !line.is_empty()).unwrap_or_default()
}

fn near<'a, 'b>(lines: &'b [&'a str]) -> &'b [&'a str] {
    &lines[..lines.len().min(NEAR_LINES)]
}

/// `NAME (0.01s)` without the time.
fn without_time(name: &str) -> &str {
    name.rsplit_once(" (").filter(|(_, time)| time.ends_with("s)")).map_or(name, |(name, _)| name)
}

/// The summary cuts a message to the width of a terminal, so that from the section of the test is better.
fn pytest<'a>(lines: &[&'a str]) -> Found<'a> {
    let (summary, _) = find(lines, |line| {
        let rest = line.strip_prefix("FAILED ").or_else(|| line.strip_prefix("ERROR "))?;
        let id = rest.split(' ').next()?;
        (id.contains(".py::") || id.ends_with(".py")).then_some(rest)
    })?;
    let (name, short) = summary.split_once(" - ").unwrap_or((summary, ""));

    let function = name.rsplit("::").next()?;
    let section =
        find(lines, |line| line.strip_prefix('_')?.trim_end_matches(['_', ' ']).strip_suffix(function));
    let whole = section.and_then(|(_, rest)| find(rest, |line| line.strip_prefix("E ")));
    Some((name, whole.map_or(short, |(message, _)| message)))
}

fn unittest<'a>(lines: &[&'a str]) -> Found<'a> {
    let (name, rest) = find(lines, |line| {
        let name = line.strip_prefix("FAIL: ").or_else(|| line.strip_prefix("ERROR: "))?;
        (name.starts_with("test") && name.ends_with(')')).then_some(name)
    })?;
    let (_, traceback) = find(near(rest), |line| line.strip_prefix("Traceback"))?;

    let traceback = &rest[near(rest).len() - traceback.len()..];
    Some((name, traceback.iter().find(|line| !line.starts_with(' ')).unwrap_or(&"")))
}

/// The messages of a test follow its result, or with `-v` precede it. The last one is that of `Fatal`.
fn go<'a>(lines: &[&'a str]) -> Found<'a> {
    let failed = |line: &'a str| line.strip_prefix("--- FAIL: ").map(without_time);
    let (mut name, mut rest) = find(lines, failed)?;
    while let Some(inner) = find(rest, failed).filter(|(inner, _)| inner.starts_with(&format!("{name}/"))) {
        (name, rest) = inner;
    }

    let is_message = |line: &&&str| line.starts_with([' ', '\t']) && !line.trim_start().starts_with("--- ");
    let mut messages = &rest[..rest.iter().take_while(is_message).count()];
    if let Some((_, message)) = panic(near(&rest[messages.len()..])) {
        return Some((name, message));
    }

    let before = &lines[..lines.len() - rest.len()];
    let is_start = |line: &&str| line.starts_with("=== ") && line.rsplit(' ').next() == Some(name);
    if let Some(start) = before.iter().rposition(is_start).filter(|_| messages.is_empty()) {
        let own = &before[start + 1..];
        messages = &own[..own.iter().take_while(|line| !line.starts_with("=== ")).count()];
    }

    // testify has a table, in which the value of a short message is on the next line.
    let message = match find(messages, |line| line.strip_prefix("Error:")) {
        Some((message, rest)) if message.ends_with("error:") => first_text(rest),
        Some((message, _)) => message,
        None => messages.iter().rfind(|line| line.contains(".go:")).unwrap_or(&""),
    };
    Some((name, message))
}

fn cargo<'a>(lines: &[&'a str]) -> Found<'a> {
    let Some((name, rest)) = find(lines, |line| line.strip_prefix("---- ")?.strip_suffix(" stdout ----"))
    else {
        let (name, _) = find(lines, |line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"))?;
        return Some((name, panic(lines).map_or("", |(_, message)| message)));
    };

    let own = &rest[..rest.iter().take_while(|line| !line.starts_with("---- ")).count()];
    let returned = || find(own, |line| line.strip_prefix("Error: ")).map_or("", |(message, _)| message);
    Some((name, panic(own).map_or_else(returned, |(_, message)| message)))
}

/// Surefire's line for a test, and Gradle's. The exception follows.
fn maven<'a>(lines: &[&'a str]) -> Found<'a> {
    let detailed = find(lines, |line| {
        let of_gradle = line.strip_suffix(" FAILED").filter(|name| name.contains(" > "));
        let (name, result) =
            line.trim_start_matches("[ERROR] ").split_once("Time elapsed:").unwrap_or_default();
        let is_of_test = result.contains("<<< ") && !name.starts_with("Tests run:");
        is_of_test.then(|| name.trim_end_matches([' ', '-'])).or(of_gradle)
    });
    if let Some((name, rest)) = detailed {
        return Some((name, first_text(rest)));
    }

    let (_, summary) =
        find(lines, |line| matches!(line, "[ERROR] Failures:" | "[ERROR] Errors:").then_some(line))?;
    let first = first_text(summary).trim_start_matches("[ERROR]").trim_start();
    Some(first.split_once(' ').unwrap_or((first, "")))
}

/// The Test Anything Protocol, which `node --test` prints into a pipe.
fn tap<'a>(lines: &[&'a str]) -> Found<'a> {
    let (name, rest) = find(lines, |line| {
        line.strip_prefix("not ok ").filter(|name| !name.to_ascii_lowercase().contains("# todo"))
    })?;
    let message = match find(near(rest), |line| line.strip_prefix("error: ")) {
        Some((message, rest)) if message.starts_with('|') => first_text(rest),
        Some((message, _)) => message.trim_matches('\''),
        None => "",
    };
    Some((name.trim_start_matches(|c: char| c.is_ascii_digit()).trim_start_matches([' ', '-']), message))
}

/// The lists of failures of Node's other reporter, Jest, Vitest and Mocha.
fn javascript<'a>(lines: &[&'a str]) -> Found<'a> {
    if let Some((_, list)) =
        find(lines, |line| line.strip_suffix(" failing").filter(|count| count.parse::<u32>().is_ok()))
    {
        let (name, rest) = find(list, |line| line.trim_start_matches("1) ").strip_suffix(':'))?;
        return Some((name, first_text(rest)));
    }

    let list = find(lines, |line| line.strip_prefix("✖ failing tests:")).map_or(lines, |(_, list)| list);
    let (name, rest) = find(list, |line| {
        let name = ["✖ ", "● ", "FAIL  "].iter().find_map(|mark| line.strip_prefix(mark))?;
        (name != "Console" && (!line.starts_with("FAIL") || name.contains(" > "))).then_some(name)
    })?;
    let message =
        rest.iter().position(|line| !line.contains("FAIL  ")).map_or("", |at| first_text(&rest[at..]));
    Some((without_time(name), message))
}

/// Of Go, the JVM or Rust.
fn panic<'a>(lines: &[&'a str]) -> Found<'a> {
    let (line, rest) = find(lines, |line| {
        let is_of_rust = line.starts_with("thread '") && line.contains(" panicked at ");
        let is_other =
            ["panic: ", "fatal error: ", "Exception in thread "].iter().any(|start| line.starts_with(start));
        (is_of_rust || is_other).then_some(line)
    })?;
    Some(("", if line.ends_with(':') { first_text(rest) } else { line }))
}

/// The error with which Node has ended, for example while a runner loaded its tests.
fn uncaught<'a>(lines: &[&'a str]) -> Found<'a> {
    let stack = lines.iter().position(|line| line.starts_with("    at "))?;
    // Above it, Node shows the line of the source that has thrown.
    let near = lines[..stack].iter().rev().take(NEAR_LINES);
    let mut near = near.take_while(|line| !line.trim_start().starts_with('^'));
    near.find(|line| line.contains("Error") || line.starts_with("error: ")).map(|line| ("", *line))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Outputs, each after a line with the expected result.
    const OUTPUTS: &str = include_str!("outputs.txt");

    #[test]
    fn failed_test_is_named_with_its_message() {
        for example in OUTPUTS.split(">>>").skip(1) {
            let (expected, output) = example.split_once('\n').unwrap();
            assert_eq!(first_failure(output).unwrap_or_default(), expected.trim());
        }
    }

    proptest! {
        #[test]
        fn any_mix_of_lines_gives_one_short_line(lines in prop::collection::vec(
            (prop::sample::select(Vec::from_iter(OUTPUTS.lines())), 0..200_usize), 0..20
        )) {
            let output = String::from_iter(lines.iter().map(|(line, length)| shortened(line, *length) + "\n"));
            let found = first_failure(&output).unwrap_or_default();
            prop_assert!(!found.contains('\n') && found.chars().count() <= NAME_CHARS + MESSAGE_CHARS + 4);
            prop_assert_eq!(first_failure(&with_failure(output, "a: b")).unwrap(), "a: b");
        }
    }
}
