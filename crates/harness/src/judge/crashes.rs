//! The last words of each process that has crashed, or that did not come back after a restart.
//!
//! The history tells until when a process went on serving, and `log-times.json` when each of its lines arrived.

use std::ops::Range;
use std::path::{Path, PathBuf};

use history::{Caveat, History, Nanos, NodeId, Outcome, RunEvent, RunPaths};
use internal::output;

use crate::logs::arrivals::{self, Arrivals};
use crate::logs::last_words::{self, Ending, Output, Routine};
use crate::logs::{self, Quote, confirmation};

/// Other threads can serve for so long after one has written the last words.
const DYING_TIME: Nanos = Nanos::from_millis(250);
/// Without requests that show it, a process has survived a line if it has lived for so long afterwards.
const SURVIVED: Nanos = Nanos::from_millis(5000);
/// Only a line within this time before a sudden signal can be about it.
const SUDDEN: Nanos = Nanos::from_millis(1000);

/// One process of a node, until its exit or until the run gave up waiting for it.
struct Process {
    /// The exit of the one before it.
    from: Nanos,
    to: Nanos,
    /// It went on after the lines that had arrived until then.
    survived_until: Nanos,
}

/// A [`Caveat::LastWords`] for each such exit and restart of which the node has said anything, and a [`Caveat::Confirmation`] if
/// that shows a bug.
pub(super) fn last_words(paths: &RunPaths, events: &[RunEvent], history: &History) -> Vec<Caveat> {
    let arrivals = std::cell::LazyCell::new(|| Arrivals::read(paths));
    let mut found = Vec::new();

    for (at, event) in events.iter().enumerate() {
        let (node, ending) = match event {
            RunEvent::Exited { node, status, licensed: false, .. } => (node, Ending::of(status)),
            RunEvent::RestartFailed { node, .. } if is_running(&events[..at], node) => (node, Ending::Hang),
            _ => continue,
        };
        let time = event.time();
        let processes = processes(&events[..at], node, time, history);

        let files = log_files(paths, node, &arrivals);
        let outputs =
            Vec::from_iter(files.iter().filter_map(|log| output_of(paths, log, &arrivals, &processes)));
        let quote = last_words::find(paths, &outputs, &Routine::default(), ending)
            .or_else(|| forbidden_elsewhere(paths, events, node, &files, processes.last()?));

        let confirmed = |output| confirmed(paths, output, quote.as_ref(), node, time);
        found.extend(outputs.iter().find_map(confirmed));

        let words = |Quote { file, line, whole: text, .. }| Caveat::LastWords {
            time,
            node: node.clone(),
            file,
            line,
            text,
        };
        found.extend(quote.map(words));
    }
    found
}

/// Only the lines count that the process has not survived. Its last words can begin earlier, if it took long to die.
fn confirmed(
    paths: &RunPaths,
    output: &Output,
    words: Option<&Quote>,
    node: &NodeId,
    time: Nanos,
) -> Option<Caveat> {
    let file = output.log.strip_prefix(&paths.dir).unwrap_or(&output.log).display().to_string();
    let unsurvived = output.survived.last()?.end.max(output.process.start);
    let of_words =
        words.filter(|words| words.file == file).map(|words| words.line.saturating_sub(1) as usize);
    let start = of_words.map_or(unsurvived, |line| line.min(unsurvived));

    let (skipped, mut lines) = logs::last_whole_lines(&output.log, start..output.process.end);
    let at = confirmation::find(&lines)?;
    let line = (skipped + at + 1) as u64;
    Some(Caveat::Confirmation { time, node: node.clone(), file, line, text: lines.swap_remove(at) })
}

fn is_running(events: &[RunEvent], wanted: &NodeId) -> bool {
    let is_started = events.iter().rev().find_map(|event| match event {
        RunEvent::Started { node, .. } if node == wanted => Some(true),
        RunEvent::Exited { node, .. } if node == wanted => Some(false),
        _ => None,
    });
    is_started == Some(true)
}

