//! Where a record hides a value. A password can be `kill` or `2027`, and the record has to keep its keywords, dates and ids.

use crate::store::redact::names::is_distinctive;
use crate::store::redact::records::is_text_or_data;

/// The fields by which files, cells and builds are found again. shakedown makes them from public names and digests.
const FIXED: [&str; 13] = [
    "base",
    "build_digest",
    "campaign",
    "cell",
    "commit",
    "digest",
    "directory",
    "executable",
    "plan_id",
    "run_id",
    "target",
    "target_digest",
    "workload",
];
/// The fields with texts of the user's at any depth, besides those of [`is_text_or_data`].
const TYPED: [&str; 10] = [
    "about",
    "arguments",
    "commands",
    "location",
    "message",
    "own_workload",
    "private_values",
    "refusal",
    "test",
    "headline",
];
/// The fields whose `name` is that of a symptom.
const SYMPTOMS: [&str; 8] =
    ["anomalies", "doubts", "failure", "failures", "findings", "incidents", "known", "symptoms"];

/// Whether a field has texts of the user or of a program, at any depth.
pub(super) fn is_free(name: &str) -> bool {
    is_text_or_data(name) || TYPED.contains(&name)
}

/// Whether `value` is hidden in the `text` of a field, which is named as `/log/text`.
pub(super) fn hides(field: &str, text: &str, value: &str) -> bool {
    let names = Vec::from_iter(field.split('/'));
    let is_keyword = text
        .bytes()
        .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b':' | b'/' | b'.' | b'+'));

    match names[..] {
        // The next night reads the options that an exploration has chosen.
        [.., "step", "options"] | [.., "about", "commit"] => false,
        _ if names.iter().any(|name| is_free(name)) => true,
        [.., name] if FIXED.contains(&name) => false,
        [.., outer, "name" | "short_name"] if SYMPTOMS.contains(&outer) => true,
        _ => !is_keyword || is_distinctive(value.as_bytes()),
    }
}
