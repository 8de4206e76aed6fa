//! What a history cannot show: the final state if its reads were cut off, and functions that never worked.

use std::collections::BTreeMap;

use history::{Caveat, NameId, Operations, Outcome, RunEvent, RunPhase};

use super::FinalState;

/// Whether the final reads of a run have ended. They have not if it was killed or is still going on, whatever else it has recorded.
pub(super) fn final_state(caveats: &[Caveat], events: &[RunEvent]) -> FinalState {
    // An earlier examination reports replicas too.
    let from_reads =
        Vec::from_iter(events.iter().skip_while(|event| !RunPhase::FinalReads.begins_with(event)));
    let comes_later =
        |event: &&RunEvent| matches!(event, RunEvent::Replica { .. } | RunEvent::LogsSearched { .. });
    let have_begun = !from_reads.is_empty();
    let have_ended = RunPhase::End.began(events).is_some() || from_reads.iter().any(comes_later);

    if have_begun && have_ended && !caveats.contains(&Caveat::FinalReadsInconclusive) {
        FinalState::Complete
    } else {
        FinalState::Incomplete
    }
}

/// Names the functions of a history without a run that were tried often, and always in vain.
pub(crate) fn never_succeeded(operations: &Operations) -> Option<String> {
    /// A few attempts can all fail by chance.
    const LEAST_ATTEMPTS: usize = 10;

    let mut failures = BTreeMap::new();
    for at in 0..operations.len() {
        let attempts = failures.entry(operations.function(at).0).or_insert(Some(0));
        *attempts = attempts.filter(|_| operations.outcome(at) != Outcome::Ok).map(|attempts| attempts + 1);
    }

    let named = |(function, attempts): (u32, Option<usize>)| {
        // `crash` of `log` replaces a client, and never ends `ok`.
        let name = operations.names().get(NameId(function)).filter(|name| *name != "crash")?;
        Some(format!("`{name}` in {} attempts", attempts.filter(|attempts| *attempts >= LEAST_ATTEMPTS)?))
    };
    let names = Vec::from_iter(failures.into_iter().filter_map(named));
    (!names.is_empty()).then(|| format!("Never successful: {}.", names.join(", ")))
}
