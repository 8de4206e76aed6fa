//! The door for stored runs and crash tests: their files are parsed here, and those of earlier releases are converted.
//!
//! All other code knows only the present form. A conversion changes no outcome, anomaly or id, and writes no file. Format 1 of each
//! file stands for eight releases, so its conversion depends on what the file lacks. Later formats are told apart by their numbers.
//!
//! The lines of `nemesis.jsonl` and of histories belong to the public library `history`, which reads those of all releases itself.

mod description;
mod duration;
mod exits;
mod full_disk;
mod ledger;
mod record;
mod sweep;
mod symptom;
#[cfg(test)]
mod tests;
mod verdict;

use std::path::{Path, PathBuf};

use checker::Verdict;
use history::{EventReader, Format, RunEvent, RunPaths, read_run_events};
use serde::de::DeserializeOwned;
use serde_json::Value;
use toml::de::DeTable;

use super::{SCHEMA, StoredVerdict};
use crate::ReadError;
use crate::crash_test::Sweep;

/// A wrong name, such as that of a disk image, must not use up the memory.
const LIMIT_MIB: u64 = 256;

/// `run.json`, or the part of it that `T` has.
pub fn read_record<T: DeserializeOwned>(run: &RunPaths) -> Result<T, ReadError> {
    let path = run.run();
    let mut file = numbered(&path, SCHEMA)?;
    if file["schema"] == 1 {
        record::convert(&mut file, &events(run));
    }
    if file["schema"] == 2 {
        record::convert_responses(&mut file);
        exits::convert(&mut file);
    }
    typed(&path, file)
}

/// `verdict.json`, or the part of it that `T` has.
pub fn read_verdict<T: DeserializeOwned>(run: &RunPaths) -> Result<T, ReadError> {
    let path = run.verdict();
    let mut file = numbered(&path, StoredVerdict::SCHEMA)?;
    if let Some(schema @ (1 | 2)) = file["schema"].as_u64() {
        file["ledger"] = Value::Array(Vec::new());
        let stored = typed(&path, file)?;
        let stored = if schema == 1 { verdict::of_run(stored, run) } else { stored };
        file = serde_json::json!(ledger::added(stored));
    }
    typed(&path, file)
}

/// A verdict without the fields that only `verdict.json` has. That is format 1, which the library `checker` still returns.
pub fn open_verdict(verdict: Verdict) -> StoredVerdict {
    ledger::added(verdict::completed(StoredVerdict::bare(verdict), &[]))
}

/// `crashes.json`.
pub fn read_sweep(run: &RunPaths) -> Result<Sweep, ReadError> {
    let path = Sweep::path(run);
    let mut file = numbered(&path, Sweep::SCHEMA)?;
    if file["schema"] != Sweep::SCHEMA {
        sweep::convert_findings(&mut file);
    }
    if file["schema"] == 1 {
        return Ok(sweep::converted(typed(&path, file.clone())?, &file));
    }
    Ok(Sweep { schema: Sweep::SCHEMA, ..typed(&path, file)? })
}

/// A file of a run that has had only the `present` format.
pub fn read_other<T: DeserializeOwned>(path: &Path, present: u32) -> Result<T, ReadError> {
    typed(path, numbered(path, present)?)
}

/// The events of the recording in which a crash test has found something. `None` if they were not kept.
pub fn read_finding_events(run: &RunPaths, finding: &RunPaths) -> Option<Vec<RunEvent>> {
    // Earlier releases kept only the events of the first recording, in the run directory. Each recording has its own clock.
    let origin = |paths: &RunPaths| {
        let reader = EventReader::open(&paths.history(), Some(Format::Jsonl)).ok()?;
        Some(reader.header()?.wall_origin_ms)
    };
    let is_of_first = || origin(finding).is_some_and(|own| Some(own) == origin(run));

    let paths = if finding.nemesis().exists() { finding } else { is_of_first().then_some(run)? };
    read_run_events(&paths.nemesis()).ok().map(|(events, _)| events)
}

/// The folder with the copy of a run's description, which belongs in `expected`. Earlier releases kept it in `top` in any case.
pub fn open_copies(expected: PathBuf, top: PathBuf) -> PathBuf {
    if expected.is_dir() { expected } else { top }
}

/// The keys of a description that the user cannot update: that of a stored run, or of the checkout of a baseline.
pub fn open_description(mut top: DeTable<'_>) -> DeTable<'_> {
    description::respell(&mut top);
    description::move_scratch(&mut top);
    top
}

/// An argument `--NAME=VALUE` of a stored plan or description, with a duration in its present spelling.
pub fn read_option(word: &str) -> String {
    let timed = word.split_once('=').filter(|(name, _)| duration::is_option(name));
    let respelled = timed.and_then(|(name, value)| Some(format!("{name}={}", duration::respelled(value)?)));
    respelled.unwrap_or_else(|| word.to_owned())
}

/// A run that was killed early has none.
fn events(run: &RunPaths) -> Vec<RunEvent> {
    read_run_events(&run.nemesis()).unwrap_or_default().0
}

/// The content of a file whose format is not later than the `present` one.
fn numbered(path: &Path, present: u32) -> Result<Value, ReadError> {
    let name = path.display();
    let unreadable = |error| ReadError(format!("cannot read {name}: {error}; is this a run directory?"));
    let bytes = internal::files::read(path, LIMIT_MIB).map_err(unreadable)?;
    let file: Value = serde_json::from_slice(&bytes).map_err(|error| invalid(path, &error))?;

    match file["schema"].as_u64() {
        Some(found) if found > u64::from(present) => Err(ReadError(format!(
            "{name} has format {found}, and this version of shakedown reads up to {present}; use a later version"
        ))),
        _ => Ok(file),
    }
}

fn typed<T: DeserializeOwned>(path: &Path, file: Value) -> Result<T, ReadError> {
    serde_json::from_value(file).map_err(|error| invalid(path, &error))
}

fn invalid(path: &Path, error: &serde_json::Error) -> ReadError {
    ReadError(format!("{} is invalid: {error}", path.display()))
}
