//! Draws how a value spread between programs that exchange messages: only the messages that carried it to a node that did not have
//! it, and those that were lost on such a way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;

use checker::{Anomaly, Verdict};
use history::{Message, Nanos, RunPaths, read_messages};
use serde_json::{Number, Value};

use crate::diagram::Diagram;
use crate::faults::Fault;
use crate::load::Run;
use crate::svg::{Anchor, Figure, Svg};
use crate::text::{at, shortened};

/// The most messages of a drawing.
const MAX_MESSAGES: usize = 40;
/// The most anomalies whose messages are drawn.
const MAX_ANOMALIES: usize = 5;
/// Fields whose numbers are no values of the system.
const NUMBERS: [&str; 3] = ["msg_id", "in_reply_to", "code"];
/// The height of a message, and of the names above the first.
const ROW: f64 = 26.0;
const HEAD: f64 = 34.0;
/// The width of the times beside the messages.
const TIMES: f64 = 78.0;
const WIDE: f64 = 1000.0;
const NARROW: f64 = 358.0;

/// The value that an anomaly is about.
fn subject(anomaly: &Anomaly) -> Option<&str> {
    anomaly.observations.iter().flat_map(|seen| seen.lacks.iter().chain(&seen.has)).next().map(String::as_str)
}

/// The messages that carry the values of the first anomalies, by value. Empty for runs without messages.
pub(crate) fn read(dir: &RunPaths, verdict: &Verdict) -> BTreeMap<String, Vec<Message>> {
    let subjects: BTreeSet<&str> = verdict.anomalies.iter().take(MAX_ANOMALIES).filter_map(subject).collect();
    let Ok(file) = File::open(dir.messages()) else { return BTreeMap::new() };
    let has_any = |line: &str| subjects.iter().any(|subject| line.contains(subject));
    // A file that cannot be read to its end has the messages before that.
    let messages = read_messages(BufReader::new(file), has_any).unwrap_or_default();
    let of = |subject: &&str| ((*subject).to_owned(), spread(&messages, subject));
    subjects.iter().map(of).collect()
}

/// The messages that carried a value to a host without it, and the first that was lost on each of these ways.
fn spread(messages: &[Message], subject: &str) -> Vec<Message> {
    let (mut having, mut lost) = (BTreeSet::new(), BTreeSet::new());
    let mut drawn = Vec::new();
    for sent in messages {
        let (from, to) = (sent.message.src.as_str(), sent.message.dest.as_str());
        // Answers to clients change nothing.
        if is_client(to) || having.contains(to) || !carries(&sent.message.body, subject) {
            continue;
        }
        let is_news = if sent.arrived.is_some() { having.insert(to) } else { lost.insert((from, to)) };
        drawn.extend(is_news.then(|| sent.clone()));
    }
    drawn.truncate(MAX_MESSAGES);
    drawn
}

fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Whether a value occurs in a message, or is the key of one of its objects.
fn carries(content: &Value, subject: &str) -> bool {
    match content {
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            name == subject || !NUMBERS.contains(&name.as_str()) && carries(value, subject)
        }),
        Value::Array(values) => values.iter().any(|value| carries(value, subject)),
        Value::String(text) => text == subject,
        Value::Number(number) => subject.parse().is_ok_and(|subject: Number| subject == *number),
        Value::Null | Value::Bool(_) => false,
    }
}

/// Draws the messages of an anomaly; `None` when there are none. `id` must be unique in the page.
pub(crate) fn draw(run: &Run, id: &str, anomaly: &Anomaly) -> Option<Diagram> {
    let subject = subject(anomaly)?;
    let messages = run.messages.get(subject).filter(|messages| !messages.is_empty())?;
    let clients: BTreeSet<&str> =
        messages.iter().map(|sent| sent.message.src.as_str()).filter(|name| is_client(name)).collect();
    let nodes = run.info.nodes.iter().map(|node| node.0.as_str());
    let involved = |node: &&str| {
        run.info.nodes.len() <= 9
            || messages
                .iter()
                .any(|sent| [&sent.message.src, &sent.message.dest].iter().any(|name| name == node))
    };
    let names: Vec<&str> = clients.into_iter().chain(nodes.filter(involved)).collect();
    let drawing = Drawing { names, messages, faults: &run.faults, end: run.end };
    let wide = drawing.svg(&format!("{id}-messages"), WIDE, subject);
    let narrow = drawing.svg(&format!("{id}-messages-narrow"), NARROW, subject);
    let lost = if messages.iter().any(|sent| sent.arrived.is_none()) { " ✕: it was lost." } else { "" };
    let caption = format!(
        "Each arrow is a message that carried {} to a node without it, in the order of arrival.{lost}",
        shortened(subject, 24)
    );
    Some(Diagram { figure: Figure { wide, narrow }, caption })
}

struct Drawing<'a> {
    /// Clients and nodes, from left to right.
    names: Vec<&'a str>,
    messages: &'a [Message],
    faults: &'a [Fault],
    end: Nanos,
}

