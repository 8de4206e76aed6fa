//! `shakedown export`: convert a history for other checkers, to get a second opinion.
//!
//! The conversion streams, so its memory does not grow with the length of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use history::import::{EdnWriter, EventReader, Format, ReadOptions};
use history::text::count;
use history::{Event, EventKind, Nanos, Process};

use super::output::{self, Existing, cannot_write};
use super::usage;
use crate::exit;
use crate::judge::{history_of, skipped_remark};

/// The number of keys that the message about a missing key lists.
const NAMED_KEYS: usize = 10;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A history in any format that `check` reads, plain or gzip-compressed, or a run directory
    file: PathBuf,
    /// The output format: `edn`, which Jepsen, Knossos and Elle read
    #[arg(long, value_enum, default_value_t = Target::Edn)]
    format: Target,
    /// Export only the operations of this key, with plain values, as Knossos requires [default: all keys, with values
    /// `[key value]` as jepsen.independent writes them]
    #[arg(long)]
    key: Option<String>,
    /// The format of FILE (see `check --format`) [default: detected]
    #[arg(long, value_name = "FORMAT")]
    from: Option<Format>,
    /// Whether the values of a Jepsen history are `[key value]` [default: detected]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    independent: Option<bool>,
    /// The output file, compressed if its name ends in `.gz` [default: standard output]
    #[arg(long, value_name = "FILE", default_value = "-", hide_default_value = true)]
    out: PathBuf,
}

/// The output formats.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Target {
    Edn,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let Target::Edn = args.format;
    let path = history_of(&args.file);
    let options = ReadOptions { format: args.from, independent: args.independent };
    // A pipe can be read only once, so its lines determine the order.
    let order = path.is_file().then(|| EventReader::find_order(&path, options)).transpose().map_err(usage)?;
    let mut reader = EventReader::open_in_order(&path, options, order).map_err(usage)?;
    let mut tally = Tally::default();
    let key = args.key.as_deref();
    let written = output::write(&args.out, Existing::Kept, |output| {
        copy(&mut reader, key, output, &mut tally, &args.out)
    })?;
    if written.is_some() {
        eprint!("{}", tally.said(&path, &reader, key));
    }
    Ok(exit::VALID)
}

fn copy(
    reader: &mut EventReader,
    key: Option<&str>,
    output: &mut dyn Write,
    tally: &mut Tally,
    out: &Path,
) -> anyhow::Result<()> {
    let mut writer = EdnWriter::new(output);
    let mut open = Open::default();
    while let Some(event) = reader.next_event().map_err(usage)? {
        tally.seen(&event);
        let Some(event) = of_key(event, key) else { continue };
        tally.written(&event);
        open.follow(&event);
        writer.append(event).map_err(|error| refused(error, out))?;
    }
    for event in open.completions() {
        writer.append(event).map_err(|error| refused(error, out))?;
    }
    if let Some(key) = key.filter(|_| tally.events == 0) {
        return Err(usage(tally.without(key)));
    }
    writer.finish().map_err(|error| refused(error, out))
}

/// The operations without a completion. Jepsen's histories end them with `info`, and Elle reads the writes of a transaction only
/// from its completion.
#[derive(Default)]
struct Open {
    invocations: BTreeMap<Process, Event>,
    last_time: Nanos,
}

impl Open {
    fn follow(&mut self, event: &Event) {
        self.last_time = event.time.max(self.last_time);
        if event.kind == EventKind::Invoke {
            self.invocations.insert(event.process, event.clone());
        } else {
            self.invocations.remove(&event.process);
        }
    }

    fn completions(self) -> impl Iterator<Item = Event> {
        let time = self.last_time;
        self.invocations.into_values().map(move |invocation| Event {
            time,
            kind: EventKind::Info,
            value: serde_json::Value::Null,
            intended: None,
            error: Some("the history ends before its completion".to_owned()),
            ..invocation
        })
    }
}

/// The event without its key if it has the requested one; every event if no key was requested.
fn of_key(mut event: Event, key: Option<&str>) -> Option<Event> {
    if let Some(key) = key {
        event.key = event.key.filter(|own| own == key);
        event.key.take()?;
    }
    Some(event)
}

/// A history that the format cannot represent is an input error, everything else an output error.
fn refused(error: io::Error, out: &Path) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::InvalidData => usage(format!("{error}; `--key KEY` exports one key alone")),
        _ => Err::<(), _>(error).with_context(|| cannot_write(out)).expect_err("invariant: it is an error"),
    }
}

/// The number of exported operations, and some keys.
#[derive(Debug, Default)]
struct Tally {
    events: u64,
    operations: u64,
    /// The first keys: one more than are listed, to detect further ones.
    keys: BTreeSet<String>,
}

impl Tally {
    fn seen(&mut self, event: &Event) {
        if let Some(key) = event.key.as_ref().filter(|key| !self.keys.contains(*key))
            && self.keys.len() <= NAMED_KEYS
        {
            self.keys.insert(key.clone());
        }
    }

    fn written(&mut self, event: &Event) {
        self.events += 1;
        self.operations += u64::from(event.kind == EventKind::Invoke);
    }

    fn without(&self, key: &str) -> String {
        if self.keys.is_empty() {
            return format!("--key {key}: the operations of this history have no keys; leave --key out");
        }
        let named: Vec<&str> = self.keys.iter().take(NAMED_KEYS).map(String::as_str).collect();
        let more = if self.keys.len() > NAMED_KEYS { ", and more" } else { "" };
        format!("--key {key}: no operation has this key; there are {}{more}", named.join(", "))
    }

    fn said(&self, path: &Path, reader: &EventReader, key: Option<&str>) -> String {
        let (operations, events) = (count(self.operations as usize, "operation"), self.events);
        let mut text = format!("{:>12} {operations}, {events} events\n", "exported:");
        let mut note = |words: String| text += &format!("{:>12} {words}\n", "note:");
        if let Some(truncation) = reader.truncation() {
            let (path, line) = (path.display(), truncation.line);
            note(format!("{path}:{line}: {}; exported the complete lines before it", truncation.reason));
        }
        skipped_remark(reader.skipped()).into_iter().for_each(&mut note);
        if key.is_none() && !self.keys.is_empty() {
            note(
                "values are `[key value]`, which Knossos does not split: export one key at a time with --key"
                    .to_owned(),
            );
        }
        text
    }
}
