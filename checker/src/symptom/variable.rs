//! Replaces the parts of a text that differ from one occurrence to the next by `#`.
//!
//! A part is replaced only for its form, or for the word before it. A key that is a plain word, as in `cannot read key apple`,
//! stays: it cannot be told from `cannot read key size`.

use super::fields::quotation;

const MARK: &str = "#";

const DATES: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon", "Tue", "Wed",
    "Thu", "Fri", "Sat", "Sun",
];
/// They belong to the number before them.
const UNITS: [&str; 27] = [
    "ns", "us", "µs", "ms", "s", "B", "kB", "KB", "MB", "GB", "KiB", "MiB", "GiB", "AM", "PM", "UTC", "GMT",
    "CET", "CEST", "BST", "EST", "EDT", "CST", "CDT", "PST", "PDT", "JST",
];
/// Words that the name of one thing among many can follow.
const THINGS: [&str; 20] = [
    "key",
    "keys",
    "keyerror",
    "request",
    "req",
    "trace",
    "span",
    "session",
    "txn",
    "transaction",
    "job",
    "task",
    "user",
    "account",
    "order",
    "client",
    "thread",
    "file",
    "path",
    "dir",
];
const IDS: [&str; 9] = ["id", "uuid", "guid", "rid", "xid", "txid", "reqid", "requestid", "traceid"];
/// Words that say something about an id, where its value could be.
const PREDICATES: [&str; 16] = [
    "already",
    "cannot",
    "changed",
    "collision",
    "conflict",
    "duplicate",
    "exists",
    "expired",
    "invalid",
    "mismatch",
    "missing",
    "overflow",
    "required",
    "reused",
    "unknown",
    "wraparound",
];
/// The endings of other such words, as in `id allocation failed`. They are long, so that a random id hardly ever has one.
const ENDINGS: [&str; 14] = [
    "tion", "sion", "ment", "ator", "ated", "sted", "pted", "cted", "ched", "ailed", "ilure", "rsing",
    "pping", "ookup",
];

/// From this length on, a word of the letters `a` to `f` is a number.
const HEX_CHARS: usize = 6;
/// From this length on, the mix of characters shows that a word is random.
const RANDOM_CHARS: usize = 12;
/// The name of a test needs longer words for both conclusions, because a wrong one would merge two tests.
const HASH_CHARS: usize = 8;
const GENERATED_CHARS: usize = 20;
const UUID_CHARS: usize = 36;

/// A message without numbers, times, paths and ids.
pub(super) fn without_variables(text: &str) -> String {
    let mut words: Vec<String> = Vec::new();
    for word in without_named_values(text).split_whitespace() {
        let word = collapsed(&replace_words(&without_path(word), without_numbers));
        let last = words.last_mut().filter(|last| last.trim_end_matches(',').ends_with(MARK));

        // Lists of numbers have any length, and a time has any unit.
        let (first, rest) = word.split_at(word.find(|c: char| !c.is_alphabetic()).unwrap_or(word.len()));
        match last {
            Some(last) if last.ends_with(MARK) && UNITS.contains(&first) => *last += rest,
            Some(last) if word.starts_with(MARK) => *last = [last.trim_end_matches(','), &word[1..]].concat(),
            _ => words.push(word),
        }
    }
    words.join(" ")
}

/// The name of a test without what no person has chosen: UUIDs, hashes, addresses, times and temporary files. Other numbers tell
/// tests apart.
pub fn without_generated(name: &str) -> String {
    let of_word = |word: &str| {
        let word = match word.find("/tmp/").or_else(|| word.find("://")) {
            Some(start) => with_mark(word, start + usize::from(word[start..].starts_with(':')) * 3),
            None => word.to_owned(),
        };
        replace_words(&without_clock(&word), without_generated_parts)
    };
    Vec::from_iter(name.split(' ').map(of_word)).join(" ")
}

/// The message of an assertion without generated parts, and without the values of keys and ids.
pub fn without_ids(message: &str) -> String {
    without_generated(&without_named_values(message))
}

