//! What the logs of a run have that was killed before it could search them.

use history::{NodeId, RunEvent, RunPaths, read_run_events};
use judge::requirement::{Step, StepEnd};

use super::log_sources;
use crate::cluster::logs::killed;
use crate::judge::Unrecorded;
use crate::plan::{Named, NodeCounts};
use crate::store::{Record, is_being_written};

/// Nothing for any other run, also for one that is still going on. It changes no file.
pub fn unrecorded(paths: &RunPaths) -> Unrecorded {
    // The judge reports files that cannot be read.
    let Ok(record) = Record::read(paths) else { return Unrecorded::default() };
    let Ok((events, _)) = read_run_events(&paths.nemesis()) else { return Unrecorded::default() };

    let has_started = events.iter().any(|event| matches!(event, RunEvent::Started { .. }));
    let has_searched = events.iter().any(|event| matches!(event, RunEvent::LogsSearched { .. }));
    if !has_started || has_searched || record.crashes.is_some() || is_being_written(&paths.dir) {
        return Unrecorded::default();
    }

    let end = events.iter().map(RunEvent::time).max().unwrap_or_default();
    let found = planned_nodes(paths, &record).and_then(|planned| {
        let names = log_sources::nodes(paths);
        let server = |name: &NodeId| planned.iter().find(|node| node.id == *name)?.server.as_deref();
        let nodes = names.iter().map(|name| (name, server(name)));
        killed::search(paths, nodes, &log_sources::secrets(paths)?, end)
    });

    let (events, caveats, problems) = match found {
        Ok(found) => (found.events, found.caveats, found.problems),
        Err(error) => (
            Vec::new(),
            Vec::new(),
            vec![format!("The logs of the killed run were not searched: {error:#}.")],
        ),
    };
    Unrecorded {
        events,
        caveats,
        steps: vec![StepEnd { step: Step::Logs, problems }],
        ..Unrecorded::default()
    }
}

fn planned_nodes(paths: &RunPaths, record: &Record) -> anyhow::Result<Vec<targets::Node>> {
    let target = match log_sources::described(paths).map_err(anyhow::Error::msg)? {
        Some(described) => described,
        None => record.info.target.parse::<Named<dyn targets::Target>>().map_err(anyhow::Error::msg)?,
    };
    NodeCounts::of(&record.origin.roles, record.info.nodes.len()).nodes(&*target).map_err(anyhow::Error::msg)
}
