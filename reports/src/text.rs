//! Formats numbers, times and untrusted text.
//!
//! Histories, logs and file names are untrusted input. Markup is escaped where it is written (askama for HTML, [`crate::svg`] for
//! SVG). In addition, [`printable`] escapes control characters and direction overrides in every finished file.

use checker::Counts;
use history::{Nanos, RunInfo};
use serde_json::Value;

pub(crate) use internal::text::{grouped, shortened};
pub(crate) use judge::text::{commit, plural, prefixed};

/// The maximum length of reasons and explanations, in characters.
pub(crate) const SENTENCE_CHARACTERS: usize = 4000;

/// Whether a character is invisible, changes the direction of text, or is not allowed in XML.
pub(crate) fn is_unprintable(c: char) -> bool {
    let control = c.is_control() && c != '\n' && c != '\t';
    let invisible = matches!(c,
        '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}');
    let noncharacter = (c as u32) & 0xfffe == 0xfffe || ('\u{fdd0}'..='\u{fdef}').contains(&c);
    control || invisible || noncharacter
}

/// Escapes all invisible characters except line feeds and tabs, as `\u{1b}`.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) { out.extend(c.escape_unicode()) } else { out.push(c) }
    }
    out
}

/// Shortens a text to `limit` characters, and appends an ellipsis and the original length.
pub(crate) fn clip(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        None => text.to_owned(),
        Some((at, _)) => format!("{}… ({} characters)", &text[..at], grouped(text.chars().count() as u64)),
    }
}

/// Shortens a key or a value to `limit` characters and an ellipsis in the middle, because similar ones often differ at the end.
pub(crate) fn abridged(text: &str, limit: usize) -> String {
    let (length, end) = (text.chars().count(), limit / 2);
    if length <= limit {
        return text.to_owned();
    }
    text.chars().take(limit - end).chain(['…']).chain(text.chars().skip(length - end)).collect()
}

/// Wraps a text to lines of at most `width` characters, unless a word is longer. `first` precedes the first line and `next` the
/// others. Without a width there is only one line. The result ends with a line feed.
pub fn wrapped(first: &str, next: &str, text: &str, width: Option<usize>) -> String {
    let limit = width.unwrap_or(usize::MAX);
    let whole = format!("{first}{}", text.trim_end());
    if !text.contains('\n') && whole.chars().count() <= limit {
        return whole.trim_end().to_owned() + "\n";
    }

    let options = textwrap::Options::new(limit)
        .initial_indent(first)
        .subsequent_indent(next)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    let words = Vec::from_iter(text.split_whitespace());
    textwrap::fill(&words.join(" "), options).trim_end().to_owned() + "\n"
}

/// The parts that are not empty, with a separator between them.
pub(crate) fn joined(parts: &[&str], separator: &str) -> String {
    parts.iter().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(separator)
}

/// The last line of a list that shows only some of its items: `… and 3 more in the report`; nothing if it shows all.
pub(crate) fn more(all: usize, shown: usize, what: &str) -> String {
    if all > shown { format!("… and {} more {what}\n", all - shown) } else { String::new() }
}

/// A cell of a table that may have no value.
pub(crate) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "–".to_owned())
}

/// `1,020 ok, 17 fail, 0 info`.
pub(crate) fn by_outcome(counts: Counts) -> String {
    format!("{} ok, {} fail, {} info", grouped(counts.ok), grouped(counts.fail), grouped(counts.info))
}

/// A system and its version, if the version is known.
pub(crate) fn versioned(name: &str, version: &str) -> String {
    match version {
        "" | RunInfo::UNKNOWN_VERSION => name.to_owned(),
        version if version.split(' ').next().is_some_and(|first| first.eq_ignore_ascii_case(name)) => {
            version.to_owned()
        }
        version => format!("{name} {version}"),
    }
}

/// A value as text, without quotation marks if it is a string.
pub(crate) fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A point in time with a number of decimals, or the line number in a history without timestamps.
pub(crate) fn moment(time: Nanos, decimals: usize) -> String {
    if time.line().is_some() { time.to_string() } else { seconds(time, decimals) }
}

/// A timestamp of an operation in microseconds: `14.203017 s`.
pub(crate) fn stamp(time: Nanos) -> String {
    moment(time, 6)
}

/// How many decimals of a second tell ascending times apart: at least three, at most six.
pub(crate) fn decimals(times: &[Nanos]) -> usize {
    let tell_apart = |decimals: &usize| {
        times.windows(2).all(|pair| seconds(pair[0], *decimals) != seconds(pair[1], *decimals))
    };
    (3..6).find(tell_apart).unwrap_or(6)
}

