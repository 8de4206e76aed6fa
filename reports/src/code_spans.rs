//! Sentences mark names and commands with backticks. Pages show these parts as code.
//!
//! A sentence also quotes values and log lines, so only a pair of backticks around whole words counts.

use askama::filters::{Escaper, Html};

/// The parts of a sentence: plain text, each followed by code without its backticks, except for the last.
pub(crate) fn split(mut text: &str) -> Vec<(&str, Option<&str>)> {
    let mut parts = Vec::new();
    while let Some((start, code)) = text.match_indices('`').find_map(|(at, _)| Some((at, code_at(text, at)?)))
    {
        parts.push((&text[..start], Some(code)));
        text = &text[start + code.len() + 2..];
    }
    parts.push((text, None));
    parts
}

/// The code that the backtick at a position begins.
fn code_at(text: &str, start: usize) -> Option<&str> {
    let (code, after) = text[start + 1..].split_once('`')?;
    let begins_word = start == 0 || text[..start].ends_with([' ', '(', '\n']);
    let ends_word = !after.starts_with(|c: char| c.is_alphanumeric() || c == '`');
    let is_code = !code.is_empty() && code.trim() == code && !code.contains('\n');
    (begins_word && ends_word && is_code).then_some(code)
}

/// A sentence as HTML in which `<code>` is the only markup.
pub(crate) fn html(sentence: impl AsRef<str>) -> String {
    let mut out = String::new();
    for (text, code) in split(sentence.as_ref()) {
        let _ = Html.write_escaped_str(&mut out, text);
        if let Some(code) = code {
            out += "<code>";
            let _ = Html.write_escaped_str(&mut out, code);
            out += "</code>";
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_pairs_around_words_are_code() {
        assert_eq!(html("`a` and (`b <c>`)."), "<code>a</code> and (<code>b &#60;c&#62;</code>).");
        assert_eq!(html("no `x' in `y`"), "no `x&#39; in <code>y</code>");
        for text in ["a`b`c", "``", "```sh```", "cut `off…"] {
            assert_eq!(html(text), text);
        }
    }

    proptest! {
        #[test]
        fn no_text_is_lost_and_none_becomes_markup(text in "[` aä<(\n]{0,20}") {
            let shown = html(&text).replace("<code>", "`").replace("</code>", "`");
            prop_assert_eq!(shown, text.replace('<', "&#60;"));
        }
    }
}
