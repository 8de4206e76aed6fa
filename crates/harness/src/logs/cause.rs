//! The line of a log that says why a process ended.
//!
//! It is rarely the last one: stack frames follow it, or a text about the usage of the program. Recognized are the exceptions and
//! panics of common languages, the first error before a usage text, and fatal log lines.

use aho_corasick::AhoCorasick;

/// How the texts of fatal log lines begin or are marked, in lower case.
const FATAL: [&str; 8] =
    ["==> error", "error starting", "fatal", "panic", "critical", "emerg", "segmentation fault", "assertion"];
/// Log levels, in lower case.
const HARMLESS_LEVELS: [&str; 8] = ["trace", "debug", "dbg", "info", "inf", "notice", "warn", "warning"];
const SEVERE_LEVELS: [&str; 8] = ["err", "error", "severe", "crit", "critical", "ftl", "fatal", "panic"];
/// The level of a line is among so many of its first words.
const LEVEL_WORDS: usize = 6;
/// How many harmless lines a server may log between an error and its exit.
const SHUTDOWN_LINES: usize = 50;
/// How many lines a last error message may have.
const MESSAGE_LINES: usize = 5;
/// How the first line of a crash begins if it has the message: Go, Erlang's `escript`, and Elixir.
const CRASHES: [&str; 4] = ["panic: ", "fatal error: ", "escript: exception ", "** ("];
/// Words of a message about wrong options, in lower case.
const WRONG: [&str; 14] = [
    "error",
    "invalid",
    "unknown",
    "unrecognized",
    "unexpected",
    "unsupported",
    "illegal",
    "not defined",
    "not allowed",
    "missing",
    "required",
    "cannot",
    "failed",
    "must",
];
/// Further words of error messages, in lower case.
const BROKEN: [&str; 6] = ["corrupt", "could not", "unable to", "no such", "not found", "denied"];

/// Where a line that begins a crash report has its message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Message {
    /// After the stack frames, which are indented: Python.
    AfterFrames,
    /// The same behind a margin of `|`, for the first exception that is not a group: Python.
    InGroup,
    /// In the next line: Rust and C++.
    Next,
}

impl Message {
    /// The place of the message, if a line begins a report whose message follows it.
    pub(crate) fn after(line: &str) -> Option<Self> {
        let line = line.trim_end();
        if line.ends_with("Traceback (most recent call last):") {
            let has_margin = line.trim_start().starts_with(['+', '|']);
            return Some(if has_margin { Self::InGroup } else { Self::AfterFrames });
        }
        let is_panic = line.contains("panicked at ") && line.ends_with(':');
        (is_panic || line.starts_with("terminate called after throwing")).then_some(Self::Next)
    }

    /// Whether a later line is the message.
    pub(crate) fn is(self, line: &str) -> bool {
        match self {
            Self::AfterFrames => !line.trim().is_empty() && !line.starts_with(char::is_whitespace),
            Self::InGroup => {
                let text = without_margin(line);
                let is_group = text.ends_with(" sub-exception)") || text.ends_with(" sub-exceptions)");
                Self::AfterFrames.is(text) && !is_group && Self::after(text).is_none()
            }
            Self::Next => true,
        }
    }

    /// The beginning of the report and its message as one text. That of a Python traceback says nothing.
    pub(crate) fn joined(self, first: &str, message: &str) -> String {
        match self {
            Self::AfterFrames => message.trim().to_owned(),
            Self::InGroup => without_margin(message).to_owned(),
            Self::Next => format!("{} {}", first.trim(), message.trim()),
        }
    }
}

fn without_margin(line: &str) -> &str {
    line.trim_start().strip_prefix("| ").unwrap_or(line).trim_end()
}

/// The number of the line, from 1, and its text.
pub(crate) fn cause(lines: &[String]) -> Option<(usize, String)> {
    exception(lines).or_else(|| wrong_option(lines)).or_else(|| {
        let fatal = AhoCorasick::builder().ascii_case_insensitive(true).build(FATAL).ok()?;
        let at =
            lines.iter().rposition(|line| fatal.is_match(line) && level(line) != Some(Level::Harmless))?;
        Some((at + 1, lines[at].trim().to_owned()))
    })
}

#[derive(PartialEq, Eq)]
pub(crate) enum Level {
    Harmless,
    Severe,
}

pub(crate) fn level(line: &str) -> Option<Level> {
    level_word(line)
        .map(|word| if HARMLESS_LEVELS.contains(&&*word) { Level::Harmless } else { Level::Severe })
}

/// The level as the line has it, in lower case.
pub(super) fn level_word(line: &str) -> Option<String> {
    let words = line.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty());
    let is_level =
        |word: &String| HARMLESS_LEVELS.iter().chain(&SEVERE_LEVELS).chain(&FATAL).any(|level| level == word);
    words.take(LEVEL_WORDS).map(str::to_lowercase).find(is_level)
}

/// An error that only harmless lines follow, as in an orderly shutdown. It is weaker evidence than a [`cause`].
pub(crate) fn error_before_shutdown(lines: &[String]) -> Option<(usize, String)> {
    let written = lines.iter().enumerate().rev().filter(|(_, line)| !line.trim().is_empty());
    let (at, line) =
        written.take(SHUTDOWN_LINES + 1).find(|(_, line)| level(line) != Some(Level::Harmless))?;
    (level(line) == Some(Level::Severe)).then(|| (at + 1, line.trim().to_owned()))
}

