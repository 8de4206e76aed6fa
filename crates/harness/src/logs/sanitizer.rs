//! The reports of the sanitizers of gcc and Clang, and of Go's race detector.
//!
//! A process goes on after a data race or undefined behaviour, so its log is the only evidence.

const GO_HEADER: &str = "WARNING: DATA RACE";
/// It follows the place in the first line of a report on undefined behaviour.
const UNDEFINED: &str = ": runtime error: ";
/// Parts of the first line of a report. A sanitizer's own errors have no colon after its name.
pub(crate) const HINTS: [&str; 9] = [
    UNDEFINED,
    GO_HEADER,
    "WARNING: ThreadSanitizer: ",
    "WARNING: MemorySanitizer: ",
    "ERROR: ThreadSanitizer: ",
    "ERROR: AddressSanitizer: ",
    "ERROR: HWAddressSanitizer: ",
    "ERROR: LeakSanitizer: ",
    "ERROR: UndefinedBehaviorSanitizer: ",
];
/// Parts of the headers of bugs that no fault justifies. Other reports are about a fatal signal or a failed
/// allocation, which is how a program may end under a fault.
const NEVER_TOLERATED: [&str; 9] = [
    UNDEFINED,
    "DATA RACE",
    "data race",
    "lock-order",
    "use-after-",
    "use-of-uninitialized",
    "buffer-overflow",
    "buffer-underflow",
    "double-free",
];
const SUMMARY: &str = "SUMMARY: ";
/// The line that ends a report of Go.
const RULE: &str = "==================";
/// A report without an end has at most so many lines.
const MOST_LINES: usize = 500;

/// A report that is being read.
pub(super) struct Report {
    /// Its first line, with the place in the source once that is known.
    pub(super) text: String,
    lines: usize,
    lacks_go_frame: bool,
    is_of_undefined: bool,
}

pub(crate) fn is_header(text: &str) -> bool {
    is_undefined(text) || HINTS.iter().any(|hint| *hint != UNDEFINED && text.contains(hint))
}

/// `kv.c:27:29: runtime error: …`. Go has the same words after `panic`, after an address, and after a place without a column.
fn is_undefined(text: &str) -> bool {
    let Some((before, _)) = text.split_once(UNDEFINED) else { return false };
    let place = before.rsplit(' ').next().unwrap_or_default();
    let file = place.trim_end_matches(|c: char| c.is_ascii_digit() || c == ':');

    let extension = file.rsplit_once('.').map_or("", |(_, extension)| extension);
    let is_source = ["c", "cc", "cpp", "cxx", "h", "hh", "hpp"].contains(&extension);
    let has_column =
        place[file.len()..].matches(':').count() == 2 && file.contains(['/', '.']) && extension != "go";
    file.len() < place.len() && (is_source || has_column) || place == "<unknown>"
}

/// Whether a process ends with this report, unless it was told otherwise.
pub(super) fn is_fatal(header: &str) -> bool {
    header.contains("ERROR: ") || header.contains("MemorySanitizer")
}

pub(crate) fn can_be_tolerated(header: &str) -> bool {
    !NEVER_TOLERATED.iter().any(|bug| header.contains(bug))
}

/// Whether a line is a stack frame or the summary. Others may come from another thread.
pub(crate) fn is_detail(text: &str) -> bool {
    text.starts_with("  ") || text.contains(SUMMARY)
}

impl Report {
    pub(super) fn begin(header: &str) -> Self {
        Self {
            text: header.trim().to_owned(),
            lines: 1,
            lacks_go_frame: header.contains(GO_HEADER),
            is_of_undefined: is_undefined(header),
        }
    }

    /// A report on undefined behaviour has no last line of its own.
    pub(super) fn takes(&self, text: &str) -> bool {
        let is_note = text.is_empty() || text.starts_with(' ') || text.contains(": note: ");
        !is_header(text) && (!self.is_of_undefined || is_note || is_detail(text))
    }

    /// Adds a line, and returns whether it is the last one.
    pub(super) fn add(&mut self, text: &str) -> bool {
        self.lines += 1;

        if let Some((_, summary)) = text.split_once(SUMMARY) {
            // Whether undefined behaviour gets a summary depends on the compiler and the options.
            if !self.is_of_undefined {
                self.text += &format!("; {}", summary.trim());
            }
            return true;
        }
        if self.lacks_go_frame && is_detail(text) {
            self.text += &format!(" in {}", text.trim());
            self.lacks_go_frame = false;
        }
        text.contains(RULE) || self.lines >= MOST_LINES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_error_of_go_is_no_undefined_behaviour() {
        for (place, expected) in [
            ("kv.c:27:29", true),
            ("10:02:03 db | /usr/include/c++/12/bits/vector.tcc:27:29", true),
            ("kv.cc:27", true),
            ("<unknown>", true),
            ("panic", false),
            ("http: panic serving 127.0.0.1:5555", false),
            ("2027/01/05 10:02:03 server.go:27", false),
            ("2027-01-05T10:02:03", false),
        ] {
            assert_eq!(is_header(&format!("{place}: runtime error: overflow")), expected, "{place}");
        }
    }
}
