//! The logs of the nodes: their output, and the files that they write themselves.
//!
//! They are searched for lines that the target must never write, such as panics. Servers colour their lines even in files, and often
//! in the middle of a message, so texts are compared without the escape sequences of terminals.
//!
//! A log may have tens of megabytes. It is read in [`block_in_place`], or the links and clients on that thread would stand still.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

use anstream::adapter::strip_str;
use checker::run_health;
use history::text::shortened;
use history::{Nanos, NodeId, RunEvent, RunPaths};
use nemesis::output;
use targets::Target;
use targets::system::System;
use tokio::task::block_in_place;

use super::log_cause::{self, Message};
use crate::files;
use crate::store::redact;

/// The maximum number of findings per log.
const FINDINGS_LIMIT: usize = 10;
/// The part of a line that is searched, in bytes.
const LINE_LIMIT_BYTES: u64 = 1 << 20;
/// The part of a line that is shown, in characters.
const SHOWN_CHARS: usize = 300;
/// The lines that are shown of the beginning, and of the end, of a log.
const SHOWN_LINES: usize = 5;

/// The standard output and the standard error of a node.
fn output(paths: &RunPaths, node: &NodeId) -> [PathBuf; 2] {
    ["stdout.log", "stderr.log"].map(|file| paths.node(node).join(file))
}

/// The logs of a node that exist, each once.
pub(crate) fn of_node(paths: &RunPaths, node: &NodeId, system: Option<&System>) -> Vec<PathBuf> {
    let directory = paths.node(node);
    // Only the nodes see a simulated disk that is mounted at `data`. Its files are in `disk`.
    let own = files::DATA_FOLDERS.into_iter().flat_map(|data| {
        system.map(|system| system.own_logs(node, &directory, &directory.join(data))).unwrap_or_default()
    });
    let mut known = BTreeSet::new();
    let all = output(paths, node).into_iter().chain(own);
    all.filter(|log| log.canonicalize().is_ok_and(|file| known.insert(file))).collect()
}

/// The text of a log without the escape sequences of terminals.
pub(crate) fn plain(bytes: &[u8]) -> String {
    strip_str(&String::from_utf8_lossy(bytes)).to_string()
}

/// All forbidden lines as run events, and the number of searched lines.
///
/// `tolerated` returns the byte ranges of a node's output that are ignored, because a fault explains them. Of the files that a node
/// writes itself such ranges are not known, so those of a node with tolerated failures are not searched.
pub(crate) fn search(
    paths: &RunPaths,
    nodes: &[NodeId],
    target: &dyn Target,
    tolerated: impl Fn(&Path) -> Vec<Range<u64>>,
    now: Nanos,
) -> Vec<RunEvent> {
    let rules = Rules::of(target);
    let mut events = Vec::new();
    let mut lines = 0;
    for node in nodes {
        let output = output(paths, node);
        let has_tolerated = output.iter().any(|log| !tolerated(log).is_empty());
        let logs = of_node(paths, node, target.system());
        for path in logs.iter().filter(|log| output.contains(log) || !has_tolerated) {
            let (searched, found) = block_in_place(|| search_file(path, &rules, &tolerated(path)));
            lines += searched;
            let file = path.strip_prefix(&paths.dir).unwrap_or(path).display().to_string();
            events.extend(found.into_iter().take(FINDINGS_LIMIT).map(|(line, text)| {
                let (node, file) = (node.clone(), file.clone());
                RunEvent::ForbiddenLog { time: now, node, file, line, text }
            }));
        }
    }
    events.push(RunEvent::LogsSearched { time: now, lines });
    events
}

/// Which lines are reported: those with a forbidden text and without an allowed one.
struct Rules<'a> {
    forbidden: Vec<String>,
    allowed: Vec<String>,
    secrets: Vec<&'a str>,
}

impl<'a> Rules<'a> {
    fn of(target: &'a dyn Target) -> Self {
        let plain = |texts: Vec<&str>| texts.into_iter().map(|text| plain(text.as_bytes())).collect();
        let allowed = target.system().map(System::allowed_log).unwrap_or_default();
        let secrets = target.system().map(System::secrets).unwrap_or_default();
        Self { forbidden: plain(target.forbidden_log()), allowed: plain(allowed), secrets }
    }

    fn forbid(&self, line: &str) -> bool {
        self.forbidden.iter().any(|text| line.contains(text)) && !self.allows(line)
    }

    fn allows(&self, line: &str) -> bool {
        self.allowed.iter().any(|text| line.contains(text))
    }
}

