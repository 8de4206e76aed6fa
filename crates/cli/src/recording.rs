//! What `logs` and `export --format trace` share.
//!
//! [`write()`] does not change the run directory, so the run may still be going on.

use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use harness::exit::{self, usage};
use harness::perform::log_sources;
use harness::store::Record;
use harness::{check, print};
use history::RunPaths;
use judge::crash_test::Sweep;
use reports::merged::{Filter, Period, Recording, Selection, Sources};

use super::output::{self, Existing, cannot_write};

/// The run of a command that names none.
pub(super) const LATEST: &str = "store/latest";

type Format = fn(&Selection<'_>, &mut dyn Write) -> io::Result<Vec<String>>;

pub(super) fn write(run: &Path, mut filter: Filter, format: Format, out: &Path) -> anyhow::Result<u8> {
    if let Some((sweep, finding)) = finding_of(run) {
        print::notice(
            "note:",
            "these are the operations of a finding; its logs are in its folder, on another clock",
        );
        let sources = Sources { logs: Vec::new(), ..log_sources(&sweep)? };
        return write_recording(
            &Recording::read_part(&sweep, &finding, sources).map_err(usage)?,
            filter,
            format,
            out,
        );
    }

    // The patterns of a server's own logs need an absolute path.
    let paths = run.canonicalize().ok().and_then(|run| check::run_of(&run)).ok_or_else(|| {
        usage(format!(
            "{} is not a run directory; expected one with run.json, such as store/latest",
            run.display()
        ))
    })?;
    if matches!(filter.period, Period::Around { .. }) && Sweep::path(&paths).exists() {
        return Err(usage(format!(
            "--around: the findings of a crash test are not part of its recording; each folder in {} has \
             its own logs, history.jsonl and README.txt",
            paths.dir.join("findings").display()
        )));
    }
    note_sweep(&paths);

    let recording = Recording::read(&paths, log_sources(&paths)?).map_err(usage)?;
    filter.nodes = with_roles(&paths, &filter.nodes);
    write_recording(&recording, filter, format, out)
}

/// The directories of the crash sweep and of its finding, if the path is such a folder or its history.
fn finding_of(path: &Path) -> Option<(RunPaths, RunPaths)> {
    let path = path.canonicalize().ok()?;
    let folder = if path.is_dir() { &path } else { path.parent()? };

    let findings = folder.parent().filter(|findings| findings.ends_with("findings"))?;
    let sweep = RunPaths::new(findings.parent()?);
    Sweep::path(&sweep).exists().then(|| (sweep, RunPaths::new(folder)))
}

/// The nodes that these names mean. As in faults, a role stands for its nodes, and `n2` for the second node of the run.
fn with_roles(run: &RunPaths, names: &[String]) -> Vec<String> {
    let Ok(Record { info, origin, .. }) = Record::read(run) else { return names.to_vec() };

    let meant = |name: &String| {
        let role = origin.roles.all().iter().find(|role| role.name == *name);
        let position = name.strip_prefix('n').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
        match (role, position.and_then(|position| info.nodes.get(position))) {
            _ if info.nodes.iter().any(|node| node.0 == *name) => vec![name.clone()],
            (Some(role), _) => role.nodes.iter().map(ToString::to_string).collect(),
            (None, node) => vec![node.map_or_else(|| name.clone(), ToString::to_string)],
        }
    };
    names.iter().flat_map(meant).collect()
}

fn write_recording(recording: &Recording, filter: Filter, format: Format, out: &Path) -> anyhow::Result<u8> {
    let is_excerpt = matches!(filter.period, Period::Around { .. });
    let selection = Selection::new(recording, filter).map_err(usage)?;
    let tell = |notes: Vec<String>| notes.iter().for_each(|note| print::notice("note:", note));

    let content = |output: &mut dyn Write| {
        if !is_excerpt {
            return format(&selection, output).with_context(|| cannot_write(out));
        }

        // An excerpt ends with a command, so its notes come first.
        let mut text = Vec::new();
        tell(format(&selection, &mut text)?);
        output.write_all(&text).map(|()| Vec::new()).with_context(|| cannot_write(out))
    };
    tell(output::write(out, Existing::Kept, content)?.unwrap_or_default());
    Ok(exit::VALID)
}

/// The history of a crash sweep looks healthy even if the sweep found violations.
pub(super) fn note_sweep(run: &RunPaths) {
    if Sweep::path(run).exists() {
        let text = "this is the first recording of a crash test; each of its findings has its own \
                    history.jsonl and logs in findings/";
        print::notice("note:", text);
    }
}
