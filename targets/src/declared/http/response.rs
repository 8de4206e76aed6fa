//! What a table makes of a response: its outcome, its result, and the reason for both.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use reqwest::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use serde_json::{Value, json};
use workloads::Completion;
use workloads::bytes::UNTERMINATED;
use workloads::outcome::{Exchange, completion};

use super::patterns::{Answers, occurrences};
use super::place::{Place, decoded, integer};
use super::{HttpCall, refusal};
use crate::declared::values::{Values, as_text};
use crate::declared::{Function, Returns, Table};
use crate::http::{Answer, unreadable};
use crate::{matching, sized};

/// The statuses of success unless the table names others. 202 is none of them: the operation may not have taken effect yet.
const SUCCESS: [u16; 3] = [200, 201, 204];
/// Statuses of a request that was not served: redirects, timeouts, the wrong node, overload. The body of such
/// a response may have the fields of a result with their default values.
const NOT_SERVED: [u16; 10] = [301, 302, 307, 308, 408, 421, 429, 502, 503, 504];

/// What the table says about an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum Meaning {
    /// The key is absent, or the queue is empty.
    #[display("`absent`")]
    Absent,
    /// The condition did not hold.
    #[display("`mismatch`")]
    Mismatch,
    #[display("`fail`")]
    Fail,
    #[display("`info`")]
    Info,
    #[display("`ok`")]
    Ok,
    #[display("an error status")]
    Unlisted,
}

impl Meaning {
    fn is_result(self) -> bool {
        matches!(self, Self::Absent | Self::Mismatch | Self::Ok)
    }
}

/// The rule that decides about a response.
#[derive(derive_more::Display)]
enum Rule {
    #[display("{_0} names `{_1}`")]
    Text(Meaning, String),
    #[display("the status {_1} means {_0}")]
    Status(Meaning, u16),
    #[display("it matches both {result} and {error}")]
    Contradiction { result: Meaning, error: Meaning },
    #[display("it has a hint, and `fail` does not name it")]
    UnlistedHint,
    #[display("it has {_0}, and the table does not name this response")]
    UnlistedError(String),
    #[display("{_0} names `{_1}`, which is only a part of a number or a word in it")]
    Part(Meaning, String),
    #[display("the table does not name this response")]
    Unlisted,
}

impl Rule {
    fn meaning(&self) -> Meaning {
        match self {
            // Of the results only `ok` says that something changed. A node may also append a write, lose its
            // leadership, and then name its successor.
            Self::Contradiction { result: Meaning::Ok, .. }
            | Self::UnlistedHint
            | Self::UnlistedError(_)
            | Self::Part(..) => Meaning::Info,
            Self::Contradiction { error, .. } => *error,
            Self::Text(meaning, _) | Self::Status(meaning, _) => *meaning,
            Self::Unlisted => Meaning::Unlisted,
        }
    }
}

/// The texts of a table that are in a body.
struct FoundTexts {
    whole: Vec<(Meaning, String)>,
    /// The texts of `absent`, `mismatch` and `fail` where they are a part of a number or a word.
    parts: Vec<(Meaning, String)>,
}

/// A response, with all that is needed to understand it.
pub(super) struct Response<'a> {
    pub(super) table: &'a Table,
    pub(super) call: &'a HttpCall,
    pub(super) function: Function,
    pub(super) values: Values<'a>,
    pub(super) answer: &'a Answer,
}

