//! Why a process has ended while its node went on. Its manager only reports a signal, so the lines before that report have to tell.

use std::cell::LazyCell;
use std::path::PathBuf;

use history::{Caveat, LineSort, Nanos, NodeId, RunEvent, RunPaths};
use judge::Span;

use super::crashes::log_files;
use crate::logs::arrivals::{self, Arrivals, lines_until};
use crate::logs::{aborts, confirmation, crash_lines, last_whole_lines};

/// A report can come so long after the cause, because the process may write a core dump first.
const CAUSE_TIME: Nanos = Nanos::from_millis(10_000);
/// The logs of a node are not read at the same moment.
const READING_TIME: Nanos = Nanos::from_millis(200);
/// How many lines of each log are searched for one end.
const MOST_LINES: usize = 2000;
/// Further ends stay without a cause, which excuses none. A crash loop has thousands.
const MOST_ENDS: usize = 300;

struct End<'a> {
    node: &'a NodeId,
    time: Nanos,
    /// The log and the number of the line that reports it.
    report: Option<(&'a str, u64)>,
}

/// The lines of one log before an end.
struct Excerpt {
    file: String,
    skipped: usize,
    lines: Vec<String>,
    /// Whether the last one is the report.
    has_report: bool,
}

/// Adds the [confirmations](Caveat::Confirmation) of such ends, and marks the aborts before which a manager has logged a timeout.
pub(super) fn explain(paths: &RunPaths, events: &[RunEvent], caveats: &mut Vec<Caveat>) {
    let arrivals = LazyCell::new(|| Arrivals::read(paths));
    let mut confirmations = Vec::new();
    let mut timed_out = Vec::new();

    for end in ends(events, caveats).into_iter().take(MOST_ENDS) {
        let excerpts = end.excerpts(paths, events, &arrivals);
        if let Some(found) = excerpts.iter().find_map(|excerpt| excerpt.confirmation(&end)) {
            confirmations.push(found);
        } else if let Some((file, line)) = end.report.filter(|_| follows_timeout(&excerpts)) {
            timed_out.push((file.to_owned(), line));
        }
    }

    let split = Vec::from_iter(caveats.iter_mut().filter_map(|caveat| split_off(caveat, &timed_out)));
    caveats.extend(split.into_iter().chain(confirmations));
}

/// All aborts, and the other ends that tracing may have caused.
fn ends<'a>(events: &'a [RunEvent], caveats: &'a [Caveat]) -> Vec<End<'a>> {
    let is_traced = |end: &End<'_>| {
        caveats.iter().any(|caveat| {
            matches!(caveat, Caveat::Traced(period) if period.node == *end.node && (period.from..=period.to).contains(&end.time))
        })
    };
    let time_of = |log: &str, number: u64| {
        events.iter().find_map(|event| match event {
            RunEvent::ForbiddenLog { time, file, line, .. } if file == log && *line == number => Some(*time),
            _ => None,
        })
    };

    let mut aborts = Vec::new();
    let mut others = Vec::new();
    for caveat in caveats {
        match caveat {
            Caveat::Logged { node, file, sort: LineSort::Abort, lines, .. } => {
                aborts.extend(lines.iter().map(|&(time, line)| End {
                    node,
                    time,
                    report: Some((file, line)),
                }));
            }
            Caveat::ChildCrash { node, file, line } => {
                others.extend(time_of(file, *line).map(|time| End {
                    node,
                    time,
                    report: Some((file, *line)),
                }));
            }
            Caveat::ServerExit(exit) => others.push(End { node: &exit.node, time: exit.time, report: None }),
            _ => {}
        }
    }
    others.into_iter().filter(is_traced).chain(aborts).collect()
}

impl End<'_> {
    fn excerpts(&self, paths: &RunPaths, events: &[RunEvent], arrivals: &Arrivals) -> Vec<Excerpt> {
        let earlier_exits = events.iter().filter_map(|event| match event {
            RunEvent::Exited { time, node, .. } if node == self.node && *time < self.time => Some(*time),
            _ => None,
        });
        let from = earlier_exits.fold(self.time.saturating_sub(CAUSE_TIME), Nanos::max);
        let span = Span { from, to: self.time + READING_TIME };

        let excerpt = |log: PathBuf| {
            let file = arrivals::key(paths, &log);
            let report = self.report.filter(|(own, _)| arrivals::key(paths, &paths.dir.join(own)) == file);
            let times = arrivals.of(paths, &log);

            let end = report.map_or_else(|| lines_until(&times, span.to), |(_, line)| line as usize);
            let start = lines_until(&times, span.from).max(end.saturating_sub(MOST_LINES));

            let (skipped, lines) =
                if start < end { last_whole_lines(&log, start..end) } else { (0, Vec::new()) };
            Excerpt { file, skipped, lines, has_report: report.is_some() }
        };
        log_files(paths, self.node, arrivals).into_iter().map(excerpt).collect()
    }
}

