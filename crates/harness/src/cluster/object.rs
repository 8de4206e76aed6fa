//! The object whose state shows what an operation of the client did.

use std::collections::BTreeMap;

use serde_json::Value;
use workloads::message_queue::Delivery;
use workloads::{Completion, Feature, Request, Step};

use super::node_client::Exchange;

/// A register, or the first of the others that the client offers. The names have up to 6 characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Object {
    #[strum(to_string = "key")]
    Register,
    /// A register that is read and written by transactions.
    #[strum(to_string = "txn")]
    Transactions,
    Log,
    Queue,
    #[strum(to_string = "queue")]
    MessageQueue,
    Set,
}

impl Object {
    /// All that the client offers.
    pub(crate) fn all_of(offered: &[Feature]) -> impl Iterator<Item = Self> {
        let all = [
            (Feature::Registers, Self::Register),
            (Feature::Transactions, Self::Transactions),
            (Feature::Logs, Self::Log),
            (Feature::Queues, Self::Queue),
            (Feature::MessageQueues, Self::MessageQueue),
            (Feature::Set, Self::Set),
        ];
        all.into_iter().filter(|(feature, _)| offered.contains(feature)).map(|(_, object)| object)
    }

    /// The name of the `i`-th object, as workloads name theirs.
    pub(crate) fn key(self, i: i64) -> String {
        match self {
            Self::Log => format!("p{i}"),
            Self::Queue | Self::MessageQueue => format!("q{i}"),
            _ => format!("k{i}"),
        }
    }

    /// Writes a value, or adds it.
    pub(crate) fn write(self, key: &str, value: i64) -> Request {
        let key = key.to_owned();
        match self {
            Self::Register => Request::Write { key, value },
            Self::Transactions => Request::transaction(vec![Step::Write { key, value }]),
            Self::Log => Request::Send { partition: key, value },
            Self::Queue => Request::Enqueue { key, value },
            Self::MessageQueue => Request::Publish { key, value },
            Self::Set => Request::Add { element: value },
        }
    }

    /// Reads the value or all elements. This takes an element out of a queue.
    pub(crate) fn read(self, key: &str) -> Request {
        let key = key.to_owned();
        match self {
            Self::Register => Request::Read { key },
            Self::Transactions => Request::transaction(vec![Step::Read { key }]),
            Self::Log => Request::Poll { positions: BTreeMap::from([(key, 0)]) },
            Self::Queue => Request::Dequeue { key },
            Self::MessageQueue => Request::Deliver(Delivery { key, acknowledges: true }),
            Self::Set => Request::ReadAll,
        }
    }

    /// The values in the answer to a read.
    pub(crate) fn values(self, answer: &Value) -> Vec<i64> {
        let elements = || answer.as_array().map(Vec::as_slice).unwrap_or_default().iter();
        match self {
            Self::Register | Self::Queue | Self::MessageQueue => answer.as_i64().into_iter().collect(),
            Self::Transactions => answer[0][2].as_i64().into_iter().collect(),
            Self::Set => elements().filter_map(Value::as_i64).collect(),
            // A message that is delivered twice has one offset.
            Self::Log => {
                let messages =
                    elements().filter_map(|message| Some((message[1].as_u64()?, message[2].as_i64()?)));
                BTreeMap::from_iter(messages).into_values().collect()
            }
        }
    }

    pub(crate) fn shows(self, read: &Exchange, value: i64) -> bool {
        matches!(&read.completion, Completion::Ok(answer) if self.values(answer).contains(&value))
    }

    /// Whether a read takes what it returns.
    pub(crate) fn is_taken(self) -> bool {
        matches!(self, Self::Queue | Self::MessageQueue)
    }

    /// Whether a write replaces the value before.
    pub(crate) fn is_overwritten(self) -> bool {
        matches!(self, Self::Register | Self::Transactions)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn message_that_is_delivered_twice_counts_once() {
        assert_eq!(Object::Log.values(&json!([["p1", 0, 5], ["p1", 0, 5]])), [5]);
        assert_eq!(Object::Log.values(&json!([["p1", 0, 5], ["p1", 1, 5]])), [5, 5]);
    }

    #[test]
    fn absent_register_has_no_value() {
        assert!(Object::Register.values(&Value::Null).is_empty());
        assert!(Object::Transactions.values(&json!([["r", "k1", null]])).is_empty());
        assert_eq!(Object::Transactions.values(&json!([["r", "k1", 5]])), [5]);
    }
}
