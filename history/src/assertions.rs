//! `assertions.jsonl`: what nodes and commands have reported about their own assertions.
//!
//! The first line has the number of the format. Every other line is an [`Entry`], in the order of arrival. Entries are no
//! counts: each says that something has happened for the first time. For the crates of shakedown; not part of the public API.

#![allow(missing_docs, reason = "`docs/formats.md` describes the format")]

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{Nanos, NodeId, RunPaths};

/// The format that this version writes. Format 1 had fewer kinds of gaps, and knew only the SDK for Go.
pub const FORMAT: u32 = 2;

#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    pub format: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Entry {
    Assertion(Report),
    /// A process has said that commands may begin.
    Setup {
        time: Nanos,
        #[serde(flatten)]
        reporter: Reporter,
    },
    /// Reports may be missing.
    Gap(Gap),
}

/// One state of one assertion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// When the line was read. The lines themselves have no time.
    pub time: Nanos,
    #[serde(flatten)]
    pub reporter: Reporter,
    #[serde(rename = "type")]
    pub kind: Kind,
    pub state: State,
    /// With the kind, it identifies the assertion.
    pub id: String,
    pub message: String,
    /// Such as `bank.py:12 in transfer`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub location: String,
    /// JSON, which may be shortened. Only failures have it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub details: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Always,
    AlwaysOrUnreachable,
    Unreachable,
    Sometimes,
    Reachable,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::AlwaysOrUnreachable => "always or unreachable",
            Self::Unreachable => "unreachable",
            Self::Sometimes => "sometimes",
            Self::Reachable => "reachable",
        }
    }

    /// Whether it says what a run should reach, and so cannot fail.
    pub fn is_goal(self) -> bool {
        matches!(self, Self::Sometimes | Self::Reachable)
    }
}

/// Of several states of one assertion, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It exists, and was not evaluated.
    Declared,
    /// The condition of a `sometimes` was false.
    Unsatisfied,
    /// The condition was true, or a `reachable` was reached.
    Satisfied,
    /// The condition of an `always` was false, or an `unreachable` was reached.
    Failed,
}

/// A node, a command, or a command inside a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reporter {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

impl fmt::Display for Reporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.command, &self.node) {
            (Some(command), Some(node)) => write!(f, "command `{command}` on node {node}"),
            (Some(command), None) => write!(f, "command `{command}`"),
            (None, Some(node)) => write!(f, "node {node}"),
            (None, None) => f.write_str("an unknown process"),
        }
    }
}

/// The first time that reports could be missed for one cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub time: Nanos,
    #[serde(flatten)]
    pub reporter: Reporter,
    #[serde(rename = "type")]
    pub kind: GapKind,
    /// The beginning of the line, the limit, the error, or the language and version of the SDK.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapKind {
    UnreadableLine,
    /// Finished text that looks like an assertion, and may be a failed one.
    UnreadableFailure,
    /// Lines that had been read were replaced.
    Overwritten,
    /// An SDK is in use that empties its file when a process starts.
    TruncatingSdk,
    /// An SDK is in use whose last lines are lost when a signal ends its process.
    BufferingSdk,
    /// This machine has the library that the SDKs prefer to their file.
    ForeignLibrary,
    LineTooLong,
    FileTooLarge,
    TooManyAssertions,
    UnreadableFile,
}

/// An SDK that can lose reports, by its source code.
pub struct LossySdk {
    /// As it calls its language.
    pub language: &'static str,
    pub gap: GapKind,
    /// The first version that is known not to.
    pub fixed_in: Option<[u32; 3]>,
}

impl LossySdk {
    pub fn of(language: &str) -> Option<Self> {
        let all = [
            Self { language: "C++", gap: GapKind::BufferingSdk, fixed_in: Some([0, 5, 1]) },
            Self { language: "Go", gap: GapKind::TruncatingSdk, fixed_in: Some([0, 8, 0]) },
            Self { language: "JavaScript", gap: GapKind::TruncatingSdk, fixed_in: None },
            Self { language: "Python", gap: GapKind::TruncatingSdk, fixed_in: Some([0, 3, 0]) },
            Self { language: "Rust", gap: GapKind::TruncatingSdk, fixed_in: Some([0, 3, 0]) },
        ];
        all.into_iter().find(|sdk| sdk.language == language)
    }
}

pub fn path(run: &RunPaths) -> PathBuf {
    run.dir.join("assertions.jsonl")
}

/// The entries of a run; none if it has no such file. A last line that is still being written is left out.
///
/// # Errors
/// When the file cannot be read, is damaged, or has a later format.
pub fn read(run: &RunPaths) -> io::Result<Vec<Entry>> {
    let mut file = match File::open(path(run)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        opened => BufReader::new(opened?),
    };

    let mut entries = Vec::new();
    let mut line = Vec::new();
    for number in 1_u64.. {
        line.clear();
        file.read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") {
            break;
        }

        let damaged = |error| io::Error::other(format!("line {number} is damaged: {error}"));
        if number > 1 {
            entries.push(serde_json::from_slice(&line).map_err(damaged)?);
            continue;
        }

        let Header { format } = serde_json::from_slice(&line).map_err(damaged)?;
        if !(1..=FORMAT).contains(&format) {
            return Err(io::Error::other(format!(
                "it has format {format}; use a newer version of shakedown"
            )));
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{"format":1}
{"event":"setup","time":5,"node":"n1"}
{"event":"assertion","time":7,"command":"run","type":"always","state":"failed","id":"a","message":"a","location":"a.py:1","details":"{}"}
{"event":"gap","time":9,"node":"n1","type":"line-too-long","text":"1 MiB"}
"#;

    fn read_text(text: &str) -> io::Result<Vec<Entry>> {
        let folder = tempfile::tempdir().unwrap();
        let run = RunPaths::new(folder.path());
        std::fs::write(path(&run), text).unwrap();
        read(&run)
    }

    #[test]
    fn first_format_is_read_and_written() {
        let entries = read_text(FILE).unwrap();
        let written = Vec::from_iter(entries.iter().map(|entry| serde_json::to_string(entry).unwrap()));
        assert_eq!(written, Vec::from_iter(FILE.lines().skip(1)));
    }

    #[test]
    fn only_the_last_line_may_be_incomplete() {
        assert_eq!(read_text(&FILE[..FILE.len() - 9]).unwrap().len(), 2);
        assert!(read_text(&FILE.replace("failed", "fai")).unwrap_err().to_string().contains("line 3"));
        assert!(read_text("{\"format\":3}\n").unwrap_err().to_string().contains("format 3"));
    }
}
