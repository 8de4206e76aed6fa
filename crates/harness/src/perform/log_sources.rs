//! Finds the logs and secrets of a stored run, for its report, `logs` and `export --format trace`.

use std::cell::LazyCell;
use std::path::PathBuf;

use ::judge::run::StoredVerdict;
use ::judge::run::stored::read_verdict;
use history::{NodeId, RunPaths};
use internal::lists::distinct;
use reports::merged::{LogFile, Sources};
use targets::{Server, Target};

use super::private_values::PrivateValues;
use crate::cluster::logs;
use crate::exit::usage;
use crate::logs::arrivals::Arrivals;
use crate::logs::without_escapes;
use crate::plan::node_env::NodeVariable;
use crate::plan::{Named, NodeCounts};
use crate::store::{PARTIAL, Record, redact, write_json};
use crate::{files, judge, print};

/// Writes the report of a run that has a verdict, with these logs. Returns its problems.
pub fn render(paths: &RunPaths, history: Option<judge::Recorded>) -> anyhow::Result<Vec<String>> {
    let paths = RunPaths::new(paths.dir.canonicalize()?);
    Ok(reports::render_with(&paths, history, sources(&paths)?)?.problems)
}

/// The same for a verdict that has just been stored. It gets the headline and the records that the report has found.
pub fn render_first(paths: &RunPaths, history: Option<judge::Recorded>) -> anyhow::Result<Vec<String>> {
    let paths = RunPaths::new(paths.dir.canonicalize()?);
    let rendered = reports::render_with(&paths, history, sources(&paths)?)?;

    let mut stored: StoredVerdict = read_verdict(&paths)?;
    stored.headline = Some(rendered.headline);
    stored.failures = Some(rendered.failures);
    write_json(&paths.verdict(), &stored)?;
    Ok(rendered.problems)
}

pub fn sources(paths: &RunPaths) -> anyhow::Result<Sources> {
    let is_redacted = paths.verdict().exists() || !paths.dir.to_string_lossy().ends_with(PARTIAL);
    let target = match described(paths) {
        Ok(target) => target,
        Err(error) if is_redacted => {
            print::notice("note:", &format!("log files that the server writes itself are left out: {error}"));
            None
        }
        Err(error) => {
            let reason = "the run did not finish and may contain secrets, but they cannot be determined";
            return Err(usage(format!("{reason}: {error}")));
        }
    };

    let passed = node_env(paths).or_else(|error| if is_redacted { Ok(Vec::new()) } else { Err(error) })?;
    let mut secrets = target.as_ref().map(|target| target.configuration().secrets()).unwrap_or_default();
    secrets.extend(NodeVariable::private(&passed, target.as_deref()));

    let names = nodes(paths);
    let roles = Record::read(paths).map(|record| record.origin.roles).unwrap_or_default();
    let counts = NodeCounts::of(&roles, names.len());
    let planned = target.as_ref().and_then(|target| counts.nodes(&**target).ok()).unwrap_or_default();
    let server = |name: &NodeId| planned.iter().find(|node| node.id == *name)?.server.as_deref();

    // Only a run with a failure needs them.
    let run = paths.clone();
    let private = LazyCell::new(move || PrivateValues::of_run(&run));

    let arrivals = Arrivals::read(paths);
    Ok(Sources {
        logs: names.iter().flat_map(|node| log_files(paths, node, server(node), &arrivals)).collect(),
        decode: |line| String::from_utf8_lossy(&without_escapes(line)).into_owned(),
        redact: Box::new(redact::in_place(&secrets)),
        hide: Box::new(move |text| private.hide(text)),
    })
}

/// The secrets of a run, as far as its description and its options name them.
pub(crate) fn secrets(paths: &RunPaths) -> anyhow::Result<Vec<String>> {
    let target = described(paths).map_err(usage)?;
    let passed = node_env(paths)?;

    let of_target = target.iter().flat_map(|target| target.configuration().secrets());
    Ok(of_target.chain(NodeVariable::private(&passed, target.as_deref())).map(str::to_owned).collect())
}

/// The nodes that have a directory.
pub fn nodes(paths: &RunPaths) -> Vec<NodeId> {
    let folders = files::entries(&paths.nodes());
    distinct(folders.iter().filter_map(|folder| Some(NodeId(folder.file_name()?.to_str()?.to_owned()))))
}

fn log_files(
    paths: &RunPaths,
    node: &NodeId,
    server: Option<&dyn Server>,
    arrivals: &Arrivals,
) -> Vec<LogFile> {
    let mut all = logs::stored(paths, node, server);

    // Stored runs are often compressed to save space.
    let missing = crate::logs::output(paths, node).into_iter().filter(|log| !log.exists());
    all.extend(missing.map(|log| log.with_extension("log.gz")));
    all.retain(|path| path.is_file());

    let described = |path: PathBuf| {
        let is_compressed = path.extension().is_some_and(|extension| extension == "gz");
        let plain = if is_compressed { path.with_extension("") } else { path.clone() };
        let exits = internal::output::lines_at_exits(&plain);
        LogFile { node: node.clone(), exits, arrivals: arrivals.of(paths, &plain), path }
    };
    all.into_iter().map(described).collect()
}

/// The system of a run, if a file describes it or if the run may still have the secrets of `--at`.
pub fn described(paths: &RunPaths) -> Result<Option<Named<dyn Target>>, String> {
    let Ok(record) = Record::read(paths) else { return Ok(None) };
    let file = record.files().map(|files| files.again(&paths.dir));

    if record.options.access.at.is_empty() {
        return file.map(|file| Named::of_stored(&file)).transpose();
    }
    if paths.verdict().exists() {
        return Ok(None);
    }
    let target = file.map_or_else(|| record.info.target.parse(), |file| Named::of_stored(&file))?;
    target.reached_by(&record.options.access.into()).map(Some)
}

/// The variables of the run's `--node-env`.
pub fn node_env(paths: &RunPaths) -> anyhow::Result<Vec<NodeVariable>> {
    let typed = Record::read(paths).map(|record| record.options.node_env).unwrap_or_default();
    let unknown =
        |error| usage(format!("the run may contain secrets, but they cannot be determined: {error}"));
    typed.iter().map(|variable| variable.parse().map_err(unknown)).collect()
}
