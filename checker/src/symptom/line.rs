//! The name of a log line: its whole message, without what differs from one occurrence to the next.

use internal::text::shortened;

use super::fields::{Message, message_in};
use super::thread::without_thread;
use super::variable::without_variables;
use crate::assertions::fnv1a;

/// How much of a line a run keeps for its name. A logger can write the message after a stack trace.
pub const LINE_CHARS: usize = 16_000;
/// How much of a line a sentence quotes.
const QUOTED_CHARS: usize = 300;
/// A longer name ends with a hash.
const NAME_CHARS: usize = 400;
/// How much of a message the hash covers. The end of a line that was cut depends on the length of its numbers.
const HASHED_CHARS: usize = 4000;

const LEVELS: [&str; 14] = [
    "trace", "debug", "info", "log", "notice", "warn", "warning", "err", "erro", "error", "severe",
    "critical", "fatal", "panic",
];

pub fn name_of_line(line: &str) -> String {
    let Message { text, number } = message_in(line);
    let mut name = without_thread(without_header(&without_variables(&text)));
    name.extend(number.map(|number| format!(" ({number})")));

    if name.chars().nth(NAME_CHARS).is_none() {
        return name;
    }
    format!("{} {:08x}", shortened(&name, NAME_CHARS), fnv1a(&shortened(&name, HASHED_CHARS)))
}

/// A line for a sentence. If its beginning lacks the message, that follows.
pub(super) fn quoted(line: &str) -> String {
    let beginning = shortened(line, QUOTED_CHARS);
    let message = message_in(line).text;
    if beginning == line || message == line {
        return beginning;
    }
    format!("{beginning} {}", shortened(message.trim(), QUOTED_CHARS))
}

pub(super) fn is_level(word: &str) -> bool {
    LEVELS.contains(&&*word.trim_matches(|c: char| !c.is_alphabetic()).to_lowercase())
}

/// Without the time and the process at its start, and without the thread before its level.
fn without_header(message: &str) -> &str {
    // Redis writes the role of a node after its pid, and klog the level before the date.
    let is_stamp = |word: &str| word.contains('#') && word.matches(char::is_alphabetic).count() <= 1;

    let mut rest = message;
    while let Some((word, after)) = rest.split_once(' ') {
        let in_brackets = rest.strip_prefix('[').and_then(|inside| inside.split_once("] "));
        rest = match in_brackets {
            Some((inside, after)) if !is_level(inside) && after.split(' ').next().is_some_and(is_level) => {
                after
            }
            _ if is_stamp(word) || !word.contains(char::is_alphanumeric) => after,
            _ => break,
        };
    }
    rest
}