/// Replaces the UUID in a word, and the parts that are hashes, addresses, random or a Unix time.
fn without_generated_parts(word: &str) -> String {
    let is_uuid = |bytes: &[u8]| {
        let fits = |(at, byte): (usize, &u8)| {
            if [8, 13, 18, 23].contains(&at) { *byte == b'-' } else { byte.is_ascii_hexdigit() }
        };
        bytes.iter().enumerate().all(fits)
    };
    let word = match word.as_bytes().windows(UUID_CHARS).position(is_uuid) {
        Some(at) => [&word[..at], MARK, &word[at + UUID_CHARS..]].concat(),
        None => word.to_owned(),
    };

    let is_generated = |part: &str| match digit_groups(part) {
        0 => false,
        _ if part.chars().all(|c| c.is_ascii_digit()) => {
            [10, 13, 16, 19].contains(&part.len()) && ("17".."20").contains(&part)
        }
        groups => {
            let digits = part.trim_start_matches("0x");
            let is_hash = digits.len() >= HASH_CHARS && is_hex(digits) && !part.contains(char::is_uppercase);
            is_hash || groups > 2 && part.len() >= GENERATED_CHARS && is_random(part)
        }
    };
    replace_parts(&word, |part| String::from(if is_generated(part) { MARK } else { part }))
}

/// Replaces `2027-01-04T12:00:00.123` and `12:00:00`, but only in a word with a time of day.
fn without_clock(word: &str) -> String {
    let is_clock = |bytes: &[u8]| {
        (0..8).all(|at| if at % 3 == 2 { bytes[at] == b':' } else { bytes[at].is_ascii_digit() })
    };
    let Some(at) = word.as_bytes().windows(8).position(is_clock) else { return word.to_owned() };

    let is_part = |c: char| c.is_ascii_digit() || "-+:.TZ".contains(c);
    [word[..at].trim_end_matches(is_part), MARK, word[at..].trim_start_matches(is_part)].concat()
}

/// Replaces the values in `key=apple`, `key "apple"`, `key user:1` and `request id qwerty`.
fn without_named_values(text: &str) -> String {
    let mut kept = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(is_in_word) {
        let end = rest[start..].find(|c| !is_in_word(c)).map_or(rest.len(), |length| start + length);
        let name = &rest[start..end];
        kept += &rest[..end];
        rest = &rest[end..];

        if let Some((separator, after)) = value_of(name, rest) {
            kept.extend([separator, MARK]);
            rest = after;
        }
    }
    kept + rest
}

/// If a value follows this word: what is between the two, and what follows the value.
fn value_of<'a>(name: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    let last_part = name.rsplit(['_', '-']).next().unwrap_or(name).to_lowercase();
    let is_id = IDS.contains(&&*last_part)
        || name.ends_with("Id")
        || name.ends_with("ID") && name.contains(char::is_lowercase);
    let is_key = last_part == "key" || name.ends_with("Key");
    if !is_id && !is_key && !THINGS.contains(&&*last_part) {
        return None;
    }

    let separators = ["\": ", "\":", "': ", " = ", "=", ": ", ":", " "];
    let separator = separators.into_iter().find(|separator| text.starts_with(separator))?;
    let text = &text[separator.len()..];
    if let Some((quoted, after)) = quotation(text.strip_prefix('b').unwrap_or(text)) {
        // Several words after `cannot handle request: ` are the cause, and no name.
        let is_cause = separator == ": " && !is_id && !is_key && quoted.contains(' ');
        return (!is_cause).then_some((separator, after));
    }

    let word = text
        .split(|c: char| c.is_whitespace() || ",;)]}\"'".contains(c))
        .next()?
        .trim_end_matches([':', '.']);
    let is_value = match separator {
        _ if word.is_empty() || word.starts_with(['=', '(', '[', '{']) => false,
        "=" => true,
        _ if has_digit(word) || is_random(word) => true,
        _ if is_id => word.len() >= HEX_CHARS && !is_predicate(&word.to_lowercase()),
        " " => is_key && word.contains([':', '/', '_', '-']),
        _ => false,
    };
    is_value.then(|| (separator, &text[word.len()..]))
}

fn is_predicate(word: &str) -> bool {
    PREDICATES.contains(&word) || ENDINGS.iter().any(|ending| word.ends_with(ending))
}

/// Of a place in the source, the file stays: it is all that tells two failed `unwrap` apart.
fn without_path(word: &str) -> String {
    let Some(slash) = word.find('/') else { return word.to_owned() };
    let start = word[..slash].trim_end_matches(|c| is_in_word(c) || ".~".contains(c)).len();
    let path = path_at(word, start);

    let file = path.rsplit('/').next().unwrap_or_default();
    let is_source = file.split_once(':').is_some_and(|(name, line)| {
        let is_line = line.starts_with(|c: char| c.is_ascii_digit());
        is_line
            && !path.starts_with("//")
            && name.rsplit_once('.').is_some_and(|(_, end)| end.chars().all(char::is_alphabetic))
    });

    // `read/write` and `I/O` are words.
    let is_rooted = path.len() > 1 && path.starts_with(['/', '.', '~']);
    let is_path = is_rooted || has_digit(path) || file.contains('.') || path.matches('/').count() > 1;

    let before = &word[..start];
    let after = without_path_after(word, start + path.len());
    let shown = if is_source {
        file
    } else if is_path {
        MARK
    } else {
        path
    };
    [before, shown, &after].concat()
}

