//! Writes the JSON of the Trace Event format: <https://perfetto.dev/docs/getting-started/other-formats>.
//!
//! A group of tracks is a process of that format, and a track a thread. Slices of a thread must not overlap
//! partly, so a slice that begins before the last one has ended gets a further track of the same name. Times
//! are whole microseconds, because rounding fractions can make adjacent slices overlap.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};

use history::Nanos;
use serde::Serialize;
use serde_json::{Value, json};

use super::{Recording, micros};
use crate::text::shortened;

/// A longer name is cut, and is whole in the argument `text`.
const NAME_CHARACTERS: usize = 120;
/// Above the ids of groups: a thread with the id of its process is shown as the main thread.
const FIRST_TRACK: u32 = 100;

/// In the order in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Anomalies = 1,
    Run,
    Faults,
    Nodes,
    Clients,
}

/// What a viewer shows of a slice or an instant.
pub(super) struct Label {
    pub(super) category: &'static str,
    pub(super) name: String,
    /// An object with strings, numbers and booleans.
    pub(super) args: Value,
}

#[derive(Clone, Copy, Serialize)]
pub(super) struct Track {
    pid: u32,
    tid: u32,
}

#[derive(Serialize)]
#[serde(tag = "ph")]
enum Phase {
    #[serde(rename = "X")]
    Slice { ts: u64, dur: u64 },
    /// `s` is its scope.
    #[serde(rename = "i")]
    Instant { ts: u64, s: char },
    #[serde(rename = "M")]
    Metadata { ts: u64 },
}

#[derive(Serialize)]
struct Event {
    #[serde(flatten)]
    phase: Phase,
    #[serde(flatten)]
    track: Track,
    cat: &'static str,
    name: String,
    args: Value,
}

pub(super) struct Tracks<'a> {
    run: &'a Recording,
    out: BufWriter<&'a mut dyn Write>,
    /// The tracks of each name, each with the end of its last slice.
    groups: BTreeMap<Group, BTreeMap<String, Vec<(Track, Nanos)>>>,
    next_track: u32,
    separator: &'static str,
}

impl<'a> Tracks<'a> {
    pub(super) fn begin(run: &'a Recording, out: &'a mut dyn Write) -> io::Result<Self> {
        let mut out = BufWriter::new(out);
        out.write_all(br#"{"traceEvents":["#)?;
        Ok(Self { run, out, groups: BTreeMap::new(), next_track: FIRST_TRACK, separator: "\n" })
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.out.write_all(b"\n]}\n")?;
        self.out.flush()
    }

    /// The first track of a name.
    pub(super) fn track(&mut self, group: Group, name: &str) -> io::Result<Track> {
        self.reserve(group, name, (Nanos(u64::MAX), Nanos(0)))
    }

    /// Slices need the fewest tracks if they come in the order of their starts.
    pub(super) fn slice(
        &mut self,
        group: Group,
        name: &str,
        period: (Nanos, Nanos),
        label: Label,
    ) -> io::Result<Track> {
        let track = self.reserve(group, name, period)?;
        let ts = micros(period.0);
        self.write(Phase::Slice { ts, dur: micros(period.1).saturating_sub(ts) }, track, label)?;
        Ok(track)
    }

    pub(super) fn instant(&mut self, track: Track, time: Nanos, label: Label) -> io::Result<()> {
        self.write(Phase::Instant { ts: micros(time), s: 't' }, track, label)
    }

    /// A track that is free at `from`, and from now on taken until `to`.
    fn reserve(&mut self, group: Group, name: &str, (from, to): (Nanos, Nanos)) -> io::Result<Track> {
        let is_new_group = !self.groups.contains_key(&group);
        let tracks = self.groups.entry(group).or_default().entry(name.to_owned()).or_default();
        if let Some((track, end)) = tracks.iter_mut().find(|(_, end)| *end <= from) {
            *end = to.max(*end);
            return Ok(*track);
        }

        let track = Track { pid: group as u32, tid: self.next_track };
        self.next_track += 1;
        tracks.push((track, to));

        if is_new_group {
            self.metadata(track, "process_name", json!({"name": format!("{group:?}")}))?;
            self.metadata(track, "process_sort_index", json!({"sort_index": track.pid}))?;
        }
        self.metadata(track, "thread_name", json!({"name": name}))?;
        self.metadata(track, "thread_sort_index", json!({"sort_index": track.tid}))?;
        Ok(track)
    }

    fn metadata(&mut self, track: Track, name: &str, args: Value) -> io::Result<()> {
        self.write(
            Phase::Metadata { ts: 0 },
            track,
            Label { category: "__metadata", name: name.to_owned(), args },
        )
    }

    fn write(&mut self, phase: Phase, track: Track, label: Label) -> io::Result<()> {
        let Label { category, name: mut text, mut args } = label;
        for value in args.as_object_mut().into_iter().flat_map(|args| args.values_mut()) {
            if let Value::String(text) = value {
                self.run.sanitize(text);
            }
        }

        self.run.sanitize(&mut text);
        let name = shortened(&text, NAME_CHARACTERS);
        if name != text {
            args["text"] = text.into();
        }

        self.out.write_all(self.separator.as_bytes())?;
        self.separator = ",\n";
        Ok(serde_json::to_writer(&mut self.out, &Event { phase, track, cat: category, name, args })?)
    }
}
