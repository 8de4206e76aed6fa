//! What commands print about small files: `tests/cli/transcripts/*.txt`.
//!
//! `UPDATE_EXPECT=1 cargo test --release --test cli transcripts` rewrites the printed parts; review the difference before you commit it.
//!
//! | line | meaning |
//! |---|---|
//! | `## name` | begins a case, which has a folder of its own |
//! | `> h.edn` | a file, or a program if it begins with `#!`. Its text follows, up to the next `>`, `$` or `##`; after a last line that ends with `\` there is no line break |
//! | `> h.edn after g.edn` | a file that begins with the lines of another one |
//! | `~write 5 -> 5` | in a file: both events of an operation, in the format that its name says. Each has a process of its own, unless one is named: `~0 write 5 -> 5`. `=fail>` and `=info>` are other outcomes; `write@x` has the key `x` in `.jsonl` |
//! | `$ check h.edn` | a command. Below it: its exit code, and its verdict or else what it printed up to the first empty line, then its notes. `FOLDER` is where it ran |
//! | `$ check h.edn \| words` | the same with the rest of each line that contains the words, from these on, instead |

use std::fmt::Write;
use std::path::Path;

use crate::common::Folder;

#[test]
fn commands_print_what_the_transcripts_contain() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/transcripts");
    let mut paths: Vec<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    for path in paths {
        let expected = std::fs::read_to_string(&path).unwrap();
        // One case at a time: dozens of processes at once would starve the servers of other tests.
        let found: String = cases(&expected).map(repeat).collect();
        expect_test::expect_file![path].assert_eq(&found);
    }
}

/// The text before the first case, and each case.
fn cases(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices("\n## ").map(|(at, _)| at + 1);
    let starts: Vec<usize> = [0].into_iter().chain(starts).chain([text.len()]).collect();
    (1..starts.len()).map(move |end| &text[starts[end - 1]..starts[end]]).collect::<Vec<_>>().into_iter()
}

/// Runs the commands of a case; returns it with what they printed.
fn repeat(case: &str) -> String {
    let dir = Folder::new();
    let (mut transcript, mut saved) = (String::new(), 0);
    let mut files: Vec<(&str, Vec<&str>)> = Vec::new();
    let mut lines = case.lines().peekable();
    while let Some(line) = lines.next() {
        writeln!(transcript, "{line}").unwrap();
        if let Some(name) = line.strip_prefix("> ") {
            let lines_of = |earlier| {
                let found = files.iter().rev().find(|(known, _)| *known == earlier);
                found.expect("an earlier file of the case").1.clone()
            };
            let file = match name.split_once(" after ") {
                Some((name, earlier)) => (name, lines_of(earlier)),
                None => (name, Vec::new()),
            };
            files.push(file);
        } else if let Some(command) = line.strip_prefix("$ ") {
            files[saved..].iter().for_each(|(name, lines)| dir.save(name, lines));
            saved = files.len();
            let is_printed =
                |line: &&str| !line.is_empty() && !line.starts_with("$ ") && !line.starts_with("> ");
            while lines.next_if(is_printed).is_some() {}
            transcript += &printed(&dir, command);
        } else if let Some((_, text)) = files[saved..].last_mut() {
            text.push(line);
        }
    }
    transcript
}

/// The exit code, the verdict, the first paragraph or what certain words begin, and the notes.
fn printed(dir: &Folder, command: &str) -> String {
    let (command, words) = command.split_once(" | ").unwrap_or((command, ""));
    let output = dir.output(command);
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let verdict =
        ["\n\n✗ VIOLATION: ", "\n\n? UNKNOWN: ", "\n\n✓ VALID: "].iter().find_map(|start| stdout.find(start));
    let start = verdict.filter(|_| words.is_empty()).map_or(0, |at| at + 2);
    let paragraph = stdout[start..].lines().take_while(|line| !words.is_empty() || !line.is_empty());
    let shown = paragraph
        .filter(|line| !line.starts_with("clients "))
        .filter_map(|line| line.find(words).map(|at| &line[at..]));
    let notes = stderr.lines().filter(|line| !line.is_empty());
    let mut text = format!("{}", output.status.code().unwrap());
    shown.chain(notes).for_each(|line| writeln!(text, " {}", line.trim()).unwrap());
    text.replace(dir.path().to_str().unwrap(), "FOLDER")
}

impl Folder {
    /// Writes a file, with its operations in the format that its name says.
    pub(crate) fn save(&self, name: &str, lines: &[&str]) {
        let (mut text, mut place, mut written) = (String::new(), 0, 0);
        for line in lines {
            let more = match line.strip_prefix('~') {
                Some(operation) => events(name, place, written, operation),
                None => format!("{line}\n"),
            };
            place += usize::from(line.starts_with('~'));
            written += more.lines().count();
            text += &more;
        }
        self.write(name, text.strip_suffix("\\\n").unwrap_or(&text));
    }
}

/// The two events of `function argument -> result`, which follow `index` others.
fn events(name: &str, place: usize, index: usize, operation: &str) -> String {
    let (named, rest) = operation.split_once(' ').expect("words");
    let (process, operation) = named.parse().map_or((place, operation), |process: usize| (process, rest));
    let (f, values) = operation.split_once(' ').expect("a function and values");
    let arrows = [(" -> ", "ok"), (" =fail> ", "fail"), (" =info> ", "info")];
    let (arrow, outcome) = arrows.into_iter().find(|(arrow, _)| values.contains(arrow)).expect("an arrow");
    let (argument, result) = values.split_once(arrow).expect("invariant: it contains the arrow");
    let both = [(index, "invoke", argument), (index + 1, outcome, result)];
    let event = |(index, kind, value)| match name.rsplit('.').next() {
        Some("log") => format!("{process}\t:{kind}\t:{f}\t{value}\n"),
        Some("jsonl") => {
            let f = f.replace('@', r#"","key":""#);
            let time = 1_000_000 * index;
            format!(
                "{{\"index\":{index},\"time\":{time},\"type\":\"{kind}\",\"process\":{process},\"f\":\"{f}\",\"value\":{value}}}\n"
            )
        }
        _ => format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n"),
    };
    both.map(event).concat()
}
