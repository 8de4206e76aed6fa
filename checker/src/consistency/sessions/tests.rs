//! Compares the check with an independent oracle, and tests histories of any size.

use history::{Header, Operation};
use serde_json::{Value, json};

use crate::rows::operation;

mod long;
mod oracle;

fn row(f: &str, key: &str, input: Value) -> Operation {
    Operation { node: None, key: Some(key.to_owned()), ..operation(0, 0, f, input) }
}

fn header(versioned: bool) -> Header {
    let workload = if versioned { "versioned-register" } else { "register" };
    let header = json!({ "shakedown_history": 1, "claim": "", "workload": workload, "clock": "" });
    serde_json::from_value(header).unwrap()
}
