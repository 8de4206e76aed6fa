//! Finds the model of a history without a header.
//!
//! The functions determine the model. If several models have the same functions, the results decide: `add` and `read` are a set
//! if reads return lists, and a counter if they return numbers. If it is still ambiguous, all candidates are returned.

use serde_json::Value;

use super::jepsen::workloads::is_guarded_insert;
use crate::{Event, EventKind, Operations, Outcome};

/// The models and their functions. Some of them are checkers without a sequential model.
const MODELS: [(&str, &[&str]); 23] = [
    ("register", &["read", "write"]),
    ("cas-register", &["read", "write", "cas", "delete"]),
    ("versioned-register", &["read", "write", "cas"]),
    ("kv", &["get", "put", "append", "cas", "delete"]),
    ("set", &["add", "remove", "contains", "read"]),
    ("counter", &["add", "read"]),
    ("queue", &["enqueue", "dequeue"]),
    ("stack", &["push", "pop"]),
    ("mutex", &["acquire", "release"]),
    ("append-list", &["append", "read"]),
    ("list-append", &["txn"]),
    ("rw-register", &["txn"]),
    // `queue` has the same functions and is preferred, because it has the stronger guarantee.
    ("unordered-queue", &["enqueue", "dequeue"]),
    ("total-queue", &["enqueue", "dequeue", "drain"]),
    ("bank", &["open", "transfer", "insert", "delete", "read"]),
    ("broadcast", &["broadcast", "read"]),
    ("echo", &["echo"]),
    ("log", &["send", "poll", "txn", "assign", "subscribe", "crash"]),
    ("unique-ids", &["generate"]),
    ("write-skew", &["insert"]),
    ("causal-reverse", &["insert", "read"]),
    ("insert-order", &["insert-parts", "read-parts"]),
    ("etcd", &["range", "txn", "lease-grant", "lease-revoke", "compact"]),
];

/// Functions of the models, and their synonyms in other tools.
const SYNONYMS: [(&str, &[&str]); 9] = [
    ("read", &["get", "fetch", "load", "select", "lookup", "r"]),
    ("write", &["put", "set", "store", "save", "update", "w"]),
    ("cas", &["compare-and-set", "compare-and-swap", "compareandset", "compareandswap"]),
    ("add", &["insert"]),
    ("enqueue", &["send", "publish", "produce", "offer", "push"]),
    ("dequeue", &["receive", "consume", "poll", "take", "pop"]),
    ("acquire", &["lock"]),
    ("release", &["unlock"]),
    ("txn", &["transaction", "tx"]),
];

/// The maximum number of stored functions; more than any model has.
const FUNCTIONS_LIMIT: usize = 16;

/// The model that is determined by the functions alone.
pub fn guess_model(functions: &[&str]) -> Option<&'static str> {
    let mut guess = ModelGuess::default();
    functions.iter().for_each(|f| guess.function(f));
    guess.model()
}

/// Finds the model from events, one by one.
#[derive(Debug, Clone, Default)]
pub struct ModelGuess {
    /// In ascending order.
    functions: Vec<String>,
    /// A `read` returned `[value, number]`, another list, an integer, and any other value but `null`.
    has_pair_results: bool,
    has_list_results: bool,
    has_integer_results: bool,
    has_other_results: bool,
    /// A `write` returned a number, which is the version.
    has_write_versions: bool,
    /// A `write` returned nothing.
    has_plain_writes: bool,
    /// Transactions appended to lists, and wrote registers.
    has_appends: bool,
    has_writes: bool,
    /// Transactions read lists, and other values.
    has_list_reads: bool,
    has_other_reads: bool,
    /// A `get` returned a value that is not a string.
    has_other_values: bool,
    /// An insert of Adya's G2 workload, which first reads the other rows of its key.
    has_guarded_inserts: bool,
}

impl ModelGuess {
    /// Adds the next event.
    pub fn observe(&mut self, event: &Event) {
        self.function(&event.f);
        let value = &event.value;
        match event.f.as_str() {
            "txn" => self.micro_operations(value),
            _ if event.kind != EventKind::Ok => {}
            "read" => match value {
                Value::Null => {}
                Value::Array(items) if items.len() == 2 && items[1].is_u64() => self.has_pair_results = true,
                Value::Array(_) => self.has_list_results = true,
                Value::Number(number) if !number.is_f64() => self.has_integer_results = true,
                _ => self.has_other_results = true,
            },
            "write" if value.is_u64() => self.has_write_versions = true,
            "write" => self.has_plain_writes = true,
            "get" => self.has_other_values |= !value.is_null() && !value.is_string(),
            "insert" => self.has_guarded_inserts |= event.key.is_some() && is_guarded_insert(value),
            _ => {}
        }
    }

