//! Says in one line why a command has failed: its first failed test, a panic, or its last message.
//!
//! The result only explains a failure. The exit status alone decides whether there is one.

use internal::text::shortened;

use super::runners::Runners;

/// Begins a line that a run puts before an output, if it knows more than the kept end shows. It is a stored format.
const STATED: &str = "first failure: ";
const NAME_CHARS: usize = 120;
const MESSAGE_CHARS: usize = 200;
/// How far Node's error can be above its stack.
const NEAR_LINES: usize = 12;

/// `NAME: MESSAGE` of the first failed test, or the message of a panic.
pub fn first_failure(output: &str) -> Option<String> {
    let lines = Vec::from_iter(output.lines());
    if let Some(stated) = lines.first()?.strip_prefix(STATED) {
        return Some(stated.to_owned());
    }

    let mut runners = Runners::default();
    lines.iter().for_each(|line| runners.read(line));
    match runners.finish(false).and_then(|cases| cases.failed.into_iter().next()) {
        Some(test) => Some(failure(&test.name, &test.message)),
        None => panic(&lines).or_else(|| uncaught(&lines)).map(|message| failure("", message)),
    }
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

/// Of Go, the JVM or Rust.
fn panic<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let mut lines = lines.iter().map(|line| line.trim());
    let first = lines.find(|line| {
        let is_of_rust = line.starts_with("thread '") && line.contains(" panicked at ");
        is_of_rust
            || ["panic: ", "fatal error: ", "Exception in thread "]
                .iter()
                .any(|start| line.starts_with(start))
    })?;
    if first.ends_with(':') { lines.find(|line| !line.is_empty()).or(Some(first)) } else { Some(first) }
}

/// The error with which Node has ended, for example while a runner loaded its tests.
fn uncaught<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let stack = lines.iter().position(|line| line.starts_with("    at "))?;
    // Above it, Node shows the line of the source that has thrown.
    let near = lines[..stack].iter().rev().take(NEAR_LINES);
    let mut near = near.take_while(|line| !line.trim_start().starts_with('^'));
    near.find(|line| line.contains("Error") || line.starts_with("error: ")).copied()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Outputs, each after a line with the expected result.
    const OUTPUTS: &str = include_str!("outputs.txt");

    #[test]
    fn failed_test_is_named_with_its_message() {
        let examples = OUTPUTS.split(">>>").skip(1).map(|example| example.split_once('\n').unwrap());
        let (expected, found): (Vec<_>, Vec<_>) = examples
            .map(|(expected, output)| (expected.trim(), first_failure(output).unwrap_or_default()))
            .unzip();
        assert_eq!(found, expected);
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
