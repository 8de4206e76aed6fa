//! `shakedown export`: convert a history for other checkers, to get a second opinion, or a run to a trace.
//!
//! The conversion to EDN streams, so its memory does not grow with the length of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use harness::check::{history_of, run_of, skipped_remark};
use harness::exit::{self, usage};
use history::import::{Choices, EdnWriter, EventReader, Format, ReadOptions};
use history::{Event, EventKind, Nanos, Order, ReadError, Truncation};
use internal::text::count;
use reports::merged::{Filter, write_trace};
use serde_json::Value;

use super::output::{self, Existing, cannot_write};
use super::recording;

/// The number of keys that the message about a missing key lists.
const NAMED_KEYS: usize = 10;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A history in any format that `check` reads, plain or gzip-compressed, or a run directory
    #[arg(id = "exported", value_name = "FILE")]
    file: PathBuf,
    /// The output format: `edn`, which Jepsen, Knossos and Elle read, or `trace`, the Trace Event format
    /// that Perfetto opens, with the clients, nodes, logs, faults and proofs of a run
    #[arg(long, value_enum, default_value_t = Target::Edn)]
    format: Target,
    /// Export only the operations of this key; in EDN with plain values, as Knossos requires [default: all
    /// keys, with values `[key value]` as jepsen.independent writes them]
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
    Trace,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    match args.format {
        Target::Edn => edn(args),
        Target::Trace => trace(args),
    }
}

fn trace(args: &Args) -> anyhow::Result<u8> {
    if args.from.is_some() || args.independent.is_some() {
        return Err(usage("--format trace reads a run directory; leave --from and --independent out"));
    }
    let filter = Filter { keys: Vec::from_iter(args.key.clone()), ..Filter::default() };
    recording::write(&args.file, filter, write_trace, &args.out)
}

fn edn(args: &Args) -> anyhow::Result<u8> {
    if let Some(run) = run_of(&args.file) {
        recording::note_sweep(&run);
    }

    let path = history_of(&args.file);
    let options = ReadOptions { format: args.from, independent: args.independent };
    // A pipe can be read only once, so it is taken as it comes.
    let (order, choices, results) =
        if path.is_file() { interpretation(&path, options).map_err(usage)? } else { Default::default() };
    let mut reader = EventReader::open_as(&path, options, order, choices).map_err(usage)?;
    let written =
        output::write(&args.out, Existing::Kept, |output| copy(&mut reader, &results, output, args))?;
    if let Some(tally) = written {
        tally.print(&path, &reader, args.key.as_deref());
    }
    Ok(exit::VALID)
}

/// Whether compare-and-sets matched, by the index of their invocations.
type CasResults = BTreeMap<u64, bool>;

/// What only the whole file shows: how its events are ordered, and what the results of compare-and-sets mean.
fn interpretation(
    path: &Path,
    options: ReadOptions,
) -> Result<(Option<Order>, Choices, CasResults), ReadError> {
    let mut reader = EventReader::open_with(path, options)?;
    // What is no history of a model may still be one for another checker.
    let Ok(history) = reader.read_history() else {
        return Ok((Some(EventReader::find_order(path, options)?), Choices::default(), CasResults::new()));
    };
    let cas_rows = history.operations.iter().filter(|row| row.f == "cas");
    let results: BTreeMap<_, _> =
        cas_rows.filter_map(|row| Some((row.index, row.output.as_bool()?))).collect();
    Ok((Some(reader.order()), reader.choices(), results))
}

fn copy(
    reader: &mut EventReader,
    results: &CasResults,
    output: &mut dyn Write,
    args: &Args,
) -> anyhow::Result<Tally> {
    let refused = |error| refused(error, &args.out);
    let (mut writer, mut tally) = (EdnWriter::new(output), Tally::default());
    let (mut open, mut time) = (BTreeMap::new(), Nanos::default());
    while let Some(mut event) = reader.next_event().map_err(usage)? {
        let is_new = |key: &&String| tally.keys.len() <= NAMED_KEYS && !tally.keys.contains(*key);
        tally.keys.extend(event.key.as_ref().filter(is_new).cloned());
        // The events of a requested key are written without it.
        if args.key.is_some() && event.key.take() != args.key {
            continue;
        }
        tally.events += 1;
        time = time.max(event.time);
        if event.kind == EventKind::Invoke {
            tally.operations += 1;
            open.insert(event.process, event.clone());
        } else if let Some(matched) =
            open.remove(&event.process).and_then(|invocation| results.get(&invocation.index))
        {
            event.value = (*matched).into();
        }
        writer.append(event).map_err(refused)?;
    }
    // Jepsen's histories end open operations with `info`, and Elle reads the writes of a transaction only from its completion.
    for invocation in open.into_values() {
        let error = Some("the history ends before its completion".to_owned());
        let end =
            Event { time, kind: EventKind::Info, value: Value::Null, intended: None, error, ..invocation };
        writer.append(end).map_err(refused)?;
    }
    if let Some(key) = args.key.as_ref().filter(|_| tally.events == 0) {
        return Err(usage(tally.without(key)));
    }
    writer.finish().map(|()| tally).map_err(refused)
}

/// A history that the format cannot represent is an input error, everything else an output error.
fn refused(error: io::Error, out: &Path) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::InvalidData => usage(format!("{error}; `--key KEY` exports one key alone")),
        _ => anyhow::Error::new(error).context(cannot_write(out)),
    }
}

/// The number of exported operations, and some keys.
#[derive(Debug, Default)]
struct Tally {
    events: u64,
    operations: usize,
    /// The first keys: one more than are listed, to detect further ones.
    keys: BTreeSet<String>,
}

impl Tally {
    fn without(&self, key: &str) -> String {
        if self.keys.is_empty() {
            return format!("--key {key}: the operations of this history have no keys; leave --key out");
        }
        let named: Vec<&str> = self.keys.iter().take(NAMED_KEYS).map(String::as_str).collect();
        let more = if self.keys.len() > NAMED_KEYS { ", and more" } else { "" };
        format!("--key {key}: no operation has this key; there are {}{more}", named.join(", "))
    }

    fn print(&self, path: &Path, reader: &EventReader, key: Option<&str>) {
        let operations = count(self.operations, "operation");
        eprintln!("{:>12} {operations}, {} events", "exported:", self.events);
        let note = |words: &str| eprintln!("{:>12} {words}", "note:");
        if let Some(Truncation { line, reason }) = reader.truncation() {
            note(&format!("{}:{line}: {reason}; exported the complete lines before it", path.display()));
        }
        skipped_remark(reader.skipped()).as_deref().into_iter().for_each(note);
        if key.is_none() && !self.keys.is_empty() {
            note(
                "values are `[key value]`, which Knossos does not split: export one key at a time with --key",
            );
        }
    }
}
