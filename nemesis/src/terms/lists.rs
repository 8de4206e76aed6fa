//! Lists of names, for messages and selectors.

use std::fmt;

/// A list of names: `n1, n2`.
pub(crate) fn list<T: fmt::Display>(things: impl IntoIterator<Item = T>) -> String {
    joined(&mut things.into_iter().map(|thing| thing.to_string()), ", ")
}

/// The same with blanks: `n1 n2`.
pub(crate) fn words<T: fmt::Display>(things: impl IntoIterator<Item = T>) -> String {
    joined(&mut things.into_iter().map(|thing| thing.to_string()), " ")
}

fn joined(texts: &mut dyn Iterator<Item = String>, separator: &str) -> String {
    texts.collect::<Vec<_>>().join(separator)
}
