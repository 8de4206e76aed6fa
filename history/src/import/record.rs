//! Parses an operation map of Jepsen's family of formats.
//!
//! EDN and JSON have the same fields: `{:type :ok, :f :read}` and `{"type":"ok","f":"read"}` give the same [`Record`]. Unknown
//! fields are ignored, because Jepsen's tests can add their own.

use serde::Deserialize;
use serde_json::Value;

use super::edn::Entries;
use super::{key_text, shortened};
use crate::{Event, EventKind, Nanos, NodeId, Process, canonical, stamp};

/// An event of a client, as recorded in the file.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Record {
    /// Its index and its time are 0 if the record has none.
    pub(super) event: Event,
    pub(super) has_index: bool,
    pub(super) has_time: bool,
    pub(super) marks: Marks,
}

/// Properties of a record beyond Jepsen's fields. Most are from fields that shakedown's export adds, to allow an import without
/// loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Marks {
    /// A `fail` of a compare-and-set that did not match.
    pub(super) is_mismatch: bool,
    /// The value is a result, even if it is equal to the argument.
    pub(super) is_observed: bool,
    /// The value repeats the argument and is not a result.
    pub(super) is_repeated: bool,
    /// Whether all values of the file are `[key value]`; only on the first event.
    pub(super) independent: Option<bool>,
    /// The record has no process.
    pub(super) is_anonymous: bool,
    /// The operation did not succeed, and may have taken effect.
    pub(super) is_unsuccessful: bool,
    /// The file ends with the value of this completion, and nothing shows that the value is complete.
    pub(super) may_be_cut: bool,
    /// The record is not of a client, but of the nemesis.
    pub(super) is_nemesis: bool,
}

impl Record {
    /// A record of the nemesis. Only its function, value and time are used.
    pub(super) fn of_nemesis(f: &str, value: Value, time: Option<u64>) -> Self {
        let event = Event { f: f.to_lowercase(), value, time: Nanos(time.unwrap_or(0)), ..Event::default() };
        let marks = Marks { is_nemesis: true, ..Marks::default() };
        Self { event, has_index: false, has_time: time.is_some(), marks }
    }

    /// Turns a completion at the largest time into one with an unknown outcome and no time of its own.
    pub(super) fn end_if_never_returned(&mut self) {
        if self.event.kind != EventKind::Invoke && stamp::is_never(self.event.time.0) {
            self.event.kind = EventKind::Info;
            self.event.time = Nanos(0);
            self.has_time = false;
        }
    }
}

/// The known fields of an operation map, without validation. Missing fields are `null`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Fields {
    #[serde(deserialize_with = "canonical::json")]
    process: Value,
    /// Other names for `process`, which has precedence.
    #[serde(deserialize_with = "canonical::json")]
    client: Value,
    #[serde(deserialize_with = "canonical::json")]
    worker: Value,
    #[serde(rename = "type")]
    kind: Value,
    f: Value,
    #[serde(deserialize_with = "canonical::json")]
    value: Value,
    #[serde(deserialize_with = "canonical::json")]
    index: Value,
    time: Value,
    #[serde(deserialize_with = "canonical::json")]
    key: Value,
    /// Other names for `key`, which has precedence.
    #[serde(deserialize_with = "canonical::json")]
    k: Value,
    #[serde(deserialize_with = "canonical::json")]
    register: Value,
    #[serde(deserialize_with = "canonical::json")]
    object: Value,
    error: Value,
    node: Value,
    #[serde(rename = "final?", alias = "final", alias = "seek-to-beginning?")]
    is_final: Value,
    intended: Value,
    mismatch: Value,
    observed: Value,
    repeated: Value,
    independent: Value,
}

impl Fields {
    pub(super) fn of(entries: Entries) -> Result<Self, String> {
        let mut fields = Self::default();
        let is_result = entries.iter().any(|(name, _)| name == "valid?")
            && entries.iter().all(|(name, _)| name != "type");
        if is_result {
            return Err(
                "this is the result of a test, not its history; check the `history.edn` beside it".into()
            );
        }
        for (name, value) in entries {
            match fields.field(&name) {
                Some(field) if field.is_null() => *field = value,
                Some(_) => return Err(format!("the operation has `{name}` twice")),
                None => {}
            }
        }
        Ok(fields)
    }

    /// With this key, unless it has one.
    pub(super) fn or_key(mut self, key: Option<Value>) -> Self {
        if let Some(key) = key.filter(|_| self.key.is_null()) {
            self.key = key;
        }
        self
    }

    /// Whether a value or a key has an integer that is rounded.
    pub(super) fn is_rounded(&self) -> bool {
        [&self.value, &self.key, &self.k, &self.register, &self.object].into_iter().any(canonical::is_rounded)
    }

    pub(super) fn is_known(name: &str) -> bool {
        Self::default().field(name).is_some()
    }