    /// Adds the next operation: its function, its result if it has one, and what a transaction may have written.
    pub fn observe_operation(&mut self, operations: &Operations, at: usize) {
        let row = operations.get(at);
        let kind = if row.outcome == Outcome::Ok { EventKind::Ok } else { EventKind::Info };
        let value = if row.output.is_null() && row.f == "txn" { row.input } else { row.output };
        self.observe(&Event { kind, f: row.f, key: row.key, value, ..Event::default() });
    }

    /// A message for a history that fits no model: its functions, and the closest model.
    pub fn advice(&self) -> String {
        self.advice_for_file(&[])
    }

    /// Like [`Self::advice`], with the [file's own names](super::EventReader::names_of_add) for `add`.
    pub fn advice_for_file(&self, names_of_add: &[String]) -> String {
        let functions: Vec<&str> = self.functions.iter().map(String::as_str).collect();
        advice(&functions, names_of_add, |model| self.agrees(model))
    }

    /// Adds the micro-operations of a transaction: `[["append", 1, 2], ["r", 1, [2]]]`.
    fn micro_operations(&mut self, value: &Value) {
        for micro in value.as_array().into_iter().flatten() {
            match (micro[0].as_str(), &micro[2]) {
                (Some("append"), _) => self.has_appends = true,
                (Some("r"), Value::Array(_)) => self.has_list_reads = true,
                (Some("r"), Value::Null) => {}
                (Some("r"), _) => self.has_other_reads = true,
                _ => self.has_writes = true,
            }
        }
    }

    /// The model, if only one fits.
    pub fn model(&self) -> Option<&'static str> {
        if let [only] = self.candidates()[..] { Some(only) } else { None }
    }

    /// All models that fit. Empty if no model has all functions, or there are no events.
    pub fn candidates(&self) -> Vec<&'static str> {
        let fits = |functions: &[&str]| self.functions.iter().all(|f| functions.contains(&f.as_str()));
        let fitting = MODELS.iter().filter(|(model, functions)| fits(functions) && self.agrees(model));
        let fitting: Vec<&str> = fitting.map(|(model, _)| *model).collect();
        // Another candidate can be the usual choice.
        let is_unusual = |model: &str| match model {
            // Many models have the function `read`, so on its own it does not determine the model.
            _ if self.functions == ["read"] => false,
            "unordered-queue" => fitting.contains(&"queue"),
            "cas-register" => fitting.contains(&"register"),
            "versioned-register" => fitting.contains(&"cas-register") && !self.has_pair_results,
            _ => false,
        };
        fitting.iter().copied().filter(|model| !self.functions.is_empty() && !is_unusual(model)).collect()
    }

    fn function(&mut self, f: &str) {
        if !self.has(f) && self.functions.len() < FUNCTIONS_LIMIT {
            self.functions.insert(self.functions.partition_point(|known| known.as_str() < f), f.to_owned());
        }
    }

    fn has(&self, f: &str) -> bool {
        self.functions.iter().any(|known| known == f)
    }

    /// Whether the model can have the observed results.
    fn agrees(&self, model: &str) -> bool {
        let reads_lists = !self.has_integer_results && !self.has_other_results;
        let reads_versions = reads_lists && !self.has_list_results;
        match model {
            "set" | "append-list" => reads_lists,
            "counter" => !self.has_pair_results && !self.has_list_results && !self.has_other_results,
            "versioned-register" => reads_versions && !self.has_plain_writes,
            "register" | "cas-register" => !(reads_versions && self.has_write_versions),
            "list-append" => !self.has_writes && !self.has_other_reads,
            // Registers can hold lists.
            "rw-register" => !self.has_appends && (self.has_writes || !self.has_list_reads),
            "kv" => !self.has_other_values,
            "total-queue" => self.has("drain"),
            "bank" => self.has("transfer"),
            "broadcast" => self.has("broadcast"),
            "log" => self.has("send") || self.has("poll"),
            "etcd" => self.has("range"),
            "causal-reverse" => self.has("insert") && !self.has_guarded_inserts,
            _ => true,
        }
    }
}

