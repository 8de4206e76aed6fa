//! The door for stored campaigns: plans, results and summaries are parsed here, and those of earlier releases are converted.
//!
//! All other code knows only the present form. A conversion changes no status, bug or id, and writes no file. Format 1 stands for
//! seven releases, so its conversion depends on what a file has and lacks. Later formats are told apart by their numbers.

mod causes;
mod known;
mod ledger;
mod options;
mod record;
mod result;
mod symptom;

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

use self::known::Entries;
use super::age::SymptomAge;
use super::labels::Labels;
use super::plan::{PlanHeader, PlannedRun, RunResult, SCHEMA};
use super::summary::{Row, Status, Summary};
use judge::ReadError;

/// A wrong name, such as that of a disk image, must not use up the memory.
const LIMIT_MIB: u64 = 256;

/// The header and the runs of the text of `plan.jsonl`. The digest stays that of this text.
pub fn open_plan(text: &str) -> Result<(PlanHeader, Vec<PlannedRun>), ReadError> {
    let format = format_of(first_line(text))?;
    if format == 1 {
        return first_plan(text, &[]);
    }

    let mut header: PlanHeader = parsed(first_line(text))?;
    if format == 2 {
        causes::convert_record(&mut header.past, &[]);
    }
    let runs = text.lines().skip(1).map(parsed).collect::<Result<_, _>>()?;
    Ok((PlanHeader { schema: SCHEMA, ..header }, runs))
}

/// The results in the directory of a campaign, in the order in which the runs ended.
pub fn read_results(directory: &Path) -> Result<Vec<RunResult>, ReadError> {
    Ok(results_in(directory)?.into_iter().map(|(result, _)| result).collect())
}

/// The results in the directories of a campaign, to be summarized with `header`, which is that of the text `plan`.
///
/// What an old header says of known failures and bugs depends on the results, so this completes it.
pub fn read_results_of(
    header: &mut PlanHeader,
    plan: &str,
    directories: &[PathBuf],
) -> Result<Vec<RunResult>, ReadError> {
    let mut results = Vec::new();
    for directory in directories {
        results.extend(results_in(directory)?);
    }

    if format_of(first_line(plan))? == 1 {
        *header = first_plan(plan, &results)?.0;
    }
    Ok(results.into_iter().map(|(result, _)| result).collect())
}

/// The file `summary.json`.
pub fn read_summary(path: &Path) -> Result<Summary, ReadError> {
    let name = path.display();
    let bytes = internal::files::read(path, LIMIT_MIB);
    let bytes = bytes.map_err(|error| ReadError(format!("cannot read {name}: {error}")))?;

    let summary = std::str::from_utf8(&bytes).map_err(invalid).and_then(open_summary);
    summary.map_err(|error| ReadError(format!("{name} is invalid: {error}")))
}

/// The text of `summary.json`.
pub fn open_summary(text: &str) -> Result<Summary, ReadError> {
    let mut summary = match format_of(text)? {
        1 => first_summary(text)?,
        2 => with_ledgers(&parsed(text)?)?,
        3 => return Ok(numbered(with_ledgers(&parsed(text)?)?)),
        _ => return parsed(text),
    };

    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    for result in summary.runs.iter_mut().chain(compared).flat_map(|row| &mut row.result) {
        causes::convert_result(result);
    }
    causes::convert_record(&mut summary.plan.past, &summary.runs);
    Ok(numbered(summary))
}

fn numbered(mut summary: Summary) -> Summary {
    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    for result in summary.runs.iter_mut().chain(compared).flat_map(|row| &mut row.result) {
        result.schema = SCHEMA;
    }

    summary.plan.schema = SCHEMA;
    Summary { schema: SCHEMA, ..summary }
}

fn with_ledgers(file: &Value) -> Result<Summary, ReadError> {
    let mut summary = Summary::deserialize(file).map_err(invalid)?;
    ledger::add_regressions(&mut summary.runs, &file["plan"]);

    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    let stored = items(&file["runs"]).iter().chain(items(&file["comparison"]["runs"]));
    for (row, stored) in summary.runs.iter_mut().chain(compared).zip(stored) {
        row.result.iter_mut().for_each(|result| ledger::add(result, &stored["result"]));
    }
    Ok(summary)
}

