//! Finds secrets in lists of their bytes: `[109, 97, 100]`, `[109 97 100]`, `{0x6d, 0x61, 0x64}` and `<Buffer 6d 61 64>`.

use std::ops::Range;

use internal::lists::distinct;
use internal::text::from_hex;

/// A shorter list occurs by chance.
const LEAST_BYTES: usize = 6;
/// So many bytes from the beginning of a secret show that a list has it. Programs cut long lists.
const BEGINNING_BYTES: usize = 8;

pub(super) struct ByteLists(Vec<Vec<u8>>);

impl ByteLists {
    /// A secret in hexadecimal digits also stands for the bytes that they encode.
    pub(super) fn of(secrets: &[&str]) -> Self {
        let decoded = secrets.iter().filter_map(|secret| from_hex(secret));
        let all = secrets.iter().map(|secret| secret.as_bytes().to_vec()).chain(decoded);
        Self(distinct(all.filter(|bytes| bytes.len() >= LEAST_BYTES)))
    }

    /// The places can overlap, and have no order.
    pub(super) fn places(&self, text: &[u8]) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        let mut list = Vec::new();
        let mut at = 0;

        while at < text.len() && !self.0.is_empty() {
            let length = text[at..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
            let word = &text[at..at + length];

            if is_number(word) {
                list.push(at..at + length);
            } else if length > 0 || !b", \t\r\n:;-".contains(&text[at]) {
                // In JSON, a line break has two characters.
                if text[at..].starts_with(br"\n") {
                    at += 2;
                    continue;
                }
                self.search(text, &list, &mut places);
                list.clear();
            }
            at += length.max(1);
        }
        self.search(text, &list, &mut places);
        places
    }

    fn search(&self, text: &[u8], list: &[Range<usize>], places: &mut Vec<Range<usize>>) {
        if list.len() < LEAST_BYTES {
            return;
        }

        for radix in [10, 16] {
            let bytes = Vec::from_iter(list.iter().map(|place| byte_at(text, place, radix)));
            for (start, secret) in (0..bytes.len()).flat_map(|at| self.0.iter().map(move |one| (at, one))) {
                let pairs = secret.iter().zip(&bytes[start..]);
                let length = pairs.take_while(|(wanted, found)| Some(**wanted) == **found).count();
                if length >= secret.len().min(BEGINNING_BYTES) {
                    places.push(list[start].start..list[start + length - 1].end);
                }
            }
        }
    }
}

fn digits(word: &[u8]) -> &[u8] {
    word.strip_prefix(b"0x").unwrap_or(word)
}

fn is_number(word: &[u8]) -> bool {
    (1..=3).contains(&digits(word).len()) && digits(word).iter().all(u8::is_ascii_hexdigit)
}

/// Java's bytes have a sign.
fn byte_at(text: &[u8], place: &Range<usize>, radix: u32) -> Option<u8> {
    let number = u8::from_str_radix(str::from_utf8(digits(&text[place.clone()])).ok()?, radix).ok()?;
    let is_negative = radix == 10 && text[..place.start].ends_with(b"-");
    Some(if is_negative { number.wrapping_neg() } else { number })
}

#[cfg(test)]
mod tests {
    use crate::store::redact::text;

    #[test]
    fn list_of_the_bytes_of_a_secret_is_removed() {
        let bytes = b"Kq7zvw-key";
        let joined = |separator: &str, written: fn(&u8) -> String| {
            Vec::from_iter(bytes.iter().map(written)).join(separator)
        };

        for (written, expected) in [
            (format!("key: {bytes:?} 12"), "key: [[removed]] 12"),
            (format!("{bytes:#?}"), "[\n    [removed],\n]"),
            (format!("{bytes:02x?}"), "[[removed]]"),
            (format!("[7 {}]", joined(" ", u8::to_string)), "[7 [removed]]"),
            (format!("[]byte{{{}}}", joined(", ", |byte| format!("{byte:#x}"))), "[]byte{[removed]}"),
            (format!("{:?}…", &bytes[..8]), "[[removed]]…"),
        ] {
            assert_eq!(text(&written, &["Kq7zvw-key"]), expected);
        }

        assert_eq!(text("[1, -1, 0, -128, 5, 6]", &["01ff00800506"]), "[[removed]]");
        assert_eq!(text("[75, 113, 55, 1, 2, 3, 4, 5]", &["Kq7zvw-key"]), "[75, 113, 55, 1, 2, 3, 4, 5]");
    }
}
