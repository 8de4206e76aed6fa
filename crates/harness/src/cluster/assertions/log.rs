//! Writes `assertions.jsonl`: each state of an assertion once, without secrets, as soon as it arrives.
//!
//! Memory and file grow with the number of different assertions, which has a limit, and not with the number of lines.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, Seek, Write};

use anyhow::Context;
use history::RunPaths;
use history::assertions::{self, Entry, FORMAT, Gap, GapKind, Header, Kind, Report, Reporter, State};
use internal::text::{grouped, quoted, shortened};
use machine::EventSink;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

use super::line::{self, Assertion, Message};
use super::tail::{Ending, Piece};
use crate::store::redact;

pub(super) const MOST_ASSERTIONS: usize = 10_000;
/// So many more are stored if they fail.
const MOST_FURTHER_FAILURES: usize = 100;
/// For how many nodes and commands the failure of one assertion is stored.
const MOST_REPORTERS: usize = 5;
/// The limit of ids, messages and places.
const TEXT_CHARS: usize = 300;
const DETAILS_CHARS: usize = 2000;
const ID_DIGEST_DIGITS: usize = 16;

pub(super) struct Log {
    sink: EventSink,
    redact: Box<dyn Fn(&mut String) + Send + Sync>,
    is_set_up: watch::Sender<bool>,
    stored: Mutex<Stored>,
}

struct Stored {
    file: File,
    /// After it nothing is written, so that only the last line can be incomplete.
    error: Option<String>,
    assertions: HashMap<(Kind, String), Known>,
    gaps: HashSet<GapKind>,
}

struct Known {
    state: State,
    failed_in: Vec<Reporter>,
}

impl Log {
    pub(super) fn create(paths: &RunPaths, secrets: &[&str], sink: &EventSink) -> anyhow::Result<Self> {
        let path = assertions::path(paths);
        let create = || {
            let mut file = File::create(&path)?;
            write_line(&mut file, &Header { format: FORMAT }).map(|()| file)
        };
        let file = create().with_context(|| format!("cannot write {}", path.display()))?;

        Ok(Self {
            sink: sink.clone(),
            redact: Box::new(redact::in_place(secrets)),
            is_set_up: watch::Sender::new(false),
            stored: Mutex::new(Stored {
                file,
                error: None,
                assertions: HashMap::new(),
                gaps: HashSet::new(),
            }),
        })
    }

    pub(super) async fn setup_complete(&self) {
        // The sender lives as long as `self`.
        let _ = self.is_set_up.subscribe().wait_for(|is_set_up| *is_set_up).await;
    }

    /// Empties the file, so that every report is new again.
    pub(super) fn clear(&self) -> io::Result<()> {
        let Stored { file, assertions, gaps, .. } = &mut *self.stored.lock();
        assertions.clear();
        gaps.clear();

        file.set_len(0)?;
        file.rewind()?;
        write_line(file, &Header { format: FORMAT })
    }

    /// An error if something could not be stored.
    pub(super) fn result(&self) -> anyhow::Result<()> {
        self.stored.lock().error.clone().map_or(Ok(()), |error| Err(anyhow::Error::msg(error)))
    }

    pub(super) fn add(&self, reporter: &Reporter, piece: Piece<'_>) {
        match piece {
            Piece::Line(bytes, ending) => self.add_line(reporter, &String::from_utf8_lossy(bytes), ending),
            Piece::Gap(kind, text) => self.add_gap(reporter, kind, || text.to_owned()),
        }
    }

    fn add_line(&self, reporter: &Reporter, text: &str, ending: Ending) {
        // A script may leave out the line feed, and then run for a long time.
        if ending == Ending::Pending {
            return line::parse(text).into_iter().for_each(|message| self.add_message(reporter, message));
        }

        let (messages, unreadable) = line::split(text);
        let is_whole = ending == Ending::LineFeed && messages.is_empty();
        messages.into_iter().for_each(|message| self.add_message(reporter, message));

        let Some(unreadable) = unreadable else { return };
        let is_failure = line::looks_like_assertion(unreadable, is_whole);
        let kind = if is_failure { GapKind::UnreadableFailure } else { GapKind::UnreadableLine };
        self.add_gap(reporter, kind, || self.sample(unreadable));
    }

