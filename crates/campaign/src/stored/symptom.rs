//! Gives an outline to each stored symptom that today's runs would name differently. The symptom itself stays, and so its bug's id.

use checker::assertions::{self, anomaly_kind, covers};
use checker::commands;
use checker::symptom::{name_of_line, without_generated};
use serde_json::Value;

use crate::Symptom;
use crate::outline::without_hash;

/// A shortened name had no numbers, and ended after so many characters.
const SHORT_NAME_CHARS: usize = 100;

/// Makes it stand for any symptom of its kind.
pub(super) fn widen(symptom: &mut Symptom) {
    symptom.outline = vec![String::new()];
}

/// `stored` is the same symptom in its file. The releases that recorded whole names wrote a `short_name` beside them.
pub(super) fn convert(symptom: &mut Symptom, stored: &Value) {
    let Symptom { kind, title, name, .. } = &*symptom;
    let is_test = covers(commands::FAILED, kind);

    symptom.outline = if covers(assertions::FAILED, kind) {
        of_assertion(kind)
    } else if !is_test && !matches!(&**kind, "crash" | "forbidden-log") {
        Vec::from_iter(title.is_empty().then(String::new))
    } else if stored.get("short_name").is_some() {
        let general = without_generated(name);
        Vec::from_iter((is_test && general != *name).then_some(general))
    } else if is_test {
        vec![of_test(name)]
    } else if kind == "crash" && name.is_empty() && !quotes_panic(stored) {
        vec!["status".to_owned(), "signal".to_owned()]
    } else {
        of_line(name)
    };
}

/// The first releases gave no crash a name. Later ones gave none to a crash without a panic, which today has its exit status.
fn quotes_panic(stored: &Value) -> bool {
    let text = stored["explanation"].as_str().unwrap_or_default().to_ascii_lowercase();
    ["panic", "fatal", "assert", "exception", "sanitizer", "error:"].iter().any(|mark| text.contains(mark))
}

/// Its kind could have the keys and ids of its message.
fn of_assertion(kind: &str) -> Vec<String> {
    let Some((_, message)) = kind.split_once(':').filter(|_| !kind.contains('#')) else { return Vec::new() };

    // With a hash, the kind lacks the punctuation that marks a key.
    let words = without_hash(message);
    let may_have_ids = words != message || anomaly_kind(&words.replace('-', " ")).contains('#');
    Vec::from_iter(may_have_ids.then(|| words.to_owned()))
}

/// If the output of a runner was not understood, the message of a panic or an assertion took the place of the name.
fn of_test(name: &str) -> String {
    let is_message = ["panic", "fatal error", "assertion", "thread '", "called `", "called '"]
        .iter()
        .any(|start| name.starts_with(start));
    if is_message { String::new() } else { without_cut_word(name).to_owned() }
}

/// The name was the beginning of the line, with its time and its fields.
fn of_line(name: &str) -> Vec<String> {
    let whole_words = without_cut_word(name);
    let has_fields = name.starts_with('{') || name.contains("level=");
    if has_fields && whole_words != name {
        // The message may have come after the cut.
        return vec![String::new()];
    }
    vec![whole_words.to_owned(), name_of_line(&whole_words.replace('#', "1"))]
}

fn without_cut_word(name: &str) -> &str {
    if name.chars().count() < SHORT_NAME_CHARS {
        return name;
    }

    let mut characters = name.chars();
    characters.next_back();
    characters.as_str().trim_end_matches(char::is_alphabetic)
}
