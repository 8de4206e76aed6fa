//! The logs of the nodes: their last lines, and the lines near a point in time.
//!
//! [`reader`] streams a log and gives each line a time, [`timestamp`] has the formats of times, and
//! [`excerpt`] keeps the lines that anomalies need.

pub(crate) mod excerpt;
pub(crate) mod mentions;
pub(crate) mod reader;
pub(crate) mod sieve;
pub(crate) mod sources;
mod timestamp;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use history::{Nanos, RunPaths};
use internal::lists::{Order, distinct};
use internal::text::end_of;
use jiff::Timestamp;
use serde_json::Value;

use self::excerpt::Excerpt;
use self::reader::Line;
use self::sources::{LogFile, Sources};
use crate::text::{clip, unquoted};

/// How much of the end of a log is read for its last lines.
const TAIL_BYTES: u64 = 8 << 20;
/// How many of the last lines are shown.
pub(crate) const TAIL_LINES: usize = 40;
/// The maximum length of a shown line, in characters.
pub(crate) const LINE_CHARACTERS: usize = 400;
/// The names of levels, in lower case.
const LEVELS: [&str; 10] =
    ["trace", "debug", "info", "notice", "warn", "warning", "error", "critical", "fatal", "panic"];
/// The short names of levels that NATS and zerolog write.
const SHORT_LEVELS: [(&str, &str); 6] = [
    ("TRC", "trace"),
    ("DBG", "debug"),
    ("INF", "info"),
    ("WRN", "warn"),
    ("ERR", "error"),
    ("FTL", "fatal"),
];
/// How many words of a line can be before its level, and the level itself.
const LEVEL_WORDS: usize = 4;
/// How many logs are read.
const MAX_LOGS: usize = 256;

/// One log file of a node.
pub(crate) struct Log {
    /// The name of the node's directory.
    pub(crate) node: String,
    /// Its name, such as `stderr.log`.
    pub(crate) file: String,
    /// The last lines.
    pub(crate) tail: Vec<String>,
    /// Set by [`excerpt::read`]. Runs without anomalies need none.
    excerpt: OnceCell<Excerpt>,
}

impl Log {
    fn lines(&self) -> &[Line] {
        self.excerpt.get().map_or(&[], |excerpt| &excerpt.lines)
    }

    fn lacks_timestamps(&self) -> bool {
        self.excerpt.get().is_some_and(|excerpt| excerpt.lacks_timestamps)
    }
}

/// A log line with its time on the axis of the run.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TimedLine {
    /// Nanoseconds since the start of the run, converted from the wall clock of the node. May be negative.
    pub(crate) time: i128,
    /// `warn`, `error`, …, or empty if the line has no level.
    pub(crate) level: String,
    /// The message and the other fields.
    pub(crate) text: String,
}

/// Reads the last lines of the logs, in the order of the sources. Those that cannot be read are problems.
pub(crate) fn read_all(dir: &RunPaths, sources: &Sources, problems: &mut Vec<String>) -> Vec<Log> {
    read_files(dir, &sources.logs, sources, problems)
}

/// The same for other files of the same system.
pub(crate) fn read_files(
    dir: &RunPaths,
    files: &[LogFile],
    sources: &Sources,
    problems: &mut Vec<String>,
) -> Vec<Log> {
    let read = |log: &LogFile| {
        let file = log.name(dir);
        let tail = tail(log, sources).unwrap_or_else(|error| {
            problems.push(format!("nodes/{}/{file} cannot be read: {error}", log.node));
            Vec::new()
        });
        Log { node: log.node.0.clone(), file, tail, excerpt: OnceCell::new() }
    };
    files.iter().take(MAX_LOGS).map(read).collect()
}

/// The sorted names in a directory; none if it cannot be read.
pub(crate) fn names(dir: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    distinct(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()))
}

/// The last lines of a log; none if it is compressed.
fn tail(log: &LogFile, sources: &Sources) -> io::Result<Vec<String>> {
    if log.is_compressed() {
        return Ok(Vec::new());
    }
    let text = end_of(&File::open(&log.path)?, TAIL_BYTES)?;

    let mut tail = Vec::new();
    for line in text.lines().rev().filter(|line| !line.trim().is_empty()).take(TAIL_LINES) {
        let mut line = (sources.decode)(line.as_bytes());
        (sources.redact)(&mut line);
        tail.push(clip(&line, LINE_CHARACTERS));
    }
    tail.reverse();
    Ok(tail)
}

/// A line in its full length, if it has a timestamp.
pub(crate) fn timed_line(line: &str, wall_origin_ms: u64) -> Option<TimedLine> {
    let (ms, level, text) = json_line(line).or_else(|| dated_line(line, wall_origin_ms))?;
    Some(TimedLine { time: ((ms - wall_origin_ms as f64) * 1e6) as i128, level, text })
}

