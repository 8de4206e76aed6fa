//! Removes secrets from the files of a run and from what is printed. The target and the plan say which values are secrets.
//!
//! A secret is found as it is, in base64 (also as a part of a longer text, such as `user:secret`), as a list of its bytes, and with
//! any of its characters escaped as in URLs, JSON, XML, SQL and shells. It is not found if it is hashed, encrypted or compressed.
//!
//! Only free text is changed: logs, generated configuration, and parts of shakedown's [`records`]. The data directories of
//! the nodes are not, because a changed file would look like corrupted data.

mod byte_lists;
pub(crate) mod names;
pub(crate) mod records;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use internal::lists::{Order, distinct};
use internal::text::{LEAST_SECRET_CHARS, REMOVED};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::byte_lists::ByteLists;
use crate::any_of::AnyOf;
use crate::{files, print};

/// How much of a file is searched at once, with the rest of its last line.
const BLOCK_BYTES: u64 = 256 << 10;
/// So many characters of a secret select the places that are compared with it. Each one adds strings to
/// the search, which is fast only for a few dozen.
const PREFIX_CHARS: usize = 3;

/// Characters with a name in XML.
const ENTITIES: [(&str, char); 5] = [("amp", '&'), ("lt", '<'), ("gt", '>'), ("quot", '"'), ("apos", '\'')];
/// The length of the longest of them, and of a number in its place.
const ENTITY_BYTES: usize = 10;

/// A secret of this length with letters and digits is no word or number of a format or a program.
const DISTINCTIVE_CHARS: usize = 8;

struct Secrets {
    all: Patterns,
    /// Those that cannot occur by chance, so that they can also be removed from results and from the user's programs.
    distinctive: Patterns,
}

impl Secrets {
    fn of(secrets: &[&str]) -> Self {
        let is_distinctive = |secret: &&str| {
            let is_mixed =
                secret.contains(char::is_alphabetic) && secret.contains(|c: char| c.is_ascii_digit());
            is_mixed && secret.chars().count() >= DISTINCTIVE_CHARS && !secret.starts_with('/')
        };
        let distinctive = Vec::from_iter(secrets.iter().copied().filter(is_distinctive));
        Self { all: Patterns::of(secrets), distinctive: Patterns::of(&distinctive) }
    }
}

/// What a file of a run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Content {
    Text,
    /// JSON of shakedown, with one value a line or with one in all.
    Lines,
    Record,
    /// A copy of a file of the user, which may be the program that checks the run, or the start script of a finding.
    Copy,
    /// Numbers and names of shakedown or its Raft server.
    Fixed,
}

impl Content {
    /// `path` is relative to the run directory.
    fn of(path: &Path) -> Self {
        let parts = Vec::from_iter(path.iter().map(|part| part.to_str().unwrap_or_default()));
        match parts[..] {
            ["log-times.json"] => Self::Fixed,
            [name] if name.ends_with(".jsonl") => Self::Lines,
            [name] if name.ends_with(".json") => Self::Record,
            ["nodes", _, "trace.jsonl" | "stdout.exits" | "stderr.exits"] => Self::Fixed,
            ["target", ..] | ["start.sh"] => Self::Copy,
            _ => Self::Text,
        }
    }
}

/// Deletes a file that cannot be changed or a folder that cannot be read, or at least its content. Returns what happened to it, or
/// why it still has its secrets.
fn discard(path: &Path, error: &io::Error, directory: &Path) -> Result<String, String> {
    let deleted = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    let name = path.strip_prefix(directory).unwrap_or(path).display();
    let Err(kept) = deleted else {
        return Ok(format!("{name} was deleted, because secrets could not be removed from it: {error}"));
    };
    match File::create(path) {
        Ok(_) => Ok(format!("{name} was emptied, because secrets could not be removed from it: {error}")),
        Err(_) => Err(format!("{name} may contain secrets ({error}) and cannot be deleted ({kept})")),
    }
}

