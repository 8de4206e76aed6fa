//! What a key or a number of a history has stood for, in words for a proof.

use std::collections::BTreeMap;

use internal::text::grouped;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use super::{Characters, Choice, Data, FAMILY_KEYS, LargeValues, Limits, numbered};

/// All that is needed to make the texts of a load again. The seed alone does not say which values were empty or large.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    seed: u64,
    limits: Limits,
    large_every: u64,
    /// The empty and the large numbers of each key.
    special: BTreeMap<String, Vec<i64>>,
    /// Without it, no names were pairs, whatever the default of the limits is.
    #[serde(default)]
    has_pairs: bool,
}

impl From<Sent> for Data {
    fn from(mut sent: Sent) -> Self {
        if !sent.has_pairs {
            sent.limits.key_differences.clear();
        }

        let large = LargeValues { large_every: sent.large_every.max(1), period: std::time::Duration::ZERO };
        let data = Self::new(sent.seed, sent.limits, large, false);
        for (key, numbers) in &sent.special {
            numbers.iter().for_each(|number| data.grant(key, *number));
        }
        data
    }
}

impl Data {
    /// `None` for a sample.
    pub fn sent(&self) -> Option<Sent> {
        let Choice::Drawn { seed, limits, large } = &self.choice else { return None };
        let granted = self.granted();

        let mut special: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        let large_ones = granted.large.iter().filter(|(_, shape)| shape.is_some());
        for (key, number) in large_ones.map(|((key, number), _)| (key, number)).chain(&granted.empty) {
            special.entry(key.clone()).or_default().push(*number);
        }
        Some(Sent {
            seed: *seed,
            limits: limits.clone(),
            large_every: large.large_every,
            special,
            has_pairs: true,
        })
    }

    /// One clause for the key and for each of its numbers, as far as they were varied.
    pub fn describe(&self, key: &str, numbers: &[i64]) -> Vec<String> {
        let pair = self.pair(key).unwrap_or_default();
        let mut clauses =
            Vec::from_iter(self.name(key).map(|name| format!("{key} as {}{pair}", words(&name))));
        for number in numbers.iter().filter(|_| self.has_texts(key)) {
            clauses.push(format!("{number} as {}", words(&self.known_text(key, *number))));
        }
        clauses
    }

    /// A clause about the other key of a pair, after a blank.
    fn pair(&self, key: &str) -> Option<String> {
        let (prefix, number) = numbered(key).filter(|(_, number)| number % FAMILY_KEYS >= FAMILY_KEYS - 2)?;
        let difference = self.difference(prefix, number)?;
        Some(format!(" that differ from those of {prefix}{} only in {difference}", number ^ 1))
    }
}

fn words(text: &str) -> String {
    let is_used = |class: &&Characters| class.tokens().iter().any(|token| text.contains(token));
    let classes = Vec::from_iter(Characters::VARIANTS.iter().filter(is_used).map(Characters::to_string));

    let bytes = grouped(text.len() as u64);
    match (text, &classes[..]) {
        ("", _) => "an empty value".to_owned(),
        (_, []) => format!("{bytes} plain bytes"),
        _ => format!("{bytes} bytes with {} characters", classes.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_data_has_the_texts_that_were_sent_also_past_its_budget() {
        let limits = Limits { total_bytes: Some(200_000), ..Limits::default() };
        let data =
            Data::new(7, limits, LargeValues { large_every: 2, period: std::time::Duration::ZERO }, false);
        let texts = Vec::from_iter((0..200).map(|number| data.text("k1", number)));

        let again = Data::from(data.sent().unwrap());
        assert!((0..200).map(|number| again.known_text("k1", number)).eq(texts.iter().cloned()));

        let empty = texts.iter().position(String::is_empty).unwrap() as i64;
        assert_eq!(again.describe("k1", &[empty])[1], format!("{empty} as an empty value"));
    }
}
