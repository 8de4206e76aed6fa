//! Numbers and texts of other programs, as messages show them. For the crates of shakedown; not part of the public API.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

/// How much of a line is quoted.
const QUOTED_CHARS: usize = 160;
/// How much of a log counts as its end.
const TAIL_BYTES: u64 = 4 << 10;

/// `1 operation`, `2 operations`.
pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A number with thousands separators: `12,345`.
pub fn grouped(number: u64) -> String {
    if number < 1000 {
        number.to_string()
    } else {
        format!("{},{:03}", grouped(number / 1000), number % 1000)
    }
}

/// The text with a capital letter at its beginning.
pub fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().map_or_else(String::new, |first| first.to_uppercase().chain(characters).collect())
}

/// At most `limit` characters of a text, and `…` if it has more.
///
/// Use this for everything that a server or a client wrote: a run recognizes the first part of a secret only by that mark.
pub fn shortened(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        None => text.to_owned(),
        Some((at, _)) => format!("{}…", &text[..at]),
    }
}

/// The beginning of a line in quotes, without control characters.
pub fn quoted(line: &[u8]) -> String {
    // A character has at most four bytes, and one more character shows that the line goes on.
    let line = line.trim_ascii_end();
    let start = String::from_utf8_lossy(&line[..line.len().min(4 * (QUOTED_CHARS + 1))]);
    format!("`{}`", shortened(&start, QUOTED_CHARS).replace(char::is_control, "\u{fffd}"))
}

/// The end of a log. It begins with a whole word, because the last part of a secret is not recognized.
pub fn tail(mut log: &File) -> Option<String> {
    let length = log.metadata().ok()?.len();
    let start = length.saturating_sub(TAIL_BYTES);
    let mut bytes = vec![0; (length - start) as usize];
    log.seek(SeekFrom::Start(start)).and_then(|_| log.read_exact(&mut bytes)).ok()?;
    let cut = bytes.iter().take_while(|byte| start > 0 && !byte.is_ascii_whitespace()).count();
    Some(String::from_utf8_lossy(&bytes[cut..]).into_owned())
}

/// The last line of a log in quotes, which usually says why a program exited.
pub fn last_message(log: &File) -> Option<String> {
    tail(log)?.lines().rfind(|line| !line.trim().is_empty()).map(|line| quoted(line.as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn large_numbers_have_separators() {
        assert_eq!([0, 999, 1000, 1_000_050].map(grouped), ["0", "999", "1,000", "1,000,050"]);
    }

    #[test]
    fn quoted_line_is_marked_where_it_is_cut_and_has_no_control_characters() {
        let whole = "𝄞".repeat(QUOTED_CHARS);
        assert_eq!(quoted(format!("{whole}\r\n").as_bytes()), format!("`{whole}`"));
        assert_eq!(quoted(whole.repeat(2).as_bytes()), format!("`{whole}…`"));
        assert_eq!(quoted(b"\x1b[2J\xff"), "`\u{fffd}[2J\u{fffd}`");
    }

    #[test]
    fn end_of_a_log_has_whole_words() {
        let mut log = tempfile::tempfile().unwrap();
        assert_eq!(last_message(&log), None);
        writeln!(log, "first\nlast\n").unwrap();
        assert_eq!(last_message(&log).unwrap(), "`last`");
        write!(log, "{} failed", "secret".repeat(1000)).unwrap();
        assert_eq!(tail(&log).unwrap(), " failed");
    }
}