/// Those that have exited in these events, and the one that ends at `end`.
fn processes(events: &[RunEvent], node: &NodeId, end: Nanos, history: &History) -> Vec<Process> {
    let exits =
        events.iter().filter(|event| matches!(event, RunEvent::Exited { node: of, .. } if of == node));
    let ends = Vec::from_iter(exits.map(RunEvent::time).chain([end]));

    // For each process, when the last request began that it has served.
    let mut served = vec![None; ends.len()];
    let operations = &history.operations;
    for at in (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok) {
        let call = operations.call(at);
        let process = ends.partition_point(|end| *end < call);
        let is_answered = ends.get(process).zip(operations.ret(at)).is_some_and(|(end, ret)| ret <= *end);

        if is_answered && operations.names().get(operations.home(at)) == Some(&*node.0) {
            served[process] = served[process].max(Some(call));
        }
    }

    let has_clients = served.iter().any(Option::is_some);
    let process = |(number, &to): (usize, &Nanos)| Process {
        from: number.checked_sub(1).map_or(Nanos(0), |before| ends[before]),
        to,
        survived_until: match served[number] {
            Some(last) => last.saturating_sub(DYING_TIME),
            None if has_clients => Nanos(0),
            None => to.saturating_sub(SURVIVED),
        },
    };
    ends.iter().enumerate().map(process).collect()
}

/// Standard error comes first, because fatal messages go there.
pub(super) fn log_files(paths: &RunPaths, node: &NodeId, arrivals: &Arrivals) -> Vec<PathBuf> {
    let [stdout, stderr] = logs::output(paths, node);
    let mut files = arrivals.logs_of(paths, node);
    files.retain(|log| *log != stdout && *log != stderr);
    [vec![stderr, stdout], files].concat()
}

/// The part of a log that the last of these processes wrote. A killed run has no times, so only its exits divide a log.
fn output_of(paths: &RunPaths, log: &Path, arrivals: &Arrivals, processes: &[Process]) -> Option<Output> {
    let times = arrivals.of(paths, log);
    let lines_until = |time| arrivals::lines_until(&times, time);

    // The marks of the exits are exact, and only the two outputs have them.
    let marks = output::lines_at_exits(log);
    let lines_of = |number: usize| -> Range<usize> {
        let Process { from, to, .. } = processes[number];
        let start = number.checked_sub(1).map_or(Some(&0), |before| marks.get(before));
        let end = if times.is_empty() { usize::MAX } else { lines_until(to) };
        start.copied().unwrap_or_else(|| lines_until(from))..marks.get(number).copied().unwrap_or(end)
    };

    let survived = |(number, process): (usize, &Process)| {
        let lines = lines_of(number);
        lines.start..lines.end.min(lines_until(process.survived_until))
    };
    let last = processes.len().checked_sub(1)?;
    let mut process = lines_of(last);
    process.end = process.end.min(output::of_process(log, Some(last)).end);

    (!process.is_empty()).then(|| Output {
        log: log.to_owned(),
        process,
        survived: processes.iter().enumerate().map(survived).collect(),
        recent_from: lines_until(processes[last].to.saturating_sub(SUDDEN)),
    })
}

