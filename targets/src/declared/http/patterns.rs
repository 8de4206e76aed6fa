//! How a table names responses: by their status, or by a text in their body.

use std::fmt;
use std::ops::Range;

use serde::de::{Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

use crate::declared::values::{Values, json_escaped};
use crate::template::Template;

/// Where a body has a text. The values of its placeholders may be escaped as in JSON.
///
/// A placeholder matches a whole value: with 1 for `{expected}`, `was {expected}` is not in `was 12`.
pub(super) fn occurrences(pattern: &Template, values: &Values<'_>, body: &str) -> Vec<Range<usize>> {
    let [starts_with_value, ends_with_value] = pattern.placeholders_at_ends();
    let continues_value = |c: char| c.is_alphanumeric() || "-_".contains(c);
    let is_partial = |found: &Range<usize>| {
        starts_with_value && body[..found.start].ends_with(continues_value)
            || ends_with_value && body[found.end..].starts_with(continues_value)
    };

    let mut texts = vec![values.fill(pattern, str::to_owned), values.fill(pattern, json_escaped)];
    texts.dedup();
    texts.retain(|text| !text.is_empty() || body.is_empty());

    let found = texts.iter().flat_map(|text| body.match_indices(text.as_str()));
    found.map(|(start, text)| start..start + text.len()).filter(|found| !is_partial(found)).collect()
}

/// Answers that a table names by their status, or by a text in their body. In the file one of them, or a list.
#[derive(Debug, Clone, Default)]
pub(super) struct Answers {
    pub(super) statuses: Vec<u16>,
    pub(super) texts: Vec<Template>,
}

impl Answers {
    pub(super) fn is_empty(&self) -> bool {
        self.statuses.is_empty() && self.texts.is_empty()
    }
}

impl<'de> Deserialize<'de> for Answers {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(AnswersVisitor)
    }
}

struct AnswersVisitor;

impl<'de> Visitor<'de> for AnswersVisitor {
    type Value = Answers;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a status such as 404, a string in the response such as \"not found\", or a list of them")
    }

    fn visit_i64<E: Error>(self, status: i64) -> Result<Answers, E> {
        let known = u16::try_from(status).ok().filter(|status| (200..600).contains(status));
        let status = known.ok_or_else(|| E::invalid_value(Unexpected::Signed(status), &self))?;
        Ok(Answers { statuses: vec![status], texts: Vec::new() })
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Answers, E> {
        // `404` as a text would also be found in the value 1404.
        if text.is_empty() || text.parse::<i64>().is_ok() {
            return Err(E::invalid_value(Unexpected::Str(text), &self));
        }
        Ok(Answers { statuses: Vec::new(), texts: vec![text.to_owned().into()] })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Answers, A::Error> {
        let mut all = Answers::default();
        while let Some(more) = list.next_element::<Answers>()? {
            all.statuses.extend(more.statuses);
            all.texts.extend(more.texts);
        }
        Ok(all)
    }
}
