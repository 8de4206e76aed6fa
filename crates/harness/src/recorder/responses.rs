//! Sorts the acknowledgements of changes by their form.
//!
//! A table takes a refusal in unknown words for a success, and the history has no bodies. So a run records which changes got which
//! form, and [the judge](crate::judge) finds out whether a violation rests on a form that may be a refusal.

use history::{Caveat, Changes, Nanos, Process, ResponseForm};
use internal::text::quoted;
use rustc_hash::FxHashMap;

use crate::store::redact;

/// A server that has more forms puts data into its responses. The rarest one is then forgotten.
const MOST_FORMS: usize = 64;
/// A number with so few values may be a code, as in `{"status":2}`. One with more is data, such as a revision.
const MOST_CODES: usize = 4;
/// So much of a body decides its form.
const FORM_BYTES: usize = 512;
/// The longest string that is proposed for the table.
const PROPOSED_BYTES: usize = 60;

#[derive(Clone, Default)]
pub(crate) struct Responses {
    forms: Vec<Form>,
    /// The positions of the form and of the `Changes` that the last change of a process belongs to.
    open: FxHashMap<(&'static str, Process), (usize, usize)>,
}

#[derive(Clone)]
struct Form {
    status: u16,
    outline: Vec<u8>,
    /// Whole, because the first part of a secret is not recognized.
    first_body: Vec<u8>,
    /// Whether it stands for all bodies with its outline.
    has_data: bool,
    count: u64,
    changes: Vec<Changes>,
}

impl Responses {
    /// Adds a change that has ended `ok`, with its [response](workloads::Client::response).
    pub(crate) fn add(
        &mut self,
        f: &'static str,
        process: Process,
        call: Nanos,
        response: Option<(u16, &[u8])>,
    ) {
        let Some((status, body)) = response else {
            self.open.remove(&(f, process));
            return;
        };

        let at = self.form_of(status, body, false);
        let form = &mut self.forms[at];
        form.count += 1;

        match self.open.get(&(f, process)) {
            Some((last, changes)) if *last == at => form.changes[*changes].to = call,
            _ => {
                self.open.insert((f, process), (at, form.changes.len()));
                form.changes.push(Changes { f: f.to_owned(), process, from: call, to: call });
            }
        }
    }

    /// Adds those of a history that continues this one. `shift` gives their times in it.
    pub(crate) fn append(&mut self, later: Self, shift: impl Fn(Nanos) -> Nanos) {
        for form in later.forms {
            let shifted = |one: Changes| Changes { from: shift(one.from), to: shift(one.to), ..one };
            let at = self.form_of(form.status, &form.first_body, form.has_data);
            self.forms[at].count += form.count;
            self.forms[at].changes.extend(form.changes.into_iter().map(shifted));
        }
    }

    /// Those of the changes that began before a time.
    pub(crate) fn before(&self, cut: Nanos) -> Self {
        let mut forms = self.forms.clone();
        for form in &mut forms {
            form.changes.retain(|one| one.from < cut);
            form.changes.iter_mut().for_each(|one| one.to = one.to.min(cut - Nanos(1)));
        }
        forms.retain(|form| !form.changes.is_empty());
        Self { forms, ..Self::default() }
    }

    /// The position of the form of a response. It is added if it is new.
    fn form_of(&mut self, status: u16, body: &[u8], mut has_data: bool) -> usize {
        let outline = outline(&body[..body.len().min(FORM_BYTES)]);
        let is_alike = |form: &Form| form.status == status && form.outline == outline;
        let is_same = |form: &Form| is_alike(form) && (form.has_data || !has_data && form.first_body == body);
        if let Some(at) = self.forms.iter().position(is_same) {
            return at;
        }

        self.open.clear();
        has_data |= self.forms.iter().filter(|form| is_alike(form)).count() == MOST_CODES;
        let merged = Vec::from_iter(self.forms.extract_if(.., |form| has_data && is_alike(form)));

        if self.forms.len() == MOST_FORMS
            && let Some(rarest) = (0..MOST_FORMS).min_by_key(|at| self.forms[*at].count)
        {
            self.forms.remove(rarest);
        }

        let count = merged.iter().map(|form| form.count).sum();
        let changes = merged.into_iter().flat_map(|form| form.changes).collect();
        self.forms.push(Form { status, outline, first_body: body.to_vec(), has_data, count, changes });
        self.forms.len() - 1
    }

    /// The forms that share a function with another one.
    pub(crate) fn caveats(&self, secrets: &[&str]) -> Vec<Caveat> {
        if self.forms.len() < 2 {
            return Vec::new();
        }
        let shown = Vec::from_iter(self.forms.iter().map(|form| Shown::of(form, secrets)));

        let mut caveats = Vec::new();
        for (at, (form, own)) in self.forms.iter().zip(&shown).enumerate() {
            let shares_function =
                |other: &Shown<'_>| other.functions.iter().any(|f| own.functions.contains(f));
            let others = shown.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, other)| other);
            let rivals = Vec::from_iter(others.filter(|other| shares_function(other)));
            if rivals.is_empty() {
                continue;
            }

            let words = Vec::from_iter(own.body.split_whitespace()).join(" ");
            caveats.push(Caveat::ResponseForm(ResponseForm {
                response: quoted(format!("{} {words}", own.status).trim_end().as_bytes()),
                line: own.line(&rivals),
                changes: form.changes.clone(),
            }));
        }
        caveats
    }
}

/// A form without secrets.
struct Shown<'a> {
    status: u16,
    body: String,
    functions: Vec<&'a str>,
}