fn first_summary(text: &str) -> Result<Summary, ReadError> {
    let mut file: Value = parsed(text)?;
    let mut entries = Entries::take(file.get_mut("plan"));
    let mut summary = with_ledgers(&file)?;
    entries.note(&file);

    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    let stored = items(&file["runs"]).iter().chain(items(&file["comparison"]["runs"]));
    for (row, stored) in summary.runs.iter_mut().chain(compared).zip(stored) {
        options::convert_run(&mut row.planned);
        row.result.iter_mut().for_each(|result| result::convert(result, &stored["result"], None));
    }

    let Summary { plan, runs, comparison, .. } = &mut summary;
    let compared = comparison.iter().flat_map(|comparison| &comparison.runs);
    entries.convert(plan, runs.iter().chain(compared));
    record::convert_of_summary(plan, &file["plan"], runs, entries.renamed_cells());

    // The first releases with a baseline compared only whole bugs.
    if let Some(comparison) = comparison.as_mut().filter(|own| own.symptoms.is_empty()) {
        comparison.symptoms = SymptomAge::all(plan, runs.iter().chain(&comparison.runs));
    }
    Ok(summary)
}

/// A result, and its line if that has format 1.
type StoredResult = (RunResult, Value);

fn results_in(directory: &Path) -> Result<Vec<StoredResult>, ReadError> {
    let path = directory.join("results.jsonl");
    let name = path.display();
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        bytes => bytes.map_err(|error| ReadError(format!("cannot read {name}: {error}")))?,
    };

    let result = |line: &[u8]| {
        let line = std::str::from_utf8(line).map_err(invalid)?;
        let format = format_of(line)?;
        let mut result = parsed(line)?;

        let mut stored = Value::Null;
        if format <= 3 {
            let line = parsed(line)?;
            ledger::add(&mut result, &line);
            stored = if format == 1 { line } else { stored };
        }
        if format == 1 {
            result::convert(&mut result, &stored, Some(directory));
        }
        if format <= 2 {
            causes::convert_result(&mut result);
        }
        Ok((RunResult { schema: SCHEMA, ..result }, stored))
    };

    // The last line is incomplete if the disk was full or the machine failed.
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    let at_line = |number: usize, error: ReadError| ReadError(format!("{name}, line {number}: {error}"));
    (1..).zip(lines).map(|(number, line)| result(line).map_err(|error| at_line(number, error))).collect()
}

fn first_plan(text: &str, results: &[StoredResult]) -> Result<(PlanHeader, Vec<PlannedRun>), ReadError> {
    let mut stored: Value = parsed(first_line(text))?;
    let mut entries = Entries::take(Some(&mut stored));
    let mut header = PlanHeader::deserialize(&stored).map_err(invalid)?;
    entries.note(&stored);

    let mut runs = Vec::new();
    for line in text.lines().skip(1) {
        let mut run = parsed(line)?;
        options::convert_run(&mut run);
        entries.note(&parsed(line)?);
        runs.push(run);
    }
    results.iter().for_each(|(_, stored)| entries.note(stored));

    let mut rows = rows(&header, &runs, results);
    entries.convert(&mut header, &rows);
    for row in &mut rows {
        row.status = Status::of(&header, &row.planned, row.result.as_ref());
    }
    record::convert_of_plan(&mut header, &stored, &rows, entries.renamed_cells());
    causes::convert_record(&mut header.past, &rows);
    Ok((PlanHeader { schema: SCHEMA, ..header }, runs))
}

/// A row for each result, and then one without a result for each planned run. They have no status yet.
fn rows(header: &PlanHeader, runs: &[PlannedRun], results: &[StoredResult]) -> Vec<Row> {
    let row = |planned, result| Row {
        planned,
        status: Status::NotRun,
        flaky: false,
        result,
        labels: Labels::default(),
    };
    let planned = |number: u32| match header.retested_by(number) {
        Some(origin) => Some(header.retest(runs.get(origin as usize - 1)?, number)),
        None => runs.get((number as usize).checked_sub(1)?).cloned(),
    };

    let ended =
        results.iter().filter_map(|(result, _)| Some(row(planned(result.run)?, Some(result.clone()))));
    ended.chain(runs.iter().map(|run| row(run.clone(), None))).collect()
}

/// The format of a JSON object. Results of format 1 have no number. A format after the present one is an error.
fn format_of(text: &str) -> Result<u32, ReadError> {
    #[derive(Deserialize)]
    struct Numbered {
        schema: Option<u32>,
    }

    match parsed::<Numbered>(text)?.schema {
        None => Ok(1),
        Some(known @ 1..=SCHEMA) => Ok(known),
        Some(other) => Err(ReadError(format!(
            "it has format {other}, and this version of shakedown reads 1 to {SCHEMA}; use a later version"
        ))),
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn parsed<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, ReadError> {
    serde_json::from_slice(text.as_bytes()).map_err(invalid)
}

fn invalid(error: impl std::fmt::Display) -> ReadError {
    ReadError(error.to_string())
}
