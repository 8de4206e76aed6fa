//! Draws how a value spread between programs that exchange messages: only the messages that carried it to a node that did not have
//! it, and those that were lost on such a way.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::Range;

use checker::{Anomaly, Verdict};
use history::message::Envelope;
use history::{Message, NodeId, RunPaths};
use internal::lists::distinct;
use judge::run::carries;

use crate::diagram::Diagram;
use crate::faults::{self, Fault};
use crate::load::Run;
use crate::op::subject;
use crate::svg::{Anchor, Svg, text_width, through};
use crate::text::shortened;

const MAX_MESSAGES: usize = 40;
/// The most anomalies whose messages are drawn.
const MAX_ANOMALIES: usize = 5;
/// The height of a message, and of the names above the first.
const ROW: f64 = 26.0;
const HEAD: f64 = 34.0;
/// The height of a label above its arrow.
const LABEL: f64 = 19.0;
/// The width of the times beside the messages.
const TIMES: f64 = 78.0;

/// The messages that carry the values of the first anomalies, with these values. Empty for runs without messages.
pub(crate) fn read(dir: &RunPaths, verdict: &Verdict) -> Vec<(String, Vec<Message>)> {
    let subjects = verdict.anomalies.iter().take(MAX_ANOMALIES).filter_map(subject);
    let mut found: Vec<_> = subjects.map(|subject| (subject.to_owned(), Vec::new())).collect();
    let Ok(file) = File::open(dir.messages()) else { return Vec::new() };
    // A file that cannot be read to its end has the messages before that.
    for line in BufReader::new(file).lines().map_while(Result::ok) {
        for (subject, drawn) in found.iter_mut().filter(|(subject, _)| line.contains(subject.as_str())) {
            serde_json::from_str(&line).into_iter().for_each(|sent| add_if_news(drawn, sent, subject));
        }
    }
    found
}

/// Keeps a message that carried a value to a host without it, or was the first that was lost on such a way.
fn add_if_news(drawn: &mut Vec<Message>, sent: Message, subject: &str) {
    let Envelope { src, dest, body } = &sent.message;
    let is_repeated = |earlier: &Message| {
        let is_lost_again = sent.arrived.is_none() && earlier.message.src == *src;
        earlier.message.dest == *dest && (earlier.arrived.is_some() || is_lost_again)
    };
    // Answers to clients change nothing.
    if drawn.len() < MAX_MESSAGES
        && !is_client(dest)
        && !drawn.iter().any(is_repeated)
        && carries(body, subject)
    {
        drawn.push(sent);
    }
}

fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Draws the messages of an anomaly; `None` when there are none. `id` must be unique in the page.
pub(crate) fn draw(run: &Run, id: &str, anomaly: &Anomaly) -> Option<Diagram> {
    let subject = subject(anomaly)?;
    let (_, messages) = run.messages.iter().find(|(value, found)| value == subject && !found.is_empty())?;
    let senders = messages.iter().map(|sent| sent.message.src.as_str());
    let mut names = distinct(senders.filter(|name| is_client(name)));
    let is_shown =
        |node: &&NodeId| run.info.nodes.len() <= 9 || messages.iter().any(|sent| is_end(sent, node));
    names.extend(run.info.nodes.iter().filter(is_shown).map(|node| node.0.as_str()));
    let ends = messages.iter().flat_map(|sent| [&*sent.message.src, &sent.message.dest]);
    let services = distinct(ends.filter(|name| !names.contains(name)));
    names.extend(services);
    let lost = if messages.iter().any(|sent| sent.arrived.is_none()) { " ✕: it was lost." } else { "" };
    let caption = format!(
        "Each arrow is a message that carried {} to a node without it, in the order of arrival.{lost}",
        shortened(subject, 24)
    );
    let draw = |id: &str, width| svg(id, width, subject, &names, messages, &run.faults);
    Some(Diagram::new(&format!("{id}-messages"), caption, &draw))
}

/// Whether a node is the sender or the receiver of a message.
fn is_end(sent: &Message, node: &NodeId) -> bool {
    sent.message.src == node.0 || sent.message.dest == node.0
}

