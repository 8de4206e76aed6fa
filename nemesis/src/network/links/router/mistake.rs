//! What programs do wrong, in one sentence with the line that caused it.

use std::fmt;

use history::NodeId;
use history::text::quoted;

/// A line that a program must not write.
#[derive(Debug)]
pub(super) struct Mistake {
    pub(super) kind: MistakeKind,
    /// What the node did, with the beginning of the line.
    pub(super) sentence: String,
}

#[derive(Debug)]
pub(super) enum MistakeKind {
    /// It is no JSON object with `src`, `dest` and `body`.
    NoMessage(Option<String>),
    /// No node, service or client has that name.
    UnknownName(String),
    /// A client cannot match the answer to its request.
    NoInReplyTo,
    /// The answer to `init` is another one than `init_ok`.
    NoInitOk,
}

impl Mistake {
    pub(super) fn new(kind: MistakeKind, node: &NodeId, line: &[u8]) -> Self {
        let sentence = format!("{node} {kind}: {}", quoted(line));
        Self { kind, sentence }
    }
}

impl From<serde_json::Error> for MistakeKind {
    /// Says what an object lacks, but not why other text is no JSON.
    fn from(error: serde_json::Error) -> Self {
        let reason = error.to_string();
        let reason = reason.split(" at line ").next().unwrap_or_default().to_owned();
        Self::NoMessage(error.is_data().then_some(reason))
    }
}

impl fmt::Display for MistakeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoMessage(None) => f.write_str(
                "printed a line that is no message (standard output is for messages, one JSON object a line; print anything else to standard error)",
            ),
            Self::NoMessage(Some(reason)) => write!(f, "printed a message that is incomplete ({reason})"),
            Self::UnknownName(name) => write!(f, "sent a message to `{name}`, which does not exist"),
            Self::NoInReplyTo => f.write_str(
                "answered without `in_reply_to`, which must be the `msg_id` of the request",
            ),
            Self::NoInitOk => f.write_str("answered `init` with something else than `init_ok`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_has_the_node_the_reason_and_the_line() {
        let of = |line: &str| {
            let error = serde_json::from_str::<super::super::network::Envelope<'_>>(line).unwrap_err();
            Mistake::new(error.into(), &NodeId::numbered(2), line.as_bytes()).sentence
        };
        let debugging = of("got\x07 17\n");
        assert!(debugging.starts_with("n2 printed a line that is no message"), "{debugging}");
        assert!(debugging.ends_with("standard error): `got\u{fffd} 17`"), "{debugging}");
        let incomplete = of(r#"{"src": "n2", "body": {}}"#);
        assert!(incomplete.contains("incomplete (missing field `dest`): `{\"src\""), "{incomplete}");
        let long = of(&"é".repeat(1000));
        assert_eq!(long.matches('é').count(), 160);
    }
}