/// The number of lines of a log, and the forbidden ones with their numbers.
fn search_file(path: &Path, rules: &Rules<'_>, tolerated: &[Range<u64>]) -> (u64, Vec<(u64, String)>) {
    let (mut lines, mut found) = (0, Vec::new());
    let Ok(file) = File::open(path) else { return (lines, found) };
    let mut input = BufReader::new(file);
    let (mut bytes, mut offset) = (Vec::new(), 0);
    // A forbidden line that begins a crash report, until the line with its message.
    let mut report: Option<(Message, String)> = None;
    while (&mut input).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut bytes).is_ok_and(|read| read > 0) {
        lines += 1;
        let text = plain(&bytes);
        let is_tolerated = tolerated.iter().any(|part| part.contains(&offset));
        // A secret that is cut would not be found afterwards.
        let plain_text = || redact::text(text.trim_end(), &rules.secrets);
        if let Some((place, first)) = report.take_if(|(place, _)| place.is(&text)) {
            found.pop();
            found
                .extend((!rules.allows(&text)).then(|| (lines, shown(&place.joined(&first, &plain_text())))));
        } else if report.is_none() && !is_tolerated && rules.forbid(&text) {
            found.push((lines, shown(plain_text().trim())));
            report = Message::after(&text).map(|place| (place, plain_text()));
        }
        offset += bytes.len() as u64;
        bytes.clear();
    }
    (lines, found)
}

/// Adds what the logs say about crashes that no forbidden line explains. A program that ends itself often says why in its last
/// line.
pub(crate) fn explain_crashes(paths: &RunPaths, events: &mut Vec<RunEvent>) {
    let time = events.last().map(RunEvent::time).unwrap_or_default();
    let nodes: Vec<NodeId> = run_health::unexplained_crashes(events).into_iter().cloned().collect();
    let explain = |node: NodeId| {
        let exits =
            events.iter().filter(|event| matches!(event, RunEvent::Exited { node: of, .. } if *of == node));
        let crashes = exits.enumerate().filter_map(|(process, exit)| match exit {
            RunEvent::Exited { status, licensed: false, .. } => Some((process, status)),
            _ => None,
        });
        let (process, status) = crashes.last()?;
        let find = |find| first_found(paths, &node, None, Some(process), find);
        let last = || find(last_line).filter(|_| status.starts_with("exit "));
        let (file, line, text) = find(log_cause::cause).or_else(last)?;
        Some(RunEvent::ForbiddenLog { time, node, file, line, text })
    };
    let explained: Vec<RunEvent> = nodes.into_iter().filter_map(explain).collect();
    events.extend(explained);
}

/// The last line of a log that is not empty, with its number.
fn last_line(lines: &[String]) -> Option<(usize, String)> {
    let at = lines.iter().rposition(|line| !line.trim().is_empty())?;
    Some((at + 1, lines[at].clone()))
}

/// What is found first in the logs of a node, beginning with the one that it wrote to last: file, number and text of a line. Only
/// the output of one process is searched, by default of the last one that has ended.
fn first_found(
    paths: &RunPaths,
    node: &NodeId,
    system: Option<&System>,
    process: Option<usize>,
    find: fn(&[String]) -> Option<(usize, String)>,
) -> Option<(String, u64, String)> {
    let in_log = |log: PathBuf| {
        let (mut lines, part) = (lines(&log), output::of_process(&log, process));
        lines.truncate(part.end);
        let (number, text) = find(lines.get(part.start..)?)?;
        let file = log.strip_prefix(&paths.dir).unwrap_or(&log).display().to_string();
        Some((file, (part.start + number) as u64, text))
    };
    block_in_place(|| by_time(paths, node, system).into_iter().rev().find_map(in_log))
}

/// Why the last process of a node has ended, for error messages; if that is not known, what the node wrote last.
pub(crate) fn last_words(paths: &RunPaths, node: &NodeId, system: Option<&System>) -> String {
    match first_found(paths, node, system, None, log_cause::cause) {
        Some((file, number, text)) => format!("Its log says: {text} ({file}:{number})."),
        None => end(paths, node, system),
    }
}

/// The logs of a node: empty ones first, and the one that it wrote to last at the end.
fn by_time(paths: &RunPaths, node: &NodeId, system: Option<&System>) -> Vec<PathBuf> {
    let written = |log: &PathBuf| {
        let about = std::fs::metadata(log).ok()?;
        Some((about.len() > 0, about.modified().ok()))
    };
    let mut logs = of_node(paths, node, system);
    logs.sort_by_key(written);
    logs
}

/// What a node wrote last, for error messages: the end of the log that it wrote to last. A line that is repeated with other numbers
/// is shown once: a node that hangs may log each refused client, and the cause comes before that.
pub(crate) fn end(paths: &RunPaths, node: &NodeId, system: Option<&System>) -> String {
    let last = by_time(paths, node, system).pop();
    let last = last.unwrap_or_else(|| paths.node(node).join("stderr.log"));
    let mut later = None;
    let is_new = |line: &String| {
        let without_digits = Some(line.replace(|letter: char| letter.is_ascii_digit(), ""));
        std::mem::replace(&mut later, without_digits.clone()) != without_digits
    };
    let mut lines: Vec<String> =
        block_in_place(|| lines(&last).into_iter().rev().filter(is_new).take(SHOWN_LINES).collect());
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
            format!("{}\n… ({left_out} more lines)\n{}", first.join("\n"), last.join("\n"))
        }
    }
}

