//! The logs of the nodes: their output, and the files that they write themselves.
//!
//! [`search`] finds the lines that the target must never write. This file quotes logs in messages.
//!
//! A log may have tens of megabytes. It is read in [`block_in_place`], or the links and clients on that thread would stand still.

mod escapes;
pub(crate) mod not_recovered;
mod sanitizer;
mod scan;
mod search;

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::BufReader;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use checker::run_health;
use history::{NodeId, RunEvent, RunPaths};
use internal::text::{count, shortened};
use memchr::memchr_iter;
use nemesis::output;
use targets::Server;
use tokio::task::block_in_place;

pub(crate) use self::escapes::{plain, without_escapes};
pub(crate) use self::search::{KEPT_LOGS, RunLogs};
use super::log_cause;
use crate::files;

/// The entry of `run.json` with the duration of the search.
pub(crate) const SEARCH_TIME: &str = "log_search_ms";
/// How many blocks at the end of a process's output are searched for the cause of its exit: about 1 MiB.
const END_BLOCKS: usize = 4;
/// The part of a line that is shown, in characters.
const SHOWN_CHARS: usize = 300;
/// The lines that are shown of the beginning, and of the end, of a log.
const SHOWN_LINES: usize = 5;

/// The standard output and the standard error of a node.
pub(crate) fn output(paths: &RunPaths, node: &NodeId) -> [PathBuf; 2] {
    ["stdout.log", "stderr.log"].map(|file| paths.node(node).join(file))
}