    fn field(&mut self, name: &str) -> Option<&mut Value> {
        Some(match name {
            "process" => &mut self.process,
            "client" => &mut self.client,
            "worker" => &mut self.worker,
            "type" => &mut self.kind,
            "f" => &mut self.f,
            "value" => &mut self.value,
            "index" => &mut self.index,
            "time" => &mut self.time,
            "key" => &mut self.key,
            "k" => &mut self.k,
            "register" => &mut self.register,
            "object" => &mut self.object,
            "error" => &mut self.error,
            "node" => &mut self.node,
            // Consumers of Kafka seek to the beginning only at the end of a test.
            "final?" | "final" | "seek-to-beginning?" => &mut self.is_final,
            "intended" => &mut self.intended,
            "mismatch" => &mut self.mismatch,
            "observed" => &mut self.observed,
            "repeated" => &mut self.repeated,
            "independent" => &mut self.independent,
            _ => return None,
        })
    }
}

/// The record of an operation map, if it is one of a client or of the nemesis.
pub(super) fn record_or_nemesis(fields: Fields) -> Result<Option<Record>, String> {
    match &fields.f {
        Value::String(f) if fields.process == "nemesis" => {
            Ok(Some(Record::of_nemesis(f, fields.value, stamp::nanos(&fields.time))))
        }
        _ => record(fields),
    }
}

/// The record of an operation map; `None` if it is not an event of a client.
pub(super) fn record(fields: Fields) -> Result<Option<Record>, String> {
    let is_info = fields.kind.as_str().is_some_and(|kind| kind.eq_ignore_ascii_case("info"));
    let names = [fields.process, fields.client, fields.worker];
    let name = names.into_iter().find(|name| !name.is_null()).unwrap_or_default();
    let Some(process) = process(&name, is_info)? else { return Ok(None) };
    let natural = |index: &Value| index.as_u64().or_else(|| index.as_str()?.parse().ok());
    let index = number("index", &fields.index, natural, "an integer from 0")?;
    let time = number("time", &fields.time, stamp::nanos, stamp::FORMS)?;
    let event = Event {
        index: index.unwrap_or(0),
        time: Nanos(time.unwrap_or(0)),
        kind: match text(fields.kind) {
            None => return Err("the event has no `type`: invoke, ok, fail or info".into()),
            Some(name) => kind(&name)
                .ok_or_else(|| format!("type `{}` is none of invoke, ok, fail, info", shortened(&name)))?,
        },
        process,
        f: function(fields.f, &fields.value)?,
        key: [fields.key, fields.k, fields.register, fields.object].into_iter().find_map(text),
        value: fields.value,
        error: text(fields.error),
        node: text(fields.node).map(NodeId),
        intended: number("intended", &fields.intended, stamp::nanos, stamp::FORMS)?.map(Nanos),
        is_final: fields.is_final == true,
    };
    let marks = Marks {
        is_mismatch: fields.mismatch == true,
        is_observed: fields.observed == true,
        is_repeated: fields.repeated == true,
        independent: fields.independent.as_bool(),
        is_anonymous: name.is_null(),
        ..Marks::default()
    };
    Ok(Some(Record { event, has_index: index.is_some(), has_time: time.is_some(), marks }))
}

/// The index or the time in a field, if it has one of the `forms` that `parse` reads. In Jepsen, -1 means that there is none.
fn number(
    name: &str,
    value: &Value,
    parse: fn(&Value) -> Option<u64>,
    forms: &str,
) -> Result<Option<u64>, String> {
    if value.is_null() || *value == -1 {
        return Ok(None);
    }
    parse(value).map(Some).ok_or_else(|| format!("{name} `{}` is not {forms}", shortened(&value.to_string())))
}

/// The number of a client; `None` for the nemesis and similar processes, which have names instead and only `info` events.
pub(super) fn process(value: &Value, is_info: bool) -> Result<Option<Process>, String> {
    match value {
        Value::Null => Ok(Some(Process(0))),
        Value::Number(number) => {
            let id = number.as_u64().and_then(|id| u32::try_from(id).ok());
            let id = id.ok_or_else(|| format!("process {number} is not a number from 0 to {}", u32::MAX))?;
            Ok(Some(Process(id)))
        }
        // Other names are errors. If they were clients, skipping them could turn a valid history into a violation.
        Value::String(name) if name == "nemesis" || is_info && is_word(name) => Ok(None),
        Value::String(name) if let Ok(id) = name.parse() => Ok(Some(Process(id))),
        other => Err(format!("process `{}` is not a number", shortened(&other.to_string()))),
    }
}

/// Whether a name has no digits, so that it is not a number in a string.
fn is_word(name: &str) -> bool {
    !name.is_empty() && !name.contains(|c: char| c.is_ascii_digit())
}

/// Reads `invoke`, `ok`, `fail` or `info`, in upper or lower case.
pub(super) fn kind(name: &str) -> Option<EventKind> {
    let kinds = [EventKind::Invoke, EventKind::Ok, EventKind::Fail, EventKind::Info];
    kinds.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name()))
}