impl Response<'_> {
    #[cfg(test)]
    pub(super) fn completion(&self) -> Completion {
        self.outcome().0
    }

    /// Its completion, and whether nothing but the status makes that a success.
    pub(super) fn outcome(&self) -> (Completion, bool) {
        let Self { function, answer, .. } = self;
        let is_read = function.is_read();

        let rule = self.rule();
        if let Rule::Contradiction { result, error } = &rule {
            self.table.ambiguous.add(function.name, format!("{result} and {error}"), &answer.text());
        }

        let completion = match rule.meaning() {
            Meaning::Mismatch => Completion::Ok(false.into()),
            Meaning::Absent => Completion::Ok(Value::Null),
            Meaning::Info if !is_read => Completion::Info(answer.rejected().to_string()),
            Meaning::Fail | Meaning::Info => Completion::Fail(answer.rejected().to_string()),
            Meaning::Unlisted => completion(is_read, answer.rejected()),
            Meaning::Ok => {
                self.result().map_or_else(|exchange| completion(is_read, exchange), Completion::Ok)
            }
        };
        (completion, matches!(rule, Rule::Status(Meaning::Ok, _)) && self.place().is_none())
    }

    /// The reason for its completion, for people.
    pub(super) fn explanation(&self) -> String {
        let rule = self.rule();
        let place = self.place().filter(|_| rule.meaning() == Meaning::Ok);
        let Some(place) = place else { return rule.to_string() };

        let name = place.name(&self.values);
        match (place.find(&self.answer.body, &self.values), self.result()) {
            (_, Err(Exchange::CutOff)) => format!("{rule}, but its empty body has no Content-Length"),
            (None, _) => format!("{rule}, but {name} is not in the response"),
            (Some(found), Ok(_)) => format!("{rule}, and {name} is {found}"),
            (Some(found), Err(_)) if self.function.returns == Returns::Elements => {
                format!("{rule}, but {name} is not a list of integers: {found}")
            }
            (Some(found), Err(_)) if self.function.returns == Returns::Anything => {
                format!("{rule}, but an item of {name} lacks the field: {found}")
            }
            (Some(found), Err(_)) => format!("{rule}, but {name} is not an integer: {found}"),
        }
    }

    fn rule(&self) -> Rule {
        let FoundTexts { whole, parts } = self.found_texts();
        let rule = self.rule_with(whole);
        let meaning = rule.meaning();

        // The author may have meant `"code":5` for all codes that begin with 5, so no other result is certain.
        match parts.into_iter().find(|(other, _)| meaning.is_result() && *other != meaning) {
            Some((other, text)) => Rule::Part(other, text),
            None => rule,
        }
    }

    fn rule_with(&self, texts: Vec<(Meaning, String)>) -> Rule {
        let status = self.answer.status;
        let by_text: Vec<Meaning> = texts.iter().map(|(meaning, _)| *meaning).collect();
        let has_hint =
            || self.table.leader_hint.as_ref().is_some_and(|hint| hint.find(self.answer).is_some());

        match (self.call.contradiction(&by_text, status), texts.into_iter().next()) {
            (Some((result, Meaning::Unlisted)), _) if has_hint() => {
                Rule::Contradiction { result, error: Meaning::Info }
            }
            (Some((result, error)), _) => Rule::Contradiction { result, error },
            // A text in the body says more than a status: some servers answer 200 to everything.
            (None, Some((meaning, text))) => Rule::Text(meaning, text),
            (None, None) => match self.call.meaning_of_status(status) {
                Meaning::Unlisted if !self.function.is_read() && has_hint() => Rule::UnlistedHint,
                Meaning::Unlisted => Rule::Unlisted,
                Meaning::Ok if let Some(part) = self.unlisted_error() => Rule::UnlistedError(part),
                meaning => Rule::Status(meaning, status),
            },
        }
    }

    /// What reports a failure in a response that only its status makes a success. An error can be the result of a user's
    /// function, or accompany the previous value of a mismatch.
    fn unlisted_error(&self) -> Option<String> {
        let Self { call, function, answer, values, .. } = self;
        let is_result = function.returns == Returns::Anything && call.value.is_some();
        let is_decided = is_result || call.ok.is_some() || call.previous.is_some();

        // These two may say whether there was anything to remove.
        let was_absent =
            matches!(function.name, "delete" | "release") && answer.body.trim_ascii() == b"false";
        if is_decided || was_absent {
            return None;
        }

        let is_sent = |word: &str| values.arguments.iter().any(|(_, value)| as_text(value).contains(word));
        refusal::find(&answer.body, &is_sent)
    }

    /// The texts of the table that are in the body. A text does not count where it is part of a longer one:
    /// `stored` in `not stored`.
    fn found_texts(&self) -> FoundTexts {
        let body = String::from_utf8_lossy(&self.answer.body);
        let mut found = Vec::new();
        let mut parts = Vec::new();
        for (meaning, answers) in self.call.answers() {
            // An unknown outcome is never wrong, and `absent` can name the end of `does not exist`.
            let counts = |place: &Range<usize>| match meaning {
                Meaning::Info => true,
                Meaning::Ok => matching::is_whole(&body, place) && !matching::is_negated(&body, place),
                _ => matching::is_whole(&body, place),
            };
            for text in &answers.texts {
                let (places, others): (Vec<_>, Vec<_>) =
                    occurrences(text, &self.values, &body).into_iter().partition(counts);
                found.push((meaning, places));
                parts.extend((meaning != Meaning::Ok).then_some((meaning, others)));
            }
        }

        let is_whole = |inner: &&Range<usize>| {
            let mut all = found.iter().flat_map(|(_, places)| places);
            !all.any(|outer| outer != *inner && outer.start <= inner.start && inner.end <= outer.end)
        };
        let text = |(meaning, places): &(Meaning, Vec<Range<usize>>)| {
            Some((*meaning, body[places.iter().find(is_whole)?.clone()].to_owned()))
        };
        FoundTexts {
            whole: found.iter().filter_map(text).collect(),
            parts: parts.iter().filter_map(text).collect(),
        }
    }

    /// Where a success has its result; `None` if the success is all there is to know.
    fn place(&self) -> Option<Place> {
        match self.function.returns {
            Returns::Nothing => None,
            Returns::Condition => self.call.previous.clone(),
            Returns::Anything | Returns::Token => self.call.value.clone(),
            Returns::Integer | Returns::Elements | Returns::Identifier => {
                Some(self.call.value.clone().unwrap_or_default())
            }
        }
    }

    /// The result in a response that means success.
    fn result(&self) -> Result<Value, Exchange> {
        let Self { answer, values, .. } = self;
        let Some(place) = self.place() else {
            return Ok(if self.call.mismatch.is_empty() { Value::Null } else { true.into() });
        };
        if answer.body.is_empty() && !has_known_end(answer) {
            return Err(Exchange::CutOff);
        }

        if self.function.is_text {
            return self.text(&place);
        }

        let found = match self.function.returns {
            Returns::Condition => self.has_matched(&place).map(Value::from),
            Returns::Elements => place.elements(&answer.body, values),
            Returns::Integer => place.find(&answer.body, values).as_ref().and_then(integer),
            Returns::Token => place.find(&answer.body, values).and_then(token),
            Returns::Identifier => place.identifier(&answer.body, values),
            Returns::Anything | Returns::Nothing => place.result(&answer.body, values),
        };
        found.ok_or_else(|| unreadable(&answer.body))
    }

    /// The value or the previous value of a register with texts.
    fn text(&self, place: &Place) -> Result<Value, Exchange> {
        let Self { answer, values, .. } = self;
        let is_lacking = self.function.returns == Returns::Condition && place.is_required_field();
        let found = place.find(String::from_utf8_lossy(&answer.body).as_bytes(), values);

        match found.filter(|_| !(is_lacking && answer.body.trim_ascii().is_empty())) {
            Some(Value::Null) => Ok(Value::Null),
            Some(found) if has_known_end(answer) || !place.is_body() => Ok(decoded(as_text(&found)).into()),
            Some(found) => Ok(json!({ UNTERMINATED: decoded(as_text(&found)) })),
            None if has_known_end(answer) => Err(unreadable(&answer.body)),
            // A large response has many packets, and its server may be killed between them.
            None => Err(Exchange::CutOff),
        }
    }

    /// Whether the previous value is the expected one; `None` if the response does not have it.
    fn has_matched(&self, place: &Place) -> Option<bool> {
        let Self { answer, values, .. } = self;
        if answer.body.trim_ascii().is_empty() && place.is_required_field() {
            return None;
        }

        let previous = place.find(&answer.body, values)?;
        // `create` expects an absent key.
        let expected = values.argument("expected").unwrap_or(&Value::Null);
        let new = values.argument("new").or_else(|| values.argument("value"))?;

        match (integer(expected), integer(&previous)) {
            (Some(expected), Some(previous)) => Some(expected == previous),
            // Among integers, anything else is an error message and not another value.
            (Some(_), None) if integer(new).is_some() => None,
            _ => {
                let expected = as_text(expected);
                Some([BASE64.encode(&expected), expected].contains(&as_text(&previous)))
            }
        }
    }
}

