//! Reads the results of test runners from the whole output of a command, line by line and in bounded memory.
//!
//! Every reader sees every line, because a command can start several runners. A line that looks like a failed test proves
//! nothing by itself: only a runner's summary says that tests have failed, or that none has passed.
//!
//! A test that passes when its runner repeats it has failed all the same.

mod go;
mod java;
mod javascript;
mod node;
mod python;
mod rust;

pub use self::go::message_in as go_message_in;
use super::cases::{Case, Cases, MOST_TESTS, Passes, TestCount};

/// The failed tests that a reader keeps. Retries and parents take places, too.
const MOST_ENTRIES: usize = 2 * MOST_TESTS;

trait Runner: Send + Sync {
    /// `line` is not blank, and has no blanks at its end.
    fn read(&mut self, line: &str, log: &mut Log);

    fn end(&mut self, _log: &mut Log) {}
}

/// What one summary covers: a start of a runner, or one of its packages.
#[derive(Default)]
struct Part {
    /// The package or the binary.
    scope: String,
    failed: Vec<Case>,
    has_summary: bool,
    /// The failures that the summary counts, if the list should have as many.
    count: Option<u64>,
    /// Whether a later summary has the same scope.
    is_repeated: bool,
}

/// What the reader of one runner has found.
#[derive(Default)]
struct Log {
    /// Those with failures. Only the last can lack its summary.
    parts: Vec<Part>,
    entries: usize,
    summaries: u64,
    passed: u64,
    /// Whether a summary does not say how many tests have passed.
    lacks_passed: bool,
    passes: Passes,
    /// `None` if the runner does not count its tests.
    count: Option<TestCount>,
    /// The tests with a failed attempt that no summary counts as a failure.
    retried: Vec<Case>,
    /// Whether there was such an attempt. The runner need not have named its test.
    has_retry: bool,
    /// Whether the runner stopped early, or a limit was reached.
    is_partial: bool,
}

impl Log {
    /// The part whose summary is still to come.
    fn open(&mut self) -> &mut Part {
        if self.parts.len() > MOST_ENTRIES {
            self.parts.pop();
            self.is_partial = true;
        }
        if self.parts.last().is_none_or(|part| part.has_summary) {
            self.parts.push(Part::default());
        }
        self.parts.last_mut().expect("invariant: it was just added")
    }

    /// Adds a test that precedes its summary.
    fn fail(&mut self, case: Case) {
        self.open();
        self.amend(case);
    }

    /// Adds a test that follows its summary.
    fn amend(&mut self, case: Case) {
        match self.parts.last_mut().filter(|_| self.entries < MOST_ENTRIES) {
            Some(part) => {
                part.failed.push(case);
                self.entries += 1;
            }
            None => self.is_partial = true,
        }
    }

    fn retry(&mut self, case: Case) {
        self.has_retry = true;
        if self.retried.len() < MOST_ENTRIES { self.retried.push(case) } else { self.is_partial = true }
    }

    fn retry_unnamed(&mut self) {
        self.has_retry = true;
        self.is_partial = true;
    }

    fn explain_retry(&mut self, message: &str) {
        if let Some(case) = self.retried.last_mut() {
            case.explain(message);
        }
    }

    /// The tests of the last part.
    fn latest(&mut self) -> &mut [Case] {
        self.parts.last_mut().map_or(&mut [], |part| &mut part.failed)
    }

    fn explain(&mut self, message: &str) {
        if let Some(case) = self.latest().last_mut() {
            case.explain(message);
        }
    }

    /// Adds the numbers of a summary.
    fn count(&mut self, ran: u64, skipped: u64) {
        self.count = Some(self.count.unwrap_or_default().and(TestCount { ran, skipped }));
    }

    /// Ends a part whose summary counts its failures.
    fn close(&mut self, scope: &str, failed: u64, passed: u64) {
        self.open().count = Some(failed);
        self.close_uncounted(scope, failed > 0, Some(passed));
    }

    fn close_uncounted(&mut self, scope: &str, has_failure: bool, passed: Option<u64>) {
        self.summaries += 1;
        self.passed = self.passed.saturating_add(passed.unwrap_or(0));
        self.lacks_passed |= passed.is_none();

        self.open();
        let part = self.parts.pop().unwrap_or_default();
        self.parts.iter_mut().filter(|earlier| earlier.scope == scope).for_each(|one| one.is_repeated = true);
        if has_failure {
            self.parts.push(Part { scope: scope.to_owned(), has_summary: true, ..part });
        } else {
            self.entries = self.entries.saturating_sub(part.failed.len());
        }
    }
}

impl Part {
    /// A runner can list a test once for each of its errors, and two tests can have one name.
    fn is_complete(&self) -> bool {
        let possible = Cases::distinct(&self.failed) as u64..=self.failed.len() as u64;
        self.has_summary
            && !self.failed.is_empty()
            && self.count.is_none_or(|count| possible.contains(&count))
    }
}

struct Reader {
    runner: Box<dyn Runner>,
    log: Log,
    /// The number of the line with its last summary; 0 without one.
    last_summary: u64,
    /// Whether it wraps the runner before it, and repeats or corrects what that prints.
    is_wrapper: bool,
}

