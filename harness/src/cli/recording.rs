//! What `logs` and `export --format trace` share.
//!
//! [`write()`] does not change the run directory, so the run may still be going on.

use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use reports::merged::{Filter, Recording, Selection};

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
    let recording = Recording::read(&paths, sources(&paths)?).map_err(usage)?;
    let selection = Selection::new(&recording, filter).map_err(usage)?;

    let content = |output: &mut dyn Write| format(&selection, output).with_context(|| cannot_write(out));
    for note in output::write(out, Existing::Kept, content)?.unwrap_or_default() {
        print::notice("note:", &note);
    }
    Ok(exit::VALID)
}
