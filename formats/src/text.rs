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