pub struct Runners {
    readers: Vec<Reader>,
    lines: u64,
}

impl Default for Runners {
    fn default() -> Self {
        fn reader<R: Runner + Default + 'static>() -> Reader {
            Reader { runner: Box::<R>::default(), log: Log::default(), last_summary: 0, is_wrapper: false }
        }

        let readers = vec![
            reader::<python::Pytest>(),
            reader::<python::Unittest>(),
            reader::<go::Go>(),
            Reader { is_wrapper: true, ..reader::<go::Gotestsum>() },
            reader::<rust::Cargo>(),
            Reader { is_wrapper: true, ..reader::<rust::Nextest>() },
            reader::<java::Surefire>(),
            reader::<java::Gradle>(),
            reader::<node::Tap>(),
            reader::<node::Spec>(),
            reader::<javascript::Jest>(),
            reader::<javascript::Vitest>(),
            reader::<javascript::Mocha>(),
        ];
        Self { readers, lines: 0 }
    }
}

impl Runners {
    /// Reads the next line, which has no escape sequences.
    pub fn read(&mut self, line: &str) {
        let line = line.trim_end();
        if !line.is_empty() {
            self.step(|runner, log| runner.read(line, log));
        }
    }

    fn step(&mut self, action: impl Fn(&mut dyn Runner, &mut Log)) {
        self.lines += 1;
        for reader in &mut self.readers {
            let summaries = reader.log.summaries;
            action(&mut *reader.runner, &mut reader.log);
            if reader.log.summaries != summaries {
                reader.last_summary = self.lines;
            }
        }
    }

    /// `None` if the output has no trace of a runner.
    ///
    /// After status 0, a summary counts if it is the last one, or that of a package which was tested again. Any other may be that
    /// of a repeated attempt, of another suite behind a pipe, or something that a test has printed.
    pub fn finish(mut self, has_status_0: bool) -> Option<Cases> {
        self.step(|runner, log| runner.end(log));

        let mut readers: Vec<Reader> = Vec::new();
        for reader in self.readers {
            if reader.is_wrapper && reader.last_summary > 0 {
                readers.pop();
            }
            readers.push(reader);
        }

        let last = readers.iter().map(|reader| reader.last_summary).max().unwrap_or(0);
        readers.retain(|reader| match last {
            0 => !has_status_0 && reader.log.parts.iter().any(|part| !part.failed.is_empty()),
            _ => reader.last_summary > 0,
        });
        if readers.is_empty() {
            return None;
        }

        let mut cases = Cases { has_summary: last > 0, passed: (last > 0).then_some(0), ..Cases::default() };
        cases.count =
            readers.iter().try_fold(TestCount::default(), |sum, reader| Some(sum.and(reader.log.count?)));
        for Reader { log, last_summary, .. } in readers {
            cases.passes.append(log.passes);
            cases.is_partial |= log.is_partial;
            cases.has_stopped |= log.is_partial;
            cases.has_failure |= log.has_retry;
            cases.passed =
                cases.passed.filter(|_| !log.lacks_passed).map(|sum| sum.saturating_add(log.passed));

            for part in log.parts {
                let is_certain = if part.is_repeated { !part.scope.is_empty() } else { last_summary == last };
                if !has_status_0 || part.has_summary && is_certain {
                    cases.has_failure = true;
                    cases.is_partial |= !part.is_complete();
                    cases.failed.extend(part.failed);
                } else if part.has_summary {
                    cases.earlier.get_or_insert_default().extend(part.failed);
                }
            }
            add_retried(&mut cases.failed, log.retried);
        }
        Some(cases)
    }
}

/// A test that has failed in the end is on the list already. The report of an attempt can lack the beginning of its name.
fn add_retried(failed: &mut Vec<Case>, retried: Vec<Case>) {
    let words = |case: &Case| {
        let all = case.name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        String::from_iter(all.filter(|word| !word.is_empty()).flat_map(|word| [" ", word]))
    };
    let listed = Vec::from_iter(failed.iter().map(words));

    for case in retried {
        let own = words(&case);
        if !listed.iter().any(|name| name.ends_with(&own)) {
            failed.push(case);
        }
    }
}

/// The numbers of a summary such as `2 failed, 1 passed`, with the words after each.
struct Counts<'a>(Vec<(u64, &'a str)>);

impl<'a> Counts<'a> {
    /// `None` unless every item begins with a number.
    fn of(text: &'a str, separator: &str) -> Option<Self> {
        let item = |item: &'a str| {
            let (number, words) = item.trim().split_once(' ')?;
            Some((number.parse::<u32>().ok()?.into(), words))
        };
        text.split(separator).map(item).collect::<Option<_>>().map(Self)
    }

    /// The sum of the items that begin with one of these words.
    fn sum(&self, words: &[&str]) -> u64 {
        let items = self.0.iter().filter(|(_, rest)| words.iter().any(|word| rest.starts_with(word)));
        items.map(|(number, _)| number).sum()
    }
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// `NAME (0.01s)` without the time, if it has one.
fn before_time(text: &str) -> Option<&str> {
    let (name, time) = text.rsplit_once(" (")?;
    (time.starts_with(|first: char| first.is_ascii_digit()) && time.ends_with("s)")).then_some(name)
}