/// The function. A value that is a list of `[function key value]` is a transaction. Its function is optional in Elle. In Jepsen's
/// tests it is `read` or `write` for transactions that only read or write.
fn function(f: Value, value: &Value) -> Result<String, String> {
    match f {
        Value::String(name) if name.contains(char::is_lowercase) => Ok(function_of(name, value)),
        // A name in upper case, such as `READ`.
        Value::String(name) => Ok(function_of(name.to_ascii_lowercase(), value)),
        Value::Null if has_steps(value, |_| true) => Ok("txn".into()),
        Value::Null => Err("the operation has no function `f`".into()),
        other => Err(format!("function `{}` is not a name", shortened(&other.to_string()))),
    }
}

/// The function for a name: `txn` for transactions that are called `read` or `write`.
pub(super) fn function_of(name: String, value: &Value) -> String {
    let is_transaction = ["read", "write"].contains(&name.as_str())
        && has_steps(value, |step| matches!(step.trim_start_matches(':'), "r" | "w" | "append"));
    if is_transaction { "txn".into() } else { name }
}

/// Whether a value consists of one or more micro-operations: lists that start with a name that `is_known`.
pub(super) fn has_steps(value: &Value, is_known: impl Fn(&str) -> bool) -> bool {
    let is_step = |step: &Value| step[0].as_str().is_some_and(&is_known);
    value.as_array().is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Removes the colons that remain when the keywords of a transaction are printed as JSON: `[":r", 1, null]`.
pub(super) fn strip_colons(event: &mut Event) {
    let is_step = |name: &str| matches!(name, ":r" | ":w" | ":append" | ":read" | ":write");
    if matches!(event.f.as_str(), "txn" | "read" | "write") && has_steps(&event.value, is_step) {
        for step in event.value.as_array_mut().into_iter().flatten() {
            step[0] = step[0].as_str().map(|name| name[1..].to_owned()).into();
        }
    }
}

pub(super) fn text(value: Value) -> Option<String> {
    (!value.is_null()).then(|| key_text(value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record_of(value: Value) -> Result<Option<Record>, String> {
        record(serde_json::from_value(value).unwrap())
    }

    #[test]
    fn fields_are_read() {
        let value = json!({"index": 4, "time": 9, "type": "info", "process": 3, "f": "write", "value": [1, 2],
            "error": ["timeout", 5], "node": "n1", "op-index": 7, "final?": true});
        let record = record_of(value).unwrap().unwrap();
        let expected = json!({"index": 4, "time": 9, "type": "info", "process": 3, "f": "write", "value": [1, 2],
            "error": "[\"timeout\",5]", "node": "n1", "final": true});
        assert_eq!(json!(record.event), expected);
    }

    #[test]
    fn minus_one_means_that_there_is_no_value() {
        for name in ["time", "index"] {
            let with = |number: i32| record_of(json!({name: number, "type": "ok", "f": "read"}));
            let record = with(-1).unwrap().unwrap();
            assert!(!record.has_time && !record.has_index && with(-2).is_err(), "{name}");
        }
    }

    #[test]
    fn operations_of_the_nemesis_are_not_records() {
        for (name, kind) in [("nemesis", "info"), ("nemesis", "invoke"), ("logger", "info")] {
            assert_eq!(record_of(json!({"process": name, "type": kind, "f": "start"})), Ok(None), "{name}");
        }
    }

    #[test]
    fn processes_are_numbers_of_32_bits() {
        for process in
            [json!(-1), json!(4_294_967_296_u64), json!(1.5), json!("client-3"), json!("alice"), json!([])]
        {
            let message = record_of(json!({"process": process, "type": "ok", "f": "read"})).unwrap_err();
            assert!(message.contains("process"), "{message}");
        }
    }

    #[test]
    fn transactions_may_be_called_read_or_write() {
        let function = |f: &str, value: Value| {
            record_of(json!({"process": 0, "type": "ok", "f": f, "value": value})).unwrap().unwrap().event.f
        };
        assert_eq!(function("read", json!([["r", 9, null], ["r", 8, 3]])), "txn");
        assert_eq!(function("write", json!([["w", 9, 2]])), "txn");
        for value in
            [json!(null), json!([]), json!(3), json!([9, null]), json!([["a", 1]]), json!([["r", 1], 2])]
        {
            assert_eq!(function("read", value.clone()), "read", "{value}");
        }
    }

    #[test]
    fn field_finds_every_known_field() {
        let mut fields = Fields::default();
        let names =
            ["process", "type", "f", "value", "index", "time", "key", "error", "node", "final?", "intended"];
        for name in
            names.into_iter().chain(["mismatch", "observed", "repeated", "independent", "client", "worker"])
        {
            let object = json!({name: 1});
            let mut expected: Fields = serde_json::from_value(object).unwrap();
            *fields.field(name).unwrap() = json!(1);
            assert_eq!(fields.field(name), expected.field(name), "{name}");
        }
        assert_eq!(fields.field("op-index"), None);
    }
}