impl<'a> Shown<'a> {
    fn of(form: &'a Form, secrets: &[&str]) -> Self {
        let body = redact::text(&String::from_utf8_lossy(&form.first_body), secrets);
        let functions = internal::lists::distinct(form.changes.iter().map(|one| &*one.f));
        Self { status: form.status, body, functions }
    }

    /// What keeps this form from counting as `ok`, and none of the others.
    fn line(&self, others: &[&Self]) -> String {
        let literal = |text: &str| match text.contains('"') && !text.contains('\'') {
            true => format!("'{text}'"),
            false => serde_json::Value::from(text).to_string(),
        };

        if let Some(text) = self.text_that_lacks_in(others) {
            return format!("fail = {}", literal(text));
        }
        if others.iter().all(|other| other.status != self.status) {
            return format!("fail = {}", self.status);
        }

        // An empty body can only be told by what it lacks.
        let texts = others.iter().filter_map(|other| other.text_that_lacks_in(&[self]));
        format!("ok = [{}]", internal::lists::distinct(texts.map(literal)).join(", "))
    }

    /// The longest words without digits; or else a field with its number.
    fn text_that_lacks_in(&self, others: &[&Self]) -> Option<&str> {
        let is_own = |text: &&str| {
            (1..=PROPOSED_BYTES).contains(&text.len())
                && !text.contains("removed")
                && others.iter().all(|other| !other.body.contains(text))
        };

        let phrases = self.body.split(|c: char| !c.is_alphanumeric() && !" _-".contains(c));
        let before_number = phrases.map(|phrase| match phrase.split_once(|c: char| c.is_ascii_digit()) {
            Some((before, _)) => before.rsplit_once(' ').map_or("", |(words, _)| words),
            None => phrase,
        });
        let words = before_number.map(str::trim).filter(is_own).max_by_key(|text| text.len());
        words.or_else(|| self.body.split([',', '{', '}', '\n']).map(str::trim).find(is_own))
    }
}

/// A body without what changes from one response to the next: the words with a digit.
fn outline(body: &[u8]) -> Vec<u8> {
    let mut outline = Vec::new();
    for word in body.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_.+/=".contains(byte)) {
        if !word.iter().any(u8::is_ascii_digit) {
            outline.extend(word);
        } else if !outline.ends_with(b"#") {
            outline.push(b'#');
        }
    }
    outline
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The responses to the writes of one process. The position of each is its time.
    fn recorded(responses: &[(u16, &str)]) -> Responses {
        let mut all = Responses::default();
        for (time, (status, body)) in (0..).zip(responses) {
            all.add("write", Process(0), Nanos(time), Some((*status, body.as_bytes())));
        }
        all
    }

    fn shown(responses: &Responses) -> Vec<String> {
        let show = |caveat| {
            let Caveat::ResponseForm(ResponseForm { response, line, changes }) = caveat else {
                panic!("{caveat:?}")
            };
            let times = Vec::from_iter(changes.iter().map(|one| format!("{}-{}", one.from.0, one.to.0)));
            format!("{response} at {}: {line}", times.join(" "))
        };
        responses.caveats(&["open-sesame"]).into_iter().map(show).collect()
    }

    #[test]
    fn each_form_has_its_changes_and_its_line_without_secrets() {
        let ok = (200, r#"{"status":"ok"}"#);
        let refusal = (200, "{\"status\":\n \"not leader of n2\", \"login\": \"open-sesame\"}");
        assert_eq!(
            shown(&recorded(&[refusal, ok, ok, ok, refusal, refusal, ok])),
            [
                r#"`200 {"status": "not leader of n2", "login": "[removed]"}` at 0-0 4-5: fail = "not leader of""#,
                r#"`200 {"status":"ok"}` at 1-3 6-6: fail = "ok""#
            ]
        );
    }

    #[test]
    fn code_status_or_missing_text_can_be_the_difference() {
        for (usual, other, line) in [
            ((200, r#"{"code":0}"#), (200, r#"{"code":7}"#), r#"fail = '"code":7'"#),
            ((201, ""), (200, ""), "fail = 200"),
            ((200, "stored"), (200, ""), r#"ok = ["stored"]"#),
        ] {
            let lines = shown(&recorded(&[usual, other]));
            assert!(lines[1].ends_with(line), "{lines:?}");
        }
    }

    #[test]
    fn revisions_and_ids_make_no_forms() {
        let bodies =
            Vec::from_iter((1..20).map(|number| format!(r#"{{"id": "ab-{number}f", "t": -{number}.5}}"#)));
        let responses = Vec::from_iter(bodies.iter().map(|body| (200, &**body)));
        assert_eq!(shown(&recorded(&responses)), [""; 0]);
    }

    #[test]
    fn repeated_refusal_outlasts_many_responses_with_data() {
        let letter = |number: u8| char::from(b'a' + number % 26);
        let tokens =
            Vec::from_iter((0..200).map(|number| format!("{}{}", letter(number / 26), letter(number))));

        let mut responses = vec![(200, "please wait"); 2];
        responses.extend(tokens.iter().map(|token| (200, &**token)));
        let lines = shown(&recorded(&responses));
        assert_eq!(
            (lines.len(), &*lines[0]),
            (MOST_FORMS, r#"`200 please wait` at 0-1: fail = "please wait""#)
        );
    }

    #[test]
    fn trial_continues_the_recording_from_its_cut() {
        let mut responses = recorded(&[(200, "ok"); 9]).before(Nanos(5));
        responses.append(recorded(&[(200, "wait"), (200, "ok")]), |time| time + Nanos(5));
        assert_eq!(
            shown(&responses),
            [r#"`200 ok` at 0-4 6-6: fail = "ok""#, r#"`200 wait` at 5-5: fail = "wait""#]
        );
    }
}
