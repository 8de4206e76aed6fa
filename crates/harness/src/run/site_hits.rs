//! Carries the hits at sites from one run of a campaign to another. They go by the names of functions, which outlast a build.

use std::collections::HashSet;

use judge::scenarios::SiteHits;
use machine::process::{NodePhase, Program, SiteUse};
use strum::VariantArray;

/// Comes between the function of a key and the place of its site.
const BEFORE_PLACE: char = '.';

/// Adds what this run has hit in a program.
pub(super) fn add(program: &Program, all: &mut SiteHits) {
    let visits = program.visits.lock();
    for site in visits.all_hit() {
        for (key, site_use, phase) in keys(program, site) {
            if let hits @ 1.. = visits.hits(site_use, phase, site) {
                *all.entry(key).or_default() += hits;
            }
        }
    }
}

/// The functions without a hit come first, and then the other sites of those with one. A repeat only has `aims`.
pub(super) fn recall(program: &Program, earlier: &SiteHits, aims: &SiteHits) {
    let reached = HashSet::<&str>::from_iter(earlier.keys().chain(aims.keys()).map(|key| function_of(key)));
    let mut visits = program.visits.lock();

    for site in (0..program.sites.sites.len()).take_while(|_| !reached.is_empty()) {
        for (key, site_use, phase) in
            keys(program, site).filter(|(key, ..)| reached.contains(function_of(key)))
        {
            if aims.contains_key(&key) {
                visits.note_aim(site_use, site);
            } else if aims.is_empty() {
                let hits = earlier.get(&key).copied().unwrap_or_default();
                visits.note_earlier(site_use, phase, site, hits.saturating_add(1));
            }
        }
    }
}

fn function_of(key: &str) -> &str {
    key.split_once(BEFORE_PLACE).map_or(key, |(function, _)| function)
}

/// Nights store these keys, so the order of the uses and phases is a stored format.
fn keys(program: &Program, site: usize) -> impl Iterator<Item = (String, SiteUse, NodePhase)> {
    let (function, place) = program.identity(site);
    let kinds =
        SiteUse::VARIANTS.iter().flat_map(|one| NodePhase::VARIANTS.iter().map(move |phase| (*one, *phase)));

    kinds.enumerate().map(move |(kind, (site_use, phase))| {
        (format!("{function:08x}{kind:x}{BEFORE_PLACE}{place}"), site_use, phase)
    })
}
