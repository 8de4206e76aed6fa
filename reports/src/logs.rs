//! The logs of the nodes: their last lines, and the lines near a point in time.
//!
//! [`timestamp`] has the formats of times. A line without a timestamp belongs to the preceding line, like the
//! message of a panic.

pub(crate) mod mentions;
mod timestamp;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::sync::OnceLock;

use history::sorting::{distinct, sort_by_key};
use history::text::end_of;
use history::{Nanos, RunPaths};
use jiff::Timestamp;
use serde_json::Value;

use crate::text::{bytes, clip, unquoted};

/// How much is read from the end of each log.
const SCAN_BYTES: u64 = 8 << 20;
/// How much of that is parsed at once.
const SECTION_BYTES: usize = 32 << 10;
/// How many of the last lines are shown.
pub(crate) const TAIL_LINES: usize = 40;
/// The maximum length of a shown line, in characters.
const LINE_CHARACTERS: usize = 400;
/// The names of levels, in lower case.
const LEVELS: [&str; 10] =
    ["trace", "debug", "info", "notice", "warn", "warning", "error", "critical", "fatal", "panic"];
/// How many words of a line can be before its level, and the level itself.
const LEVEL_WORDS: usize = 4;
/// How many nodes' logs are read.
const MAX_NODES: usize = 64;

/// One log file of a node.
pub(crate) struct Log {
    /// The name of the node's directory.
    pub(crate) node: String,
    /// `stdout.log` or `stderr.log`.
    pub(crate) file: &'static str,
    /// The last lines.
    pub(crate) tail: Vec<String>,
    text: String,
    /// Whether `text` is the whole file.
    is_whole: bool,
    wall_origin_ms: u64,
    /// Most reports need no times, and the others only those of a few lines.
    sections: OnceLock<Vec<Section>>,
}

/// A part of a log that begins with a timestamp.
struct Section {
    /// Its position in the text.
    start: usize,
    time: i128,
    lines: OnceLock<Vec<TimedLine>>,
}

impl Log {
    fn sections(&self) -> Vec<Section> {
        let mut sections = Vec::new();
        let mut start = 0;
        let line_after = |at: usize| {
            let at = self.text.ceil_char_boundary(at);
            self.text[at..].find('\n').map_or(self.text.len(), |length| at + length + 1)
        };

        while start < self.text.len() {
            let end = line_after(start);
            if let Some(line) = timed_lines(&[self.text[start..end].trim_end()], self.wall_origin_ms).pop() {
                sections.push(Section { start, time: line.time, lines: OnceLock::new() });
                start = line_after(start + SECTION_BYTES);
            } else {
                start = end;
            }
        }
        sections
    }

