//! Quoting for the commands that messages and reports suggest.
//!
//! A word has one pair of quotes, because secrets are removed from commands that are quoted already. `shlex` changes its quotes
//! within a word, for example at `^`, which would split a secret into parts that no search finds.

use std::path::Path;

/// As a shell takes it for one word.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_=./:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The same for a path.
pub fn quoted_path(path: &Path) -> String {
    quoted(&path.to_string_lossy())
}