/// The last exception or panic.
pub(crate) fn exception(lines: &[String]) -> Option<(usize, String)> {
    (0..lines.len()).rev().find_map(|at| {
        let line = &lines[at];
        if let Some(place) = Message::after(line) {
            let message = (at + 1..lines.len()).find(|next| place.is(&lines[*next]))?;
            return Some((message + 1, place.joined(line, &lines[message])));
        }
        // Erlang writes the reason before this line. Its last copy can be empty: `… in do_boot ()`.
        if line.starts_with("Crash dump is being written") {
            let reason = lines[..at].iter().rposition(|line| !line.is_empty() && !line.ends_with(" ()"))?;
            return Some((reason + 1, lines[reason].trim().to_owned()));
        }
        // Java, JavaScript and Ruby write the message first. Java adds the causes of the exception below.
        let is_frame = |line: &String| {
            let text = line.trim_start();
            // Python shows the source line below each of its frames.
            let is_of_ruby = text.starts_with("from ") && !text.contains(" import ");
            text.len() < line.len() && (text.starts_with("at ") || is_of_ruby)
        };
        // In a thread dump, frames follow the state of a thread and its locks.
        let is_of_dump =
            ["java.lang.Thread.State: ", "- "].iter().any(|start| line.trim_start().starts_with(start));
        let has_frames = !is_frame(line)
            && !is_of_dump
            && !line.starts_with("Caused by: ")
            && lines.get(at + 1).is_some_and(is_frame);
        let is_crash = CRASHES.iter().any(|start| line.starts_with(start));
        let lacks_module = lines.get(at + 1).is_some_and(|next| next == "Require stack:");
        (has_frames || is_crash || lacks_module).then(|| (at + 1, line.trim().to_owned()))
    })
}

/// The first error before the text about the usage of the program, or else behind it.
fn wrong_option(lines: &[String]) -> Option<(usize, String)> {
    let usage = lines.iter().position(|line| line.to_lowercase().starts_with("usage"))?;
    let is_about_option = |at: &usize| {
        let line = lines[*at].to_lowercase();
        !line.starts_with([' ', '\t', '-']) && WRONG.iter().any(|word| line.contains(word))
    };
    let at = (0..usage).find(is_about_option).or_else(|| (usage + 1..lines.len()).find(is_about_option))?;
    Some((at + 1, lines[at].trim().to_owned()))
}

/// The error before an orderly shutdown, or else the last line of a log that is not empty, with its number.
pub(crate) fn last_error_or_line(lines: &[String]) -> Option<(usize, String)> {
    error_before_shutdown(lines).or_else(|| last_line(lines))
}

/// The last line that is not empty.
fn last_line(lines: &[String]) -> Option<(usize, String)> {
    let at = lines.iter().rposition(|line| !line.trim().is_empty())?;
    Some((at + 1, lines[at].clone()))
}

/// The last line, if it is an error; or else the beginning of a last message such as Rust's `main` prints over several lines.
pub(crate) fn final_error(lines: &[String]) -> Option<(usize, String)> {
    let beginning = || {
        let written = lines.iter().enumerate().rev().filter(|(_, line)| !line.trim().is_empty());
        let (at, line) = written.take(MESSAGE_LINES).find(|(_, line)| level(line).is_some())?;
        line.starts_with("Error: ").then(|| (at + 1, line.clone()))
    };

    let found = last_line(lines).filter(|(_, line)| is_error(line)).or_else(beginning);
    found.map(|(number, line)| (number, line.trim().to_owned()))
}

/// Whether a line reports an error, by its level or else by its words.
pub(super) fn is_error(line: &str) -> bool {
    if let Some(level) = level(line) {
        return level == Level::Severe;
    }
    let line = line.to_lowercase();
    WRONG.iter().chain(&BROKEN).any(|word| line.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_error_is_found_above_its_advice() {
        let found = |log: &[&str]| final_error(&Vec::from_iter(log.iter().map(|line| (*line).to_owned())));

        let error = "Error: the data is of another version.";
        assert_eq!(
            found(&["starting", error, "To migrate it, follow our guide."]),
            Some((2, error.to_owned()))
        );
        assert_eq!(found(&[error, "INFO serving", "Goodbye"]), None);
    }

    /// A case is a line `## name`, a log, and a line with `=>` and the cause.
    #[test]
    fn cause_is_the_message_of_the_crash_in_every_language() {
        let repeated = |case: &str| {
            let (input, _) = case.split_once("\n=>").unwrap();
            let log: Vec<String> = input.lines().skip(1).map(str::to_owned).collect();
            let found = cause(&log).or_else(|| error_before_shutdown(&log));
            let found = found.map_or("none".to_owned(), |(line, text)| format!("line {line}: {text}"));
            format!("## {input}\n=> {found}\n")
        };
        let cases: Vec<String> =
            include_str!("snapshots/causes.txt").split("## ").skip(1).map(repeated).collect();
        expect_test::expect_file!["snapshots/causes.txt"].assert_eq(&cases.join("\n"));
    }
}
