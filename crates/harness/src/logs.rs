//! Reads the log files in a run directory, during the run or after it.
//!
//! Logs can have hundreds of megabytes, so they are read in blocks.

pub(crate) mod aborts;
pub(crate) mod arrivals;
pub(crate) mod cause;
pub(crate) mod confirmation;
pub(crate) mod crash_lines;
pub(crate) mod entry;
mod escapes;
mod frames;
pub(crate) mod last_words;
pub(crate) mod sanitizer;

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

use history::{NodeId, RunPaths};
use internal::lists::Order;
use internal::output;
use internal::text::shortened;
use memchr::memchr_iter;

pub(crate) use self::escapes::{plain, without_escapes};

/// The folder of a run with the lines that are not in the nodes' own files any more.
pub(crate) const KEPT_LOGS: &str = "kept-logs";

pub(crate) const BLOCK_BYTES: u64 = 256 << 10;
/// A longer line is read in parts.
pub(crate) const LINE_LIMIT_BYTES: u64 = 1 << 20;
/// How many blocks at the end of a process's output are searched for the cause of its exit: about 1 MiB.
const END_BLOCKS: usize = 4;
/// The part of a line that is shown, in characters.
const SHOWN_CHARS: usize = 300;

/// A line of a log, with its place.
pub(crate) struct Quote {
    /// Relative to the run directory.
    pub(crate) file: String,
    pub(crate) line: u64,
    /// As it is shown.
    pub(crate) text: String,
    /// As a run [keeps](kept) it.
    pub(crate) whole: String,
}

/// The standard output and the standard error of a node.
pub(crate) fn output(paths: &RunPaths, node: &NodeId) -> [PathBuf; 2] {
    ["stdout.log", "stderr.log"].map(|file| paths.node(node).join(file))
}

/// Sorts logs: empty ones first, and the one that was written last at the end.
pub(crate) fn by_time(mut logs: Vec<PathBuf>) -> Vec<PathBuf> {
    logs.order_by_key(|log| {
        let metadata = fs::metadata(log).ok()?;
        Some((metadata.len() > 0, metadata.modified().ok()))
    });
    logs
}

/// What is found first in the logs of a node, beginning with the last log. Only the output of one process is
/// searched, by default of the last one that has ended.
pub(crate) fn first_found(
    paths: &RunPaths,
    logs: &[PathBuf],
    process: Option<usize>,
    find: fn(&[String]) -> Option<(usize, String)>,
) -> Option<Quote> {
    logs.iter().rev().find_map(|log| {
        let (skipped, lines) = last_whole_lines(log, output::of_process(log, process));
        let (number, text) = find(&Vec::from_iter(lines.iter().map(|line| shown(line))))?;

        // What is found can be made of several lines.
        let line = lines.get(number.wrapping_sub(1)).filter(|line| shown(line).trim() == text);
        let whole = line.map_or(&*text, |line| line.trim()).to_owned();

        let file = log.strip_prefix(&paths.dir).unwrap_or(log).display().to_string();
        Some(Quote { file, line: (skipped + number) as u64, text, whole })
    })
}

/// Appends so many bytes, and the rest of their last line. Returns the number of bytes.
pub(crate) fn read_lines(input: &mut BufReader<File>, bytes: u64, block: &mut Vec<u8>) -> io::Result<usize> {
    let mut read = input.take(bytes).read_to_end(block)?;
    if !block.ends_with(b"\n") {
        read += input.take(LINE_LIMIT_BYTES).read_until(b'\n', block)?;
    }
    Ok(read)
}

/// How many lines begin within so many bytes at the start of a log.
pub(crate) fn lines_within(log: &Path, bytes: u64) -> usize {
    File::open(log)
        .map_or(0, |file| BufReader::new(file.take(bytes)).split(b'\n').map_while(Result::ok).count())
}

/// The last of some lines of a log as they are shown, after the number of all lines before them.
pub(crate) fn last_lines(log: &Path, wanted: Range<usize>) -> (usize, Vec<String>) {
    let (skipped, lines) = last_whole_lines(log, wanted);
    (skipped, lines.iter().map(|line| shown(line)).collect())
}

pub(crate) fn last_whole_lines(log: &Path, wanted: Range<usize>) -> (usize, Vec<String>) {
    let Ok(mut input) = File::open(log).map(BufReader::new) else { return (0, Vec::new()) };

    // Each block with the number of lines before it.
    let mut blocks: VecDeque<(usize, Vec<u8>)> = VecDeque::new();
    let mut counted = 0;
    let mut block = Vec::new();
    while counted < wanted.end
        && let Ok(1..) = read_lines(&mut input, BLOCK_BYTES, &mut block)
    {
        let before = counted;
        counted += memchr_iter(b'\n', &block).count();
        blocks.push_back((before, block));

        let oldest = if blocks.len() > END_BLOCKS { blocks.pop_front() } else { None };
        block = oldest.unwrap_or_default().1;
        block.clear();
    }

    let before = blocks.front().map_or(0, |(before, _)| *before);
    let skipped = before.max(wanted.start);
    let text = plain(&Vec::from_iter(blocks.into_iter().map(|(_, block)| block)).concat());
    (skipped, text.lines().take(wanted.end - before).skip(skipped - before).map(kept).collect())
}

/// As much of each line of an entry as its symptom can need.
pub(crate) fn kept(text: &str) -> String {
    Vec::from_iter(text.lines().map(|line| shortened(line.trim_end(), checker::symptom::LINE_CHARS)))
        .join("\n")
}

/// The beginning of a line.
pub(crate) fn shown(line: &str) -> String {
    shortened(line.trim_end(), SHOWN_CHARS)
}
