//! Sorts the acknowledgements of changes by their form.
//!
//! A table takes a refusal in unknown words for a success, and the history has no bodies. So a run records which changes got which
//! form, and [the judge](crate::judge) finds out whether a violation rests on a form that may be a refusal.

use history::{Caveat, Changes, Nanos, Process, ResponseForm};
use internal::text::quoted;
use rustc_hash::{FxHashMap, FxHashSet};

use crate::store::redact;

/// A server that has more forms puts data into its responses. The rarest one is then forgotten.
const MOST_FORMS: usize = 64;
/// A place with more values has data, such as an id or a revision. One with fewer may have a code, as in `{"status":2}`.
const MOST_VALUES: usize = 16;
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
    shape: Vec<u8>,
    /// `None` in a place with data.
    words: Vec<Option<Vec<u8>>>,
    /// Whole, because the first part of a secret is not recognized.
    first_body: Vec<u8>,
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

        let known = self.forms.iter().position(|form| form.matches(status, body));
        let at = known.unwrap_or_else(|| self.insert(Form::of(status, body)));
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
        for mut form in later.forms {
            for one in &mut form.changes {
                one.from = shift(one.from);
                one.to = shift(one.to);
            }
            self.insert(form);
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

    /// Adds a form, and merges those that differ only in places with data. Returns its position.
    fn insert(&mut self, new: Form) -> usize {
        self.open.clear();
        let is_alike = |form: &mut Form| form.status == new.status && form.shape == new.shape;
        let mut alike = Vec::from_iter(self.forms.extract_if(.., is_alike));
        alike.push(new);

        for place in 0..alike[0].words.len() {
            let values = FxHashSet::from_iter(alike.iter().map(|form| &form.words[place]));
            if values.len() > MOST_VALUES || values.contains(&None) {
                alike.iter_mut().for_each(|form| form.words[place] = None);
            }
        }

        let mut at = 0;
        for form in alike {
            let is_same = |other: &Form| {
                other.status == form.status && other.shape == form.shape && other.words == form.words
            };
            at = self.forms.iter().position(is_same).unwrap_or(self.forms.len());
            match self.forms.get_mut(at) {
                Some(same) => {
                    same.count += form.count;
                    same.changes.extend(form.changes);
                }
                None => self.forms.push(form),
            }
        }

        let others = (0..self.forms.len()).filter(|other| *other != at && self.forms.len() > MOST_FORMS);
        let Some(rarest) = others.min_by_key(|other| self.forms[*other].count) else { return at };
        self.forms.remove(rarest);
        at - usize::from(rarest < at)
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

            let body = Vec::from_iter(own.body.split_whitespace()).join(" ");
            caveats.push(Caveat::ResponseForm(ResponseForm {
                response: quoted(format!("{} {body}", own.status).trim_end().as_bytes()),
                line: own.line(&rivals),
                changes: form.changes.clone(),
            }));
        }
        caveats
    }
}

impl Form {
    fn of(status: u16, body: &[u8]) -> Self {
        Self {
            status,
            shape: shape(body).collect(),
            words: words(body).map(|word| Some(word.to_vec())).collect(),
            first_body: body.to_vec(),
            count: 0,
            changes: Vec::new(),
        }
    }

    fn matches(&self, status: u16, body: &[u8]) -> bool {
        self.status == status
            && shape(body).eq(self.shape.iter().copied())
            && words(body).zip(&self.words).all(|(word, own)| own.as_ref().is_none_or(|own| own == word))
    }
}

/// The bytes between the words, and then which words are plain.
fn shape(body: &[u8]) -> impl Iterator<Item = u8> {
    let separators = body.iter().take(FORM_BYTES).copied().filter(is_separator);
    separators.chain(words(body).map(|word| u8::from(is_plain(word))))
}

/// Whether a word is one that a refusal has in the place of an id: `busy`, `NOT_LEADER`, `0` or `-1`.
fn is_plain(word: &[u8]) -> bool {
    let has = |kind: fn(&u8) -> bool| word.iter().skip(1).any(kind);
    let is_of_one_case = !(has(u8::is_ascii_lowercase) && has(u8::is_ascii_uppercase));
    matches!(word, b"0" | b"-1") || is_of_one_case && !word.iter().any(u8::is_ascii_digit)
}

