//! Identifiers made by counting: none may be returned twice.
//!
//! The operation is an [`Update`], a guarded transaction, on a single key that all clients contend for. A store that loses a
//! write, or applies one twice, is found at little cost: no identifier is ever supposed to recur. A system with a generator of
//! its own gets a single request instead.

use checker::{growing_ids, unique_ids};
use serde_json::{Value, json};

use crate::old_data::Stored;
use crate::{Call, Decision, Feature, Properties, Request, Shape, Simple, Step, Template, Update};

/// The key of the last identifier.
pub(crate) const KEY: &str = "id";

pub(crate) const UNIQUE_IDS: Simple = Simple {
    properties: || Properties {
        name: "unique-ids",
        description: "generate identifiers with guarded transactions; unique, and growing in real time",
        details: "All clients contend for one counter. If the system has a generator itself, clients use that. \
                  Unless its description has the `claim` of `growing-ids`, this name then means \
                  `unordered-ids`, as it does for a Maelstrom program.",
        needs: &Update::FEATURES,
        native: Some(Feature::Identifiers),
        default_rate: 150.0,
        checks: &[growing_ids],
        functions: &[("generate", 50)],
        readers: &["generate"],
        writers: &["generate"],
        overlaps: 20,
        stored: Stored::Nothing,
        ..Properties::default()
    },
    template: |_, _, _, _| generate(),
    final_templates: |_| vec![generate()],
};

pub(crate) const UNORDERED_IDS: Simple = Simple {
    properties: || Properties {
        name: "unordered-ids",
        description: "generate identifiers, which may have any order; none is given twice",
        details: "Maelstrom calls this workload `unique-ids`.",
        needs: &[Feature::Messages],
        native: Some(Feature::Identifiers),
        default_rate: 300.0,
        checks: &[unique_ids],
        functions: &[("generate", 10)],
        readers: &["generate"],
        stored: Stored::Nothing,
        ..Properties::default()
    },
    template: |_, _, _, _| call(),
    final_templates: |_| vec![call()],
};

/// The request to a system with a generator of its own.
pub(crate) fn native() -> Request {
    Request::Generate { key: KEY.to_owned() }
}

fn call() -> Template {
    Request::Call(Call::reading("generate", "id", Shape::Any)).into()
}

fn generate() -> Template {
    let decide = |_: &Update, last: &[Option<i64>]| {
        let next = last[0].unwrap_or(0) + 1;
        Decision::Change(vec![Step::Write { key: KEY.to_owned(), value: next }], json!(next))
    };
    Update { function: "generate", key: None, argument: Value::Null, reads: vec![KEY.to_owned()], decide }
        .into()
}
