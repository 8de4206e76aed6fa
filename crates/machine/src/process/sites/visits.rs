//! Counts which sites of a program have run, and how often faults have hit each.

use std::collections::{BTreeSet, HashMap};

/// The visits that a repeated run adds to the sites which the first one has not hit, so that these come last.
const UNAIMED: u32 = 1000;

/// What a node is doing. A function that two phases call has a different meaning in each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, strum::VariantArray)]
pub enum NodePhase {
    Starting,
    CatchingUp,
    Following,
    /// Also the steady operation of a node whose role has no known leader.
    Leading,
}

/// What is done at a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, strum::VariantArray)]
pub enum SiteUse {
    Walk,
    /// A kill of the sweep, or any fault that has waited for the event.
    Sweep,
    Hold,
}

#[derive(Debug, Default)]
pub struct Visits {
    /// That of the run.
    pub seed: u64,
    /// What the run has hit that this one repeats.
    aims: HashMap<SiteUse, BTreeSet<usize>>,
    ran: HashMap<NodePhase, BTreeSet<usize>>,
    hits: HashMap<(SiteUse, NodePhase, usize), u32>,
    /// The hits of earlier runs.
    earlier: HashMap<(SiteUse, NodePhase, usize), u32>,
}

impl Visits {
    pub fn note_run(&mut self, phase: NodePhase, sites: &[usize]) {
        self.ran.entry(phase).or_default().extend(sites);
    }

    pub fn note_hit(&mut self, site_use: SiteUse, phase: NodePhase, site: usize) {
        self.note_run(phase, &[site]);
        *self.hits.entry((site_use, phase, site)).or_default() += 1;
    }

    pub fn note_earlier(&mut self, site_use: SiteUse, phase: NodePhase, site: usize, hits: u32) {
        self.earlier.insert((site_use, phase, site), hits);
    }

    pub fn note_aim(&mut self, site_use: SiteUse, site: usize) {
        self.aims.entry(site_use).or_default().insert(site);
    }

    pub fn aims(&self, site_use: SiteUse) -> impl Iterator<Item = usize> {
        self.aims.get(&site_use).into_iter().flatten().copied()
    }

    pub fn has_run(&self, phase: NodePhase, site: usize) -> bool {
        self.ran.get(&phase).is_some_and(|sites| sites.contains(&site))
    }

    pub fn hits(&self, site_use: SiteUse, phase: NodePhase, site: usize) -> u32 {
        self.hits.get(&(site_use, phase, site)).copied().unwrap_or_default()
    }

    /// The hits of this run and of earlier ones.
    pub fn of_all_runs(&self, site_use: SiteUse, phase: NodePhase, site: usize) -> u32 {
        let earlier = match self.aims.get(&site_use) {
            Some(aims) if !aims.contains(&site) => UNAIMED,
            _ => self.earlier.get(&(site_use, phase, site)).copied().unwrap_or_default(),
        };
        earlier.saturating_add(self.hits(site_use, phase, site))
    }

    /// In any phase.
    pub fn all_run(&self) -> BTreeSet<usize> {
        self.ran.values().flatten().copied().collect()
    }

    pub fn all_hit(&self) -> BTreeSet<usize> {
        self.hits.keys().map(|(_, _, site)| *site).collect()
    }
}