impl Drawing<'_> {
    fn svg(&self, id: &str, width: f64, subject: &str) -> String {
        let height = HEAD + ROW * (self.messages.len() as f64 + 0.5);
        let words = |sent: &Message| {
            let arrived = if sent.arrived.is_some() { "" } else { " (lost)" };
            format!("{} to {}{arrived}", sent.message.src, sent.message.dest)
        };
        let desc = self.messages.iter().map(words).collect::<Vec<_>>().join("; ");
        let title = format!("Messages that carried {subject}");
        let mut svg = Svg::new(id, "operations", width, height, &title, &desc);
        for name in &self.names {
            let x = self.x(name, width);
            svg.text(x, 16.0, Anchor::Middle, "strong", &shortened(name, 8));
            svg.line(x, 24.0, x, height, "leader-line");
        }
        for (row, sent) in self.messages.iter().enumerate() {
            self.arrow(&mut svg, HEAD + ROW * (row as f64 + 0.5), width, sent);
        }
        svg.finish()
    }

    fn x(&self, name: &str, width: f64) -> f64 {
        let at = self.names.iter().position(|other| *other == name).unwrap_or_default();
        let space = (width - TIMES) / self.names.len() as f64;
        TIMES + space * (at as f64 + 0.5)
    }

    fn arrow(&self, svg: &mut Svg, y: f64, width: f64, sent: &Message) {
        let (from, to) = (self.x(&sent.message.src, width), self.x(&sent.message.dest, width));
        let direction = if to > from { 1.0 } else { -1.0 };
        let middle = f64::midpoint(from, to);
        let kind = sent.message.body["type"].as_str().unwrap_or("message");
        let fault = self.fault_of(sent).map(|fault| format!(" by {fault}"));
        let lost = || format!("{kind} to {}: lost{}", sent.message.dest, fault.unwrap_or_default());
        let label = if sent.arrived.is_some() { kind.to_owned() } else { lost() };
        svg.open_tooltip(&sent.message.body.to_string());
        svg.text(4.0, y + 4.0, Anchor::Start, "label", &at(sent.arrived.unwrap_or(sent.sent)));
        if sent.arrived.is_some() {
            svg.line(from, y, to - 7.0 * direction, y, "tick");
            let back = to - 8.0 * direction;
            svg.path(
                &format!("M{to:.1} {y:.1}L{back:.1} {:.1}L{back:.1} {:.1}Z", y - 4.0, y + 4.0),
                "op op-ok",
            );
        } else {
            svg.line(from, y, middle, y, "tick");
            for slope in [-1.0, 1.0] {
                svg.line(middle - 5.0, y - 5.0 * slope, middle + 5.0, y + 5.0 * slope, "contradiction");
            }
        }
        svg.text(middle, y - 6.0, Anchor::Middle, "inside", &shortened(&label, 40));
        svg.close();
    }

    /// The fault that was active when a message was lost, and concerned one of its ends.
    fn fault_of(&self, sent: &Message) -> Option<&str> {
        let is_active = |fault: &&Fault| {
            fault.window(self.end).is_some_and(|(from, to)| (from..=to).contains(&sent.sent))
        };
        let concerns = |fault: &&Fault| {
            fault.nodes.iter().any(|node| [&sent.message.src, &sent.message.dest].contains(&&node.0))
        };
        self.faults.iter().filter(is_active).find(concerns).map(|fault| fault.kind.as_str())
    }
}

#[cfg(test)]
mod tests {
    use history::message::Envelope;
    use serde_json::json;

    use super::*;

    fn message(from: &str, to: &str, arrives: bool, body: Value) -> Message {
        let envelope = Envelope { src: from.to_owned(), dest: to.to_owned(), body };
        Message { sent: Nanos(1), arrived: arrives.then_some(Nanos(2)), message: envelope }
    }

    #[test]
    fn only_news_and_losses_are_drawn() {
        let carrying = || json!({"type": "gossip", "messages": [3, 17], "msg_id": 5});
        let messages = [
            message("c7", "n0", true, json!({"type": "broadcast", "message": 17, "msg_id": 1})),
            message("n0", "c7", true, json!({"type": "broadcast_ok", "in_reply_to": 17})),
            message("n0", "n1", true, json!({"type": "gossip", "messages": [3], "msg_id": 17})),
            message("n0", "n2", false, carrying()),
            message("n0", "n2", false, carrying()),
            message("n0", "n1", true, carrying()),
            message("n1", "n0", true, carrying()),
        ];
        let drawn = spread(&messages, "17");
        let drawn: Vec<(&str, &str)> =
            drawn.iter().map(|sent| (sent.message.src.as_str(), sent.message.dest.as_str())).collect();
        assert_eq!(drawn, [("c7", "n0"), ("n0", "n2"), ("n0", "n1")]);
    }
}
