//! `log-times.json`: when the lines of each log arrived. Reports place the lines without a usable timestamp by it, and the
//! judge tells by it which lines a process has survived.
//!
//! It counts lines and not bytes, because removing secrets changes the bytes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use history::{Nanos, NodeId, RunPaths};
use judge::run::stored::read_other;
use serde::{Deserialize, Serialize};

use crate::files;

pub(crate) const FILE: &str = "log-times.json";
const SCHEMA: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(crate) struct Arrivals {
    schema: u32,
    /// By the path of a log: times in milliseconds, each with the number of lines that had begun until then.
    logs: BTreeMap<String, Vec<(u64, usize)>>,
}

impl Default for Arrivals {
    fn default() -> Self {
        Self { schema: SCHEMA, logs: BTreeMap::new() }
    }
}

impl Arrivals {
    /// Empty for a run that was killed before it could write the file.
    pub(crate) fn read(run: &RunPaths) -> Self {
        read_other(&run.dir.join(FILE), SCHEMA).unwrap_or_default()
    }

    pub(crate) fn of(&self, run: &RunPaths, log: &Path) -> Vec<(Nanos, usize)> {
        let known = self.logs.get(&key(run, log)).into_iter().flatten();
        known.map(|&(ms, lines)| (Nanos::from_millis(ms), lines)).collect()
    }

    /// The logs of a node that had any line.
    pub(crate) fn logs_of(&self, run: &RunPaths, node: &NodeId) -> Vec<PathBuf> {
        let folders = [run.node(node), run.dir.join(super::KEPT_LOGS).join(&node.0)];
        let logs = self.logs.keys().map(|log| run.dir.join(log));
        logs.filter(|log| folders.iter().any(|folder| log.starts_with(folder))).collect()
    }

    /// `lengths` are in bytes. A log that cannot be read is left out; the search of the logs reports it.
    pub(crate) fn add(&mut self, run: &RunPaths, log: &Path, lengths: &[(Nanos, u64)]) {
        if let Ok(times) = in_lines(log, lengths)
            && !times.is_empty()
        {
            self.logs.insert(key(run, log), times);
        }
    }

    pub(crate) fn write(&self, run: &RunPaths) -> anyhow::Result<()> {
        files::write(&run.dir.join(FILE), &(serde_json::to_string(self)? + "\n"))
    }
}

/// How many lines had begun until a time, by the [times](Arrivals::of) of a log.
pub(crate) fn lines_until(times: &[(Nanos, usize)], time: Nanos) -> usize {
    let arrived = times.partition_point(|(arrival, _)| *arrival <= time);
    arrived.checked_sub(1).map_or(0, |last| times[last].1)
}

/// The path in the run directory. The files of a simulated disk move from one data folder to the other.
pub(crate) fn key(run: &RunPaths, log: &Path) -> String {
    let [data, disk] = files::DATA_FOLDERS;
    let parts = log.strip_prefix(&run.dir).unwrap_or(log).iter().enumerate();
    let path: PathBuf =
        parts.map(|(depth, part)| if depth == 2 && part == disk { data.as_ref() } else { part }).collect();
    path.display().to_string()
}

fn in_lines(log: &Path, lengths: &[(Nanos, u64)]) -> io::Result<Vec<(u64, usize)>> {
    let mut input = BufReader::new(File::open(log)?);
    let mut times: Vec<(u64, usize)> = Vec::new();
    let mut position = 0;
    let mut ended_lines = 0;

    for &(time, length) in lengths {
        let mut part = input.by_ref().take(length.saturating_sub(position));
        let mut is_in_line = false;
        while let block @ [.., last] = part.fill_buf()? {
            ended_lines += memchr::memchr_iter(b'\n', block).count();
            is_in_line = *last != b'\n';
            let read = block.len();
            part.consume(read);
        }
        position = length;

        let begun = ended_lines + usize::from(is_in_line);
        if times.last().is_none_or(|(_, before)| *before < begun) {
            times.push((time.0 / 1_000_000, begun));
        }
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_arrives_with_its_first_byte() {
        let folder = tempfile::tempdir().unwrap();
        let run = RunPaths::new(folder.path());
        let path = run.nodes().join("n1/disk/server.log");
        files::write(&path, "one\ntwo\nthree\n").unwrap();

        let lengths =
            [(100, 4), (200, 6), (300, 8), (400, 14)].map(|(ms, bytes)| (Nanos::from_millis(ms), bytes));
        let mut arrivals = Arrivals::default();
        arrivals.add(&run, &path, &lengths);
        arrivals.write(&run).unwrap();

        let read = Arrivals::read(&run).of(&run, &run.nodes().join("n1/data/server.log"));
        assert_eq!(read, [(100, 1), (200, 2), (400, 3)].map(|(ms, lines)| (Nanos::from_millis(ms), lines)));
    }
}