/// The lines of a log as they are shown.
fn lines(log: &Path) -> Vec<String> {
    plain(&std::fs::read(log).unwrap_or_default()).lines().map(shown).collect()
}

/// The beginning of a line.
pub(crate) fn shown(line: &str) -> String {
    shortened(line.trim_end(), SHOWN_CHARS)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::plan::arguments::tests::description;

    /// Colours, a cleared line, and a link.
    const ESCAPES: &[&str] = &[
        "",
        "\x1b[0m",
        "\x1b[1;31m",
        "\x1b[38;5;208m",
        "\x1b[38:2::1:2:3m",
        "\x1b[K",
        "\x1b]8;;http://a\x1b\\",
    ];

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

    /// A node whose server panics in colours, with these keys in its description.
    fn searched(keys: &str, tolerated: impl Fn(&Path) -> Vec<Range<u64>>) -> Vec<(String, u64, String)> {
        let (dir, paths, node) = run_with_node();
        let write = |file: &str, text: &str| files::write(&paths.node(&node).join(file), text).unwrap();
        write("stderr.log", "fine\n\x1b[1;31mthread 'main'\x1b[0m panicked \x1b[2mat\x1b[0m x\n");
        write("log/server.log", "panicked at start, retrying\nfine\npanicked at y\n");
        std::os::unix::fs::symlink("server.log", paths.node(&node).join("log/current.log")).unwrap();
        let keys = format!("command = ['kv']\nport = 80\nforbidden_log = ['panicked at']\n{keys}");
        let system = System::read(&description(dir.path(), &keys), None).unwrap();
        let events = search(&paths, std::slice::from_ref(&node), &system, tolerated, Nanos(1));
        let (last, found) = events.split_last().unwrap();
        assert!(matches!(last, RunEvent::LogsSearched { lines: 2 | 5, .. }), "{last:?}");
        let line = |event: &RunEvent| match event {
            RunEvent::ForbiddenLog { file, line, text, .. } => (file.clone(), *line, text.clone()),
            other => panic!("{other:?}"),
        };
        found.iter().map(line).collect()
    }

    #[test]
    fn coloured_line_is_found_with_its_number() {
        let coloured = ("nodes/n2/stderr.log".to_owned(), 2, "thread 'main' panicked at x".to_owned());
        assert_eq!(searched("", |_| Vec::new()), [coloured]);
        assert!(searched("", |_| vec![5..6, 99..100]).is_empty());
    }

    proptest! {
        #[test]
        fn escape_sequences_do_not_hide_a_text(parts in vec((select(ESCAPES), "[a-z é:\\t\\[]{0,4}"), 1..8)) {
            let text: String = parts.iter().map(|(_, part)| part.as_str()).collect();
            let coloured: String = parts.iter().map(|(escape, part)| format!("{escape}{part}")).collect();
            prop_assert_eq!(plain(coloured.as_bytes()), text);
        }
    }

    #[test]
    fn own_logs_are_searched_once_and_without_allowed_lines() {
        let keys = "logs = ['{dir}/log/*.log']\nallowed_log = ['retrying', \"thread 'main'\"]";
        let found = searched(keys, |_| Vec::new());
        let [(file, 3, text)] = &found[..] else { panic!("{found:?}") };
        assert!(file.starts_with("nodes/n2/log/") && text == "panicked at y", "{found:?}");
        let tolerated = |log: &Path| if log.ends_with("stdout.log") { vec![0..1, 8..9] } else { Vec::new() };
        assert!(searched(keys, tolerated).is_empty());
    }

    /// Searches a log with this text for one forbidden text.
    fn found_in(text: &str, forbidden: &str, tolerated: &[Range<u64>]) -> (u64, Vec<(u64, String)>) {
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, text).unwrap();
        let (forbidden, allowed) = (vec![forbidden.into()], vec!["AllowedError".into()]);
        search_file(log.path(), &Rules { forbidden, allowed, secrets: Vec::new() }, tolerated)
    }

    #[test]
    fn message_of_a_traceback_can_be_allowed() {
        let traceback = |error| format!("Traceback (most recent call last):\n  File x\n{error}: slow\n");
        let text = traceback("AllowedError") + &traceback("KeyError");
        assert_eq!(found_in(&text, "Traceback", &[]), (6, vec![(6, "KeyError: slow".into())]));
    }

    #[test]
    fn only_lines_that_begin_in_a_tolerated_part_are_ignored() {
        let found = found_in(&"bad\n".repeat(4), "bad", &[1..8, 12..13]);
        assert_eq!(found, (4, vec![(1, "bad".into()), (3, "bad".into())]));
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