fn words(body: &[u8]) -> impl Iterator<Item = &[u8]> {
    body[..body.len().min(FORM_BYTES)].split(is_separator)
}

/// Numbers, times, UUIDs and base64 are one word each.
fn is_separator(byte: &u8) -> bool {
    byte.is_ascii() && !byte.is_ascii_alphanumeric() && !b"-_.+/=".contains(byte)
}

/// A form without secrets.
struct Shown<'a> {
    status: u16,
    body: String,
    /// The words of that body in places with data.
    data: Vec<String>,
    functions: Vec<&'a str>,
}

impl<'a> Shown<'a> {
    fn of(form: &'a Form, secrets: &[&str]) -> Self {
        let body = redact::text(&String::from_utf8_lossy(&form.first_body), secrets);
        let functions = internal::lists::distinct(form.changes.iter().map(|one| &*one.f));

        let data =
            words(&form.first_body).zip(&form.words).filter(|(word, own)| own.is_none() && !word.is_empty());
        let data = data.map(|(word, _)| String::from_utf8_lossy(word).into_owned()).collect();
        Self { status: form.status, body, data, functions }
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
                && !words(text.as_bytes()).any(|word| self.data.iter().any(|data| data.as_bytes() == word))
                && others.iter().all(|other| !other.body.contains(text))
        };

        let phrases = self.body.split(|c: char| !c.is_alphanumeric() && !" _-".contains(c));
        let before_number = phrases.map(|phrase| match phrase.split_once(|c: char| c.is_ascii_digit()) {
            Some((before, _)) => before.rsplit_once(' ').map_or("", |(words, _)| words),
            None => phrase,
        });
        let longest = before_number.map(str::trim).filter(is_own).max_by_key(|text| text.len());
        longest.or_else(|| self.body.split([',', '{', '}', '\n']).map(str::trim).find(is_own))
    }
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
        let mut lines = Vec::from_iter(responses.caveats(&["open-sesame"]).into_iter().map(show));
        lines.sort();
        lines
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
            assert!(lines.iter().any(|one| one.ends_with(line)), "{lines:?}");
        }
    }

    #[test]
    fn ids_and_revisions_make_no_forms_and_hide_no_code() {
        let body = |number: u8, code| {
            format!(r#"{{"code":{code},"id":"x{}","t":-{number}.5}}"#, char::from(b'a' + number))
        };
        let bodies = Vec::from_iter((0..26).map(|number| body(number, if number == 20 { 7 } else { 1 })));
        let responses = Vec::from_iter(bodies.iter().map(|body| (200, &**body)));
        assert_eq!(shown(&recorded(&responses[..20])), [""; 0]);

        let lines = shown(&recorded(&responses));
        assert!(lines.len() == 2 && lines[1].ends_with(r#"at 20-20: fail = '"code":7'"#), "{lines:?}");
    }

    #[test]
    fn plain_word_in_the_place_of_an_id_is_another_form() {
        for refusal in ["busy", "NOT_LEADER", "-1", "0"] {
            let ids = (1..40).map(|id| id.to_string()).chain([refusal.to_owned()]);
            let bodies = Vec::from_iter(ids.map(|id| format!(r#"{{"result":"{id}"}}"#)));
            let lines = shown(&recorded(&Vec::from_iter(bodies.iter().map(|body| (200, &**body)))));
            assert!(
                lines.len() == 2 && lines.iter().any(|line| line.contains("at 39-39: fail")),
                "{lines:?}"
            );
        }
    }

    #[test]
    fn repeated_refusal_outlasts_many_responses_with_data() {
        let echoes = Vec::from_iter((0..200).map(|length| "!".repeat(length)));
        let mut responses = vec![(200, "please wait"); 2];
        responses.extend(echoes.iter().map(|echo| (200, &**echo)));

        let lines = shown(&recorded(&responses));
        assert_eq!(lines.len(), MOST_FORMS);
        assert!(
            lines.iter().any(|line| line == r#"`200 please wait` at 0-1: fail = "please wait""#),
            "{lines:?}"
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
