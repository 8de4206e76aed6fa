//! Messages between programs that exchange them over a router: `messages.jsonl`.

use std::io::{self, BufRead};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Nanos;

/// A message as it was delivered or lost, in that order. The file has it only for runs whose nodes exchange messages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// The time at which the router received it.
    pub sent: Nanos,
    /// The time of its arrival; `None` if a fault, or the end of its receiver, prevented that.
    pub arrived: Option<Nanos>,
    /// What the program wrote.
    pub message: Envelope,
}

/// The message of a program.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Envelope {
    /// The sender.
    pub src: String,
    /// The receiver.
    pub dest: String,
    /// The content.
    pub body: Value,
}

/// Reads the messages whose lines have a text, up to the first line that is damaged.
///
/// # Errors
/// When the input cannot be read.
pub fn read_messages(input: impl BufRead, has: impl Fn(&str) -> bool) -> io::Result<Vec<Message>> {
    let mut messages = Vec::new();
    for line in input.lines() {
        let line = line?;
        if has(&line) {
            let Ok(message) = serde_json::from_str(&line) else { break };
            messages.push(message);
        }
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_ends_at_the_first_damaged_line_that_is_wanted() {
        let line = |sent| format!(r#"{{"sent":{sent},"message":{{"src":"n1","dest":"n2","body":0}}}}"#);
        let text = [line(1), "{".into(), line(2), "{\"n1".into(), line(3)].join("\n");
        let messages = read_messages(text.as_bytes(), |line| line.contains("n1")).unwrap();
        assert_eq!(Vec::from_iter(messages.iter().map(|message| message.sent.0)), [1, 2]);
    }
}