    /// The lines of the sections whose period is wanted, in the order of the file.
    fn timed(&self, is_wanted: impl Fn(i128, i128) -> bool) -> Vec<&TimedLine> {
        let sections = self.sections.get_or_init(|| self.sections());
        let mut lines = Vec::new();

        for (i, section) in sections.iter().enumerate() {
            // The period is unknown at the end, and where the clock was set back.
            let next = sections.get(i + 1);
            if next.is_some_and(|next| section.time <= next.time && !is_wanted(section.time, next.time)) {
                continue;
            }
            let text = &self.text[section.start..next.map_or(self.text.len(), |next| next.start)];
            let parse = || timed_lines(&Vec::from_iter(filled_lines(text)), self.wall_origin_ms);
            lines.extend(section.lines.get_or_init(parse));
        }
        lines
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

/// Reads the logs of all nodes, by ascending node name. Those that cannot be read are problems.
pub(crate) fn read_all(dir: &RunPaths, wall_origin_ms: u64, problems: &mut Vec<String>) -> Vec<Log> {
    let mut logs = Vec::new();
    for node in names(&dir.nodes()).into_iter().take(MAX_NODES) {
        for file in ["stdout.log", "stderr.log"] {
            let path = dir.nodes().join(&node).join(file);
            match File::open(&path).and_then(|file| end_of(&file, SCAN_BYTES)) {
                Ok(text) => {
                    let is_whole = path.metadata().is_ok_and(|about| about.len() <= SCAN_BYTES);
                    logs.push(Log { is_whole, ..parse(&node, file, text, wall_origin_ms) });
                }
                Err(_) if !path.exists() => {}
                Err(error) => problems.push(format!("nodes/{node}/{file} cannot be read: {error}")),
            }
        }
    }
    logs
}

/// The sorted names in a directory; none if it cannot be read.
pub(crate) fn names(dir: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    distinct(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()))
}

fn parse(node: &str, file: &'static str, text: String, wall_origin_ms: u64) -> Log {
    let last = filled_lines(&text).rev().take(TAIL_LINES);
    let mut tail: Vec<String> = last.map(|line| clip(line, LINE_CHARACTERS)).collect();
    tail.reverse();

    Log { node: node.to_owned(), file, tail, text, is_whole: true, wall_origin_ms, sections: OnceLock::new() }
}

fn filled_lines(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.lines().filter(|line| !line.trim().is_empty())
}

fn timed_lines(lines: &[&str], wall_origin_ms: u64) -> Vec<TimedLine> {
    let mut timed: Vec<TimedLine> = Vec::new();
    for line in lines {
        let (time, level, text) = match (json_line(line).or_else(|| dated_line(line)), timed.last()) {
            (Some((ms, level, text)), _) => {
                let nanos = (ms - wall_origin_ms as f64) * 1e6;
                (i128::from(nanos as i64), level, text)
            }
            (None, Some(before)) => (before.time, String::new(), (*line).to_owned()),
            (None, None) => continue,
        };
        timed.push(TimedLine { time, level, text: clip(&text, LINE_CHARACTERS) });
    }
    timed
}

/// A line in its full length, if it has a timestamp.
pub(crate) fn timed_line(line: &str, wall_origin_ms: u64) -> Option<TimedLine> {
    let (ms, level, text) = json_line(line).or_else(|| dated_line(line))?;
    Some(TimedLine { time: ((ms - wall_origin_ms as f64) * 1e6) as i128, level, text })
}

/// Milliseconds since 1970.
fn wall_ms(time: Timestamp) -> f64 {
    time.as_nanosecond() as f64 / 1e6
}

/// Time, level and text of a line that starts with date and time.
fn dated_line(line: &str) -> Option<(f64, String, String)> {
    let (time, text) = timestamp::split(line)?;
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
    let name = |word: &str| word.trim_matches(|c: char| !c.is_ascii_alphabetic()).to_ascii_lowercase();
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
pub(crate) type NearLine<'a> = (&'a str, &'a TimedLine);

/// How far the time of a line is from a period, in nanoseconds; zero within it.
pub(crate) fn distance(time: i128, from: Nanos, to: Nanos) -> u128 {
    (i128::from(from.0) - time).max(time - i128::from(to.0)).max(0).unsigned_abs()
}

/// At most `limit` lines within `radius` of a period, in ascending order, and the number of omitted lines.
/// Every node gets an equal share, so that a busy log does not hide the others.
pub(crate) fn near(
    logs: &[Log],
    [from, to]: [Nanos; 2],
    radius: Nanos,
    limit: usize,
) -> (Vec<NearLine<'_>>, usize) {
    let wanted = i128::from(from.0) - i128::from(radius.0)..=i128::from(to.0) + i128::from(radius.0);
    let is_near = |first, last| first <= *wanted.end() && *wanted.start() <= last;
    let all =
        logs.iter().flat_map(|log| log.timed(is_near).into_iter().map(|line| (log.node.as_str(), line)));
    let mut lines: Vec<NearLine<'_>> = all.filter(|(_, line)| wanted.contains(&line.time)).collect();

    // Lines within the period come first, and of these the ones next to its start or end.
    let from_ends = |time| distance(time, from, from).min(distance(time, to, to));
    sort_by_key(&mut lines, |(_, line)| (distance(line.time, from, to), from_ends(line.time)));

    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for line @ (node, _) in lines {
        let count = counts.entry(node).or_default();
        *count += 1;
        ranked.push((*count, line));
    }
    sort_by_key(&mut ranked, |(rank, _)| *rank);

    let omitted = ranked.len().saturating_sub(limit);
    let mut lines: Vec<NearLine<'_>> = ranked.into_iter().take(limit).map(|(_, line)| line).collect();
    sort_by_key(&mut lines, |(node, line)| (line.time, *node));
    (lines, omitted)
}

/// Sentences about the logs in which [`near`] cannot find all lines since `start`.
pub(crate) fn gaps(logs: &[Log], start: Nanos) -> Vec<String> {
    let first_time = |log: &Log| log.sections.get_or_init(|| log.sections()).first().map(|first| first.time);
    let sentence = |what: &str, applies: &dyn Fn(&Log) -> bool| {
        let affected = logs.iter().filter(|log| !log.tail.is_empty() && applies(log));
        let files: Vec<String> = affected.map(|log| format!("{}/{}", log.node, log.file)).collect();
        (!files.is_empty()).then(|| format!("{what} {}.", files.join(", ")))
    };

    let untimed = sentence("No timestamps were recognized in", &|log| first_time(log).is_none());
    let unread = sentence(&format!("The report reads only the last {} of", bytes(SCAN_BYTES)), &|log| {
        !log.is_whole && first_time(log).is_none_or(|first| first > i128::from(start.0))
    });
    untimed.into_iter().chain(unread).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let log = parse("n1", "stderr.log", text.into(), 1000);
        assert_eq!(log.tail.len(), 8);
        let line = |ms: i128, level: &str, text: &str| TimedLine {
            time: ms * 1_000_000,
            level: level.into(),
            text: text.into(),
        };
        let expected = [
            line(500, "warn", "vote term=3"),
            line(500, "", "thread 'main' panicked"),
            line(500, "", r#"{"ts_ms":"x"}"#),
            line(1250, "info", "etcd"),
            line(2500, "", "UTC [7] LOG:  postgres"),
            line(3250, "error", "mykv error: no segment"),
            line(4000, "fatal", "UTC [7] FATAL:  no memory"),
        ];
        assert_eq!(log.timed(|_, _| true), expected.each_ref());
    }

    #[test]
    fn only_the_part_of_a_large_log_near_the_time_is_parsed() {
        let text = (0..50_000).map(|ms| format!("{{\"ts_ms\":{ms}}}\né\n")).collect();
        let logs = [parse("n1", "stderr.log", text, 0)];
        let (lines, omitted) = near(&logs, [Nanos::from_millis(20_000); 2], Nanos::from_millis(1000), 10);
        assert_eq!(lines.len() + omitted, 2 * 2001);

        let sections = logs[0].sections.get().unwrap();
        let parsed = sections.iter().filter(|section| section.lines.get().is_some()).count();
        assert!(parsed <= 4 && sections.len() > 20, "{parsed} of {}", sections.len());
    }

    #[test]
    fn busy_log_does_not_hide_a_line_of_another_node_during_a_long_operation() {
        let busy = parse("n1", "stderr.log", "{\"ts_ms\":1}\n".repeat(100), 0);
        let logs = [busy, parse("n2", "stderr.log", "{\"ts_ms\":50}\n".into(), 0)];

        let (lines, _) = near(&logs, [1, 100].map(Nanos::from_millis), Nanos::from_millis(2), 3);
        assert_eq!(Vec::from_iter(lines.iter().map(|(node, _)| *node)), ["n1", "n1", "n2"]);
    }

    #[test]
    fn nearest_lines_are_returned_and_the_others_counted() {
        let text = "{\"ts_ms\":1}\n{\"ts_ms\":2}\n{\"ts_ms\":9}\n";
        let logs = [parse("n1", "stderr.log", text.into(), 0)];
        let (lines, omitted) = near(&logs, [Nanos::from_millis(2); 2], Nanos::from_millis(2), 1);
        assert_eq!(lines.len(), 1);
        assert_eq!(lines[0].1.time, 2_000_000);
        assert_eq!(omitted, 1);
    }
}
