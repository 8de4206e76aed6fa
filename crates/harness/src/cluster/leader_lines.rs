//! The leader of a role by `leader_log`: the process that has logged that line last, or with the highest term.
//!
//! Logs do not say when a leader steps down. So it counts until its process ends or another one logs the line.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use history::NodeId;
use machine::procfs::Identity;
use targets::{LeaderLine, Leadership};

use super::RunCluster;
use crate::logs;

/// Each question about a node reads the logs of its whole role, and these come in bursts.
const READ_PERIOD: Duration = Duration::from_millis(20);
/// The most that is read of one log at a time. A longer line is read in parts.
const READ_LIMIT_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct LeaderLines {
    /// How far each log was read, by its device and inode, which a renamed log keeps.
    read_bytes: HashMap<(u64, u64), u64>,
    read_at: Option<Instant>,
    leader: Option<Claim>,
}

#[derive(Debug)]
struct Claim {
    node: NodeId,
    process: Identity,
    term: u64,
}

impl LeaderLines {
    /// Reads the new lines of a node, whose present process is taken for their author.
    fn read(&mut self, line: &LeaderLine, node: &NodeId, process: Option<Identity>, files: &[PathBuf]) {
        self.leader.take_if(|leader| leader.node == *node && Some(leader.process) != process);

        for file in files {
            let text = self.new_lines(file).unwrap_or_default();
            let Some(process) = process else { continue };

            for term in text.lines().filter_map(|text| line.term_in(text)) {
                if self.leader.as_ref().is_none_or(|leader| leader.term <= term) {
                    self.leader = Some(Claim { node: node.clone(), process, term });
                }
            }
        }
    }

    /// The complete lines that a log has gained.
    fn new_lines(&mut self, path: &Path) -> io::Result<String> {
        let mut file = File::open(path)?;
        let about = file.metadata()?;
        let position = self.read_bytes.entry((about.dev(), about.ino())).or_default();

        // Some servers empty their log when they start.
        if about.len() < *position {
            *position = 0;
        }

        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(*position))?;
        file.take(READ_LIMIT_BYTES).read_to_end(&mut bytes)?;

        let without_end = if bytes.len() as u64 == READ_LIMIT_BYTES { bytes.len() } else { 0 };
        bytes.truncate(memchr::memrchr(b'\n', &bytes).map_or(without_end, |end| end + 1));
        *position += bytes.len() as u64;
        Ok(logs::plain(&bytes))
    }

    fn leadership(&self, node: &NodeId) -> Leadership {
        let own = self.leader.as_ref().filter(|leader| leader.node == *node);
        Leadership { leads: own.is_some(), term: own.map_or(0, |leader| leader.term) }
    }
}

impl RunCluster {
    /// `None` if the role of the node has no `leader_log`.
    pub(super) fn logged_leadership(&self, node: &NodeId) -> Option<Leadership> {
        let line = self.control_of(node).leader_line()?;
        let role = self.role_of(node);

        let mut all = self.leader_lines.lock();
        let lines = all.entry(role.name.clone()).or_default();
        if lines.read_at.is_none_or(|time| time.elapsed() >= READ_PERIOD) {
            for peer in &role.nodes {
                let line = self.control_of(peer).leader_line().unwrap_or(line);
                lines.read(line, peer, self.processes.identity(peer), &self.log_files(peer));
            }
            lines.read_at = Some(Instant::now());
        }
        Some(lines.leadership(node))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    struct Scene {
        dir: tempfile::TempDir,
        lines: LeaderLines,
    }

    impl Scene {
        fn new() -> Self {
            Self { dir: tempfile::tempdir().unwrap(), lines: LeaderLines::default() }
        }

        /// The leader and its term after the process `pid` of a node has logged a text.
        fn logs(&mut self, node: usize, pid: i32, text: &str) -> Option<(usize, u64)> {
            let file = self.dir.path().join(node.to_string());
            File::options()
                .create(true)
                .append(true)
                .open(&file)
                .unwrap()
                .write_all(text.as_bytes())
                .unwrap();

            let line = LeaderLine::try_from(r"became leader(?: at term (\d+))?".to_owned()).unwrap();
            self.lines.read(&line, &NodeId::numbered(node), Some(Identity { pid, start_time: 1 }), &[file]);

            let all = (1..=3).map(|node| (node, self.lines.leadership(&NodeId::numbered(node))));
            all.filter(|(_, own)| own.leads).map(|(node, own)| (node, own.term)).next()
        }
    }

    #[test]
    fn highest_term_leads_until_its_process_ends() {
        let mut scene = Scene::new();
        assert_eq!(scene.logs(1, 10, "became leader at term 1"), None, "the line is not complete");
        assert_eq!(scene.logs(1, 10, "2\n"), Some((1, 12)));
        assert_eq!(scene.logs(2, 20, "became leader at term 11\n"), Some((1, 12)));
        assert_eq!(scene.logs(2, 20, "\x1b[1mbecame\x1b[0m leader at term 13\n"), Some((2, 13)));
        assert_eq!(scene.logs(2, 21, "starting\n"), None);
    }

    #[test]
    fn without_terms_the_last_line_counts_also_in_an_emptied_log() {
        let mut scene = Scene::new();
        assert_eq!(scene.logs(1, 10, "starting\nbecame leader\n"), Some((1, 0)));
        assert_eq!(scene.logs(2, 20, "became leader\n"), Some((2, 0)));
        assert_eq!(scene.logs(1, 10, "serving\n"), Some((2, 0)));

        File::create(scene.dir.path().join("1")).unwrap();
        assert_eq!(scene.logs(1, 11, "became leader\n"), Some((1, 0)));
    }
}