/// Milliseconds since 1970.
fn wall_ms(time: Timestamp) -> f64 {
    time.as_nanosecond() as f64 / 1e6
}

/// Time, level and text of a line that starts with date and time.
fn dated_line(line: &str, wall_origin_ms: u64) -> Option<(f64, String, String)> {
    let (time, text) = timestamp::split(line, wall_origin_ms)?;
    let text = text.as_str();
    let (at, level) = level(text).unwrap_or((LEVEL_WORDS, String::new()));
    // Before the level may be the name of a thread or a component.
    let text =
        if at == 0 { text.split_once([' ', '\t']).map_or("", |(_, text)| text.trim_start()) } else { text };
    Some((wall_ms(time), level, text.to_owned()))
}

/// The level that is among the first words of a text, such as `INFO`, `[error]` or `FATAL:`, and the position of its word.
fn level(text: &str) -> Option<(usize, String)> {
    let is_marked =
        |word: &str| word.ends_with([':', ']']) || word.bytes().all(|byte| !byte.is_ascii_lowercase());
    let name = |word: &str| {
        let letters = word.trim_matches(|c: char| !c.is_ascii_alphabetic());
        let long = SHORT_LEVELS.iter().find(|(short, _)| *short == letters);
        long.map_or(letters, |(_, long)| *long).to_ascii_lowercase()
    };
    let words = text.split_whitespace().take(LEVEL_WORDS).enumerate();
    let mut marked = words.filter(|(_, word)| is_marked(word)).map(|(at, word)| (at, name(word)));
    marked.find(|(_, name)| LEVELS.contains(&name.as_str()))
}

/// Time, level and text of a line that is a JSON object.
fn json_line(line: &str) -> Option<(f64, String, String)> {
    if !line.starts_with('{') || !(line.contains("\"ts") || line.contains("time")) {
        return None;
    }
    let Value::Object(mut fields) = serde_json::from_str(line).ok()? else { return None };
    let time = match fields.remove("ts_ms") {
        Some(milliseconds) => milliseconds.as_f64()?,
        None => timestamp::FIELDS.iter().find_map(|name| {
            let time = timestamp::of_field(fields.get(*name)?)?;
            fields.remove(*name);
            Some(time)
        })?,
    };
    let level = take_text(&mut fields, &["level"]);
    let message = take_text(&mut fields, &["msg", "message", "event"]);
    fields.remove("node");
    let rest = fields.iter().map(|(name, value)| format!("{name}={}", unquoted(value)));
    let text: Vec<String> = std::iter::once(message).filter(|m| !m.is_empty()).chain(rest).collect();
    Some((time, level, text.join(" ")))
}

fn take_text(fields: &mut serde_json::Map<String, Value>, names: &[&str]) -> String {
    let name = names.iter().find(|name| fields.get(**name).is_some_and(Value::is_string));
    name.and_then(|name| fields.remove(*name)).as_ref().map(unquoted).unwrap_or_default()
}

/// The name of a node, and a line of its log.
pub(crate) type NearLine<'a> = (&'a str, &'a Line);

/// How far the time of a line is from a period; zero within it.
pub(crate) fn distance(time: Nanos, from: Nanos, to: Nanos) -> Nanos {
    from.saturating_sub(time).max(time.saturating_sub(to))
}

/// At most `limit` lines within `radius` of a period, in ascending order, and the number of omitted lines.
/// Every node gets an equal share, so that a busy log does not hide the others.
pub(crate) fn near(
    logs: &[Log],
    [from, to]: [Nanos; 2],
    radius: Nanos,
    limit: usize,
) -> (Vec<NearLine<'_>>, usize) {
    let wanted = from - radius..=to + radius;
    let timed = logs.iter().filter(|log| !log.lacks_timestamps());
    let all = timed.flat_map(|log| log.lines().iter().map(|line| (log.node.as_str(), line)));
    let mut lines: Vec<NearLine<'_>> = all.filter(|(_, line)| wanted.contains(&line.time)).collect();

    // Lines within the period come first, and of these the ones next to its start or end.
    let from_ends = |time| distance(time, from, from).min(distance(time, to, to));
    lines.order_by_key(|(_, line)| (distance(line.time, from, to), from_ends(line.time)));

    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for line @ (node, _) in lines {
        let count = counts.entry(node).or_default();
        *count += 1;
        ranked.push((*count, line));
    }
    ranked.order_by_key(|(rank, _)| *rank);

    let omitted = ranked.len().saturating_sub(limit);
    let mut lines: Vec<NearLine<'_>> = ranked.into_iter().take(limit).map(|(_, line)| line).collect();
    lines.order_by_key(|(node, line)| (line.time, *node, line.number));
    (lines, omitted)
}

