//! What a process wrote as it died. That names its crash, in runs and in crash tests.
//!
//! Any words count. But a line after which the process went on names nothing, and neither does a later line with the same message:
//! the last line before a silent death is an arbitrary one, and the crash would have another name each time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::path::{Path, PathBuf};

use checker::symptom::{name_of_line, with_earlier};
use history::RunPaths;
use internal::exit_status;

use super::cause::{self, Level};
use super::entry::{Entry, is_exception};
use super::{Quote, aborts, crash_lines, last_whole_lines, sanitizer, shown};

/// How many lines at the start of a log, and how many of the last ones that a process has survived, show its routine.
const FIRST_LINES: usize = 300;
const LAST_LINES: usize = 3000;
/// A message that is no error and comes so often is routine too. A buffer can hold such lines back until the exit.
const ROUTINE_TIMES: usize = 3;
/// How many entries the last words may have.
const MOST_ENTRIES: usize = 3;

/// Parts of the lines with which a program finds a bug in itself, and ends.
const ASSERTIONS: [&str; 10] = [
    "Assertion ",
    "assertion fail",
    "Assert failure",
    "Check failed",
    "Invariant failure",
    "Fatal assertion",
    "TRAP: ",
    "PANIC: ",
    "terminate called",
    "Fatal Python error",
];
const FATAL_LEVELS: [&str; 6] = ["fatal", "ftl", "crit", "critical", "emerg", "panic"];
/// How the words begin by which a short line says only that the program ends, in lower case.
const FAREWELLS: [&str; 15] = [
    "exit", "abort", "shut", "stop", "bye", "goodbye", "terminat", "clos", "quit", "giving", "halt", "dump",
    "dying", "done", "continue",
];
const FAREWELL_WORDS: usize = 8;
/// How the lines begin that a runtime or a launcher adds to any failure.
const TRAILERS: [&str; 6] =
    ["Node.js v", "exit status ", "Crash dump is being written", "npm ", "make: *** ", "note: run with "];

/// How a process has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Exit,
    Abort,
    /// Any other signal, which the program did not see coming.
    Signal,
    /// It runs, but has not become ready.
    Hang,
}

impl Ending {
    pub(crate) fn of(status: &str) -> Self {
        const SIGABRT: i32 = 6;

        match exit_status::code(status).map(exit_status::signal_behind) {
            Some(None) => Self::Exit,
            Some(Some(SIGABRT)) => Self::Abort,
            None if status == format!("signal {SIGABRT}") => Self::Abort,
            _ => Self::Signal,
        }
    }

    fn is_chosen(self) -> bool {
        matches!(self, Self::Exit | Self::Abort)
    }
}

/// A log of the node, with its lines counted from 0.
pub(crate) struct Output {
    pub(crate) log: PathBuf,
    /// The lines of the process.
    pub(crate) process: Range<usize>,
    /// The lines after which this process, or an earlier one, went on.
    pub(crate) survived: Vec<Range<usize>>,
    /// The first line that came just before the end. An earlier one does not announce a sudden signal.
    pub(crate) recent_from: usize,
}

impl Output {
    fn is_survived(&self, line: usize) -> bool {
        self.survived.iter().any(|lines| lines.contains(&line))
    }
}

/// The messages after which a node has gone on.
#[derive(Debug, Clone, Default)]
pub(crate) struct Routine(BTreeSet<String>);

impl Routine {
    pub(crate) fn learn<'a>(&mut self, lines: impl Iterator<Item = &'a String>) {
        // Most lines differ only in their numbers, and a name is costly.
        let mut shapes = BTreeSet::new();
        let distinct = lines.filter(|line| shapes.insert(line.replace(|c: char| c.is_ascii_digit(), "")));
        self.0.extend(distinct.map(|line| name_of_line(line.trim())));
    }

    /// A process can die in the middle of a line, so the beginning of a message counts at the end of a log.
    fn has(&self, name: &str, may_be_cut: bool) -> bool {
        let next = self.0.range::<str, _>((Bound::Included(name), Bound::Unbounded)).next();
        next.is_some_and(|known| known == name || may_be_cut && known.starts_with(name))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    Harmless,
    Plain,
    Error,
    Fatal,
    Panic,
}

/// An entry that the process has not survived.
struct Candidate {
    /// That of its message, from 0.
    line: usize,
    text: String,
    /// That of the line with its message.
    name: String,
    weight: Weight,
    has_frames: bool,
}

/// The last words in any of these logs. Of equally grave ones, those of the first log count.
pub(crate) fn find(paths: &RunPaths, outputs: &[Output], known: &Routine, ending: Ending) -> Option<Quote> {
    let found =
        outputs.iter().rev().filter_map(|output| Some((&output.log, in_output(output, known, ending)?)));
    let (log, words) = found.max_by_key(|(_, words)| words.weight)?;

    let file = log.strip_prefix(&paths.dir).unwrap_or(log).display().to_string();
    Some(Quote { file, line: words.line as u64 + 1, text: shown(&words.text), whole: words.text })
}