impl Excerpt {
    /// What comes before the report of another child is the cause of that.
    fn confirmation(&self, end: &End<'_>) -> Option<Caveat> {
        let before = &self.lines[..self.lines.len().saturating_sub(usize::from(self.has_report))];
        let is_report = |line: &String| aborts::sender(line).is_some() || crash_lines::is_child_crash(line);
        let start = before.iter().rposition(|line| self.has_report && is_report(line)).map_or(0, |at| at + 1);

        let at = start + confirmation::find(&self.lines[start..])?;
        Some(Caveat::Confirmation {
            time: end.time,
            node: end.node.clone(),
            file: self.file.clone(),
            line: (self.skipped + at + 1) as u64,
            text: self.lines[at].clone(),
        })
    }
}

/// The lines of a worker and of its manager can be in different logs.
fn follows_timeout(excerpts: &[Excerpt]) -> bool {
    let own = excerpts.iter().find(|excerpt| excerpt.has_report);
    let Some((report, before)) = own.and_then(|excerpt| excerpt.lines.split_last()) else { return false };

    let others = excerpts.iter().filter(|excerpt| !excerpt.has_report).flat_map(|excerpt| &excerpt.lines);
    aborts::follows_timeout(report, others.chain(before).map(String::as_str))
}

/// Takes the aborts in these lines out of a caveat, and returns one for them.
fn split_off(caveat: &mut Caveat, timed_out: &[(String, u64)]) -> Option<Caveat> {
    let Caveat::Logged { node, file, sort: LineSort::Abort, text, lines } = caveat else { return None };

    let is_late =
        |(_, line): &mut (Nanos, u64)| timed_out.iter().any(|(log, own)| log == file && own == line);
    let late = Vec::from_iter(lines.extract_if(.., is_late));
    (!late.is_empty()).then(|| Caveat::Logged {
        node: node.clone(),
        file: file.clone(),
        sort: LineSort::AbortAfterTimeout,
        text: text.clone(),
        lines: late,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const TIMEOUT: &str = "[7] [CRITICAL] WORKER TIMEOUT (pid:12)";
    const ASSERTION: &str = "kv: kv.c:45: put: Assertion `writes < 50' failed.";
    const REPORT: &str = "[7] [ERROR] Worker (pid:12) was sent SIGABRT!";

    /// What the last line is, of lines with their second and their log.
    fn cause(lines: &[(u64, &str, &str)]) -> &'static str {
        let dir = tempfile::tempdir().unwrap();
        let mut logs = serde_json::Map::new();
        let mut report = None;

        for &(second, name, line) in lines {
            let file = format!("nodes/n1/{name}.log");
            let text = std::fs::read_to_string(dir.path().join(&file)).unwrap_or_default() + line + "\n";
            crate::files::write(&dir.path().join(&file), &text).unwrap();

            let number = text.lines().count() as u64;
            let times = logs.entry(file.clone()).or_insert(json!([]));
            times.as_array_mut().unwrap().push(json!([1000 * second, number]));
            report = Some(Caveat::Logged {
                node: NodeId::numbered(1),
                file,
                sort: LineSort::Abort,
                text: line.to_owned(),
                lines: vec![(Nanos::from_millis(1000 * second), number)],
            });
        }
        std::fs::write(dir.path().join(arrivals::FILE), json!({"schema": 1, "logs": logs}).to_string())
            .unwrap();

        let mut caveats = Vec::from_iter(report);
        explain(&RunPaths::new(dir.path()), &[], &mut caveats);
        match &caveats[1..] {
            [] => "none",
            [Caveat::Confirmation { .. }] => "bug",
            [Caveat::Logged { sort: LineSort::AbortAfterTimeout, .. }] => "timeout",
            others => panic!("{others:?}"),
        }
    }

    #[test]
    fn cause_of_an_abort_is_found_in_any_log_of_its_node() {
        for log in ["stderr", "stdout", "manager"] {
            assert_eq!(cause(&[(19, log, TIMEOUT), (20, "stderr", REPORT)]), "timeout");
            assert_eq!(cause(&[(19, log, ASSERTION), (20, "stderr", REPORT)]), "bug");
            assert_eq!(cause(&[(9, log, TIMEOUT), (9, log, ASSERTION), (20, "stderr", REPORT)]), "none");
        }
    }

    #[test]
    fn timeout_does_not_hide_a_failed_assertion() {
        assert_eq!(
            cause(&[(18, "stderr", TIMEOUT), (19, "stderr", ASSERTION), (20, "stderr", REPORT)]),
            "bug"
        );
    }

    #[test]
    fn assertion_of_an_earlier_child_is_no_cause() {
        assert_eq!(
            cause(&[(18, "stderr", ASSERTION), (18, "stderr", REPORT), (20, "stderr", REPORT)]),
            "none"
        );
    }
}
