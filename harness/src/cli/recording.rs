//! What `logs` and `export --format trace` share.
//!
//! [`write()`] does not change the run directory, so the run may still be going on.

use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use history::RunPaths;
use reports::crashes::Sweep;
use reports::merged::{Filter, Period, Recording, Selection};

use super::output::{self, Existing, cannot_write};
use crate::exit::{self, usage};
use crate::run::log_sources::sources;
use crate::{judge, print};

type Format = fn(&Selection<'_>, &mut dyn Write) -> io::Result<Vec<String>>;

pub(super) fn write(run: &Path, filter: Filter, format: Format, out: &Path) -> anyhow::Result<u8> {
    // The patterns of a server's own logs need an absolute path.
    let paths = run.canonicalize().ok().and_then(|run| judge::run_of(&run)).ok_or_else(|| {
        usage(format!(
            "{} is not a run directory; expected one with run.json, such as store/latest",
            run.display()
        ))
    })?;
    if matches!(filter.period, Period::Around(_)) && Sweep::path(&paths).exists() {
        return Err(usage(format!(
            "--around: the findings of a crash sweep are not part of its recording; each folder in {} has \
             its own logs, history.jsonl and README.txt",
            paths.dir.join("findings").display()
        )));
    }
    note_sweep(&paths);

    let recording = Recording::read(&paths, sources(&paths)?).map_err(usage)?;
    let selection = Selection::new(&recording, filter).map_err(usage)?;

    let content = |output: &mut dyn Write| format(&selection, output).with_context(|| cannot_write(out));
    for note in output::write(out, Existing::Kept, content)?.unwrap_or_default() {
        print::notice("note:", &note);
    }
    Ok(exit::VALID)
}

/// The history of a crash sweep looks healthy even if the sweep found violations.
pub(super) fn note_sweep(run: &RunPaths) {
    if Sweep::path(run).exists() {
        let text = "this is the first recording of a crash sweep; each of its findings has its own \
                    history.jsonl and logs in findings/";
        print::notice("note:", text);
    }
}
