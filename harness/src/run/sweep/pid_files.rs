//! A server refuses to start while the pid in its pid file is in use, by whichever process. A sweep starts so many
//! processes that the kernel soon gives the recorded pids to others. Such a refusal says nothing about the state.

use std::fs;
use std::io;
use std::path::PathBuf;

use nemesis::disk::tree;
use nemesis::procfs;

use super::job::Job;

/// Linux never reuses lower pids (`RESERVED_PIDS`), so they are from a namespace of the server.
const LOWEST_REUSED_PID: i32 = 300;

impl Job<'_> {
    pub(super) fn pid_files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for node in &self.cluster.nodes {
            let data = self.cluster.stored_data(node);
            files.extend(tree::entries(&data)?.into_keys().map(|file| data.join(file)));
        }

        files.retain(|file| file.extension().or(file.file_name()).is_some_and(|end| end == "pid"));
        files.retain(|file| file.is_file());
        Ok(files)
    }

    /// Whether a pid file names a live process or thread. No node may run.
    pub(super) fn is_pid_taken(&self) -> io::Result<bool> {
        let pid_in = |file: PathBuf| fs::read_to_string(file).ok()?.split_whitespace().next()?.parse().ok();
        let pids = self.pid_files()?.into_iter().filter_map(pid_in).filter(|pid| *pid >= LOWEST_REUSED_PID);
        Ok(pids.filter_map(procfs::identity).any(|process| process.is_alive()))
    }
}