/// The last forbidden line that the process has not survived, in a log that cannot be read here: one without times, or one that
/// was compressed.
fn forbidden_elsewhere(
    paths: &RunPaths,
    events: &[RunEvent],
    wanted: &NodeId,
    files: &[PathBuf],
    process: &Process,
) -> Option<Quote> {
    let was_read = |file: &str| files.iter().any(|log| *log == paths.dir.join(file) && log.exists());
    let since = process.survived_until.max(process.from).max(process.to.saturating_sub(SURVIVED));

    events.iter().rev().find_map(|event| match event {
        RunEvent::ForbiddenLog { time, node, file, line, text }
            if node == wanted && (since..=process.to).contains(time) && !was_read(file) =>
        {
            Some(Quote { file: file.clone(), line: *line, text: logs::shown(text), whole: text.clone() })
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use history::Operation;
    use serde_json::json;

    use super::*;

    /// A run of one node, with times in milliseconds.
    struct Run {
        dir: tempfile::TempDir,
        events: Vec<RunEvent>,
        served: Vec<u64>,
        arrivals: serde_json::Map<String, serde_json::Value>,
    }

    impl Run {
        fn new() -> Self {
            let arrivals = serde_json::Map::new();
            Self { dir: tempfile::tempdir().unwrap(), events: Vec::new(), served: Vec::new(), arrivals }
        }

        fn logs(mut self, time: u64, name: &str, lines: &str) -> Self {
            let file = format!("nodes/n1/{name}");
            let log = self.dir.path().join(&file);
            let text = std::fs::read_to_string(&log).unwrap_or_default() + lines + "\n";
            crate::files::write(&log, &text).unwrap();

            let times = self.arrivals.entry(file).or_insert(json!([]));
            times.as_array_mut().unwrap().push(json!([time, text.lines().count()]));
            self
        }

        fn says(self, time: u64, lines: &str) -> Self {
            self.logs(time, "stderr.log", lines)
        }

        fn serves(mut self, time: u64) -> Self {
            self.served.push(time);
            self
        }

        fn exits(mut self, time: u64, status: &str) -> Self {
            let _has_no_log = output::mark_exit(&self.dir.path().join("nodes/n1/stderr.log"));
            let time = Nanos::from_millis(time);
            let licensed = status == "signal 9";
            self.events.push(RunEvent::Exited {
                time,
                node: NodeId::numbered(1),
                pid: 7,
                status: status.into(),
                licensed,
            });
            self
        }

        fn hangs(mut self, time: u64) -> Self {
            let time = Nanos::from_millis(time);
            self.events.push(RunEvent::Started { time, node: NodeId::numbered(1), pid: 7, generation: 1 });
            self.events.push(RunEvent::RestartFailed {
                time,
                node: NodeId::numbered(1),
                detail: String::new(),
            });
            self
        }

        fn caveats(self) -> Vec<Caveat> {
            let times = json!({"schema": 1, "logs": self.arrivals});
            std::fs::write(self.dir.path().join("log-times.json"), times.to_string()).unwrap();

            let operation = |&time: &u64| Operation {
                node: Some(NodeId::numbered(1)),
                call: Nanos::from_millis(time),
                ret: Some(Nanos::from_millis(time + 1)),
                outcome: Outcome::Ok,
                ..Operation::default()
            };
            let history = History { header: None, operations: self.served.iter().map(operation).collect() };

            last_words(&RunPaths::new(self.dir.path()), &self.events, &history)
        }

        fn words(self) -> Vec<String> {
            let shown = |caveat| match caveat {
                Caveat::LastWords { line, text, .. } => Some(format!("{line}: {text}")),
                _ => None,
            };
            self.caveats().into_iter().filter_map(shown).collect()
        }
    }

    #[test]
    fn panic_confirms_an_exit_unless_the_node_served_after_it() {
        let is_confirmed = |served| {
            let run =
                Run::new().says(1000, "panic: no index").serves(served).says(9000, "a request is stuck");
            run.exits(9000, "signal 6").caveats().iter().any(|one| matches!(one, Caveat::Confirmation { .. }))
        };
        assert!(is_confirmed(900) && !is_confirmed(5000));
    }

    #[test]
    fn line_after_which_the_node_served_is_no_last_word() {
        let words =
            |served| Run::new().says(1000, "fatal: no index").serves(served).exits(9000, "signal 6").words();

        assert_eq!(words(1100), ["1: fatal: no index"], "however long it takes to die");
        assert_eq!(words(1400), [""; 0]);
    }

    #[test]
    fn node_without_clients_has_survived_a_line_if_it_lived_on() {
        let words = |exit| Run::new().says(1000, "no index").exits(exit, "exit status 1").words();

        assert_eq!(words(5900), ["1: no index"]);
        assert_eq!(words(6100), [""; 0]);
    }

    #[test]
    fn sudden_signal_is_not_named_by_an_old_line() {
        let words = |exit| Run::new().serves(500).says(1000, "no leader").exits(exit, "signal 11").words();

        assert_eq!(words(1900), ["1: no leader"]);
        assert_eq!(words(2100), [""; 0]);
    }

    #[test]
    fn each_start_has_its_own_words_and_the_usual_ones_name_nothing() {
        let run = Run::new().says(100, "listening").serves(1000).exits(2000, "signal 9");
        let run = run.says(3000, "listening\nno index").exits(3001, "exit status 1");
        let run = run.says(4000, "listening").exits(4001, "exit status 1");
        let run = run.says(5000, "listening\nno index").exits(5001, "exit status 1");

        assert_eq!(run.words(), ["3: no index", "6: no index"]);
    }

    #[test]
    fn gravest_words_of_any_log_count() {
        let run = Run::new()
            .logs(900, "server.log", "ERROR bad identity\nINFO closed")
            .says(901, "replayed 3 records");
        assert_eq!(run.exits(1000, "exit status 1").words(), ["1: ERROR bad identity"]);
    }

    #[test]
    fn start_that_hangs_is_named_only_by_a_fatal_line() {
        let words = |line| Run::new().serves(10).exits(100, "signal 9").says(200, line).hangs(60_000).words();

        assert_eq!(words("FATAL the lock is taken"), ["1: FATAL the lock is taken"]);
        assert_eq!(words("waiting for peers"), [""; 0]);
    }

    #[test]
    fn cause_at_the_end_of_a_large_log_has_its_line_number() {
        let log = format!("{:200}\n", "fine").repeat(10_000);
        let run = Run::new().says(100, log.trim_end()).serves(900).says(1000, "FATAL: no segment");
        assert_eq!(run.exits(1000, "signal 6").words(), ["10001: FATAL: no segment"]);
    }
}