/// The first lines of a process that begins at this line. They have the messages of a start.
pub(crate) fn first_lines(log: &Path, start: usize) -> Vec<String> {
    last_whole_lines(log, start..start + FIRST_LINES).1
}

fn in_output(output: &Output, known: &Routine, ending: Ending) -> Option<Candidate> {
    let (skipped, lines) = last_whole_lines(&output.log, 0..output.process.end);
    let first = first_lines(&output.log, 0);

    let mut routine = known.clone();
    let last = lines.iter().enumerate().rev().map(|(at, line)| (skipped + at, line));
    let last = last.filter(|(number, _)| output.is_survived(*number)).take(LAST_LINES);
    let first = first.iter().enumerate().filter(|(number, _)| output.is_survived(*number));
    routine.learn(last.chain(first).map(|(_, line)| line));

    let own = lines.get(output.process.start.saturating_sub(skipped)..).unwrap_or_default();
    let all = candidates(output, skipped.max(output.process.start), own, &routine);
    chosen(without_routine(all, output, &routine, ending))
}

/// `first` is the number of the first of the lines.
fn candidates(output: &Output, first: usize, lines: &[String], routine: &Routine) -> Vec<Candidate> {
    let mut all = Vec::new();
    let mut next = 0;
    while let Some(line) = lines.get(next) {
        let start = next;
        next += 1;

        // Clients may reach other nodes while Redis writes its report, which takes long.
        let is_survived = output.is_survived(first + start);
        if line.trim().is_empty() || is_survived && !line.contains("BUG REPORT START") {
            continue;
        }

        // Below a line of any other level, an exception may be one that nothing has caught.
        let is_fatal = level(line) == Some(Weight::Fatal);
        let mut entry = if is_fatal { Entry::with_exception(line) } else { Entry::new(line) };

        // Frames below a routine line are no part of it.
        let mut name = name_of_line(line.trim());
        if entry.lacks_message() || weight(line, &entry) > Weight::Plain || !routine.has(&name, false) {
            next += lines[next..].iter().take_while(|line| entry.add(line)).count();
        }
        if entry.only_mentions_signal() {
            next = start + 1;
            entry = Entry::new(line);
        }

        let is_of_launcher =
            TRAILERS.iter().any(|start| line.starts_with(start)) || is_about_child(line, &entry);
        if is_of_launcher || is_survived && output.is_survived(first + next - 1) {
            continue;
        }
        if entry.message_offset > 0 {
            name = name_of_line(lines[start + entry.message_offset].trim());
        }
        all.push(Candidate {
            line: first + start + entry.message_offset,
            text: entry.text(),
            name,
            weight: weight(line, &entry),
            has_frames: entry.has_frames(),
        });
    }
    all
}

/// A shell says of its server what the status says already.
fn is_about_child(line: &str, entry: &Entry) -> bool {
    let is_of_shell = aborts::sender(line) == Some(aborts::Sender::Child) || line.trim() == "Killed";
    !entry.has_frames() && (is_of_shell || crash_lines::is_child_crash(line) && line.contains(": line "))
}

fn without_routine(
    all: Vec<Candidate>,
    output: &Output,
    routine: &Routine,
    ending: Ending,
) -> Vec<Candidate> {
    let mut times: BTreeMap<String, usize> = BTreeMap::new();
    for one in &all {
        *times.entry(one.name.clone()).or_default() += 1;
    }
    let last = all.last().map(|one| one.line);

    let counts = |one: &Candidate| {
        let is_last = Some(one.line) == last;
        let is_grave = one.weight >= Weight::Fatal || one.weight == Weight::Error && one.has_frames;
        let is_frequent = one.weight <= Weight::Plain && times[&one.name] >= ROUTINE_TIMES;
        let is_new = !is_frequent && !routine.has(&one.name, is_last && !ending.is_chosen());

        // A failure that one thread has survived can end another one.
        let is_repeated = ending.is_chosen() && (one.weight == Weight::Panic || is_grave && is_last);
        let fits_ending = match ending {
            Ending::Exit => true,
            Ending::Abort => one.weight > Weight::Harmless,
            Ending::Signal => {
                one.weight == Weight::Panic || one.weight > Weight::Harmless && one.line >= output.recent_from
            }
            Ending::Hang => is_grave,
        };
        (is_new || is_repeated) && fits_ending
    };
    all.into_iter().filter(counts).collect()
}

