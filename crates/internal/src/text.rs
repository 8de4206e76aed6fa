//! Numbers and texts of other programs, as messages show them.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// Shorter secrets are not removed from texts, because they occur by chance.
pub const LEAST_SECRET_CHARS: usize = 4;

/// What stands in place of a secret.
pub const REMOVED: &str = "[removed]";

/// How much of a line is quoted.
const QUOTED_CHARS: usize = 160;
/// How much of a log counts as its end.
const TAIL_BYTES: u64 = 64 << 10;
/// How many of its last lines are shown.
const TAIL_LINES: usize = 5;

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

pub fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().map_or_else(String::new, |first| first.to_uppercase().chain(characters).collect())
}

/// The variant of an enum that is displayed as `name`. The error lists the names.
pub fn parse_variant<T: strum::VariantArray + ToString + Copy>(name: &str) -> Result<T, String> {
    if let Some(variant) = T::VARIANTS.iter().find(|variant| variant.to_string() == name) {
        return Ok(*variant);
    }

    let mut names: Vec<String> = T::VARIANTS.iter().map(T::to_string).collect();
    let last = names.pop().unwrap_or_default();
    Err(format!("`{name}` is not `{}` or `{last}`", names.join("`, `")))
}

/// The bytes that hexadecimal digits stand for.
pub fn from_hex(digits: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let (pairs, []) = digits.as_bytes().as_chunks::<2>() else { return None };
    pairs.iter().map(|&[high, low]| Some((digit(high)? << 4) | digit(low)?)).collect()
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

/// The lines within the last bytes of a file. Only whole lines, because the last part of a secret is not recognized.
pub fn end_of(mut file: &File, limit_bytes: u64) -> io::Result<String> {
    let skipped = file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(limit_bytes)))?;
    let mut bytes = Vec::new();
    file.take(limit_bytes).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(if skipped > 0 { text.split_once('\n').unwrap_or_default().1 } else { &text }.to_owned())
}

/// The last lines of a log that are not blank.
fn tail(log: &File) -> Option<Vec<String>> {
    let text = end_of(log, TAIL_BYTES).ok()?;
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    let last = &lines[lines.len().saturating_sub(TAIL_LINES)..];
    Some(last.iter().map(|line| shortened(line, QUOTED_CHARS)).collect())
}

/// The end of a command's output, in one line.
pub fn last_lines(output: &Path) -> String {
    File::open(output).ok().as_ref().and_then(tail).unwrap_or_default().join(" ")
}

/// The last line of a log in quotes, which usually says why a program exited.
pub fn last_message(log: &File) -> Option<String> {
    tail(log)?.last().map(|line| quoted(line.as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn unknown_name_is_rejected_with_all_names() {
        #[derive(Debug, Clone, Copy, PartialEq, strum::Display, strum::VariantArray)]
        #[strum(serialize_all = "kebab-case")]
        enum Quorum {
            Never,
            AtMost,
            Break,
        }

        assert_eq!(parse_variant("at-most"), Ok(Quorum::AtMost));
        assert_eq!(parse_variant::<Quorum>("at").unwrap_err(), "`at` is not `never`, `at-most` or `break`");
    }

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
    fn end_of_a_log_has_no_line_without_its_beginning() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(last_message(log.as_file()), None);
        writeln!(log, "first\nlast\n").unwrap();
        assert_eq!(last_message(log.as_file()).unwrap(), "`last`");
        writeln!(log, "{}\nopen  sesame\nfailed", "open sesame ".repeat(10_000)).unwrap();
        assert_eq!(last_lines(log.path()), "open  sesame failed");
    }
}