impl HttpCall {
    fn meaning_of_status(&self, status: u16) -> Meaning {
        match self.answers().find(|(_, answers)| answers.statuses.contains(&status)) {
            Some((meaning, _)) => meaning,
            None if self.ok.is_none() && SUCCESS.contains(&status) => Meaning::Ok,
            None => Meaning::Unlisted,
        }
    }

    /// A result and an error that a response means at once.
    fn contradiction(&self, by_text: &[Meaning], status: u16) -> Option<(Meaning, Meaning)> {
        let result = by_text.iter().copied().find(|meaning| meaning.is_result())?;
        let by_status = NOT_SERVED.contains(&status).then(|| self.meaning_of_status(status));
        let error = by_text.iter().copied().chain(by_status).find(|meaning| !meaning.is_result())?;
        Some((result, error))
    }

    pub(super) fn answers(&self) -> impl Iterator<Item = (Meaning, &Answers)> {
        let negative = [(Meaning::Absent, &self.absent), (Meaning::Mismatch, &self.mismatch)];
        let others = [(Meaning::Fail, &self.fail), (Meaning::Info, &self.info)];
        negative.into_iter().chain(others).chain(self.ok.iter().map(|ok| (Meaning::Ok, ok)))
    }
}

/// `00000009` stays a text, because the next token may be `0000000a`.
fn token(found: Value) -> Option<Value> {
    let text = found.as_str().map(|text| decoded(text.to_owned()));
    let word = text.filter(|text| sized::plain_integer(text).is_none()).map(Value::from);

    let token = word.filter(checker::is_fencing_token).or_else(|| integer(&found));
    token.or_else(|| checker::is_fencing_token(&found).then_some(found))
}

/// Whether an answer that was cut off would have been noticed. Without a length, the end of the connection ends the body.
fn has_known_end(answer: &Answer) -> bool {
    answer.status == 204
        || [CONTENT_LENGTH, TRANSFER_ENCODING].iter().any(|name| answer.headers.contains_key(name))
}