    /// The beginning of an unreadable line, which may be a part of a longer one.
    fn sample(&self, line: &str) -> String {
        // The last part of a secret is not recognized, and the first part only before an ellipsis.
        if !line.starts_with("{\"") {
            return String::new();
        }
        quoted(self.redacted(format!("{line}…")).as_bytes())
    }

    fn add_message(&self, reporter: &Reporter, message: Message<'_>) {
        match message {
            Message::Assertion(assertion) => self.add_assertion(reporter, &assertion),
            Message::SetupComplete => {
                if !self.is_set_up.send_replace(true) {
                    self.write(&Entry::Setup { time: self.sink.now(), reporter: reporter.clone() });
                }
            }
            Message::LossySdk(gap, sdk) => self.add_gap(reporter, gap, || self.text(sdk)),
            Message::Other => {}
        }
    }

    fn add_assertion(&self, reporter: &Reporter, assertion: &Assertion<'_>) {
        let Assertion { kind, state, .. } = *assertion;
        let id = self.id(&assertion.id);

        let is_new = self.stored.lock().remember((kind, id.clone()), state, reporter);
        match is_new {
            Some(true) => {}
            Some(false) => return,
            None => {
                return self
                    .add_gap(reporter, GapKind::TooManyAssertions, || grouped(MOST_ASSERTIONS as u64));
            }
        }

        let details = if state == State::Failed { assertion.details() } else { String::new() };
        self.write(&Entry::Assertion(Report {
            time: self.sink.now(),
            reporter: reporter.clone(),
            kind,
            state,
            id,
            message: self.text(assertion.message.clone()),
            location: self.text(assertion.location()),
            details: shortened(&self.redacted(details), DETAILS_CHARS),
        }));
    }

    fn add_gap(&self, reporter: &Reporter, kind: GapKind, text: impl FnOnce() -> String) {
        let is_first = self.stored.lock().gaps.insert(kind);
        if is_first {
            self.write(&Entry::Gap(Gap {
                time: self.sink.now(),
                reporter: reporter.clone(),
                kind,
                text: text(),
            }));
        }
    }

    /// Long ids that begin alike stay different.
    fn id(&self, id: &str) -> String {
        let id = self.redacted(id.to_owned());
        if id.chars().nth(TEXT_CHARS).is_none() {
            return id;
        }

        let digits = &internal::digest::of_bytes([id.as_bytes()])[..ID_DIGEST_DIGITS];
        format!("{} {digits}", shortened(&id, TEXT_CHARS))
    }

    /// One line of limited length. Reports escape the other control characters.
    fn text(&self, text: String) -> String {
        shortened(&self.redacted(text), TEXT_CHARS).replace(['\n', '\r', '\t'], " ")
    }

    fn redacted(&self, mut text: String) -> String {
        (self.redact)(&mut text);
        text
    }

    fn write(&self, entry: &Entry) {
        let mut stored = self.stored.lock();
        if stored.error.is_none()
            && let Err(error) = write_line(&mut stored.file, entry)
        {
            let error = format!("cannot write assertions.jsonl: {error}");
            stored.error = Some(error);
        }
    }
}

impl Stored {
    /// Whether a report says something new. `None` if there is no room for another assertion.
    fn remember(&mut self, key: (Kind, String), state: State, reporter: &Reporter) -> Option<bool> {
        let is_failure = state == State::Failed;

        let Some(known) = self.assertions.get_mut(&key) else {
            let count = self.assertions.len();
            if count >= MOST_ASSERTIONS + if is_failure { MOST_FURTHER_FAILURES } else { 0 } {
                return None;
            }

            let failed_in = Vec::from_iter(is_failure.then(|| reporter.clone()));
            self.assertions.insert(key, Known { state, failed_in });
            return Some(true);
        };

        let is_new_reporter =
            is_failure && known.failed_in.len() < MOST_REPORTERS && !known.failed_in.contains(reporter);
        known.failed_in.extend(is_new_reporter.then(|| reporter.clone()));

        let is_greater = state > known.state;
        known.state = known.state.max(state);
        Some(is_greater || is_new_reporter)
    }
}

fn write_line(file: &mut File, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    file.write_all(&line)
}
