//! Hides values in the records from which Markdown and published pages are rendered.
//!
//! It changes every text of a record before any is shortened or escaped, so a renderer cannot forget one. The caller says what to hide.

use std::collections::BTreeSet;

use internal::text::REMOVED;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{code_spans, printable};

/// The fields that have a line for a shell.
const COMMAND_FIELDS: [&str; 3] = ["/repeat", "/repro", "/short_repro"];

const NOTICE_START: &str = "<section class=\"problems\" aria-labelledby=\"h-withheld\">";
const NOTICE_END: &str = "</section>\n";
/// How many sentences the notice lists.
const MOST_LISTED: usize = 20;

/// Changes a text. Its field is named by a path without positions in lists: `/log/text`.
pub type Change<'a> = &'a dyn Fn(&str, &mut String);

/// A copy of a record after `hide` has changed its texts.
///
/// # Panics
/// If the record is not read as it is written.
pub fn hidden<T: Serialize + DeserializeOwned>(record: &T, hide: &dyn Fn(&mut String)) -> T {
    changed(record, &|_, text| hide(text))
}

/// Like [`hidden`], for a change that depends on the field.
///
/// # Panics
/// If the record is not read as it is written.
pub fn changed<T: Serialize + DeserializeOwned>(record: &T, change: Change<'_>) -> T {
    let changed = |is_meant: &dyn Fn(&str) -> bool| {
        let mut json = serde_json::to_value(record)?;
        change_json(&mut json, &|field, text| {
            if is_meant(field) {
                change(field, text);
            }
        });
        serde_json::from_value::<T>(json)
    };

    // A password can equal a keyword or a part of a date. Only the fields that cannot be read without it keep it.
    changed(&|_| true).unwrap_or_else(|_| {
        let mut fields = affected_fields(record, change);
        fields.retain(|field| changed(&|other| other == field.as_str()).is_ok());
        changed(&|field| fields.contains(field)).expect("invariant: only free text has changed")
    })
}

/// Changes all texts, but not the names of fields.
pub fn change_json(json: &mut Value, change: Change<'_>) {
    visit(json, "", &mut |field, text| change_field(field, text, change));
}

fn affected_fields(record: &impl Serialize, change: Change<'_>) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    visit(&mut serde_json::to_value(record).unwrap_or_default(), "", &mut |field, text| {
        let before = text.clone();
        change_field(field, text, change);
        fields.extend((*text != before).then(|| field.to_owned()));
    });
    fields
}

fn change_field(field: &str, text: &mut String, change: Change<'_>) {
    if COMMAND_FIELDS.iter().any(|name| field.ends_with(name)) {
        hide_in_command(text, &|word| change(field, word));
    } else {
        change(field, text);
    }
}

/// A page that begins with what its published copy lacks, in place of an earlier such notice.
pub fn with_notice(page: &str, sentences: &[String]) -> String {
    let Some((head, main)) = page.split_once("<main>\n").filter(|_| !sentences.is_empty()) else {
        return page.to_owned();
    };
    let earlier = main.strip_prefix(NOTICE_START).and_then(|notice| notice.split_once(NOTICE_END));
    let main = earlier.map_or(main, |(_, rest)| rest);

    let mut listed = sentences[..sentences.len().min(MOST_LISTED)].to_vec();
    listed.extend(
        (sentences.len() > MOST_LISTED).then(|| format!("and {} more", sentences.len() - MOST_LISTED)),
    );
    let items = listed.iter().map(|sentence| format!("<li>{}</li>\n", code_spans::html(printable(sentence))));

    let heading = "<h2 id=\"h-withheld\">Withheld from this published copy</h2>";
    let items = Vec::from_iter(items).concat();
    format!("{head}<main>\n{NOTICE_START}\n{heading}\n<ul>\n{items}</ul>\n{NOTICE_END}{main}")
}

/// All texts of a record.
pub fn texts(record: &impl Serialize) -> Vec<String> {
    let mut all = Vec::new();
    visit(&mut serde_json::to_value(record).unwrap_or_default(), "", &mut |_, text| all.push(text.clone()));
    all
}

/// The sentence that follows a command in which a value is hidden.
pub(crate) fn note_on(command: &str) -> Option<String> {
    command.contains(REMOVED).then(|| {
        format!(
            "`{REMOVED}` stands for a value that looks like a secret. Put it back before you run the command."
        )
    })
}

fn visit(json: &mut Value, field: &str, change: &mut dyn FnMut(&str, &mut String)) {
    match json {
        Value::String(text) => change(field, text),
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, field, change)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(name, value)| visit(value, &format!("{field}/{name}"), change))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The quotes of a shell can divide a value, so each argument is searched without them.
fn hide_in_command(command: &mut String, hide: &dyn Fn(&mut String)) {
    let Some(typed) = shlex::split(command) else { return hide(command) };

    let mut words = typed.clone();
    words.iter_mut().for_each(hide);
    if words != typed {
        *command = shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use judge::failure::{Commands, Failure};

    use super::*;

    fn without(value: &str, failure: &Failure) -> Failure {
        hidden(failure, &|text| *text = text.replace(value, REMOVED))
    }

    #[test]
    fn value_that_quotes_divide_is_hidden_in_a_command() {
        let repeat = r#"shakedown run --test "PASS='op"'!en'"' ./t" --seed 1"#.to_owned();
        let failure = Failure { commands: Commands { repeat, ..Commands::default() }, ..Failure::default() };

        let repeat = without("op!en", &failure).commands.repeat;
        assert_eq!(repeat, r#"shakedown run --test "PASS='[removed]' ./t" --seed 1"#);
        assert!(note_on(&repeat).is_some() && note_on(&failure.commands.repeat).is_none());
    }

    #[test]
    fn later_notice_replaces_the_earlier_one_and_stays_text() {
        let first = with_notice("<main>\n<section>rest</section>\n", &["`first`".to_owned()]);
        let second = with_notice(&first, &["`<b>`".to_owned()]);

        assert!(first.contains("<code>first</code>") && !second.contains("first") && !second.contains("<b>"));
        assert!(second.ends_with("</section>\n<section>rest</section>\n"), "{second}");
    }

    #[test]
    fn keyword_does_not_keep_other_values_from_being_hidden() {
        let failure =
            Failure { explanation: "hunter2".into(), key: Some("violation".into()), ..Failure::default() };
        let copy =
            hidden(&failure, &|text| *text = text.replace("violation", REMOVED).replace("hunter2", REMOVED));
        assert_eq!(copy, Failure { explanation: REMOVED.into(), key: Some(REMOVED.into()), ..failure });
    }

    #[test]
    fn value_that_is_also_a_keyword_is_hidden_in_sentences() {
        let failure = Failure { explanation: "It said violation.".into(), ..Failure::default() };
        assert_eq!(without("violation", &failure).explanation, "It said [removed].");
    }
}