/// Sentences about the logs in which [`near`] cannot find all lines.
pub(crate) fn gaps(logs: &[Log]) -> Vec<String> {
    let sentence = |what: &str, applies: fn(&Excerpt) -> bool| {
        let affected = logs.iter().filter(|log| log.excerpt.get().is_some_and(applies));
        let files: Vec<String> = affected.map(|log| format!("{}/{}", log.node, log.file)).collect();
        (!files.is_empty()).then(|| format!("{what} {}.", files.join(", ")))
    };

    let untimed = sentence("No timestamps were recognized in", |excerpt| excerpt.lacks_timestamps);
    let partial = sentence("The report uses only a part of", |excerpt| excerpt.is_partial);
    untimed.into_iter().chain(partial).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::excerpt::Interest;
    use super::reader::Context;
    use super::*;

    /// Reads files such as `n1/stderr.log`, of a run of a minute that starts in 1970.
    pub(crate) fn read(files: &[(&str, &str)], interest: Interest) -> Vec<Log> {
        let folder = tempfile::tempdir().unwrap();
        let dir = RunPaths::new(folder.path());
        for (name, text) in files {
            let path = dir.nodes().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let sources = Sources::outputs(&dir);
        let logs = read_all(&dir, &sources, &mut Vec::new());
        let end = Nanos::from_millis(60_000);
        let run = Context { sources: &sources, events: &[], faults: &[], wall_origin_ms: 0, end };
        excerpt::read(&logs, run, &[interest]);
        logs
    }

    fn until(ms: u64) -> Interest {
        Interest::period(Nanos(0), Nanos::from_millis(ms))
    }

    #[test]
    fn line_without_a_timestamp_has_the_time_of_the_preceding_line() {
        let text = r#"boot
{"ts_ms":1500,"level":"warn","msg":"vote","term":3}
thread 'main' panicked
{"ts_ms":"x"}
{"level":"info","ts":"1970-01-01T00:00:02.25Z","msg":"etcd"}
1970-01-01 00:00:03.5 UTC [7] LOG:  postgres
1970-01-01 00:00:04,25 ERROR mykv error: no segment
1970-01-01 00:00:05 UTC [7] FATAL:  no memory
"#;
        let logs = read(&[("n1/stderr.log", text)], until(5000));
        assert_eq!(logs[0].tail.len(), 8);

        let line = |ms, level, text| (Nanos::from_millis(ms), level, text);
        let expected = [
            line(0, "", "boot"),
            line(1500, "warn", "vote term=3"),
            line(1500, "", "thread 'main' panicked"),
            line(1500, "", r#"{"ts_ms":"x"}"#),
            line(2250, "info", "etcd"),
            line(3500, "", "UTC [7] LOG:  postgres"),
            line(4250, "error", "mykv error: no segment"),
            line(5000, "fatal", "UTC [7] FATAL:  no memory"),
        ];
        let found = logs[0].lines().iter().map(|line| (line.time, &*line.level, &*line.text));
        assert_eq!(Vec::from_iter(found), expected);
    }

    #[test]
    fn only_the_lines_near_the_time_are_kept() {
        let text = String::from_iter((0..20_000).map(|ms| format!("{{\"ts_ms\":{ms}}}\né\n")));
        let time = Nanos::from_millis(10_000);

        let logs = read(&[("n1/stderr.log", &text)], Interest::period(time, time));
        assert_eq!(logs[0].lines().len(), 1000);
        assert!(
            logs[0].lines().iter().all(|line| distance(line.time, time, time) <= Nanos::from_millis(250))
        );
        assert_eq!(gaps(&logs), ["The report uses only a part of n1/stderr.log."]);
    }

    #[test]
    fn busy_log_does_not_hide_a_line_of_another_node_during_a_long_operation() {
        let busy = "{\"ts_ms\":1}\n".repeat(100);
        let logs = read(&[("n1/stderr.log", &busy), ("n2/stderr.log", "{\"ts_ms\":50}\n")], until(100));

        let (lines, _) = near(&logs, [1, 100].map(Nanos::from_millis), Nanos::from_millis(2), 3);
        assert_eq!(Vec::from_iter(lines.iter().map(|(node, _)| *node)), ["n1", "n1", "n2"]);
    }

    #[test]
    fn nearest_lines_are_returned_and_the_others_counted() {
        let text = "{\"ts_ms\":1}\n{\"ts_ms\":2}\n{\"ts_ms\":9}\n";
        let logs = read(&[("n1/stderr.log", text)], until(9));
        let (lines, omitted) = near(&logs, [Nanos::from_millis(2); 2], Nanos::from_millis(2), 1);
        assert_eq!(lines.len(), 1);
        assert_eq!(lines[0].1.time, Nanos::from_millis(2));
        assert_eq!(omitted, 1);
    }
}
