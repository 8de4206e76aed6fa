//! Numbers as texts of different lengths. With short values alone, logs and snapshots would stay much smaller than those of real
//! applications.

use serde_json::{Value, json};
use workloads::Request;

/// One number in so many gets a long text.
const LONG_EVERY: i64 = 16;
const LONG_BYTES: usize = 4 << 10;
const SHORT_BYTES: usize = 64;
/// Fills a text up behind its number.
const FILLER: &str = match str::from_utf8(&[b'.'; LONG_BYTES]) {
    Ok(dots) => dots,
    Err(_) => unreachable!(),
};

/// The text of a number; always the same one.
pub(crate) fn text(number: i64) -> String {
    let digits = number.to_string();
    [&digits, &FILLER[digits.len()..bytes(number)]].concat()
}

/// The number of a text with its whole filler, or without any.
pub(crate) fn number(text: &str) -> Option<i64> {
    let (digits, filler) = text.split_at(text.find('.').unwrap_or(text.len()));
    digits
        .parse()
        .ok()
        .filter(|number| filler.is_empty() || text.len() == bytes(*number) && FILLER.starts_with(filler))
}

/// The integer that has exactly this text: not `007` or `+7`.
pub(crate) fn plain_integer(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}

/// The argument of a request as a history records it, or with `texts` as the values of registers.
pub(crate) fn argument(request: &Request, texts: bool) -> Value {
    match request {
        Request::Write { value, .. } | Request::Put { value, .. } if texts => text(*value).into(),
        Request::Cas { expected, new, .. } if texts => json!([text(*expected), text(*new)]),
        Request::Create { value, .. } if texts => json!([null, text(*value)]),
        other => other.argument(),
    }
}

fn bytes(number: i64) -> usize {
    if number % LONG_EVERY == 0 { LONG_BYTES } else { SHORT_BYTES }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_is_read_back() {
        for known in [0, -1, 10, 100, 4096, i64::MAX, i64::MIN] {
            let text = text(known);
            assert!([SHORT_BYTES, LONG_BYTES].contains(&text.len()), "{known}");
            assert_eq!((number(&text), number(&known.to_string())), (Some(known), Some(known)));
        }
        assert_eq!([number(""), number("..."), number("1.5"), number(&text(16)[..512])], [None; 4]);
    }
}
