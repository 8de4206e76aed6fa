//! Removes secrets from the JSON that shakedown has written, without changing what it means.
//!
//! A secret can be any word, such as `info` or `read`. So it is removed only from free text: errors, log lines, and
//! the sentences that quote them. Names, keywords and numbers stay, and so a stored run keeps its verdict.

use workloads::outcome::Exchange;

use super::Secrets;

/// The fields with free text.
const TEXT_FIELDS: [&str; 17] = [
    "cause",
    "circumstances",
    "definition",
    "detail",
    "details",
    "error",
    "explanation",
    "met",
    "missing",
    "note",
    "panic",
    "reason",
    "refusals",
    "remarks",
    "target_version",
    "text",
    "untested",
];
/// The fields with data of the user or of the server, at any depth. Checks compare it, and `rerun` passes it on.
const DATA_FIELDS: [&str; 11] = [
    "body",
    "chosen_values",
    "cycle",
    "has",
    "lacks",
    "node_args",
    "node_env",
    "repro",
    "short_repro",
    "value",
    "values",
];

/// Whether a field has free text, or data of the user or of the server.
pub(crate) fn is_text_or_data(field: &str) -> bool {
    TEXT_FIELDS.contains(&field) || DATA_FIELDS.contains(&field)
}

/// The same JSON without secrets, if it has any. All other bytes stay as they are.
pub(super) fn clean(json: &[u8], secrets: &Secrets) -> Option<Vec<u8>> {
    // Most lines have none.
    secrets.all.clean(json)?;

    // The present field of each open object or array.
    let mut fields = vec![&b""[..]];
    let mut cleaned = Vec::new();
    let mut at = 0;
    while let Some(&byte) = json.get(at) {
        if byte != b'"' {
            match byte {
                b'{' | b'[' => fields.push(b""),
                b'}' | b']' if fields.len() > 1 => _ = fields.pop(),
                _ => {}
            }
            cleaned.push(byte);
            at += 1;
            continue;
        }

        // A killed run may end in the middle of a string.
        let Some(string) = string_at(&json[at..]) else {
            cleaned.extend(secrets.all.clean(&json[at..]).as_deref().unwrap_or(&json[at..]));
            break;
        };
        at += string.len();

        let is_name = json[at..].trim_ascii_start().starts_with(b":");
        let outer = &fields[..fields.len() - usize::from(is_name)];
        cleaned.extend(replacement(string, outer, is_name, secrets).as_deref().unwrap_or(string));
        if is_name {
            *fields.last_mut()? = &string[1..string.len() - 1];
        }
    }
    (cleaned != json).then_some(cleaned)
}

/// The string at the beginning of a text, with its quotes.
fn string_at(text: &[u8]) -> Option<&[u8]> {
    let mut end = 1;
    while *text.get(end)? != b'"' {
        end += if text[end] == b'\\' { 2 } else { 1 };
    }
    Some(&text[..=end])
}

fn replacement(string: &[u8], fields: &[&[u8]], is_name: bool, secrets: &Secrets) -> Option<Vec<u8>> {
    let is_among = |names: &[&str], field: &[u8]| names.iter().any(|name| name.as_bytes() == field);
    let field = *fields.iter().rfind(|field| !field.is_empty())?;
    let patterns = match fields.iter().any(|field| is_among(&DATA_FIELDS, field)) {
        true => &secrets.distinctive,
        false if !is_name && is_among(&TEXT_FIELDS, field) => &secrets.all,
        // The name of a symptom is free text, unlike other fields of that name.
        false if !is_name && is_among(&["name"], field) && fields.contains(&&b"incidents"[..]) => {
            &secrets.all
        }
        false => return None,
    };

    let text: String = serde_json::from_slice(string).ok()?;
    let (tag, rest) = text.split_at(tag_length(&text));
    let rest = patterns.clean(rest.as_bytes())?;
    serde_json::to_vec(&format!("{tag}{}", String::from_utf8_lossy(&rest))).ok()
}

/// The beginning of a recorded error that checks read.
pub(crate) fn tag_length(error: &str) -> usize {
    let until_text = || error.find(": ").map_or(0, |end| end + ": ".len());
    match Exchange::parse(error) {
        Some(Exchange::CutOff | Exchange::Compacted(_)) => error.len(),
        Some(_) => until_text(),
        None => history::Declined::parse(error).map_or(0, |_| until_text()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn cleaned(json: &str, secrets: &[&str]) -> String {
        let cleaned = clean(json.as_bytes(), &Secrets::of(secrets));
        cleaned.map_or_else(|| json.to_owned(), |bytes| String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn only_free_text_loses_an_ordinary_word() {
        let line = r#"{"time":12800100,"type":"info","f":"read","value":{"error":"info"},"error":"unreadable: read info 8001"}"#;
        let expected = line.replace("read info 8001", "[removed] [removed] [removed]");
        assert_eq!(cleaned(line, &["info", "read", "type", "error", "8001"]), expected);

        let record =
            r#"{"target_file": "/srv/build-7/kv.toml", "repro": "shakedown run /srv/build-7/kv.toml"}"#;
        assert_eq!(cleaned(record, &["/srv/build-7"]), record);
    }

    #[test]
    fn token_is_also_removed_from_results() {
        let line = r#"{"node":"s3cret-42","value":[{"s3cret-42":"a s3cret-42"}]}"#;
        assert_eq!(
            cleaned(line, &["s3cret-42"]),
            r#"{"node":"s3cret-42","value":[{"[removed]":"a [removed]"}]}"#
        );
    }

    #[test]
    fn line_that_was_cut_off_loses_its_secrets() {
        assert_eq!(
            cleaned(r#"{"type":"info","error":"info is"#, &["info"]),
            r#"{"type":"info","error":"[removed] is"#
        );
    }

    proptest! {
        #[test]
        fn json_stays_json(
            before in "[n\"\\\\\n]{0,2}",
            secret in "[a-c0-9%\"\\\\ é😀]{4,8}",
            after in "[n\"\\\\\n]{0,2}",
        ) {
            let nested = serde_json::to_string(&secret).unwrap();
            let json = json!({"details": [format!("{before}{secret}{after}"), nested], "kind": secret});
            let read: Value = serde_json::from_str(&cleaned(&format!("{json:#}"), &[&secret])).unwrap();

            let texts: Vec<String> = serde_json::from_value(read["details"].clone()).unwrap();
            prop_assert!(!texts.concat().contains(&secret), "{:?}", texts);
            prop_assert_eq!(&read["kind"], &secret);
        }

        #[test]
        fn any_bytes_are_survived(text in "[\\[\\]{}\":,\\\\ ]{0,6}(\"error\"|info)?[\\[\\]{}\":,\\\\ ]{0,6}info[\"\\\\]{0,2}") {
            let unchanged = cleaned(&text, &["absent"]);
            prop_assert_eq!(&unchanged, &text);
            prop_assert_eq!(cleaned(&text, &["info"]).replace("[removed]", "info").len() <= text.len(), true);
        }
    }
}
