//! Lets a kill wait for a matching line in the output of a node: `kill:REGEX`.
//!
//! Some recovery bugs need a crash between two particular steps, and a log line shows when the process is between them.
//! New output is read every two milliseconds, so the kill comes a few milliseconds after the line, and the node may
//! have continued meanwhile. Other faults start and end while it waits. If no line matches in time, the fault is
//! skipped with that reason. The evidence is that of a kill, with the line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use history::NodeId;
use internal::text::shortened;
use regex_lite::Regex;
use tokio::time::Instant;

use super::{Ready, Record, WAIT_SHARE};
use crate::faults::fault::{NODES_PREFIX, Scope};
use crate::terms::skip::Skip;

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The maximum length of a line, in bytes; longer lines are ignored.
const LINE_LIMIT_BYTES: u64 = 256 << 10;
/// How much of a line is quoted, in characters.
const QUOTED_CHARACTERS: usize = 200;

type Tails = Vec<(NodeId, Tail)>;

impl Record<'_> {
    /// Waits for a line that matches, for most of the planned time, and chooses the node that wrote it. Skips the fault
    /// if none comes.
    pub(super) async fn watch(&self, pattern: &str) -> Result<Ready<'_>, String> {
        let until = Instant::now() + Duration::from(self.scheduled.duration);
        let tails = self.tails().await.map_err(|skip| self.not_tried(skip))?;
        self.at_line(pattern, tails, until)
            .await
            .map_err(|Skip(reason)| format!("{}: {reason}", self.nemesis))
    }

    /// Opens the output of the chosen nodes, or of all: only lines from here on count.
    async fn tails(&self) -> Result<Tails, Skip> {
        let _injection = self.runner.injection().await?;
        let nodes = match self.scheduled.selector.as_str() {
            "any" => self.request("any").pool(self.cluster).await?,
            // The node is locked again when the line has appeared.
            selector => self.allowed(self.choose(selector).await?)?.scope.nodes,
        };
        let mut tails = Vec::new();
        for node in &nodes {
            for path in self.cluster.processes().outputs(node) {
                let failed = |error| Skip(format!("cannot watch {}: {error}", path.display()));
                tails.push((node.clone(), Tail::at_end(&path).map_err(failed)?));
            }
        }
        Ok(tails)
    }

    async fn at_line(&self, pattern: &str, mut tails: Tails, until: Instant) -> Result<Ready<'_>, Skip> {
        let pattern = Regex::new(pattern)?;
        let latest = until - Duration::from(self.scheduled.duration) / WAIT_SHARE;
        let find = |(node, tail): &mut (NodeId, Tail)| Some((node.clone(), tail.find(&pattern)?));
        let (node, line) = loop {
            if let Some(found) = tails.iter_mut().find_map(find) {
                break found;
            }
            let next = latest.min(Instant::now() + POLL_INTERVAL);
            if self.runner.stopped_before(next).await || next == latest {
                return Err(Skip(format!("no line that matches {pattern} came in time")));
            }
        };
        let ready = self.choose(&format!("{NODES_PREFIX}{node}")).await?;
        let node = &ready.scope.nodes;
        let scope = Scope::of_nodes(&self.request(&self.scheduled.selector), self.cluster, node, node);
        let at_line = format!(" at the line {:?}", shortened(&line, QUOTED_CHARACTERS));
        self.allowed(Ready { scope, at_line, until, ..ready })
    }
}

/// The new part of a file.
struct Tail {
    file: BufReader<File>,
    /// The beginning of an incomplete line.
    begun: Vec<u8>,
}

impl Tail {
    fn at_end(path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(Self { file: BufReader::new(file), begun: Vec::new() })
    }

    /// The first new line that matches. The files are in the page cache, so reading them is fast.
    fn find(&mut self, pattern: &Regex) -> Option<String> {
        // A file that cannot be read yields no lines, and the fault is skipped for that reason.
        while let Ok(1..) = (&mut self.file).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut self.begun) {
            if self.begun.ends_with(b"\n") {
                let line = String::from_utf8_lossy(&self.begun).trim_end().to_owned();
                self.begun.clear();
                if pattern.is_match(&line) {
                    return Some(line);
                }
            } else if self.begun.len() as u64 >= LINE_LIMIT_BYTES {
                self.begun.clear();
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn only_whole_new_lines_count() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "leader before").unwrap();
        let mut tail = Tail::at_end(file.path()).unwrap();
        for (appended, found) in [
            ("", None),
            ("no\nlead", None),
            ("er of term", None),
            (" 3\nleader of term 4\n", Some("leader of term 3")),
            ("", Some("leader of term 4")),
            ("", None),
        ] {
            file.write_all(appended.as_bytes()).unwrap();
            assert_eq!(tail.find(&Regex::new("leader").unwrap()).as_deref(), found, "{appended:?}");
        }
    }
}
