//! The logs of the nodes: their output, and the files that they write themselves.
//!
//! [`search`] finds the lines that the target must never write. This file quotes logs in messages.
//!
//! A log may have tens of megabytes. It is read in [`block_in_place`], or the links and clients on that thread would stand still.

mod exceptions;
pub(crate) mod killed;
mod report_files;
mod scan;
mod search;
mod served;
mod symptoms;

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use history::{NodeId, RunPaths};
use internal::lists::distinct;
use internal::text::count;
use targets::Server;
use tokio::task::block_in_place;

pub(crate) use self::search::RunLogs;
use crate::files;
use crate::logs::{KEPT_LOGS, Quote, by_time, cause, first_found, last_lines, output, plain, shown};

/// The lines that are shown of the beginning, and of the end, of a log.
const SHOWN_LINES: usize = 5;
/// Why output may be missing, and the fix.
pub(crate) const BUFFERING: &str = "many programs buffer what they print into a pipe; flush each line, print to standard error, or use `stdbuf -oL`";

/// The files that a node writes itself, each with its pattern.
fn own(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<(String, PathBuf)> {
    let Some(server) = server.filter(|server| !server.log_patterns().is_empty()) else { return Vec::new() };
    let directory = paths.node(node);
    let data = directory.join(files::DATA_FOLDERS[0]);
    let stored = stored_data(&directory);

    // An open file below the mount point would prevent the unmount.
    let mut logs = server.own_logs(node, &directory, &stored);
    if stored != data {
        logs.retain(|(_, log)| log.canonicalize().is_ok_and(|file| !file.starts_with(&data)));
    }
    logs
}

/// Where this process finds the data in the folder of a node.
fn stored_data(directory: &Path) -> PathBuf {
    let [data, disk] = files::DATA_FOLDERS.map(|folder| directory.join(folder));

    // A simulated disk has its files in `disk`. Its mount point looks empty here, or is on another device.
    let device = |folder: &Path| folder.metadata().ok().map(|metadata| metadata.dev());
    let is_mount_point = || device(&data) != device(&disk) || files::entries(&data).is_empty();
    if disk.is_dir() && is_mount_point() { disk } else { data }
}

/// The files in the folder of a node to which a sanitizer has written a report.
fn reports(paths: &RunPaths, node: &NodeId) -> Vec<PathBuf> {
    let directory = paths.node(node);
    report_files::in_folder(&directory, &stored_data(&directory))
}

/// All logs that a stored run has of a node.
pub(crate) fn stored(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<PathBuf> {
    let mut all = distinct(files::entries(&paths.dir.join(KEPT_LOGS).join(&node.0)));
    all.extend(of_node(paths, node, server));
    with_further(all, reports(paths, node))
}

fn with_further(mut logs: Vec<PathBuf>, further: Vec<PathBuf>) -> Vec<PathBuf> {
    for log in further {
        if !logs.contains(&log) {
            logs.push(log);
        }
    }
    logs
}

/// The logs of a node that exist, each once.
pub(crate) fn of_node(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<PathBuf> {
    let own = own(paths, node, server).into_iter().map(|(_, log)| log);
    let mut known = BTreeSet::new();
    let all = output(paths, node).into_iter().chain(own);
    all.filter(|log| log.canonicalize().is_ok_and(|file| known.insert(file))).collect()
}

/// Why the last process of a node has ended, for error messages; if that is not known, what the node wrote last.
pub(crate) fn last_words(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> String {
    // The end of the log says more than one line, if it includes the error.
    let before_end = |lines: &[String]| {
        cause::error_before_shutdown(lines).filter(|(number, _)| number + SHOWN_LINES <= lines.len())
    };

    let found = block_in_place(|| {
        let logs = by_time(of_node(paths, node, server));
        let find = |find| first_found(paths, &logs, None, find);
        find(cause::cause).or_else(|| find(before_end))
    });
    match found {
        Some(Quote { file, line, text, .. }) => {
            format!("Its log says: {text} ({file}:{line}).{}", standard_error(paths, node, file.as_ref()))
        }
        None => end(paths, node, server),
    }
}

/// What a node wrote last, for error messages: the end of a log that ends with an error, or else of the one that it wrote to
/// last; and the end of its standard error.
pub(crate) fn end(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> String {
    let logs = by_time(of_node(paths, node, server));
    let ends = logs.into_iter().map(|log| (distinct_end(&log), log));
    let chosen = ends.max_by_key(|(lines, _)| cause::final_error(lines).is_some());
    let (lines, log) = chosen.unwrap_or_else(|| (Vec::new(), paths.node(node).join("stderr.log")));

    let file = log.strip_prefix(&paths.dir).unwrap_or(&log);
    let end = if lines.is_empty() { "(empty)".to_owned() } else { lines.join("\n") };
    format!("{} ends with: {end}{}", file.display(), standard_error(paths, node, file))
}

/// Further lines with its end, unless it is empty or is the `quoted` log. A launch script prints its progress to standard
/// output, and the program that it runs prints the cause here.
fn standard_error(paths: &RunPaths, node: &NodeId, quoted: &Path) -> String {
    let [_, log] = output(paths, node);
    let file = log.strip_prefix(&paths.dir).unwrap_or(&log);
    if file == quoted {
        return String::new();
    }

    match &distinct_end(&log)[..] {
        [] => String::new(),
        lines => format!("\n{} ends with: {}", file.display(), lines.join("\n")),
    }
}

/// The last lines of a log. A line that is repeated with other numbers is shown once: a node that hangs may log each
/// refused client, and the cause comes before that.
fn distinct_end(log: &Path) -> Vec<String> {
    let mut later = None;
    let is_new = |line: &String| {
        let without_digits = Some(line.replace(|letter: char| letter.is_ascii_digit(), ""));
        std::mem::replace(&mut later, without_digits.clone()) != without_digits
    };

    let (_, lines) = block_in_place(|| last_lines(log, 0..usize::MAX));
    let mut lines = Vec::from_iter(lines.into_iter().rev().filter(is_new).take(SHOWN_LINES));
    lines.reverse();
    lines
}

/// The first and the last lines of a log, for error messages: the cause is often in the first ones.
pub(crate) fn both_ends(log: &Path) -> String {
    let lines = lines(log);
    let left_out = lines.len().saturating_sub(2 * SHOWN_LINES);
    match left_out {
        _ if lines.is_empty() => "(empty)".to_owned(),
        0 => lines.join("\n"),
        _ => {
            let (first, last) = (&lines[..SHOWN_LINES], &lines[SHOWN_LINES + left_out..]);
            format!("{}\n… ({})\n{}", first.join("\n"), count(left_out, "more line"), last.join("\n"))
        }
    }
}

/// The lines of a log as they are shown.
fn lines(log: &Path) -> Vec<String> {
    plain(&std::fs::read(log).unwrap_or_default()).lines().map(shown).collect()
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    fn run_with_node() -> (tempfile::TempDir, RunPaths, NodeId) {
        let (dir, node) = (tempfile::tempdir().unwrap(), NodeId::numbered(2));
        let paths = RunPaths::new(dir.path().join("run"));
        std::fs::create_dir_all(paths.node(&node)).unwrap();
        (dir, paths, node)
    }

    #[test]
    fn last_written_log_that_is_not_empty_explains_an_error() {
        let (_dir, paths, node) = run_with_node();
        let write = |file, text: &str, seconds| {
            let path = paths.node(&node).join(file);
            std::fs::write(&path, text).unwrap();
            let modified = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
            File::options().append(true).open(path).unwrap().set_modified(modified).unwrap();
        };
        let explained = || end(&paths, &node, None);
        write("stderr.log", "WARNING: an option is deprecated\n", 1);
        write("stdout.log", "started\nERROR no such file\n", 2);
        let warning = "nodes/n2/stderr.log ends with: WARNING: an option is deprecated";
        assert_eq!(
            explained(),
            format!("nodes/n2/stdout.log ends with: started\nERROR no such file\n{warning}")
        );
        let refusals: String = (8..20).map(|pid| format!("[{pid}] not ready\n")).collect();
        write("stdout.log", &format!("[7] PANIC\n{refusals}"), 2);
        assert_eq!(
            explained(),
            format!("nodes/n2/stdout.log ends with: [7] PANIC\n[19] not ready\n{warning}")
        );
        write("stdout.log", "", 3);
        assert_eq!(explained(), warning);
    }

    #[test]
    fn other_tasks_go_on_while_a_log_is_read() {
        for read in [end, last_words] {
            let (_dir, paths, node) = run_with_node();
            // Reading a pipe takes until the other task has written to it.
            let log = paths.node(&node).join("stderr.log");
            rustix::fs::mkfifoat(rustix::fs::CWD, &log, rustix::fs::Mode::RWXU).unwrap();
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
            let (done, result) = std::sync::mpsc::channel();
            runtime.spawn(async move {
                tokio::spawn(async move { std::fs::write(log, "FATAL: late\n") });
                done.send(read(&paths, &node, None))
            });
            let said = result.recv_timeout(std::time::Duration::from_secs(60));
            runtime.shutdown_background();
            assert!(said.expect("the other task never ran").contains("FATAL: late"));
        }
    }

    #[test]
    fn last_words_are_those_of_the_last_process() {
        let (_dir, paths, node) = run_with_node();
        let log = paths.node(&node).join("stderr.log");
        for written in ["FATAL: tolerated\n", "FATAL: tolerated\nbad option\n"] {
            std::fs::write(&log, written).unwrap();
            internal::output::mark_exit(&log).unwrap();
        }

        assert!(last_words(&paths, &node, None).ends_with("bad option"));
    }

    #[test]
    fn error_shows_the_first_and_the_last_lines_of_a_long_log() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("init.log");
        let write = |lines: usize| {
            let text: String = (1..=lines).map(|line| format!("\x1b[31m{line}\x1b[0m\n")).collect();
            std::fs::write(&log, text).unwrap();
            both_ends(&log).replace('\n', " ")
        };
        assert_eq!(write(0), "(empty)");
        assert_eq!(write(10), "1 2 3 4 5 6 7 8 9 10");
        assert_eq!(write(14), "1 2 3 4 5 … (4 more lines) 10 11 12 13 14");
    }
}
