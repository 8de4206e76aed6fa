//! The end of what a command prints. All of it is read, so that the command never blocks, but little is kept.

use std::io;
use std::os::fd::OwnedFd;

use checker::commands::cases::Cases;
use checker::commands::{first_failure, with_failure};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;

use super::runners::RunnerOutput;
use crate::logs;
use crate::store::redact;

/// The output that the history has of a success, and of any other execution.
const SUCCESS_BYTES: usize = 2 << 10;
const FAILURE_BYTES: usize = 16 << 10;
/// The end that is kept in memory. It is much longer, so that a secret is whole when it is removed.
const KEPT_BYTES: usize = 4 * FAILURE_BYTES;
/// The most that a pipe can hold by default (`fs.pipe-max-size`). More comes only from a process that has escaped.
const PIPE_BYTES: usize = 1 << 20;

pub(super) struct Output {
    pipe: Receiver,
    end: Vec<u8>,
    is_whole: bool,
    secrets: Vec<String>,
    /// A failed test whose lines are no longer in memory.
    earlier_failure: Option<String>,
    runners: RunnerOutput,
}

impl Output {
    pub(super) fn new(pipe: OwnedFd, secrets: Vec<String>, is_inside: bool) -> io::Result<Self> {
        Ok(Self {
            pipe: Receiver::from_owned_fd(pipe)?,
            end: Vec::new(),
            is_whole: true,
            secrets,
            earlier_failure: None,
            runners: RunnerOutput::new(is_inside),
        })
    }

    /// Reads until it is cancelled.
    pub(super) async fn follow(&mut self) -> ! {
        loop {
            self.make_room();
            let Ok(read @ 1..) = self.pipe.read_buf(&mut self.end).await else {
                std::future::pending::<!>().await
            };
            self.runners.read(&self.end[self.end.len() - read..]);
        }
    }

    fn make_room(&mut self) {
        if self.end.len() >= 2 * KEPT_BYTES {
            let dropped = self.end.len() - KEPT_BYTES;

            // The message of a test may go on in the part that stays.
            if self.earlier_failure.is_none() && self.failure_in(dropped).is_some() {
                self.earlier_failure = self.failure_in(self.end.len());
            }
            self.end.drain(..dropped);
            self.is_whole = false;
        }
        self.end.reserve(KEPT_BYTES);
    }

    /// The first failure in the whole lines among so many bytes.
    fn failure_in(&self, bytes: usize) -> Option<String> {
        let lines = memchr::memrchr(b'\n', &self.end[..bytes])?;
        first_failure(&self.text(lines, usize::MAX))
    }

    fn text(&self, bytes: usize, limit: usize) -> String {
        let secrets = Vec::from_iter(self.secrets.iter().map(String::as_str));
        kept(&self.end[..bytes], self.is_whole, limit, &secrets)
    }

    /// Reads the rest when the command has ended, and returns what its test runners have reported.
    pub(super) fn cases(&mut self, has_status_0: bool) -> Option<Cases> {
        // The runtime may not have noticed yet that the pipe has more.
        let mut rest = 0;
        while rest < PIPE_BYTES {
            self.make_room();
            let Ok(read @ 1..) = rustix::io::read(&self.pipe, rustix::buffer::spare_capacity(&mut self.end))
            else {
                break;
            };
            self.runners.read(&self.end[self.end.len() - read..]);
            rest += read;
        }
        std::mem::take(&mut self.runners).finish(has_status_0)
    }

    /// After that, the end of the output as plain text without secrets. `reported` is its first failed test.
    pub(super) fn finish(mut self, has_succeeded: bool, reported: Option<String>) -> String {
        if has_succeeded {
            return self.text(self.end.len(), SUCCESS_BYTES);
        }

        self.end.push(b'\n');
        let text = self.text(self.end.len(), FAILURE_BYTES);

        // Cargo names a failed test at once, and again with its message at the end.
        let later = self.failure_in(self.end.len());
        let is_repeated = |earlier: &String| later.as_ref().is_some_and(|later| later.starts_with(earlier));
        match reported.or(self.earlier_failure.filter(|earlier| !is_repeated(earlier))).or(later) {
            Some(failure) => with_failure(text, &failure),
            None => text,
        }
    }
}

fn kept(bytes: &[u8], is_whole: bool, limit: usize, secrets: &[&str]) -> String {
    let text = redact::text(&logs::plain(bytes), secrets).replace("\r\n", "\n").replace('\r', "\n");
    let text = text.trim_end();

    // The start of a cut output may be the rest of a secret.
    let unsafe_start =
        if is_whole { 0 } else { secrets.iter().map(|secret| secret.len()).max().unwrap_or(0) };
    let start = text.ceil_char_boundary(text.len().saturating_sub(limit).max(unsafe_start));
    if start == 0 && is_whole {
        return text.to_owned();
    }

    let end = &text[start..];
    format!("…\n{}", end.split_once('\n').map_or(end, |(_, whole_lines)| whole_lines))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn end_is_plain_text_without_any_part_of_a_secret() {
        let secrets = ["hunter2-secret"];
        assert_eq!(kept(b"\x1b[31mred\x1b[0m\r\n\xff\x00ok\n", true, 99, &[]), "red\n\u{fffd}ok");
        assert_eq!(kept(b"first\nsecond\nthird\n", true, 9, &[]), "…\nthird");

        for limit in 0..30 {
            assert!(!kept(b"password hunter2-secret", true, limit, &secrets).contains("cret"));
            assert!(!kept(b"2-secret was cut off before", false, limit, &secrets).contains("cret"));
        }
    }

    #[tokio::test]
    async fn memory_does_not_grow_with_the_output() {
        let (pipe, mut command) = io::pipe().unwrap();
        let mut output = Output::new(pipe.into(), Vec::new(), false).unwrap();
        let prints = tokio::task::spawn_blocking(move || {
            command.write_all(b"--- FAIL: TestA (1s)\n    a_test.go:1: wrong\n").unwrap();
            (0..300).for_each(|_| command.write_all(&[b'x'; 100_000]).unwrap());
            command.write_all(b"\nlast line\n").unwrap();
        });

        tokio::select! {
            printed = prints => printed.unwrap(),
            never = output.follow() => match never {},
        }
        assert!(output.end.capacity() <= 8 * KEPT_BYTES, "{}", output.end.capacity());
        assert_eq!(output.cases(false).unwrap().failed[0].name, "TestA");
        assert_eq!(output.finish(false, None), "first failure: TestA: a_test.go:1: wrong\n…\nlast line");
    }
}