/// `names` are clients, nodes and services, from left to right.
fn svg(
    id: &str,
    width: f64,
    subject: &str,
    names: &[&str],
    messages: &[Message],
    faults: &[Fault],
) -> String {
    let height = HEAD + ROW * (messages.len() as f64 + 0.5);
    let words = |sent: &Message| {
        let arrived = if sent.arrived.is_some() { "" } else { " (lost)" };
        format!("{} to {}{arrived}", sent.message.src, sent.message.dest)
    };
    let desc = messages.iter().map(words).collect::<Vec<_>>().join("; ");
    let title = format!("Messages that carried {subject}");
    let mut svg = Svg::new(id, "operations", width, height, &title, &desc);
    let column = |name: &str| names.iter().position(|other| *other == name).unwrap_or_default();
    let x = |name: &str| TIMES + (width - TIMES) / names.len() as f64 * (column(name) as f64 + 0.5);

    let spacing = (width - TIMES) / names.len() as f64;
    let mut labels = Vec::new();
    for (row, sent) in messages.iter().enumerate() {
        let y = HEAD + ROW * (row as f64 + 0.5);
        let from = x(&sent.message.src);
        let mut to = x(&sent.message.dest);
        // Between two columns, so that a lost message does not seem to end at another node.
        if sent.arrived.is_none() {
            to -= (to - from).signum() * spacing / 3.0;
        }
        labels.push((y, arrow(&mut svg, from, to, y, sent, faults)));
    }

    for name in names {
        // The protocol numbers its clients differently from the processes of the history.
        let heading = if is_client(name) { "client" } else { &shortened(name, 8) };
        svg.text(x(name), 16.0, Anchor::Middle, "strong", heading);

        let mut top = 24.0;
        for (y, _) in labels.iter().filter(|(_, label)| label.contains(&x(name))) {
            svg.line(x(name), top, x(name), y - LABEL, "leader-line");
            top = y - 2.0;
        }
        svg.line(x(name), top, x(name), height, "leader-line");
    }
    svg.finish()
}

/// Returns the horizontal extent of the label.
fn arrow(svg: &mut Svg, from: f64, to: f64, y: f64, sent: &Message, faults: &[Fault]) -> Range<f64> {
    let direction = if to > from { 1.0 } else { -1.0 };
    let middle = f64::midpoint(from, to);
    let kind = sent.message.body["type"].as_str().unwrap_or("message");
    // The fault that was active when the message was lost, and concerned one of its ends.
    let mut active = faults::active(faults, sent.sent, sent.sent).into_iter();
    let fault = active.find(|(fault, _)| fault.nodes.iter().any(|node| is_end(sent, node)));
    let fault = fault.map(|(fault, _)| format!(" by {}", fault.kind));
    let lost = || format!("{kind} to {}: lost{}", sent.message.dest, fault.unwrap_or_default());
    let label = if sent.arrived.is_some() { kind.to_owned() } else { lost() };
    svg.open_tooltip(&sent.message.body.to_string());
    svg.text(4.0, y + 4.0, Anchor::Start, "label", &sent.arrived.unwrap_or(sent.sent).to_string());
    if sent.arrived.is_some() {
        svg.line(from, y, to - 7.0 * direction, y, "tick");
        let back = to - 8.0 * direction;
        svg.path(&(through(&[(to, y), (back, y - 4.0), (back, y + 4.0)]) + "Z"), "op op-ok");
    } else {
        svg.line(from, y, to, y, "tick");
        for slope in [-1.0, 1.0] {
            svg.line(to - 5.0, y - 5.0 * slope, to + 5.0, y + 5.0 * slope, "contradiction");
        }
    }
    let label = shortened(&label, 40);
    svg.text(middle, y - 8.0, Anchor::Middle, "inside", &label);
    svg.close();

    let half = text_width(&label) / 2.0;
    middle - half..middle + half
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use serde_json::{Value, json};

    use super::*;

    fn message(from: &str, to: &str, arrives: bool, body: Value) -> Message {
        let envelope = Envelope { src: from.to_owned(), dest: to.to_owned(), body };
        Message { sent: Nanos(1), arrived: arrives.then_some(Nanos(2)), message: envelope }
    }

    #[test]
    fn lost_message_ends_between_nodes_and_its_label_interrupts_their_lines() {
        let lost = message("n1", "n3", false, json!({"type": "gossip"}));
        let drawn = svg("x", TIMES + 360.0, "17", &["c14", "n1", "n2", "n3"], &[lost], &[]);

        // n2 is at 303 and n3 at 393.
        assert!(drawn.contains("358") && drawn.contains("368"), "{drawn}");
        assert_eq!(drawn.matches("leader-line").count(), 5, "{drawn}");
        assert!(!drawn.contains("c14"));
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
            message("n1", "c8", true, carrying()),
            message("n1", "n2", false, json!({"message": "17"})),
            message("n0", "n2", true, json!({"known": {"17": true}})),
            message("n3", "n2", false, carrying()),
        ];
        let mut drawn = Vec::new();
        messages.into_iter().for_each(|sent| add_if_news(&mut drawn, sent, "17"));
        let drawn: Vec<(&str, &str)> =
            drawn.iter().map(|sent| (sent.message.src.as_str(), sent.message.dest.as_str())).collect();
        assert_eq!(drawn, [("c7", "n0"), ("n0", "n2"), ("n0", "n1"), ("n1", "n2"), ("n0", "n2")]);
    }
}