/// The files that a node writes itself, each with its pattern.
fn own(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<(String, PathBuf)> {
    let Some(server) = server else { return Vec::new() };
    let directory = paths.node(node);
    let [data, disk] = files::DATA_FOLDERS.map(|folder| directory.join(folder));

    // A simulated disk has its files in `disk`. Its mount point looks empty here, or is on another device.
    let device = |folder: &Path| folder.metadata().ok().map(|metadata| metadata.dev());
    let is_mount_point = || device(&data) != device(&disk) || files::entries(&data).is_empty();
    if !disk.is_dir() || !is_mount_point() {
        return server.own_logs(node, &directory, &data);
    }

    // An open file below the mount point would prevent the unmount.
    let mut logs = server.own_logs(node, &directory, &disk);
    logs.retain(|(_, log)| log.canonicalize().is_ok_and(|file| !file.starts_with(&data)));
    logs
}

/// The logs of a node that exist, each once.
pub(crate) fn of_node(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<PathBuf> {
    let own = own(paths, node, server).into_iter().map(|(_, log)| log);
    let mut known = BTreeSet::new();
    let all = output(paths, node).into_iter().chain(own);
    all.filter(|log| log.canonicalize().is_ok_and(|file| known.insert(file))).collect()
}

/// Adds what the logs say about crashes that no forbidden line explains. A program that ends itself often says why in its last
/// line.
pub(crate) fn explain_crashes(paths: &RunPaths, events: &mut Vec<RunEvent>) {
    let nodes: Vec<NodeId> = run_health::unexplained_crashes(events).into_iter().cloned().collect();
    let explain = |node: NodeId| {
        let exits =
            events.iter().filter(|event| matches!(event, RunEvent::Exited { node: of, .. } if *of == node));
        let crashes = exits.enumerate().filter_map(|(process, exit)| match exit {
            RunEvent::Exited { time, status, licensed: false, .. } => Some((process, *time, status)),
            _ => None,
        });
        let (process, time, status) = crashes.last()?;
        let find = |find| first_found(paths, &node, None, Some(process), find);
        let last = || find(last_error_or_line).filter(|_| status.starts_with("exit "));
        let (file, line, text) = find(log_cause::cause).or_else(last)?;
        Some(RunEvent::ForbiddenLog { time, node, file, line, text })
    };
    let explained: Vec<RunEvent> = nodes.into_iter().filter_map(explain).collect();
    events.extend(explained);
}

/// The error before an orderly shutdown, or else the last line of a log that is not empty, with its number.
fn last_error_or_line(lines: &[String]) -> Option<(usize, String)> {
    let at = lines.iter().rposition(|line| !line.trim().is_empty())?;
    log_cause::error_before_shutdown(lines).or_else(|| Some((at + 1, lines[at].clone())))
}

/// What is found first in the logs of a node, beginning with the one that it wrote to last: file, number and text of a line. Only
/// the output of one process is searched, by default of the last one that has ended.
fn first_found(
    paths: &RunPaths,
    node: &NodeId,
    server: Option<&dyn Server>,
    process: Option<usize>,
    find: fn(&[String]) -> Option<(usize, String)>,
) -> Option<(String, u64, String)> {
    let in_log = |log: PathBuf| {
        let (skipped, lines) = last_lines(&log, output::of_process(&log, process));
        let (number, text) = find(&lines)?;
        let file = log.strip_prefix(&paths.dir).unwrap_or(&log).display().to_string();
        Some((file, (skipped + number) as u64, text))
    };
    block_in_place(|| by_time(paths, node, server).into_iter().rev().find_map(in_log))
}

/// Why the last process of a node has ended, for error messages; if that is not known, what the node wrote last.
pub(crate) fn last_words(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> String {
    let cause = first_found(paths, node, server, None, log_cause::cause);
    // The end of the log says more than one line, if it includes the error.
    let before_end = |lines: &[String]| {
        log_cause::error_before_shutdown(lines).filter(|(number, _)| number + SHOWN_LINES <= lines.len())
    };
    match cause.or_else(|| first_found(paths, node, server, None, before_end)) {
        Some((file, number, text)) => format!("Its log says: {text} ({file}:{number})."),
        None => end(paths, node, server),
    }
}

/// The logs of a node: empty ones first, and the one that it wrote to last at the end.
fn by_time(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> Vec<PathBuf> {
    let written = |log: &PathBuf| {
        let about = std::fs::metadata(log).ok()?;
        Some((about.len() > 0, about.modified().ok()))
    };
    let mut logs = of_node(paths, node, server);
    logs.sort_by_key(written);
    logs
}

/// What a node wrote last, for error messages: the end of the log that it wrote to last. A line that is repeated with other numbers
/// is shown once: a node that hangs may log each refused client, and the cause comes before that.
pub(crate) fn end(paths: &RunPaths, node: &NodeId, server: Option<&dyn Server>) -> String {
    let last = by_time(paths, node, server).pop();
    let last = last.unwrap_or_else(|| paths.node(node).join("stderr.log"));
    let mut later = None;
    let is_new = |line: &String| {
        let without_digits = Some(line.replace(|letter: char| letter.is_ascii_digit(), ""));
        std::mem::replace(&mut later, without_digits.clone()) != without_digits
    };
    let mut lines: Vec<String> = block_in_place(|| {
        last_lines(&last, 0..usize::MAX).1.into_iter().rev().filter(is_new).take(SHOWN_LINES).collect()
    });
    lines.reverse();
    let end = if lines.is_empty() { "(empty)".to_owned() } else { lines.join("\n") };
    format!("{} ends with: {end}", last.strip_prefix(&paths.dir).unwrap_or(&last).display())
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

/// The last of some lines of a log as they are shown, after the number of all lines before them.
fn last_lines(log: &Path, wanted: Range<usize>) -> (usize, Vec<String>) {
    let Ok(mut input) = File::open(log).map(BufReader::new) else { return (0, Vec::new()) };

    // Each block with the number of lines before it.
    let mut blocks: VecDeque<(usize, Vec<u8>)> = VecDeque::new();
    let mut counted = 0;
    let mut block = Vec::new();
    while counted < wanted.end
        && let Ok(1..) = scan::read_lines(&mut input, scan::BLOCK_BYTES, &mut block)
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
    (skipped, text.lines().take(wanted.end - before).skip(skipped - before).map(shown).collect())
}

/// The beginning of a line.
pub(crate) fn shown(line: &str) -> String {
    shortened(line.trim_end(), SHOWN_CHARS)
}

#[cfg(test)]
mod tests {
    use history::Nanos;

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
        assert_eq!(explained(), "nodes/n2/stdout.log ends with: started\nERROR no such file");
        let refusals: String = (8..20).map(|pid| format!("[{pid}] not ready\n")).collect();
        write("stdout.log", &format!("[7] PANIC\n{refusals}"), 2);
        assert_eq!(explained(), "nodes/n2/stdout.log ends with: [7] PANIC\n[19] not ready");
        write("stdout.log", "", 3);
        assert_eq!(explained(), "nodes/n2/stderr.log ends with: WARNING: an option is deprecated");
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

    /// The line that explains why one of four processes of a node ended with this status.
    fn explanation(paths: &RunPaths, node: &NodeId, crashed: usize, status: &str) -> Option<(u64, String)> {
        let time = Nanos(1);
        let exited = |process| {
            let (node, status) = (node.clone(), status.to_owned());
            RunEvent::Exited { time, node, pid: 7, status, licensed: process != crashed }
        };
        let mut events = vec![RunEvent::FirstAcknowledged { time }];
        events.extend((0..4).map(exited));
        explain_crashes(paths, &mut events);
        match events.pop().unwrap() {
            RunEvent::ForbiddenLog { line, text, .. } => Some((line, text)),
            RunEvent::Exited { .. } => None,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn last_line_explains_an_exit_without_an_exception() {
        let (_dir, paths, node) = run_with_node();
        std::fs::write(paths.node(&node).join("stderr.log"), "started\ntoken too long\n\n").unwrap();
        assert_eq!(explanation(&paths, &node, 0, "exit status 1"), Some((2, "token too long".to_owned())));
        assert_eq!(explanation(&paths, &node, 0, "signal 9"), None);
    }

    #[test]
    fn crash_is_explained_only_by_what_its_process_wrote() {
        let (_dir, paths, node) = run_with_node();
        let log = paths.node(&node).join("stderr.log");
        let mut written = String::new();
        for output in ["FATAL: tolerated\n", "started\nno space\n", "", "FATAL: later\n"] {
            written.push_str(output);
            std::fs::write(&log, &written).unwrap();
            output::mark_exit(&log).unwrap();
        }
        assert_eq!(explanation(&paths, &node, 1, "exit status 1"), Some((3, "no space".to_owned())));
        assert_eq!(explanation(&paths, &node, 2, "exit status 1"), None);
        std::fs::write(&log, written + "bad option\n").unwrap();
        output::mark_exit(&log).unwrap();
        assert!(last_words(&paths, &node, None).ends_with("bad option"));
    }

    #[test]
    fn cause_in_the_middle_of_a_large_log_has_its_line_number() {
        let (_dir, paths, node) = run_with_node();
        let log = paths.node(&node).join("stderr.log");
        let output = format!("{:200}\n", "fine").repeat(10_000) + "FATAL: no segment\nbye\n";
        for processes in 1..=3 {
            std::fs::write(&log, output.repeat(processes)).unwrap();
            output::mark_exit(&log).unwrap();
        }
        assert_eq!(explanation(&paths, &node, 1, "signal 6"), Some((20_003, "FATAL: no segment".to_owned())));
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
