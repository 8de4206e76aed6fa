//! Words that the names of stored things have in common with reports.

use internal::text::grouped;

/// `1 operation`, `2 operations`.
pub fn plural(n: usize, word: &str) -> String {
    format!("{} {word}{}", grouped(n as u64), if n == 1 { "" } else { "s" })
}

/// A text after a prefix; nothing if the text is empty.
pub fn prefixed(prefix: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{prefix}{text}") }
}

/// A commit with as many digits as are needed to find it. Other texts stay as they are.
pub fn commit(text: &str) -> &str {
    const DIGITS: usize = 12;
    let is_hash = text.len() >= 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hash { &text[..DIGITS] } else { text }
}

/// The name of a kind of fault in reports. That of a scenario is the name of its file: `isolated-master`.
pub fn fault_name(kind: &str) -> &str {
    let Some(script) = kind.strip_prefix("scenario:") else { return kind };
    let file = script.rsplit('/').next().unwrap_or(script);
    let name = file.strip_suffix(".scenario").unwrap_or(file);
    if name.is_empty() { kind } else { name }
}

/// `2 of 5 runs`.
pub fn share(some: usize, all: usize) -> String {
    format!("{some} of {}", plural(all, "run"))
}

/// The first sentences of a text, and the rest. A full stop in quotation marks, code or parentheses ends none.
pub fn first_sentences(text: &str, count: usize) -> (&str, &str) {
    let mut closing = Vec::new();
    let mut ended = 0;
    for (at, character) in text.char_indices() {
        let is_literal = matches!(closing.last(), Some('"' | '`'));
        match character {
            _ if closing.last() == Some(&character) => _ = closing.pop(),
            _ if is_literal => {}
            '"' | '`' => closing.push(character),
            '(' => closing.push(')'),
            '.' if closing.is_empty() && begins_sentence(&text[at + 1..]) => ended += 1,
            _ => {}
        }

        if ended == count && character == '.' {
            return (&text[..=at], text[at + 1..].trim_start());
        }
    }
    (text, "")
}

/// Whether the text after a full stop is another sentence, and not the rest of a number or an abbreviation.
fn begins_sentence(text: &str) -> bool {
    text.starts_with([' ', '\n']) && text.trim_start().starts_with(|first: char| !first.is_lowercase())
}
