//! A line of a log with the lines that belong to it: the message of a panic, an exception below it, and their frames.
//!
//! Its [text](Entry::text) keeps what tells two causes apart, and nothing that differs between two occurrences of one.

use std::sync::LazyLock;

use checker::symptom::with_details;
use regex_lite::Regex;

use super::cause::Message;
use super::frames::{Frames, native_function, pattern};
use super::kept;
use super::sanitizer::{self, Report};

/// Parts of the messages that a runtime or a library gives to any bug of a kind, in lower case.
const GENERIC: &str = "runtime error|concurrent map|closed channel|nil channel|nil map|interface conversion|sync: |reflect|\
    unexpected signal|unwrap()|out of bounds|out of range|with overflow|by zero|divisor of zero|already borrowed|\
    already mutably borrowed|explicit panic|unreachable code|not implemented|not yet implemented|`left |char boundary|\
    nullpointer|nullreference|outofbounds|outofrange|classcast|nosuchelement|concurrentmodification|numberformat|\
    keyerror|indexerror|typeerror|attributeerror|nameerror|unboundlocalerror|referenceerror|rangeerror|invalid literal|\
    values to unpack|changed size during|terminate called|fatal python error|[errno |(os error |unexpected eof|\
    eoferror|eofexception|unexpected end of|invalid character|decodeerror|struct.error|recursionerror|stackoverflow|\
    no such file|permission denied|bad file descriptor|input/output error|file already closed|context canceled|deadline exceeded";
/// Lines of a trace that are not indented, and are no frames.
const CAPTIONS: [&str; 8] =
    ["stack backtrace", "backtrace", "stack trace", "note: ", "[signal ", "require stack:", "- /", "}"];
const CAUSED_BY: &str = "Caused by:";
/// What Python prints between the tracebacks of a chain.
const DIRECT_CAUSE: &str = "The above exception was the direct cause";
const WHILE_HANDLING: &str = "During handling of the above exception";

/// How many lines of prose a handler of a signal may print before its frames.
const PROSE_LINES: usize = 60;
/// Redis and its forks report a crash between these two.
const BUG_REPORT: [&str; 2] = ["BUG REPORT START", "BUG REPORT END"];
const BUG_REPORT_CAUSES: [&str; 3] = ["crashed by signal", "==> ", "Guru Meditation"];
const BUG_REPORT_LINES: usize = 5000;

enum Form {
    Plain,
    Signal,
    BugReport,
    Sanitizer(Report),
}

pub(crate) struct Entry {
    form: Form,
    /// The first line, with its message if that is in a later one.
    line: String,
    exception: Option<String>,
    /// The innermost exception of a chain.
    cause: Option<String>,
    /// Python prints that one first, so its frame is found before the entry ends.
    frame_of_cause: Option<String>,
    frames: Frames,
    awaited: Option<Message>,
    /// Whether a traceback may begin in the next line.
    takes_traceback: bool,
    /// Whether an exception in the next line belongs to the first one.
    takes_exception: bool,
    has_traceback: bool,
    has_ended: bool,
    length: usize,
    /// How many lines its message is below its first line.
    pub(crate) message_offset: usize,
}

impl Entry {
    /// An exception below the line is another entry.
    pub(crate) fn new(line: &str) -> Self {
        let form = match line {
            _ if sanitizer::is_header(line) => Form::Sanitizer(Report::begin(line)),
            _ if line.contains(BUG_REPORT[0]) => Form::BugReport,
            _ if is_about_signal(line) => Form::Signal,
            _ => Form::Plain,
        };

        let mut frames = Frames::default();
        let is_bare_trace = line.contains("0x") && native_function(line.trim()).is_some() && frames.add(line);
        Self {
            form,
            line: if is_bare_trace { "backtrace".to_owned() } else { kept(line.trim()) },
            exception: None,
            cause: None,
            frame_of_cause: None,
            frames,
            awaited: Message::after(line),
            takes_traceback: false,
            takes_exception: false,
            has_traceback: false,
            has_ended: false,
            length: 1,
            message_offset: 0,
        }
    }

    /// An exception below the line belongs to it, as loggers write that.
    pub(crate) fn with_exception(line: &str) -> Self {
        let entry = Self::new(line);
        let is_logged = entry.awaited.is_none() && !is_exception(line);
        Self { takes_exception: is_logged, takes_traceback: is_logged, ..entry }
    }