/// A message with the functions of a history, the closest model that fits the observed values, and how to rename functions for it.
fn advice(functions: &[&str], names_of_add: &[String], fits: impl Fn(&str) -> bool) -> String {
    let compared = MODELS.iter().filter(|(model, _)| fits(model)).map(|(model, names)| {
        let (mut missing, mut renamed) = (Vec::new(), Vec::new());
        for function in functions.iter().filter(|function| !names.contains(function)) {
            let lower = function.to_lowercase();
            match SYNONYMS.iter().find(|(name, others)| names.contains(name) && others.contains(&&*lower)) {
                Some((name, _)) => renamed.push(format!("`{function}` to `{name}`")),
                None => missing.push(*function),
            }
        }
        (model, missing, renamed)
    });
    let closest = compared.min_by_key(|(_, missing, renamed)| (missing.len(), renamed.len()));
    let as_in_file = |name: &&str| match *name {
        "add" if !names_of_add.is_empty() => format!("`{}`", names_of_add.join("`, `")),
        name => format!("`{name}`"),
    };
    let listed = |names: &[&str]| Vec::from_iter(names.iter().map(as_in_file)).join(", ");
    let mut parts = vec![format!("its functions are {}", listed(functions))];
    if let Some((model, missing, renamed)) = closest.filter(|(_, missing, _)| missing != functions) {
        parts.push(format!("the closest model is `{model}`"));
        parts.extend((!renamed.is_empty()).then(|| format!("rename {}", renamed.join(" and "))));
        parts.extend((!missing.is_empty()).then(|| format!("it has no {}", listed(&missing))));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn functions_determine_the_model() {
        assert_eq!(guess_model(&["get", "put", "append"]), Some("kv"));
        assert_eq!(guess_model(&["get"]), Some("kv"));
        assert_eq!(guess_model(&["enqueue", "dequeue"]), Some("queue"));
        assert_eq!(guess_model(&["push", "pop"]), Some("stack"));
        assert_eq!(guess_model(&["acquire", "release"]), Some("mutex"));
        assert_eq!(guess_model(&["add", "contains"]), Some("set"));
        assert_eq!(guess_model(&["append", "read"]), Some("append-list"));
        assert_eq!(guess_model(&["read", "write"]), Some("register"));
        assert_eq!(guess_model(&["read", "write", "cas"]), Some("cas-register"));
    }

    #[test]
    fn results_narrow_the_candidates() {
        for (invoked, completed, expected) in [
            ("add", json!([["read", [1, 2, 3]]]), "set"),
            ("add", json!([["read", [5, 1]]]), "set"),
            ("add", json!([["read", 7]]), "counter"),
            ("add", json!([["read", null]]), "set counter"),
            ("cas", json!([["write", 4], ["read", ["x", 4]], ["read", [null, 0]]]), "versioned-register"),
            ("cas", json!([["read", [1, 4]]]), "cas-register versioned-register"),
            ("cas", json!([["read", 3], ["write", 4]]), "cas-register"),
            ("cas", json!([["write", null], ["read", [1, 4]]]), "cas-register"),
            ("txn", json!([["txn", [["append", "x", 1]]]]), "list-append"),
            ("txn", json!([["txn", [["r", "x", [1]]]]]), "list-append"),
            ("txn", json!([["txn", [["w", "x", 1]]]]), "rw-register"),
            ("txn", json!([["txn", [["w", "x", [1]], ["r", "x", [1]]]]]), "rw-register"),
            ("txn", json!([["txn", [["r", "x", null]]]]), "list-append rw-register"),
            ("append", json!([]), "kv append-list"),
            ("cas", json!([]), "cas-register kv"),
            ("read", json!([]), "register cas-register versioned-register set counter append-list"),
            ("txn read", json!([]), ""),
            ("", json!([]), ""),
        ] {
            let mut guess = ModelGuess::default();
            invoked
                .split_whitespace()
                .for_each(|f| guess.observe(&Event { f: f.into(), ..Event::default() }));
            for (f, value) in serde_json::from_value::<Vec<_>>(completed.clone()).unwrap() {
                guess.observe(&Event { kind: EventKind::Ok, f, value, ..Event::default() });
            }
            assert_eq!(guess.candidates().join(" "), expected, "{invoked} {completed}");
            assert_eq!(guess.model().is_some(), expected.split_whitespace().count() == 1);
        }
    }

    #[test]
    fn synonyms_of_functions_are_recognized() {
        for (functions, expected) in [
            (&["fetch", "store"][..], "`register`; rename `fetch` to `read` and `store` to `write`"),
            (
                &["get", "scan", "set"],
                "`register`; rename `get` to `read` and `set` to `write`; it has no `scan`",
            ),
            (&["publish", "consume"], "`queue`; rename `publish` to `enqueue` and `consume` to `dequeue`"),
            (&["lock", "unlock"], "`mutex`; rename `lock` to `acquire` and `unlock` to `release`"),
        ] {
            let found = advice(functions, &[], |model| model != "kv" && model != "stack");
            assert!(found.ends_with(&format!("the closest model is {expected}")), "{found}");
        }
        assert_eq!(advice(&["dance"], &[], |_| true), "its functions are `dance`");
    }
}
