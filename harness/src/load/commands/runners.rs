//! Passes the whole output of a command to the readers of test runners, line by line and in bounded memory.

#[cfg(test)]
mod tests;

use checker::commands::cases::Cases;
use checker::commands::runners::Runners;

use crate::logs;

/// The rest of a longer line is not read.
const LINE_BYTES: usize = 32 << 10;

#[derive(Default)]
pub(super) struct RunnerOutput {
    runners: Runners,
    line: Vec<u8>,
}

impl RunnerOutput {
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
        self.runners.read(&logs::plain(&self.line));
        self.line.clear();
    }

    /// See [`Runners::finish`].
    pub(super) fn finish(mut self, has_status_0: bool) -> Option<Cases> {
        self.end_line();
        self.runners.finish(has_status_0)
    }
}