    /// Adds the next line of the log if it belongs to the entry, and returns whether it does.
    pub(crate) fn add(&mut self, line: &str) -> bool {
        let line = line.trim_end();
        let belongs = !self.has_ended
            && match &mut self.form {
                Form::Sanitizer(report) if report.takes(line) => {
                    self.has_ended = report.add(line);
                    self.frames.add(line);
                    true
                }
                Form::Sanitizer(_) => false,
                Form::BugReport => self.add_to_bug_report(line),
                Form::Signal => self.add_to_trace(line) || self.is_prose(line),
                Form::Plain => self.add_to_trace(line),
            };

        self.length += usize::from(belongs);
        belongs
    }

    /// The line, the exceptions below it, and the first frame of the program if many bugs have that message.
    pub(crate) fn text(&self) -> String {
        let frame = self.frame_of_cause.as_deref().or(self.frames.first());
        if let Form::Sanitizer(report) = &self.form {
            let names = |frame: &&str| report.text.contains(&format!(" in {frame}"));
            return with_details(&kept(&report.text), &[], frame.filter(|frame| !names(frame)));
        }

        // Without frames, `Error: …` may be an unrelated line.
        let is_proven = |exception: &&str| {
            self.frames.has_any || self.has_traceback || self.is_bug_report() || is_qualified(exception)
        };
        let exception = self.exception.as_deref().filter(is_proven);
        let message = self.cause.as_deref().or(exception).unwrap_or(&self.line);

        let needs_frame = self.frames.is_native || self.is_report_of_signal() || is_generic(message);
        let exceptions = Vec::from_iter(exception.into_iter().chain(self.cause.as_deref()));
        with_details(&self.line, &exceptions, frame.filter(|_| needs_frame))
    }

    /// Whether its first line only announces a message, which has not come yet.
    pub(crate) fn lacks_message(&self) -> bool {
        self.awaited.is_some() && !self.takes_exception && self.message_offset == 0
    }

    /// Whether it is a traceback of its own that has got its exception.
    pub(crate) fn is_whole_traceback(&self) -> bool {
        self.has_traceback && self.exception.is_none()
    }

    pub(crate) fn has_frames(&self) -> bool {
        self.frames.has_any
    }

    pub(crate) fn has_goroutine(&self) -> bool {
        self.frames.is_of_go
    }

    pub(crate) fn is_report_of_sanitizer(&self) -> bool {
        matches!(self.form, Form::Sanitizer(_))
    }

    pub(super) fn is_bug_report(&self) -> bool {
        matches!(self.form, Form::BugReport)
    }

    /// Whether it is what a handler prints for a fatal signal.
    pub(super) fn is_report_of_signal(&self) -> bool {
        self.is_bug_report() || matches!(self.form, Form::Signal) && self.frames.has_any
    }

    /// Whether its line is about a signal, and no frames have followed. What it has taken for prose is then no part of it.
    pub(super) fn only_mentions_signal(&self) -> bool {
        matches!(self.form, Form::Signal) && !self.frames.has_any
    }

    fn add_to_bug_report(&mut self, line: &str) -> bool {
        if self.exception.is_none() && BUG_REPORT_CAUSES.iter().any(|part| line.contains(part)) {
            self.exception = Some(kept(line.split_once(" # ").map_or(line, |(_, message)| message)));
        }
        self.frames.add(line);
        self.has_ended = line.contains(BUG_REPORT[1]) || self.length >= BUG_REPORT_LINES;
        true
    }

    fn is_prose(&self, line: &str) -> bool {
        !self.frames.has_any && self.length < PROSE_LINES && !has_clock(line)
    }

