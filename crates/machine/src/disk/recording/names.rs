//! Which file names are alike: those that differ in numbers, and the random names of temporary files.

use std::collections::{HashMap, HashSet};

use super::{Change, Entry};

/// A word of this length with a digit and both cases is taken for a random id.
const ID_CHARS: usize = 4;
/// If more different names than this come and go in a directory, they are random.
const MOST_TEMPORARY_NAMES: usize = 16;

/// The random names of a recording, without their numbers.
pub(super) struct Names(HashSet<String>);

impl Names {
    pub(super) fn of(entries: &[Entry]) -> Self {
        let mut removals: HashMap<String, usize> = HashMap::new();
        for entry in entries
            .iter()
            .filter(|entry| matches!(entry.change, Change::Remove { .. } | Change::Rename { .. }))
        {
            *removals.entry(without_numbers(&entry.path)).or_default() += 1;
        }

        let mut by_directory: HashMap<&str, Vec<&String>> = HashMap::new();
        for (name, _) in removals.iter().filter(|(_, times)| **times == 1) {
            by_directory.entry(directory(name)).or_default().push(name);
        }
        Self(
            by_directory
                .into_values()
                .filter(|names| names.len() > MOST_TEMPORARY_NAMES)
                .flatten()
                .cloned()
                .collect(),
        )
    }

    pub(super) fn pattern(&self, path: &str) -> String {
        let name = without_numbers(path);
        if self.0.contains(&name) { format!("{}/*", directory(&name)) } else { name }
    }
}

fn directory(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// A path or a message with `#` in place of each number and id.
pub fn without_numbers(text: &str) -> String {
    let characters: Vec<char> = text.chars().collect();
    let mut result = String::new();

    for word in characters.chunk_by(|one, next| one.is_ascii_alphanumeric() && next.is_ascii_alphanumeric()) {
        let has = |such: fn(&char) -> bool| word.iter().any(such);
        let is_random =
            word.len() >= ID_CHARS && has(char::is_ascii_uppercase) && has(char::is_ascii_lowercase);
        let is_hexadecimal =
            word.strip_prefix(&['0', 'x']).unwrap_or(word).iter().all(char::is_ascii_hexdigit);
        let is_id = has(char::is_ascii_digit) && (is_random || is_hexadecimal);

        for character in word {
            if !is_id && !character.is_ascii_digit() {
                result.push(*character);
            } else if !result.ends_with('#') {
                result.push('#');
            }
        }
    }
    result
}
