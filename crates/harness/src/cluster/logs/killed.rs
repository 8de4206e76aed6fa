//! Searches the logs of a run that was killed before its own search.
//!
//! The times of the lines, and the periods in which a node was allowed to fail, were lost with the run. So a line that such a
//! period would excuse is neither a violation nor excused: the search counts as incomplete.

use checker::symptom::quoted_line;
use history::{Caveat, LineSort, Nanos, NodeId, RunPaths};
use internal::output;
use machine::process::KeptLog;
use targets::Server;

use super::scan::Rules;
use super::search::{Search, SearchResult};

/// `end` is the time of the last event, which all lines get. A node without a server is searched for what is always a failure.
pub(crate) fn search<'a>(
    paths: &RunPaths,
    nodes: impl Iterator<Item = (&'a NodeId, Option<&'a (dyn Server + 'static)>)>,
    secrets: &[String],
    end: Nanos,
) -> anyhow::Result<SearchResult> {
    let search = Search { paths, secrets, now: end, may_rotate: false };
    let mut result = SearchResult::default();

    for (node, server) in nodes {
        let forbidden = server.map(Server::forbidden_log).unwrap_or_default();
        let allowed = server.map(Server::allowed_log).unwrap_or_default();

        let [_, stderr] = crate::logs::output(paths, node);
        let tolerated = Vec::from_iter(output::has_tolerance(&stderr).then_some(0..u64::MAX));
        let logs = super::stored(paths, node, server).into_iter();
        let logs = logs.map(|path| KeptLog { path, tolerated: tolerated.clone(), ..KeptLog::default() });
        search.node(node, logs.collect(), &Rules::new(&forbidden, &allowed)?, &mut result);
    }

    // Whether a manager has aborted a late worker depends on the time too.
    let needs_time = |caveat: &mut Caveat| {
        matches!(caveat, Caveat::Logged { sort: LineSort::DuringFault | LineSort::Abort, .. })
    };
    for caveat in result.caveats.extract_if(.., needs_time) {
        if let Caveat::Logged { node, file, text, lines, .. } = caveat {
            let line = lines.first().map_or(0, |(_, line)| *line);
            result.problems.push(format!(
                "Node {node} logged: {} ({file}:{line}). The run was killed, so it is unknown whether a fault excuses that.",
                quoted_line(&text)
            ));
        }
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use history::RunEvent;

    use super::*;

    #[test]
    fn line_that_a_fault_may_excuse_leaves_the_search_incomplete() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        let node = NodeId::numbered(1);
        let log = paths.node(&node).join("stderr.log");
        crate::files::write(&log, "==7==ERROR: AddressSanitizer: SEGV\n").unwrap();
        crate::files::write(&paths.node(&node).join("race.7"), "WARNING: DATA RACE\n").unwrap();

        let found = || {
            let result = search(&paths, [(&node, None)].into_iter(), &[], Nanos(1)).unwrap();
            let lines = result.events.iter().filter(|event| matches!(event, RunEvent::ForbiddenLog { .. }));
            (lines.count(), result.problems.len())
        };
        assert_eq!(found(), (2, 0));

        output::mark_tolerance(&log).unwrap();
        assert_eq!(found(), (1, 1), "no fault excuses a data race");
    }
}