/// Further panics follow from the first one, while a fatal line or an error can be followed by the one that is really fatal.
fn chosen(mut all: Vec<Candidate>) -> Option<Candidate> {
    if all.iter().any(|one| one.weight > Weight::Harmless) {
        all.retain(|one| one.weight > Weight::Harmless);
    }
    let panic = all.iter().position(|one| one.weight == Weight::Panic);
    let fatal = || all.iter().rposition(|one| one.weight == Weight::Fatal);
    all.truncate(panic.or_else(fatal).map_or(all.len(), |at| at + 1));

    // Many failures end with the same farewell or advice, so the entry before it is a part of the last words.
    let mut words = all.pop()?;
    let mut is_farewell = says_farewell(&words);
    for earlier in all.into_iter().rev().take(MOST_ENTRIES - 1) {
        if !is_farewell && (words.weight > Weight::Plain || earlier.weight < Weight::Error) {
            break;
        }
        is_farewell = says_farewell(&earlier);
        words.text = with_earlier(&earlier.text, &words.text);
        words.weight = words.weight.max(earlier.weight);
        words.line = earlier.line;
    }
    Some(words)
}

fn says_farewell(entry: &Candidate) -> bool {
    let name = entry.name.to_lowercase();
    let words = Vec::from_iter(name.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()));
    let is_farewell = |word: &&str| FAREWELLS.iter().any(|start| word.starts_with(start));

    let is_short = words.len() <= FAREWELL_WORDS && !entry.has_frames && entry.weight < Weight::Panic;
    is_short && (words.is_empty() || words.iter().any(is_farewell))
}

fn weight(line: &str, entry: &Entry) -> Weight {
    if entry.is_report_of_sanitizer() {
        return if sanitizer::is_fatal(line) { Weight::Panic } else { Weight::Error };
    }
    let level = level(line);
    let is_assertion = ASSERTIONS.iter().any(|part| line.contains(part));
    let is_panic = crash_lines::is_panic(line) || line.starts_with(crash_lines::GO_THROW);

    match level {
        _ if entry.is_report_of_signal() || line.contains("panicked at ") => Weight::Panic,
        _ if crash_lines::is_recovered(line) => Weight::Error,
        _ if entry.is_whole_traceback() || is_exception(line) => Weight::Error,
        Some(Weight::Harmless) => Weight::Harmless,
        _ if is_panic || is_assertion => Weight::Panic,
        Some(weight) => weight,
        None if line.contains(" HTTP/1.") => Weight::Harmless,
        None if entry.has_frames() || cause::is_error(line) => Weight::Error,
        None => Weight::Plain,
    }
}

/// glog and MongoDB write the level as one letter.
fn level(line: &str) -> Option<Weight> {
    let is_of_glog = line.get(1..5).is_some_and(|date| date.bytes().all(|byte| byte.is_ascii_digit()));
    let letter = if is_of_glog { Some(line) } else { line.split_once(r#"},"s":""#).map(|(_, rest)| rest) };
    match letter.and_then(|rest| rest.chars().next()) {
        Some('D' | 'I' | 'W') => return Some(Weight::Harmless),
        Some('E') => return Some(Weight::Error),
        Some('F') => return Some(Weight::Fatal),
        _ => {}
    }

    let word = cause::level_word(line)?;
    Some(match cause::level(line)? {
        Level::Harmless => Weight::Harmless,
        Level::Severe if FATAL_LEVELS.contains(&&*word) => Weight::Fatal,
        Level::Severe => Weight::Error,
    })
}

#[cfg(test)]
mod tests {
    use checker::symptom::name_of_entry;

    use super::*;

    /// The process has survived the lines above `~~~`.
    fn name(log: &str, status: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("stderr.log");
        std::fs::write(&file, format!("{log}\n").replace("~~~\n", "")).unwrap();

        let survived = Vec::from_iter(log.lines().position(|line| line == "~~~").map(|end| 0..end));
        let output = Output { log: file, process: 0..usize::MAX, survived, recent_from: 0 };
        let found = find(&RunPaths::new(dir.path()), &[output], &Routine::default(), Ending::of(status));
        found.map_or(status.to_owned(), |quote| name_of_entry(&quote.whole))
    }

    /// A case is a line `@@ description; status`, a log, and a line with `=>` and the name.
    #[test]
    fn crash_is_named_by_its_cause_also_after_its_lines_have_moved() {
        let repeated = |case: &str| {
            let (input, _) = case.split_once("\n=>").unwrap();
            let (title, log) = input.split_once('\n').unwrap();
            let status = title.rsplit("; ").next().unwrap();

            let found = name(log, status);
            assert_eq!(name(&log.replace("42", "57"), status), found, "{title}");
            format!("@@ {input}\n=> {found}\n")
        };
        let cases =
            Vec::from_iter(include_str!("snapshots/last_words.txt").split("@@ ").skip(1).map(repeated));
        expect_test::expect_file!["snapshots/last_words.txt"].assert_eq(&cases.join("\n"));
    }
}