/// A word can have several paths, as compact JSON has.
fn without_path_after(word: &str, end: usize) -> String {
    Vec::from_iter(word[end..].split_inclusive(is_after_path).map(|part| match part.contains('/') {
        true => without_path(part),
        false => part.to_owned(),
    }))
    .concat()
}

fn is_after_path(c: char) -> bool {
    ",;)]}\"'`>".contains(c)
}

/// It includes the first slash from `start` on.
fn path_at(word: &str, start: usize) -> &str {
    word[start..].split(is_after_path).next().unwrap_or_default().trim_end_matches([':', '.'])
}

fn with_mark(word: &str, start: usize) -> String {
    [&word[..start], MARK, &word[start + path_at(word, start).len()..]].concat()
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '-'
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_hexdigit())
}

/// Whether a word changes between digits, small and capital letters more often than names do.
fn is_random(word: &str) -> bool {
    let classes = Vec::from_iter(word.chars().map(|c| (c.is_ascii_digit(), c.is_uppercase())));
    let changes = classes.windows(2).filter(|pair| pair[0] != pair[1]).count();
    let has_one_case = !word.contains(char::is_uppercase) || !word.contains(char::is_lowercase);

    // A name has syllables: two small letters after a capital one.
    let syllables = word.as_bytes().chunk_by(|_, next| next.is_ascii_lowercase());
    let in_syllables: usize = syllables
        .filter(|part| part.len() > 3 || part.len() == 3 && part[0].is_ascii_uppercase())
        .map(<[u8]>::len)
        .sum();

    let is_mixed =
        if has_one_case { changes >= 2 } else { changes >= 4 && 4 * in_syllables < 3 * word.len() };
    word.len() >= RANDOM_CHARS && word.chars().all(|c| c.is_ascii_alphanumeric()) && is_mixed
}

/// `replace` gets each run of letters, digits, `-` and `_`.
fn replace_words(text: &str, replace: impl Fn(&str) -> String) -> String {
    let mut kept = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(is_in_word) {
        let end = rest[start..].find(|c| !is_in_word(c)).map_or(rest.len(), |length| start + length);
        kept += &rest[..start];
        kept += &replace(&rest[start..end]);
        rest = &rest[end..];
    }
    kept + rest
}

fn without_numbers(word: &str) -> String {
    let of_part = |part: &str| {
        let is_number = match digit_groups(part) {
            // A group of a UUID can lack digits.
            0 => {
                is_hex(part) && part.len() >= if has_digit(word) { 4 } else { HEX_CHARS }
                    || DATES.contains(&part)
            }
            1 => is_hex(part) || part.starts_with(|c: char| c.is_ascii_digit()),
            _ => true,
        };
        if is_number || is_random(part) {
            MARK.to_owned()
        } else {
            part.replace(|c: char| c.is_ascii_digit(), MARK)
        }
    };

    replace_parts(word, of_part)
}

/// `replace` gets what is between the `-` and `_` of a word.
fn replace_parts(word: &str, replace: impl Fn(&str) -> String) -> String {
    let of_piece = |piece: &str| {
        let part = piece.trim_end_matches(['-', '_']);
        replace(part) + &piece[part.len()..]
    };
    word.split_inclusive(['-', '_']).map(of_piece).collect()
}

fn digit_groups(text: &str) -> usize {
    text.split(|c: char| !c.is_ascii_digit()).filter(|group| !group.is_empty()).count()
}

/// Makes one mark of `#.#`, `#-#:#` and `-#`.
fn collapsed(word: &str) -> String {
    let mut kept = String::new();
    for (position, part) in word.split(MARK).enumerate() {
        if position > 0 {
            let before = kept.trim_end_matches(['-', '+', '_', '.', ':', ',', '/']);
            let is_sign = kept.ends_with('-') && !kept[..kept.len() - 1].ends_with(char::is_alphanumeric);
            match before.strip_suffix(MARK) {
                Some(before) => kept.truncate(before.len()),
                None if is_sign => _ = kept.pop(),
                None => {}
            }
            kept += MARK;
        }
        kept += part;
    }
    kept
}
