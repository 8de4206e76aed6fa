//! The names in a script that can stand for a file that it loads.
//!
//! This reads lines, and parses no language. In doubt a name counts: a file too many makes a campaign another one, but a file too
//! few hides a change of the build.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files;

/// What begins a line of comment in the languages of scripts.
const COMMENTS: [&str; 4] = ["#", "//", "-- ", "/*"];
/// The words of statements that name a module without quotes.
const IMPORTS: [&str; 4] = ["from", "import", "require", "use"];
/// The ways in which a script learns the place of itself, or of a file that it was given.
const PLACES: [&str; 14] = [
    "$0",
    "${0",
    "%/*",
    ".parent",
    "BASH_SOURCE",
    "FindBin",
    "__DIR__",
    "__FILE__",
    "__dir",
    "__file",
    "arg[0]",
    "argv[0]",
    "dirname",
    "import.meta",
];
/// The names and endings of files that take the output of a program.
const OUTPUTS: [&str; 8] = ["err", "log", "out", "output", "pid", "stderr", "stdout", "tmp"];

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-./".contains(c)).filter(|word| !word.is_empty())
}

/// The words of a script, without its comments, its identifiers, and the files to which a shell writes.
pub(super) fn loadable(text: &str, is_shell: bool) -> BTreeSet<&str> {
    let mut names = if is_shell { BTreeSet::new() } else { imported(text) };
    for line in code_lines(text) {
        if is_shell {
            names.extend(without_redirections(line).flat_map(words));
        } else {
            names.extend(words(quoted(line)));

            // A string may span several lines.
            names.extend(words(line).filter(|word| word.contains(['/', '.'])));
        }
    }
    names
}

/// The words of the statements that load modules. These find their files beside the script, also those with data.
pub(super) fn imported(text: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    let mut is_in_list = false;
    let mut is_continued = false;

    for line in code_lines(text) {
        let is_import = is_in_list || is_continued || words(line).any(|word| IMPORTS.contains(&word));
        names.extend(words(line).filter(|_| is_import));

        is_in_list = (is_in_list || line.contains("import (")) && !line.contains(')');
        is_continued = is_import && line.ends_with('\\');
    }
    names
}

fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().map(str::trim_start);
    let code =
        lines.filter(|line| line.starts_with("#!") || !COMMENTS.iter().any(|mark| line.starts_with(mark)));
    code.map(without_comment)
}

fn is_quote(c: char) -> bool {
    ['"', '\'', '`'].contains(&c)
}

fn without_comment(line: &str) -> &str {
    let is_outside_strings = |at: &usize| line[..*at].matches(is_quote).count().is_multiple_of(2);
    let start = line.match_indices(" # ").map(|(at, _)| at).find(is_outside_strings);
    &line[..start.unwrap_or(line.len())]
}

/// The parts of a line, without the word after each `>`.
fn without_redirections(line: &str) -> impl Iterator<Item = &str> {
    let mut parts = line.split('>');
    let first = parts.next();
    first.into_iter().chain(parts.filter_map(|part| Some(part.trim_start().split_once([' ', ';', '|'])?.1)))
}

/// The part of a line from its first quote to its last one.
fn quoted(line: &str) -> &str {
    line.trim_matches(|c| !is_quote(c))
}

/// Whether a script can find files beside itself. A node works in a folder of the run, so a relative name does not lead there.
pub(super) fn knows_its_place(text: &str) -> bool {
    PLACES.iter().any(|way| text.contains(way)) || text.contains("sys.path")
}

/// Whether a file is named as output is: `log`, `nohup.out`, `server.log.1`, `output.txt`.
pub(super) fn is_output(file: &Path) -> bool {
    let is_filler = |part: &&str| *part == "txt" || part.parse::<u32>().is_ok();
    let last = files::name(file).rsplit('.').find(|part| !is_filler(part));
    last.is_some_and(|part| OUTPUTS.contains(&part))
}
