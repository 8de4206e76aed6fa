//! Which lines of a node's output each of its processes wrote.
//!
//! All processes of a node append to the same logs. For each exit, `stderr.exits` has a line with the length of `stderr.log` at that
//! time, in lines and in bytes. Readers use the lines, because removing secrets changes the number of bytes.
//! `stderr.stacks` has the same for the time at which the node was asked for its stacks.
//! `stderr.tolerated` exists if the node was ever allowed to fail. Only the running test knows when.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

const EXTENSION: &str = "exits";
const STACKS_EXTENSION: &str = "stacks";
const TOLERATED_EXTENSION: &str = "tolerated";
const BLOCK_BYTES: usize = 64 << 10;

/// All files that can have notes about a log.
pub fn marks(log: &Path) -> [PathBuf; 3] {
    [EXTENSION, STACKS_EXTENSION, TOLERATED_EXTENSION].map(|extension| log.with_extension(extension))
}

/// Notes that a process that wrote to a log has ended.
pub fn mark_exit(log: &Path) -> io::Result<()> {
    mark(log, EXTENSION)
}

/// Notes that the rest of a log is the response to a signal for stacks, and so says nothing about an earlier failure.
pub fn mark_stacks(log: &Path) -> io::Result<()> {
    mark(log, STACKS_EXTENSION)
}

/// Notes that some lines of a log are tolerated.
pub fn mark_tolerance(log: &Path) -> io::Result<()> {
    File::create(log.with_extension(TOLERATED_EXTENSION)).map(drop)
}

pub fn has_tolerance(log: &Path) -> bool {
    log.with_extension(TOLERATED_EXTENSION).exists()
}

fn mark(log: &Path, extension: &str) -> io::Result<()> {
    let (mut lines, bytes) = lengths(log, EXTENSION).pop().unwrap_or_default();
    let mut input = BufReader::with_capacity(BLOCK_BYTES, File::open(log)?);
    input.seek(SeekFrom::Start(bytes))?;

    let mut is_in_line = false;
    while let block @ [.., last] = input.fill_buf()? {
        lines += memchr::memchr_iter(b'\n', block).count();
        is_in_line = *last != b'\n';
        let length = block.len();
        input.consume(length);
    }
    lines += usize::from(is_in_line);

    let mut exits = File::options().append(true).create(true).open(log.with_extension(extension))?;
    writeln!(exits, "{lines} {}", input.stream_position()?)
}

/// The lines of a log, from 0, that a process wrote: the one with this number, from 0, or else the last one that has ended. All lines
/// if that is not known. Those after a signal for stacks are left out.
pub fn of_process(log: &Path, process: Option<usize>) -> Range<usize> {
    let lengths = lengths(log, EXTENSION);
    let mut parts = lengths.windows(2).map(|part| part[0].0..part[1].0);
    let part = match process {
        Some(number) => parts.nth(number),
        None => parts.next_back(),
    };
    let part = part.unwrap_or(0..usize::MAX);

    let signal = self::lengths(log, STACKS_EXTENSION).get(1).map(|(lines, _)| *lines);
    part.start..signal.filter(|line| part.contains(line)).unwrap_or(part.end)
}

/// The length of a log at each exit, in lines.
pub fn lines_at_exits(log: &Path) -> Vec<usize> {
    lengths(log, EXTENSION).into_iter().skip(1).map(|(lines, _)| lines).collect()
}

/// The lines and bytes of a log at its beginning, and at each mark.
fn lengths(log: &Path, extension: &str) -> Vec<(usize, u64)> {
    let exits = std::fs::read_to_string(log.with_extension(extension)).unwrap_or_default();
    let length = |line: &str| {
        let (lines, bytes) = line.split_once(' ')?;
        Some((lines.parse().ok()?, bytes.parse().ok()?))
    };
    std::iter::once((0, 0)).chain(exits.lines().map_while(length)).collect()
}
