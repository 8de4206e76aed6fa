//! Finds what the records of a run quote from files that are withheld. Such a file can have a secret in a form that no search knows.
//!
//! A quotation can lack the beginning and the end of its line, and records do not say where each is from. So the texts are compared.

use std::collections::{BTreeSet, HashMap};
use std::io::{BufRead, Read};
use std::path::{Path, PathBuf};

use checker::symptom::name_of_line;
use internal::text::{LEAST_SECRET_CHARS, REMOVED};

use super::operations;
use crate::logs;
use crate::perform::private_values::content;

/// The shortest part of a line that can be a quotation. A whole line can be shorter.
const WINDOW_BYTES: usize = 12;
/// A shorter part is a quotation only if it ends with its line, or is cut. Sentences share a few words by chance.
const CERTAIN_BYTES: usize = 24;
/// A longer line is read in parts.
const LINE_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Found {
    #[default]
    Nowhere,
    InLine,
    AtEndOfLine,
}

/// The windows of texts, and their short lines, each with where a withheld file has it.
struct Windows<'a> {
    texts: &'a [String],
    found: HashMap<&'a [u8], Found>,
}

/// The parts of `texts` that a `withheld` file has, and no `published` one.
pub(super) fn find(texts: &[String], withheld: &[PathBuf], published: &[PathBuf]) -> Vec<String> {
    let mut windows = Windows::new(texts);
    withheld.iter().for_each(|file| windows.add_file(file));

    let mut quotations = windows.quotations();
    for file in published {
        let _unreadable = content::has_block(file, &mut |block| {
            quotations.retain(|text| memchr::memmem::find(block, text.as_bytes()).is_none());
            quotations.is_empty()
        });
    }

    // The name of a symptom has `#` for the numbers of its line.
    let mut names = Windows::new(texts);
    quotations.iter().for_each(|line| names.add_line(&name_of_line(line)));
    quotations.extend(names.quotations().into_iter().filter(|name| name.contains('#')));
    Vec::from_iter(quotations)
}

/// A line that is too short for a window is compared whole, also between backticks.
fn short_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.split(['\n', '`']).map(str::trim);
    lines.filter(|line| (LEAST_SECRET_CHARS..WINDOW_BYTES).contains(&line.len()))
}

impl<'a> Windows<'a> {
    fn new(texts: &'a [String]) -> Self {
        let windows = texts.iter().flat_map(|text| text.as_bytes().windows(WINDOW_BYTES));
        let short = texts.iter().flat_map(|text| short_lines(text)).map(str::as_bytes);
        Self { texts, found: windows.chain(short).map(|window| (window, Found::Nowhere)).collect() }
    }

    /// What cannot be read has not been quoted either.
    fn add_file(&mut self, file: &Path) {
        let Ok(mut input) = history::open_input(file) else { return };
        let mut line = Vec::new();

        while (&mut input).take(LINE_BYTES).read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
            let texts = if operations::is_file(file) {
                operations::responses(&line)
            } else {
                vec![logs::plain(&line)]
            };
            texts.iter().flat_map(|text| text.lines()).for_each(|line| self.add_line(line));
            line.clear();
        }
    }

    fn add_line(&mut self, line: &str) {
        let line = line.trim().as_bytes();
        let end = &line[line.len().saturating_sub(WINDOW_BYTES)..];

        let windows = line.windows(WINDOW_BYTES).map(|window| (window, Found::InLine));
        for (window, place) in windows.chain([(end, Found::AtEndOfLine)]) {
            if let Some(found) = self.found.get_mut(window) {
                *found = place.max(*found);
            }
        }
    }

    fn quotations(&self) -> BTreeSet<String> {
        let mut all = BTreeSet::new();
        for text in self.texts {
            let short = short_lines(text).filter(|line| self.found[line.as_bytes()] == Found::AtEndOfLine);
            all.extend(short.map(str::to_owned));

            let found =
                Vec::from_iter(text.as_bytes().windows(WINDOW_BYTES).map(|window| self.found[window]));
            let mut at = 0;
            for run in found.chunk_by(|one, next| (*one == Found::Nowhere) == (*next == Found::Nowhere)) {
                let start = text.floor_char_boundary(at);
                at += run.len();
                let (part, rest) =
                    text[start..].split_at(text.ceil_char_boundary(at + WINDOW_BYTES - 1) - start);

                let is_certain = part.len() >= CERTAIN_BYTES || rest.starts_with('…');
                if run[0] != Found::Nowhere && (is_certain || run.contains(&Found::AtEndOfLine)) {
                    // A value with that mark is not searched for.
                    all.extend(part.split(REMOVED).map(|part| part.trim().to_owned()));
                }
            }
        }
        all.retain(|text| text.len() >= LEAST_SECRET_CHARS);
        all
    }
}
