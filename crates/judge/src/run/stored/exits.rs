//! The caveats of `run.json` before format 3, in which the time of a fault alone excused some exits.

use serde_json::Value;

/// Each caveat gets the form that has the same standing. An entry of a wrong type is left as it is, so that the parser names it.
pub(super) fn convert(record: &mut Value) {
    record["schema"] = crate::run::SCHEMA.into();

    let caveats = record.get_mut("caveats").and_then(Value::as_array_mut).into_iter().flatten();
    for caveat in caveats.filter_map(Value::as_object_mut) {
        if let Some(sort) = caveat.get_mut("sort").filter(|sort| **sort == "abort") {
            *sort = "abort-after-timeout".into();
        }
        if let Some(follows_fault) = caveat.remove("follows_fault") {
            caveat.insert("is_tolerated".to_owned(), follows_fault);
        }
    }
}
