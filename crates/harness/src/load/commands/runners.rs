//! Passes the whole output of a command to the readers of test runners, line by line and in bounded memory.

#[cfg(test)]
mod tests;

use checker::commands::cases::{Case, Cases};
use checker::commands::runners::Runners;
use checker::symptom::name_of_line;

use crate::logs;

/// The rest of a longer line is not read.
const LINE_BYTES: usize = 32 << 10;

#[derive(Default)]
pub(super) struct RunnerOutput {
    runners: Runners,
    line: Vec<u8>,
    /// Whether the command is a part of the system, whose sanitizers may report a bug and go on.
    is_inside: bool,
    report: Option<Case>,
}

impl RunnerOutput {
    pub(super) fn new(is_inside: bool) -> Self {
        Self { is_inside, ..Self::default() }
    }

    /// Reads the next bytes of the output.
    pub(super) fn read(&mut self, mut bytes: &[u8]) {
        loop {
            let end = memchr::memchr2(b'\n', b'\r', bytes);
            let kept = end.unwrap_or(bytes.len()).min(LINE_BYTES - self.line.len());
            self.line.extend_from_slice(&bytes[..kept]);

            let Some(end) = end else { return };
            self.end_line();
            bytes = &bytes[end + 1..];
        }
    }

    fn end_line(&mut self) {
        let line = logs::plain(&self.line);
        if self.is_inside && self.report.is_none() && logs::sanitizer::is_header(&line) {
            self.report = Some(Case::new(&name_of_line(&line)).with_message(&line));
        }

        self.runners.read(&line);
        self.line.clear();
    }

    /// See [`Runners::finish`].
    pub(super) fn finish(mut self, has_status_0: bool) -> Option<Cases> {
        self.end_line();
        let cases = self.runners.finish(has_status_0);
        let Some(report) = self.report else { return cases };

        let mut cases = cases.unwrap_or_default();
        cases.has_failure = true;
        cases.failed.push(report);
        Some(cases)
    }
}
