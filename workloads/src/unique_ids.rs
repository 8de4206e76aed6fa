//! Identifiers made by counting: none may be returned twice.
//!
//! The operation is an [`Update`], a guarded transaction, on a single key that all clients contend for. A store that loses a
//! write, or applies one twice, is found at little cost: no identifier is ever supposed to recur.

use checker::growing_ids;
use serde_json::{Value, json};

use crate::{Decision, Properties, Simple, Step, Template, Update};

/// The key of the last identifier.
const KEY: &str = "id";

pub(crate) const UNIQUE_IDS: Simple = Simple {
    properties: || Properties {
        name: "unique-ids",
        description: "generate identifiers with guarded transactions; unique, and growing in real time",
        details: "All clients contend for one counter. For a Maelstrom program this name means \
                  `unordered-ids`.",
        needs: &Update::FEATURES,
        default_rate: 150.0,
        checks: &[growing_ids],
        functions: &[("generate", 50)],
        readers: &["generate"],
        writers: &["generate"],
        overlaps: 20,
        ..Properties::default()
    },
    template: |_, _, _, _| generate(),
    final_templates: |_| vec![generate()],
};

fn generate() -> Template {
    let decide = |_: &Update, last: &[Option<i64>]| {
        let next = last[0].unwrap_or(0) + 1;
        Decision::Change(vec![Step::Write { key: KEY.to_owned(), value: next }], json!(next))
    };
    Update { function: "generate", key: None, argument: Value::Null, reads: vec![KEY.to_owned()], decide }
        .into()
}