/// Removes secrets from all files below a directory. A file that cannot be changed is deleted, with a note.
///
/// # Errors
/// When that fails too, for all such files.
pub fn directory(directory: &Path, secrets: &[&str]) -> io::Result<()> {
    let secrets = Secrets::of(secrets);
    let mut unredacted = Vec::new();
    if !secrets.all.all.is_empty() {
        visit(directory, directory, &secrets, &mut unredacted);
    }
    let mut kept = Vec::new();
    for (path, error) in unredacted {
        match discard(&path, &error, directory) {
            Ok(note) => print::notice("note:", &note),
            Err(reason) => kept.push(reason),
        }
    }
    if kept.is_empty() { Ok(()) } else { Err(io::Error::other(kept.join("; "))) }
}

pub(crate) fn text(text: &str, secrets: &[&str]) -> String {
    let cleaned = Patterns::of(secrets).clean(text.as_bytes());
    cleaned.map_or_else(|| text.to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// Like [`text`], for many texts.
pub(crate) fn in_place(secrets: &[&str]) -> impl Fn(&mut String) + use<> {
    let patterns = Patterns::of(secrets);
    move |text| {
        if !patterns.all.is_empty()
            && let Some(cleaned) = patterns.clean(text.as_bytes())
        {
            *text = String::from_utf8_lossy(&cleaned).into_owned();
        }
    }
}

/// A record whose free text has no secrets.
pub(crate) fn value<T: Serialize + DeserializeOwned>(value: T, secrets: &[&str]) -> T {
    let json = serde_json::to_vec(&value).unwrap_or_default();
    let cleaned = records::clean(&json, &Secrets::of(secrets));
    cleaned
        .map_or(value, |json| serde_json::from_slice(&json).expect("invariant: only free text has changed"))
}

fn visit(run: &Path, directory: &Path, secrets: &Secrets, unredacted: &mut Vec<(PathBuf, io::Error)>) {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.unwrap_or_else(|error| {
        unredacted.push((directory.to_owned(), error));
        Vec::new()
    });
    for entry in entries {
        let (path, kind) = (entry.path(), entry.file_type());
        if kind.as_ref().is_ok_and(fs::FileType::is_dir) {
            if directory == run.join("findings") {
                // The directory of a finding has the layout of a run.
                visit(&path, &path, secrets, unredacted);
            } else if !is_data(run, &path) {
                visit(run, &path, secrets, unredacted);
            }
        } else if kind.is_ok_and(|kind| kind.is_file())
            && let Err(error) =
                clean_file(&path, Content::of(path.strip_prefix(run).unwrap_or(&path)), secrets)
            && path.exists()
        {
            unredacted.push((path, error));
        }
    }
}

/// Whether a folder has to stay as it is, because a server starts from it.
fn is_data(run: &Path, folder: &Path) -> bool {
    let is_finding = run.parent().is_some_and(|parent| parent.ends_with("findings"));
    let is_in_node = folder.ancestors().nth(2) == Some(&run.join("nodes"));
    is_in_node && files::name(folder) == "data" || is_finding && folder == run.join(files::STATE_FOLDER)
}

/// Writes a file again if it has secrets.
fn clean_file(path: &Path, content: Content, secrets: &Secrets) -> io::Result<()> {
    let new = path.with_extension("redacted");
    let cleaned = write_clean(path, &new, content, secrets);
    let replaced = cleaned.and_then(|has_secrets| if has_secrets { fs::rename(&new, path) } else { Ok(()) });
    replaced.inspect_err(|_| _ = fs::remove_file(&new))
}

/// Writes a copy without secrets, and returns true, if the file has any.
fn write_clean(path: &Path, new: &Path, content: Content, secrets: &Secrets) -> io::Result<bool> {
    let mut input = BufReader::new(File::open(path)?);
    let mut lines = Vec::new();
    let mut clean_bytes = 0;
    let mut copy = None;

    let block_bytes = match content {
        Content::Fixed => return Ok(false),
        // A damaged line must not change what counts as a string in the next one.
        Content::Lines => 0,
        Content::Record => u64::MAX,
        Content::Text | Content::Copy => BLOCK_BYTES,
    };
    while (&mut input).take(block_bytes).read_to_end(&mut lines)? + input.read_until(b'\n', &mut lines)? > 0 {
        let cleaned = match content {
            Content::Lines | Content::Record => records::clean(&lines, secrets),
            Content::Copy => secrets.distinctive.clean(&lines),
            Content::Text | Content::Fixed => secrets.all.clean(&lines),
        };
        if cleaned.is_some() && copy.is_none() {
            let mut output = BufWriter::new(File::create(new)?);
            output.get_ref().set_permissions(fs::metadata(path)?.permissions())?;
            io::copy(&mut File::open(path)?.take(clean_bytes), &mut output)?;
            copy = Some(output);
        }
        match &mut copy {
            Some(output) => output.write_all(cleaned.as_ref().unwrap_or(&lines))?,
            None => clean_bytes += lines.len() as u64,
        }
        lines.clear();
    }
    copy.map_or(Ok(false), |mut output| output.flush().map(|()| true))
}

pub(crate) struct Patterns {
    all: Vec<Vec<char>>,
    /// The bytes with which one of them can begin.
    first: [bool; 256],
    /// Finds the places at which one can begin, so that large logs are not compared byte by byte.
    prefixes: AnyOf,
    byte_lists: ByteLists,
}

impl Patterns {
    /// Every line of a secret, as it is and in base64.
    pub(crate) fn of(secrets: &[&str]) -> Self {
        let lines = secrets.iter().flat_map(|secret| secret.lines());
        let lines = lines.filter(|line| line.chars().count() >= LEAST_SECRET_CHARS);
        let texts = lines.flat_map(|line| std::iter::once(line.to_owned()).chain(in_base64(line)));
        let all: Vec<Vec<char>> = distinct(texts.map(|text| text.chars().collect()));
        let mut first = [false; 256];
        for pattern in &all {
            first[usize::from(first_byte(pattern))] = true;
        }
        if !all.is_empty() {
            b"%\\&+".iter().for_each(|escape| first[usize::from(*escape)] = true);
        }
        let prefixes = AnyOf::new(&distinct(all.iter().flat_map(|pattern| prefixes(pattern))))
            .expect("invariant: the environment is too small to exceed the limits of the automaton");
        Self { all, first, prefixes, byte_lists: ByteLists::of(secrets) }
    }

    /// The text without secrets, if it has any.
    fn clean(&self, text: &[u8]) -> Option<Vec<u8>> {
        let mut cleaned = Vec::new();
        let mut copied = 0;
        for place in self.places(text) {
            cleaned.extend_from_slice(&text[copied..place.start]);
            cleaned.extend_from_slice(REMOVED.as_bytes());
            copied = place.end;
        }
        (copied > 0).then(|| [&cleaned, &text[copied..]].concat())
    }

    /// Where a text has secrets, in ascending order.
    pub(crate) fn places(&self, text: &[u8]) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        let mut at = 0;
        while !self.all.is_empty()
            && let Some(next) = self.prefixes.find(&text[at..])
        {
            at += next;
            let length = self.length_at(&text[at..]);
            places.extend(length.map(|length| at..at + length));
            at += length.unwrap_or(1);
        }
        places.extend(self.byte_lists.places(text));
        merged(places)
    }

    /// The length of the longest secret at the beginning of a text.
    fn length_at(&self, text: &[u8]) -> Option<usize> {
        let byte = text[0];
        if !self.first[usize::from(byte)] {
            return None;
        }
        let is_escape = b"%\\&+".contains(&byte);
        let candidates = self.all.iter().filter(|pattern| is_escape || first_byte(pattern) == byte);
        candidates.filter_map(|pattern| length(pattern, text)).max()
    }
}

/// Places in ascending order and without overlaps.
pub(crate) fn merged(mut places: Vec<Range<usize>>) -> Vec<Range<usize>> {
    places.order_by_key(|place| place.start);
    places.dedup_by(|next, kept| {
        let overlaps = next.start < kept.end;
        if overlaps {
            kept.end = kept.end.max(next.end);
        }
        overlaps
    });
    places
}

/// Everything that [`length`] accepts for a pattern begins with one of these: its first characters, up to
/// the start of an escape sequence or the mark of a cut.
fn prefixes(pattern: &[char]) -> Vec<String> {
    let first = pattern[0];
    let mut all = vec!["%25".to_owned(), "&#".to_owned(), r"\\".to_owned()];
    all.extend([format!("%{:x}", first_byte(pattern) >> 4), format!("%{:X}", first_byte(pattern) >> 4)]);
    all.extend(['u', 'x'].map(|letter| format!(r"\{letter}")));
    if !first.is_alphanumeric() {
        all.extend(["&", "+", r"\"].map(str::to_owned));
    }

    let mut plain = String::new();
    for letter in pattern.iter().take(PREFIX_CHARS) {
        if !plain.is_empty() {
            all.extend(['%', '&', '+', '\\', '…'].map(|mark| format!("{plain}{mark}")));
        }
        plain.push(*letter);

        // The escaped forms of a quote begin with the quote.
        if ['"', '\''].contains(letter) {
            break;
        }
    }
    all.push(plain);
    all
}

fn first_byte(pattern: &[char]) -> u8 {
    pattern[0].encode_utf8(&mut [0; 4]).as_bytes()[0]
}

/// What base64 makes of a text at each of the three positions that it can have in a longer one. Characters that also depend on its
/// neighbours are left out.
pub(crate) fn in_base64(text: &str) -> impl Iterator<Item = String> {
    let json = serde_json::to_string(text).expect("invariant: a text can be written as JSON");
    let texts = [text.to_owned(), json[1..json.len() - 1].to_owned()];
    texts.into_iter().flat_map(|text| {
        (0..3_usize).flat_map(move |before| {
            let encoded = BASE64_STANDARD_NO_PAD.encode([&b"\0\0"[..before], text.as_bytes()].concat());
            let own = (8 * before).div_ceil(6)..8 * (before + text.len()) / 6;
            [encoded[own.clone()].to_owned(), encoded[own].replace('+', "-").replace('/', "_")]
        })
    })
}

/// The length of the longest text at the beginning that stands for a pattern, or for its first part if the rest was cut off.
fn length(pattern: &[char], text: &[u8]) -> Option<usize> {
    // A character can have several forms, of which only a later one shows which is meant.
    let (mut ends, mut next) = (vec![0], Vec::new());
    for (matched, wanted) in pattern.iter().enumerate() {
        ends.iter().for_each(|end| add_ends(text, *end, *wanted, &mut next));
        if next.is_empty() {
            let is_cut_off =
                |end: &usize| matched >= LEAST_SECRET_CHARS && text[*end..].starts_with("…".as_bytes());
            return ends.into_iter().rfind(is_cut_off);
        }
        next.sort_unstable();
        next.dedup();
        std::mem::swap(&mut ends, &mut next);
        next.clear();
    }
    ends.pop()
}

/// Adds the ends of all texts at a position that stand for a character.
fn add_ends(text: &[u8], at: usize, wanted: char, ends: &mut Vec<usize>) {
    let (text, mut buffer) = (&text[at..], [0; 4]);
    let plain = wanted.encode_utf8(&mut buffer).as_bytes();
    let mut add = |length: usize| ends.push(at + length);
    if text.starts_with(plain) {
        add(plain.len());
    }
    let bytes = || plain.iter().map(|byte| u32::from(*byte));
    match (text.first(), wanted) {
        (Some(b'+'), ' ') => add(1),
        (Some(b'%'), _) => {
            // URLs in URLs are encoded twice.
            for mark in [&b"%"[..], b"%25"] {
                coded(text, |text| text.strip_prefix(mark), 2, bytes()).into_iter().for_each(&mut add);
            }
        }
        (Some(b'&'), _) => entity(text, wanted).into_iter().for_each(add),
        (Some(b'\''), '\'') | (Some(b'"'), '"') => {
            for form in [&b"''"[..], b"\"\"", br"'\''", br#"'"'"'"#] {
                if text.starts_with(form) {
                    add(form.len());
                }
            }
        }
        (Some(b'\\'), _) => {
            // JSON in JSON has several.
            let slashes = text.iter().take_while(|byte| **byte == b'\\').count();
            let is_same = wanted.is_ascii_punctuation() && text[slashes..].starts_with(plain);
            let letter =
                [('\t', b't'), ('\u{8}', b'b'), ('\u{c}', b'f')].into_iter().find(|(c, _)| *c == wanted);
            if is_same || letter.is_some_and(|(_, letter)| text.get(slashes) == Some(&letter)) {
                add(slashes + 1);
            }
            if wanted == '\\' {
                (1..).map(|times| 1 << times).take_while(|length| *length <= slashes).for_each(&mut add);
            }
            let units =
                wanted.encode_utf16(&mut [0; 2]).iter().map(|unit| u32::from(*unit)).collect::<Vec<_>>();
            coded(text, |text| escape(text, b'u'), 4, units).into_iter().for_each(&mut add);
            coded(text, |text| escape(text, b'x'), 2, bytes()).into_iter().for_each(&mut add);
        }
        _ => {}
    }
}

/// The rest of a text after backslashes and a letter.
fn escape(text: &[u8], letter: u8) -> Option<&[u8]> {
    let slashes = text.iter().take_while(|byte| **byte == b'\\').count();
    (slashes > 0).then(|| text[slashes..].strip_prefix(&[letter])).flatten()
}

/// The length of hexadecimal codes, each after a mark, at the beginning of a text: `%C3%A9`.
fn coded(
    text: &[u8],
    after_mark: impl Fn(&[u8]) -> Option<&[u8]>,
    digits: usize,
    codes: impl IntoIterator<Item = u32>,
) -> Option<usize> {
    let mut rest = text;
    for code in codes {
        let (number, after) = after_mark(rest)?.split_at_checked(digits)?;
        let number = std::str::from_utf8(number).ok().and_then(|number| u32::from_str_radix(number, 16).ok());
        if number != Some(code) {
            return None;
        }
        rest = after;
    }
    Some(text.len() - rest.len())
}

/// The length of `&amp;`, `&#38;` or `&#x26;` at the beginning of a text, if it stands for a character.
fn entity(text: &[u8], wanted: char) -> Option<usize> {
    let end = text.iter().take(ENTITY_BYTES).position(|byte| *byte == b';')?;
    let name = std::str::from_utf8(&text[1..end]).ok()?;
    let number = name.strip_prefix('#').and_then(|number| match number.strip_prefix(['x', 'X']) {
        Some(number) => u32::from_str_radix(number, 16).ok(),
        None => number.parse().ok(),
    });
    let is_wanted = number == Some(wanted.into()) || ENTITIES.contains(&(name, wanted));
    is_wanted.then_some(end + 1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn secrets_are_removed_from_logs_and_not_from_data() {
        let dir = tempfile::tempdir().unwrap();
        let text = "token=s3cret\"x\n{\"error\":\"s3cret\\\"x\"}\nfine\n";
        for file in ["run.log", "nodes/n1/stderr.log", "nodes/n1/data/log"] {
            files::write(&dir.path().join(file), text).unwrap();
        }
        directory(dir.path(), &["s3cret\"x", "x"]).unwrap();
        let read = |file| fs::read_to_string(dir.path().join(file)).unwrap();
        let cleaned = "token=[removed]\n{\"error\":\"[removed]\"}\nfine\n";
        assert_eq!((read("run.log").as_str(), read("nodes/n1/stderr.log").as_str()), (cleaned, cleaned));
        assert_eq!(read("nodes/n1/data/log"), text);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "nothing is left over");
    }

    #[test]
    fn files_of_users_lose_secrets_anywhere_and_keep_their_mode() {
        use std::os::unix::fs::PermissionsExt;
        for file in ["nodes/n1/conf/data/a", "nodes/n1/disk/a", "nodes/n1/a.json"] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join(file);
            files::write(&path, r#"{"pin": 4815}"#).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
            directory(dir.path(), &["4815"]).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), r#"{"pin": [removed]}"#, "{file}");
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
        }
    }

    #[test]
    fn secrets_are_found_as_servers_and_drivers_write_them() {
        for written in [
            "Authorization: Basic dXNlcjpzM2NyPXQvJyZ4", // user:…
            "czNjcj10LycmeA==",
            "GET /?token=s3cr%3Dt%2f%27%26x",
            "GET /?next=%2F%3Ftoken%3Ds3cr%253Dt%252F%2527%2526x",
            r#"{"token":"s3cr=t\/'\u0026x"}"#,
            r#"{"body":"{\"token\":\"s3cr=t\\/'\\u0026x\"}"}"#,
            "<token>s3cr=t/&apos;&amp;x</token>",
            "ALTER ROLE app PASSWORD 's3cr=t/''&x'",
            r"+ mykv --token 's3cr=t/'\''&x'",
            "a long line that ends with s3cr=t…",
        ] {
            let cleaned = text(written, &["s3cr=t/'&x"]);
            assert!(cleaned.contains("[removed]"), "{written}");
            assert!(["3cr", "czNjc", "zM2Ny"].iter().all(|part| !cleaned.contains(part)), "{cleaned}");
        }
        assert_eq!(text("s3cr=t/ is no secret", &["s3cr=t/'&x"]), "s3cr=t/ is no secret");
    }

    #[test]
    fn programs_of_the_user_and_formats_keep_ordinary_words() {
        let dir = tempfile::tempdir().unwrap();
        let text = "if kind == 'info': login('t0ken-1234')\n";
        let files =
            ["target/check.py", "findings/F1/start.sh", "nodes/n1/trace.jsonl", "nodes/n1/stderr.log"];
        files.iter().for_each(|file| files::write(&dir.path().join(file), text).unwrap());

        directory(dir.path(), &["info", "t0ken-1234"]).unwrap();
        let without_token = text.replace("t0ken-1234", "[removed]");
        let without_both = without_token.replace("info", "[removed]");
        let expected = [&*without_token, &*without_token, text, &*without_both];
        assert_eq!(files.map(|file| fs::read_to_string(dir.path().join(file)).unwrap()), expected);
    }

    #[test]
    fn file_that_cannot_be_changed_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let [log, other] = ["stderr.log", "stdout.log"].map(|name| dir.path().join(name));
        fs::write(&log, "token s3cret\n").unwrap();
        fs::write(&other, "fine\n").unwrap();
        // Both would be copied here, but only one has to be.
        fs::create_dir_all(dir.path().join("stderr.redacted/full")).unwrap();
        fs::create_dir_all(dir.path().join("stdout.redacted/full")).unwrap();
        directory(dir.path(), &["s3cret"]).unwrap();
        assert!(!log.exists() && other.exists());
    }

    /// A character as one of the notations has it.
    fn written(c: char, notation: usize) -> String {
        let bytes = c.to_string().into_bytes();
        match notation {
            0 => bytes.iter().map(|byte| format!("%{byte:02x}")).collect(),
            1 => bytes.iter().map(|byte| format!("%{byte:02X}")).collect(),
            2 => c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect(),
            3 => serde_json::to_string(&c).unwrap()[1..].strip_suffix('"').unwrap().to_owned(),
            4 => format!("&#{};", u32::from(c)),
            _ => c.to_string(),
        }
    }

    proptest! {
        #[test]
        fn every_mixture_of_notations_is_found(
            secret in "[a-z0-9%&+/='\"\\\\ é€😀]{4,12}",
            notations in prop::collection::vec(0..8_usize, 12),
        ) {
            let text = secret.chars().zip(notations).map(|(c, notation)| written(c, notation)).collect::<String>();
            prop_assert_eq!(super::text(&format!("<{text}>"), &[&secret]), "<[removed]>");
        }

        #[test]
        fn base64_is_found_at_every_position(
            before in "[A-Z:]{0,5}",
            secret in "[!-~]{6,20}",
            after in "[A-Z:]{0,5}",
        ) {
            let encoded = BASE64_STANDARD_NO_PAD.encode(format!("{before}{secret}{after}"));
            for encoded in [encoded.replace('+', "-").replace('/', "_"), encoded.replace('/', "%2F"), encoded] {
                let cleaned = super::text(&encoded, &[&secret]);
                let kept = cleaned.replace("[removed]", "").replace("%2F", "/").len();
                // One character at each end also depends on the neighbours.
                let most = (8 * before.len()).div_ceil(6) + (8 * after.len()).div_ceil(6) + 2;
                prop_assert!(cleaned.contains("[removed]") && kept <= most, "{} {}", encoded, cleaned);
            }
        }
    }
}
