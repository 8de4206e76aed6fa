//! Percent-encoding of bytes, for URLs and JSON strings.

use bytes::Bytes;

use super::response::{Rejection, bad_request};

/// Encodes every byte except for the unreserved characters of RFC 3986 as `%` and two hexadecimal digits.
pub(super) fn encode(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => encoded.push(byte.into()),
            _ => {
                let digits = [byte >> 4, byte & 15].map(|digit| char::from(DIGITS[usize::from(digit)]));
                encoded.extend(['%'].into_iter().chain(digits));
            }
        }
    }
    encoded
}

/// Decodes `%` and two hexadecimal digits to a byte and keeps all other characters. Rejects the request if a
/// `%` is not followed by two digits; `what` names the text.
pub(super) fn decode(what: &str, encoded: &str) -> Result<Bytes, Rejection> {
    let digit = |byte: Option<u8>| match byte.and_then(|byte| char::from(byte).to_digit(16)) {
        Some(digit) => Ok(digit as u8),
        None => Err(bad_request(&format!("{what} is not percent-encoded"))),
    };
    let (mut decoded, mut bytes) = (Vec::with_capacity(encoded.len()), encoded.bytes());
    while let Some(byte) = bytes.next() {
        decoded.push(if byte == b'%' { digit(bytes.next())? << 4 | digit(bytes.next())? } else { byte });
    }
    Ok(decoded.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_round_trips() {
        let decode = |text: &str| decode("it", text).ok();
        let all: Bytes = (0..=255).collect();
        assert_eq!(decode(&encode(&all)), Some(all));
        assert_eq!(encode(b"a b/\xff~"), "a%20b%2F%FF~");
        assert_eq!([decode("%"), decode("%4"), decode("%4g")], [None, None, None]);
    }
}
