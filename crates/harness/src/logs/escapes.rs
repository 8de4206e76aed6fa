//! Removes the escape sequences of terminals (ECMA-48). Servers colour their lines even in files, and often
//! in the middle of a message.
//!
//! Unlike in a terminal, a sequence ends with its line: one that a kill has cut must not hide later lines.

use std::borrow::Cow;

const ESCAPE: u8 = 0x1b;
const BELL: u8 = 0x07;
/// On some terminals it follows the sequence that resets the colour.
const SHIFT_IN: u8 = 0x0f;

/// The text of a log without escape sequences and other control characters, except for white space.
pub(crate) fn plain(bytes: &[u8]) -> String {
    let is_hidden = |letter: char| letter.is_ascii_control() && !letter.is_ascii_whitespace();
    String::from_utf8_lossy(&without_escapes(bytes)).replace(is_hidden, "")
}

pub(crate) fn without_escapes(text: &[u8]) -> Cow<'_, [u8]> {
    let Some(first) = memchr::memchr(ESCAPE, text) else { return text.into() };

    // Sequences are a few bytes apart, where a loop is faster than a search for each.
    let mut stripped = text.to_vec();
    let output = stripped.as_mut_slice();
    let mut written = first;
    let mut rest = &text[first..];
    while let [byte, after @ ..] = rest {
        if *byte == ESCAPE {
            rest = after_sequence(after);
        } else {
            output[written] = *byte;
            written += 1;
            rest = after;
        }
    }

    stripped.truncate(written);
    stripped.into()
}

/// Skips what belongs to an escape character.
fn after_sequence(mut text: &[u8]) -> &[u8] {
    match text {
        // Parameters, such as colours.
        [b'[', rest @ ..] => {
            text = rest;
            while let [b' '..=b'?', rest @ ..] = text {
                text = rest;
            }
        }
        // A string, such as a link. The bell or another sequence ends it.
        [b']' | b'P' | b'X' | b'^' | b'_', ..] => {
            let rest = &text[memchr::memchr3(BELL, ESCAPE, b'\n', text).unwrap_or(text.len())..];
            return rest.strip_prefix(&[BELL]).unwrap_or(rest);
        }
        _ => {
            while let [b' '..=b'/', rest @ ..] = text {
                text = rest;
            }
        }
    }

    match text {
        [b'0'..=b'~', SHIFT_IN, rest @ ..] | [b'0'..=b'~', rest @ ..] => rest,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// Colours, a cleared line, a link, and a title.
    const ESCAPES: &[&str] = &[
        "",
        "\x1b[0m",
        "\x1b(B\x1b[m",
        "\x1b[m\x0f",
        "\x1b[1;31m",
        "\x1b[38;5;208m",
        "\x1b[38:2::1:2:3m",
        "\x1b[K",
        "\x1b]8;;http://a\x1b\\",
        "\x1b]0;title\x07",
    ];

    proptest! {
        #[test]
        fn sequences_do_not_hide_a_text(parts in vec((select(ESCAPES), "[a-z é:\\t\\[]{0,4}"), 1..8)) {
            let text: String = parts.iter().map(|(_, part)| part.as_str()).collect();
            let coloured: String = parts.iter().map(|(escape, part)| format!("{escape}{part}")).collect();
            prop_assert_eq!(without_escapes(coloured.as_bytes()), text.as_bytes());
        }

        #[test]
        fn incomplete_sequence_does_not_change_the_next_line(line in "[\x1b\x07\\[\\](P0;m]{0,8}") {
            let text = format!("{line}\nERROR");
            prop_assert!(plain(text.as_bytes()).ends_with("\nERROR"));
        }
    }
}
