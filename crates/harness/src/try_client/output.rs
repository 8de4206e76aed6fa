//! What the test prints: exchanges, and bugs with what to change.

use std::cell::Cell;

use internal::text::shortened;
use workloads::{Completion, Transcript};

use crate::cluster::node_client::Exchange;
use crate::print;
use crate::store::redact;

/// The longest part of a line that is shown.
const SHOWN_CHARS: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bug {
    /// What the client did.
    pub(super) summary: &'static str,
    advice: &'static str,
}

impl Bug {
    pub(super) const FAILED_BUT_APPLIED: Self = Self {
        summary: "answered `fail`, but the write took effect",
        advice: "`fail` means that it certainly had no effect. When something was sent and no reply came, answer `info`",
    };
    pub(super) const OK_BUT_NOT_APPLIED: Self = Self {
        summary: "answered `ok`, but the write had no effect",
        advice: "answer `ok` only when the system has confirmed the write, and `info` when no reply came",
    };
    pub(super) const WRONG_RESULT: Self = Self {
        summary: "answered `ok` with a wrong result",
        advice: "an error of the connection is no absent key, empty list or mismatch: answer `info`, or `fail` for a read. Do not \
                 send a change again, because the second result describes the first effect",
    };
    pub(super) const SENT_TWICE: Self = Self {
        summary: "sent the write twice",
        advice: "switch off the retries of the driver, and answer `info` when no reply came",
    };
    pub(super) const NO_ANSWER: Self = Self {
        summary: "did not answer in time",
        advice: "set the time limits of the driver, for connections and for replies, to `timeout_ms`. A run kills a client that \
                 takes twice as long",
    };
    pub(super) const OK_WITHOUT_SERVER: Self = Self {
        summary: "answered `ok`, although nothing reached {ip}:{port}",
        advice: "connect to the {ip} and {port} of `client`, and answer `ok` only when the system has confirmed the request",
    };
    pub(super) const NOT_RECOVERED: Self = Self {
        summary: "did not succeed any more after the link was restored",
        advice: "close the connection after an error, and open a new one for the next operation",
    };
    pub(super) const PROTOCOL: Self = Self {
        summary: "broke the protocol, and was started again",
        advice: "catch every error of the driver, and answer `info` or `fail`",
    };
    pub(super) const FUNCTION: Self = Self {
        summary: "answered something else without any fault",
        advice: "correct this function, or what the description says about it",
    };
    pub(super) const INVENTED_VALUE: Self = Self {
        summary: "returned a value for a key that was never written",
        advice: "an absent key is null, and a refusal is `fail`. In [client.http], name this response in \
                 `absent` or `fail`",
    };
    pub(super) const SHARED_DATA: Self = Self {
        summary: "uses the data of other runs",
        advice: "use the whole key, and write {run} into every name that the client chooses itself",
    };
}

/// Prints lines without the secrets of the system.
pub(super) struct Output<'a> {
    pub(super) secrets: Vec<&'a str>,
    /// The number of bugs that were printed.
    pub(super) bugs: Cell<usize>,
}

impl Output<'_> {
    pub(super) fn line(&self, word: &str, text: &str) {
        print::line(word, &self.without_secrets(text));
    }

    /// A text that can be shown on a terminal.
    pub(super) fn without_secrets(&self, text: &str) -> String {
        reports::printable(&redact::text(text, &self.secrets))
    }

    /// An exchange without a fault. A client program states its outcome in its response.
    pub(super) fn exchange(&self, word: &str, exchange: &Exchange) {
        match exchange.explanation {
            Some(_) => self.outcome(word, exchange),
            None => self.line(word, &lines(exchange)),
        }
    }

    /// The same, and what a history would record of it.
    pub(super) fn outcome(&self, word: &str, exchange: &Exchange) {
        self.line(word, &format!("{}\n{}", lines(exchange), understood(exchange)));
    }

    /// The answers of functions under a fault that are no bugs: a line for each outcome, with its first exchange.
    pub(super) fn answers(&self, fault: &str, answers: &[(&str, &Exchange)]) {
        let mut groups: Vec<(Vec<&str>, &Exchange)> = Vec::new();
        for (function, exchange) in answers {
            match groups.iter_mut().find(|(_, first)| first.completion.kind() == exchange.completion.kind()) {
                Some((functions, _)) if functions.contains(function) => {}
                Some((functions, _)) => functions.push(function),
                None => groups.push((vec![function], exchange)),
            }
        }

        for (functions, first) in groups {
            let why = match &first.completion {
                Completion::Ok(_) => String::new(),
                Completion::Fail(why) | Completion::Info(why) => format!(" ({})", clipped(why)),
            };
            let functions = functions.join("`, `");
            self.line(
                fault,
                &format!("`{functions}` ended `{}` after {}{why}", first.completion.kind(), seconds(first)),
            );
        }
    }

    /// A bug with the exchange that shows it, and what else was seen.
    pub(super) fn bug(&self, word: &str, bug: Bug, exchange: &Exchange, seen: &str) {
        let mut what = format!("the client {}\n{} after {}", bug.summary, lines(exchange), seconds(exchange));
        if exchange.explanation.is_some() {
            what = format!("{what}\n{}", understood(exchange));
        }
        self.report(word, &if seen.is_empty() { what } else { format!("{what}\n{seen}") }, bug.advice);
    }

    /// Prints a bug of any program, and counts it. After a shortage it may be none, and the test is about to end.
    pub(super) fn report(&self, word: &str, what: &str, advice: &str) {
        self.bugs.update(|bugs| bugs + 1);
        if machine::shortage::measure().is_none() {
            self.line(word, &format!("BUG: {what}\nTo do: {advice}"));
        }
    }
}

/// Both directions of an exchange.
fn lines(exchange: &Exchange) -> String {
    let Transcript { sent, received } = &exchange.transcript;
    let received = match &exchange.completion {
        _ if !received.is_empty() => clipped(received),
        Completion::Fail(why) | Completion::Info(why) if exchange.problem.is_none() => {
            format!("nothing ({})", clipped(why))
        }
        _ => "nothing".to_owned(),
    };
    format!("→ {}\n← {received}", clipped(sent))
}

/// What a history would record of an exchange and why, and where the next operation would go.
fn understood(exchange: &Exchange) -> String {
    let recorded = match &exchange.completion {
        Completion::Ok(result) => format!("`ok` with {}", clipped(&result.to_string())),
        other => format!("`{}`", other.kind()),
    };
    let reason = exchange.explanation.as_ref().map(|why| format!(": {}", clipped(why))).unwrap_or_default();

    let hint = match &exchange.leader_hint {
        Some((hint, Some(node))) => format!("\nthe hint `{}` names {node}", clipped(hint)),
        Some((hint, None)) => format!(
            "\nthe hint `{}` names no single node, and is ignored; see `names` of `leader_hint`",
            clipped(hint)
        ),
        None => String::new(),
    };
    format!("counts as {recorded}{reason}{hint}")
}

/// The beginning of a text, in one line.
fn clipped(text: &str) -> String {
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join(" ");
    shortened(&text, SHOWN_CHARS)
}

fn seconds(exchange: &Exchange) -> String {
    format!("{:.2} s", exchange.took.as_secs_f64())
}
