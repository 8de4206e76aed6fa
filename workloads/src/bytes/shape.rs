//! The size and the characters of one text, and the text itself.
//!
//! A text is a head, `_`, and random digits with tokens among them. Digits resist the compression that would keep a value
//! within a page, and form no words. A text ends in a digit, because a table trims the body of a response.

use super::Characters;
use crate::Rng;

/// Ends the head. With it, no text is a JSON number.
pub(super) const SEPARATOR: char = '_';
const LETTERS: &[&str] = &["x", "Z", "_"];
/// A text has room for about twice so many tokens, unless it is long.
const TOKENS: usize = 64;
const MOST_GAP_DIGITS: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// The length, unless the head alone is longer.
    pub bytes: usize,
    /// They occur in turn.
    pub tokens: &'static [&'static str],
}

impl Shape {
    /// With letters, digits and `_`.
    pub fn plain(bytes: usize) -> Self {
        Self { bytes, tokens: LETTERS }
    }

    /// Half of them have one of these classes.
    pub(super) fn drawn(bytes: usize, classes: &[Characters], rng: &mut Rng) -> Self {
        let class = classes.get(rng.below(1.max(2 * classes.len() as u64)) as usize);
        Self { bytes, tokens: class.map_or(LETTERS, |class| class.tokens()) }
    }

    pub(super) fn text(self, head: &str, rng: &mut Rng) -> String {
        let mut text = String::with_capacity(self.bytes);
        text.push_str(head);
        text.push(SEPARATOR);

        let gap = (self.bytes / TOKENS).clamp(1, MOST_GAP_DIGITS);
        let first = rng.below(self.tokens.len() as u64) as usize;
        for token in self.tokens.iter().cycle().skip(first) {
            let left = self.bytes.saturating_sub(text.len());
            let digits = 1 + rng.below(gap as u64) as usize;
            if digits + token.len() >= left {
                push_digits(&mut text, left, rng);
                break;
            }
            push_digits(&mut text, digits, rng);
            text.push_str(token);
        }
        text
    }
}

fn push_digits(text: &mut String, count: usize, rng: &mut Rng) {
    const LEAST_OF_19_DIGITS: u64 = 10_u64.pow(18);

    let end = text.len() + count;
    while text.len() < end {
        text.push_str(&(LEAST_OF_19_DIGITS + rng.below(LEAST_OF_19_DIGITS)).to_string()[1..]);
    }
    text.truncate(end);
}
