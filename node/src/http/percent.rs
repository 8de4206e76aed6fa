//! Percent-encoding of bytes, for URLs and JSON strings.

use std::borrow::Cow;

use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use super::response::{Rejection, bad_request};

/// Encodes every byte except for the unreserved characters of RFC 3986 as `%` and two hexadecimal digits.
pub(super) fn encode(bytes: &[u8]) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    percent_encode(bytes, ENCODED).collect()
}

/// Decodes `%` and two hexadecimal digits to a byte and keeps all other characters. Rejects the request if a
/// `%` is not followed by two digits; `what` names the text.
pub(super) fn decode(what: &str, encoded: &str) -> Result<Bytes, Rejection> {
    let begins_with_digits = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !encoded.split('%').skip(1).all(begins_with_digits) {
        return Err(bad_request(&format!("{what} is not percent-encoded")));
    }
    Ok(Cow::from(percent_decode_str(encoded)).into_owned().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_round_trips() {
        let decode = |text: &str| decode("it", text).ok();
        let all: Bytes = (0..=255).collect();
        assert_eq!(decode(&encode(&all)), Some(all));
        assert_eq!(encode(b"a b/\xff-._~"), "a%20b%2F%FF-._~");
        assert_eq!([decode("%"), decode("%4"), decode("%4g")], [None, None, None]);
    }
}
