//! What the output of a node says about a crash that no forbidden line explains.

use history::{Nanos, NodeId, RunEvent, RunPaths};
use internal::exit_status;
use judge::run_health;

use crate::logs::{self, Quote, cause};

/// Adds an event with the cause of each such crash.
pub(super) fn explain(paths: &RunPaths, events: &mut Vec<RunEvent>) {
    let exits = run_health::unexplained_exits(events).into_iter();
    let causes = Vec::from_iter(exits.filter_map(|(node, time)| cause_of(paths, events, node, time)));
    events.extend(causes);
}

/// The event has the time of the exit, which marks it as no forbidden line.
fn cause_of(paths: &RunPaths, events: &[RunEvent], node: &NodeId, time: Nanos) -> Option<RunEvent> {
    let exits =
        events.iter().filter(|event| matches!(event, RunEvent::Exited { node: of, .. } if of == node));
    let (process, status) = exits.enumerate().find_map(|(process, exit)| match exit {
        RunEvent::Exited { status, licensed: false, .. } if exit.time() == time => Some((process, status)),
        _ => None,
    })?;

    let logs = logs::by_time(logs::output(paths, node).into());
    let fatal = logs::first_found(paths, &logs, Some(process), cause::cause);

    // A program that ends itself often says why in its last line. One that a signal ends does not.
    let last_line = || {
        logs::last_error_or_line(paths, &logs, Some(process)).filter(|_| exit_status::code(status).is_some())
    };

    // The search has found such a line, and the process has survived it.
    let is_new = |quote: &Quote| {
        !events.iter().any(|event| {
            matches!(event, RunEvent::ForbiddenLog { file, line, .. } if *file == quote.file && *line == quote.line)
        })
    };
    let Quote { file, line, whole: text, .. } =
        fatal.filter(is_new).or_else(|| last_line().filter(is_new))?;
    Some(RunEvent::ForbiddenLog { time, node: node.clone(), file, line, text })
}

#[cfg(test)]
mod tests {
    use internal::output;

    use super::*;

    fn run_with_node() -> (tempfile::TempDir, RunPaths, NodeId) {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeId::numbered(2);
        let paths = RunPaths::new(dir.path());

        std::fs::create_dir_all(paths.node(&node)).unwrap();
        (dir, paths, node)
    }

    /// The line that explains why one of four processes of a node ended with this status.
    fn explanation(paths: &RunPaths, node: &NodeId, crashed: usize, status: &str) -> Option<(u64, String)> {
        let time = Nanos(1);
        let exited = |process| {
            let node = node.clone();
            let status = status.to_owned();
            RunEvent::Exited { time, node, pid: 7, status, licensed: process != crashed }
        };
        let mut events = vec![RunEvent::FirstAcknowledged { time }];
        events.extend((0..4).map(exited));
        explain(paths, &mut events);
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
    fn fatal_error_is_quoted_from_either_output() {
        let harmless = [
            "INFO no proxy is configured",
            "WARN cannot raise the limit of open files",
            "replayed 3 records",
        ];
        let fatal = ["Error: bad identity", "could not read the identity", "ERROR bad identity\nINFO closed"];
        let pairs = harmless.iter().flat_map(|harmless| fatal.map(|fatal| (*harmless, fatal)));

        for (harmless, fatal) in pairs.chain([("INFO no proxy is configured", "bad identity")]) {
            for [first, last] in [["stdout.log", "stderr.log"], ["stderr.log", "stdout.log"]] {
                let (_dir, paths, node) = run_with_node();
                let first = paths.node(&node).join(first);
                std::fs::write(&first, format!("{fatal}\n")).unwrap();
                std::fs::File::open(first).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
                std::fs::write(paths.node(&node).join(last), format!("{harmless}\n")).unwrap();

                let (_, quoted) = explanation(&paths, &node, 0, "exit status 1").unwrap();
                assert_eq!(Some(&*quoted), fatal.lines().next(), "beside `{harmless}` in {last}");
            }
        }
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
}
