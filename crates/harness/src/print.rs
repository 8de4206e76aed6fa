//! Output of the commands. The macros of the standard library panic when a pipe is closed (`| head`, or a `tee` that got the same
//! interrupt) and when the disk is full; a run must continue then, and end with its own exit code.
//!
//! In this crate and in `cli`, `println!`, `print!`, `eprintln!` and `eprint!` mean the macros below.

use std::cell::Cell;
use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::sync::OnceLock;

/// The width of status words, as in cargo.
const WORD_WIDTH: usize = 12;
/// Text for a narrower terminal is not wrapped.
const LEAST_WIDTH: usize = 40;

/// The first error of standard output.
static REFUSED: OnceLock<io::Error> = OnceLock::new();

thread_local! {
    static IS_MUTED: Cell<bool> = const { Cell::new(false) };
}

/// Calls a function, and drops what it writes to standard error.
pub(crate) fn muted<T>(function: impl FnOnce() -> T) -> T {
    let was_muted = IS_MUTED.replace(true);
    let result = function();
    IS_MUTED.set(was_muted);
    result
}

pub fn out(text: Arguments<'_>) {
    for_runner(&reports::defused(&text.to_string()));
}

/// Writes to standard output, with any marks that a CI runner obeys. All other output is [`reports::defused`].
pub(crate) fn for_runner(text: &str) {
    // A closed pipe is not an error.
    if let Err(error) = io::stdout().write_all(text.as_bytes())
        && error.kind() != ErrorKind::BrokenPipe
    {
        REFUSED.get_or_init(|| error);
    }
}

/// Writes to standard error, and ignores errors.
pub fn err(text: Arguments<'_>) {
    if !IS_MUTED.get() {
        let _closed = io::stderr().write_all(reports::defused(&text.to_string()).as_bytes());
    }
}

/// The error because of which standard output is incomplete.
pub fn refused() -> Option<&'static io::Error> {
    REFUSED.get()
}

/// The width of a terminal in characters; `None` for files and pipes, whose lines are not wrapped.
pub fn width(of: impl AsFd) -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(of).ok()?;
    Some(usize::from(size.ws_col)).filter(|width| *width >= LEAST_WIDTH)
}

/// How a summary is printed to the standard output.
pub fn layout(is_verbose: bool) -> reports::Layout {
    reports::Layout { width: width(io::stdout()), is_verbose, rows: Vec::new() }
}

/// A status word and its text, wrapped to a width, without a trailing line feed. Control characters are escaped.
pub(crate) fn status(word: &str, text: &str, width: Option<usize>) -> String {
    let (mut first, next) = (format!("{word:>WORD_WIDTH$} "), " ".repeat(WORD_WIDTH + 1));
    let mut lines = String::new();
    for line in text.lines() {
        lines += &reports::wrapped(&first, &next, &reports::printable(line), width);
        first.clone_from(&next);
    }
    lines.trim_end().to_owned()
}

/// Prints a status word and its text, wrapped to the terminal.
pub fn line(word: &str, text: &str) {
    out(format_args!("{}\n", status(word, text, width(io::stdout()))));
}

/// The same to standard error.
pub fn notice(word: &str, text: &str) {
    err(format_args!("{}\n", status(word, text, width(io::stderr()))));
}

/// An error with its causes. A cause that is already part of the message is not repeated.
pub fn with_causes(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string).filter(|cause| !cause.is_empty()) {
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text += &format!(": {cause}");
        }
    }
    text
}

#[macro_export]
macro_rules! print {
    ($($text:tt)*) => { $crate::print::out(format_args!($($text)*)) };
}
#[macro_export]
macro_rules! println {
    () => { $crate::print::out(format_args!("\n")) };
    ($($text:tt)*) => { $crate::print::out(format_args!("{}\n", format_args!($($text)*))) };
}
#[macro_export]
macro_rules! eprint {
    ($($text:tt)*) => { $crate::print::err(format_args!($($text)*)) };
}
#[macro_export]
macro_rules! eprintln {
    ($($text:tt)*) => { $crate::print::err(format_args!("{}\n", format_args!($($text)*))) };
}

#[cfg(test)]
mod tests {
    use anyhow::Error;
    use history::NodeId;
    use machine::guardian::GuardianError;
    use machine::process::ProcessError;

    use super::*;

    #[test]
    fn causes_are_not_repeated() {
        let full = || io::Error::other("no space left");
        let node = NodeId::numbered(1);
        for error in [
            Error::from(GuardianError::Start(full())),
            ProcessError::Guardian(node.clone(), GuardianError::Start(full())).into(),
            ProcessError::Data(node, full()).into(),
            Error::from(full()).context("cannot write the verdict"),
        ] {
            let text = with_causes(&error.context("the run ended"));
            assert_eq!(text.matches("no space left").count(), 1, "{text}");
            assert!(text.starts_with("the run ended: "), "{text}");
        }
    }

    #[test]
    fn status_lines_are_wrapped_below_their_text() {
        let text = "one two three four five six";
        assert_eq!(status("error:", text, None), format!("      error: {text}"));
        let wrapped = "      error: one two three\n             four five six";
        assert_eq!(status("error:", text, Some(27)), wrapped);
        assert_eq!(status("note:", "a\nb", None), "       note: a\n             b");
    }
}