/// A point on the time axis with a number of decimals: `14.2030 s`.
pub(crate) fn seconds(time: Nanos, decimals: usize) -> String {
    format!("{:.decimals$} s", time.as_secs_f64())
}

/// A duration with a suitable unit: `412 µs`, `3.2 ms`, `1.25 s`.
pub(crate) fn span(length: Nanos) -> String {
    let nanos = length.0;
    match nanos {
        0..1_000 => format!("{nanos} ns"),
        1_000..1_000_000 => format!("{} µs", three_digits(nanos as f64 / 1e3)),
        1_000_000..1_000_000_000 => format!("{} ms", three_digits(nanos as f64 / 1e6)),
        _ => format!("{} s", three_digits(nanos as f64 / 1e9)),
    }
}

/// The same for a number of milliseconds from a file, which may be too large for nanoseconds.
pub(crate) fn span_ms(ms: u64) -> String {
    span(Nanos::from_millis(ms.min(1 << 40)))
}

/// Three significant digits below a thousand, and integers above.
fn three_digits(x: f64) -> String {
    match x {
        ..9.995 => format!("{x:.2}"),
        ..99.95 => format!("{x:.1}"),
        _ => format!("{x:.0}"),
    }
}

/// A size: `512 B`, `1.2 MiB`.
pub(crate) fn bytes(n: u64) -> String {
    match n {
        0..1_024 => format!("{n} B"),
        1_024..1_048_576 => format!("{:.1} KiB", n as f64 / 1024.0),
        1_048_576..1_073_741_824 => format!("{:.1} MiB", n as f64 / 1_048_576.0),
        _ => format!("{:.1} GiB", n as f64 / 1_073_741_824.0),
    }
}

/// Wall-clock time in UTC: `2026-09-04 12:00:03 UTC`.
pub(crate) fn wall(ms_since_1970: u64) -> String {
    i64::try_from(ms_since_1970)
        .ok()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok())
        .map_or_else(|| "unknown".to_owned(), |t| t.strftime("%Y-%m-%d %H:%M:%S UTC").to_string())
}

#[cfg(test)]
mod tests {
    use judge::text::first_sentences;

    use super::*;

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(printable("a\u{0}b\u{1b}[31m\u{202e}\r\n\t"), "a\\u{0}b\\u{1b}[31m\\u{202e}\\u{d}\n\t");
    }

    #[test]
    fn text_is_wrapped_between_words() {
        let prose = "word ".repeat(30);
        let lines = wrapped("  - ", "    ", &prose, Some(60));
        assert!(lines.lines().count() > 2 && lines.lines().all(|line| line.chars().count() <= 60));
        assert!(lines.lines().skip(1).all(|line| line.starts_with("    word")));
        assert_eq!(wrapped("  - ", "    ", &prose, None), format!("  - {}\n", prose.trim_end()));
    }

    #[test]
    fn clipped_text_has_its_original_length() {
        assert_eq!(clip("ääää", 2), "ää… (4 characters)");
        assert_eq!(clip("ää", 2), "ää");
    }

    #[test]
    fn durations_have_three_digits_and_a_unit() {
        assert_eq!(span(Nanos(999)), "999 ns");
        assert_eq!(span(Nanos(412_345)), "412 µs");
        assert_eq!(span(Nanos(3_200_000)), "3.20 ms");
        assert_eq!(span(Nanos(12_340_000_000)), "12.3 s");
    }

    #[test]
    fn times_have_as_many_decimals_as_tell_them_apart() {
        let decimals = |times: &[u64]| decimals(&times.iter().copied().map(Nanos).collect::<Vec<_>>());
        assert_eq!(decimals(&[1_000_000, 5_000_000]), 3);
        assert_eq!(decimals(&[178_100_000, 178_140_000]), 5);
        assert_eq!((decimals(&[7, 8]), seconds(Nanos(178_140_000), 5)), (6, "0.17814 s".to_owned()));
    }

    #[test]
    fn wall_time_is_utc() {
        assert_eq!(wall(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(wall(u64::MAX), "unknown");
    }

    #[test]
    fn sentences_end_only_outside_of_quotations() {
        let text = "It took 1.5 s, e.g. here. It said \"No. Never.\" (Twice. Then `a. B`). #2 missed it.";
        assert_eq!(first_sentences(text, 1).0, "It took 1.5 s, e.g. here.");
        assert_eq!(first_sentences(text, 2).1, "#2 missed it.");
        assert_eq!(first_sentences(text, 3), (text, ""));
    }

    proptest::proptest! {
        #[test]
        fn splitting_sentences_loses_nothing(text in "[aB. \n\"`()é]{0,40}", count in 1..4_usize) {
            let (first, rest) = first_sentences(&text, count);
            assert_eq!(text.strip_prefix(first).map(str::trim_start), Some(rest));
        }
    }
}
