//! Messages between programs that exchange them over a router: `messages.jsonl`.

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