    fn add_to_trace(&mut self, line: &str) -> bool {
        if let Some(place) = self.awaited {
            if place.is(line) {
                self.set_message(place, line);
            } else {
                self.frames.add(line);
            }
            return true;
        }
        if line.is_empty() {
            return true;
        }

        if std::mem::take(&mut self.takes_traceback)
            && let Some(place) = Message::after(line).filter(|place| *place != Message::Next)
        {
            self.awaited = Some(place);
            return true;
        }
        if self.has_traceback {
            return self.add_to_chain(line);
        }

        if std::mem::take(&mut self.takes_exception) && is_exception(line) {
            self.exception = Some(kept(line.trim()));
            return true;
        }
        if let Some(cause) = line.strip_prefix(CAUSED_BY) {
            self.cause = Some(kept(cause.trim()));
            self.frames.begin_inner();
            return true;
        }

        let is_indented = line.starts_with([' ', '\t']) && !has_clock(line);
        if is_indented && self.cause.as_ref().is_some_and(|cause| cause.is_empty() || is_numbered(cause)) {
            // Rust's `anyhow` lists the causes below their caption.
            self.cause = Some(kept(line.trim()));
            return true;
        }
        self.frames.add(line) || is_indented || is_caption(line)
    }

    fn set_message(&mut self, place: Message, line: &str) {
        let message = kept(&place.joined(&self.line, line));
        self.awaited = None;
        self.has_traceback = place != Message::Next;

        if self.takes_exception {
            self.exception = Some(message);
        } else {
            self.line = message;
            self.message_offset = self.length;
        }
    }

    /// An exception that was only being handled is no cause, and can be another one each time.
    fn add_to_chain(&mut self, line: &str) -> bool {
        if line.starts_with(DIRECT_CAUSE) && self.cause.is_none() {
            self.cause = Some(self.exception.clone().unwrap_or_else(|| self.line.clone()));
            self.frame_of_cause = self.frames.first().map(str::to_owned);
        }

        self.takes_traceback = line.starts_with(DIRECT_CAUSE) || line.starts_with(WHILE_HANDLING);
        if self.takes_traceback {
            self.frames = Frames::default();
        }
        self.takes_traceback || line.trim_start().starts_with(['|', '+'])
    }
}

/// Whether a line begins with the class of an exception, as Java, JavaScript and .NET write it.
pub(super) fn is_exception(line: &str) -> bool {
    let line = line.trim();
    let (class, rest) = line.split_at(line.find([':', ' ']).unwrap_or(line.len()));

    let has_ending = ["Exception", "Error", "Throwable"].iter().any(|ending| class.ends_with(ending));
    let is_name = class.chars().all(|c| c.is_alphanumeric() || "._$".contains(c));
    is_name
        && (has_ending || is_qualified(class))
        && (rest.is_empty() || rest.starts_with(':') || rest.starts_with(" ["))
}

/// Whether a text begins with a class and its package: `java.io.IOException`.
fn is_qualified(text: &str) -> bool {
    let class = text.split(':').next().unwrap_or_default();
    class.rsplit_once('.').is_some_and(|(package, name)| {
        package.contains('.') && name.starts_with(char::is_uppercase) && name.contains(['E', 'T'])
    })
}

fn is_generic(message: &str) -> bool {
    let lower = message.to_lowercase();
    let own_words = lower.rsplit(": ").next().unwrap_or_default().split_whitespace().count();
    own_words <= 1
        || lower.ends_with("exception")
        || lower.ends_with("error")
        || GENERIC.split('|').any(|part| lower.contains(part))
}

fn is_about_signal(line: &str) -> bool {
    static SIGNAL: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"SIG(?:SEGV|BUS|ILL|FPE|ABRT)|[Ss]ignal:? (?:11|6|7|4|8)\b|egmentation [Ff]ault|Fatal Python error",
        )
    });
    ["SIG", "ignal", "egmentation", "Fatal Python"].iter().any(|part| line.contains(part))
        && SIGNAL.is_match(line)
}

fn is_caption(line: &str) -> bool {
    let begins =
        |caption: &&str| line.get(..caption.len()).is_some_and(|start| start.eq_ignore_ascii_case(caption));
    CAPTIONS.iter().any(begins)
}

fn is_numbered(text: &str) -> bool {
    text.split_once(": ").is_some_and(|(number, _)| number.parse::<u8>().is_ok())
}

/// Whether a line has a time of day near its start, as only the first line of an entry has.
fn has_clock(line: &str) -> bool {
    const HEADER_BYTES: usize = 48;

    let is_clock = |bytes: &[u8]| {
        (0..8).all(|at| if at % 3 == 2 { bytes[at] == b':' } else { bytes[at].is_ascii_digit() })
    };
    line.as_bytes().windows(8).take(HEADER_BYTES).any(is_clock)
}
