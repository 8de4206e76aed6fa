//! What the test prints.

use history::text::shortened;
use workloads::{Completion, Transcript};

use super::bug::Bug;
use super::tested::Exchange;
use crate::print;
use crate::store::redact;

/// The longest part of a line that is shown.
const SHOWN_CHARS: usize = 300;

/// Prints lines without the secrets of the system.
pub(super) struct Output<'a> {
    pub(super) secrets: Vec<&'a str>,
}

impl Output<'_> {
    /// A status word and its text.
    pub(super) fn line(&self, word: &str, text: &str) {
        print::line(word, &self.without_secrets(text));
    }

    /// A text that can be shown on a terminal.
    pub(super) fn without_secrets(&self, text: &str) -> String {
        reports::printable(&redact::text(text, &self.secrets))
    }

    /// An exchange without a fault.
    pub(super) fn exchange(&self, exchange: &Exchange) {
        self.exchange_as(exchange.function, exchange);
    }

    /// The same with another status word.
    pub(super) fn exchange_as(&self, word: &str, exchange: &Exchange) {
        self.line(word, &lines(exchange));
    }

    /// An answer under a fault that is no bug.
    pub(super) fn answer(&self, fault: &str, exchange: &Exchange) {
        let text = match &exchange.completion {
            Completion::Ok(_) => ", and the write took effect".to_owned(),
            Completion::Fail(why) => format!(", and the write had no effect ({})", clipped(why)),
            Completion::Info(why) => format!(" ({})", clipped(why)),
        };
        self.line(fault, &format!("`{}` after {}{text}", exchange.outcome(), seconds(exchange)));
    }

    /// A bug with the exchange that shows it, and what else was seen.
    pub(super) fn bug(&self, word: &str, bug: Bug, exchange: &Exchange, seen: &str) {
        let mut text =
            format!("BUG: the client {}\n{} after {}", bug.summary(), lines(exchange), seconds(exchange));
        if !seen.is_empty() {
            text += &format!("\n{seen}");
        }
        self.line(word, &format!("{text}\nTo do: {}", bug.advice()));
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

/// The beginning of a text, in one line.
fn clipped(text: &str) -> String {
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join(" ");
    shortened(&text, SHOWN_CHARS)
}

fn seconds(exchange: &Exchange) -> String {
    format!("{:.2} s", exchange.took.as_secs_f64())
}
