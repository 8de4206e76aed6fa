//! Finds the acknowledgements that differ from the others of their function.
//!
//! A table takes a refusal in unknown words for a success, and the history has no bodies. So the unusual ones are recorded with their
//! operations, for the proofs that contain these.

use std::collections::BTreeMap;

use history::{Caveat, Nanos, Process};
use internal::text::quoted;
use parking_lot::Mutex;
use serde_json::Value;

use crate::store::redact;

/// The forms of each function. A server that has more of them puts data into its responses.
const MOST_FORMS: usize = 16;
/// The operations that are remembered of each form.
const MOST_OPERATIONS: usize = 2000;
/// So much of a body decides its form.
const FORM_BYTES: usize = 512;

/// By function, and by whether the result is `false` or `null`: a mismatch and an empty queue have their own responses.
#[derive(Default)]
pub(crate) struct Responses(Mutex<BTreeMap<(&'static str, bool), Vec<Form>>>);

/// The responses that differ only in numbers and ids.
struct Form {
    status: u16,
    outline: Vec<u8>,
    /// Whole, because the first part of a secret is not recognized.
    first_body: Vec<u8>,
    count: u64,
    operations: Vec<(Process, Nanos)>,
}

impl Responses {
    /// Adds the response to a change that has ended `ok`. The operation is known by its process and its start.
    pub(super) fn add(
        &self,
        function: &'static str,
        result: &Value,
        (status, body): (u16, &[u8]),
        operation: (Process, Nanos),
    ) {
        let outline = outline(&body[..body.len().min(FORM_BYTES)]);
        let mut all = self.0.lock();
        let forms = all.entry((function, result.is_null() || *result == false)).or_default();

        if let Some(form) = forms.iter_mut().find(|form| form.status == status && form.outline == outline) {
            form.count += 1;
            form.operations.extend((form.operations.len() < MOST_OPERATIONS).then_some(operation));
        } else if forms.len() < MOST_FORMS {
            let first_body = body.to_vec();
            forms.push(Form { status, outline, first_body, count: 1, operations: vec![operation] });
        }
    }

    /// All forms but the most frequent one and the first, which may say that a key was created.
    pub(crate) fn unusual(&self, secrets: &[&str]) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        for forms in self.0.lock().values() {
            let most = forms.iter().map(|form| form.count).max().unwrap_or(0);

            for form in forms.iter().skip(1).filter(|form| form.count < most) {
                let body = redact::text(&String::from_utf8_lossy(&form.first_body), secrets);
                let words = Vec::from_iter(body.split_whitespace()).join(" ");
                let response = quoted(format!("{} {words}", form.status).as_bytes());
                caveats.push(Caveat::UnusualResponse { response, operations: form.operations.clone() });
            }
        }
        caveats
    }
}

/// A body without what changes from one response to the next: the words with a digit, and whole strings with one.
fn outline(body: &[u8]) -> Vec<u8> {
    let mut outline = Vec::new();
    for (position, part) in body.split(|byte| *byte == b'"').enumerate() {
        let is_string = position % 2 == 1;
        for word in part.split(|byte| !is_string && !byte.is_ascii_alphanumeric()) {
            if !word.iter().any(u8::is_ascii_digit) {
                outline.extend(word);
            } else if !outline.ends_with(b"#") {
                outline.push(b'#');
            }
        }
    }
    outline
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The unusual ones among these responses to writes, each with the starts of its operations.
    fn unusual(bodies: &[&str]) -> Vec<(String, Vec<u64>)> {
        let responses = Responses::default();
        for (time, body) in (0..).zip(bodies) {
            responses.add("write", &Value::Null, (200, body.as_bytes()), (Process(0), Nanos(time)));
        }

        let parts = |caveat| match caveat {
            Caveat::UnusualResponse { response, operations } => {
                (response, operations.iter().map(|(_, time)| time.0).collect())
            }
            other => panic!("{other:?}"),
        };
        responses.unusual(&["open-sesame"]).into_iter().map(parts).collect()
    }

    #[test]
    fn response_in_other_words_is_quoted_without_secrets() {
        let refusal = "{\"note\":\n \"open-sesame must wait\"}";
        let bodies = [r#"{"rev": 1}"#, refusal, r#"{"rev": 22}"#, refusal, r#"{"rev": 333}"#];
        assert_eq!(unusual(&bodies), [(r#"`200 {"note": "[removed] must wait"}`"#.to_owned(), vec![1, 3])]);
    }

    #[test]
    fn numbers_ids_and_the_first_response_are_usual() {
        let bodies = [
            "created",
            r#"{"id": "a-7 b", "t": 1.5}"#,
            r#"{"id": "c9", "t": -20}"#,
            r#"{"id": "0", "t": 3}"#,
        ];
        assert_eq!(unusual(&bodies), []);
    }
}
