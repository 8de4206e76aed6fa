//! What a run does about the sites of its servers: it finds them before the load, and says afterwards how many were hit.

use history::{Caveat, NodeId, Topic};
use internal::lists::distinct;
use internal::text::{count, grouped};
use judge::scenarios::SiteHits;
use judge::text::plural;
use nemesis::{Event, Nemesis};

use super::Run;
use crate::run::site_hits;

impl Run<'_> {
    /// Returns the names of the roles that get the walk, the sweep and holds.
    ///
    /// # Errors
    /// When a fault names a function that no server has.
    pub(super) async fn find_sites(&self) -> anyhow::Result<Vec<String>> {
        let processes = &self.cluster.processes;
        let triggers = self.plan.nemesis.iter().filter_map(|fault| Some((fault, fault.trigger()?)));
        let typed = Vec::from_iter(triggers.filter(|(_, trigger)| trigger.event == Event::Code));
        if let Some(cache) = targets::shipped::user_cache() {
            processes.keep_sites_in(cache.join("sites")).await;
        }
        if !self.looks_for_sites() {
            return Ok(Vec::new());
        }

        let mut with_sites = Vec::new();
        for role in self.cluster.roles.all().iter().filter(|role| !role.is_spared) {
            let Some(node) = role.nodes.iter().find(|node| processes.identity(node).is_some()) else {
                continue;
            };
            match self.try_tracing(node).await {
                Ok(()) => with_sites.push(role.name.clone()),
                Err(why) => {
                    let subject = if role.name.is_empty() {
                        "the nodes".to_owned()
                    } else {
                        format!("`{}`", role.name)
                    };
                    self.note_sites(format!(
                        "No fault was aimed at places in the code of {subject}, because {why}."
                    ));
                }
            }
        }

        let programs = processes.programs().await;
        for (fault, trigger) in typed {
            let Some(name) = &trigger.name else { continue };
            let misses: Option<Vec<_>> =
                programs.iter().map(|program| program.sites.select(name).err()).collect();
            if let Some(miss) = misses.as_ref().and_then(|misses| misses.first()) {
                anyhow::bail!("--faults {fault}: {miss}");
            }
        }

        let campaign = self.plan.labels.campaign.as_ref();
        let none = SiteHits::new();
        let aims = campaign.map_or(&self.plan.site_aims, |campaign| &campaign.site_aims);
        for program in &programs {
            program.visits.lock().seed = self.plan.seed;
            site_hits::recall(program, campaign.map_or(&none, |campaign| &campaign.site_hits), aims);
        }

        with_sites.retain(|_| self.plan.has_series());
        Ok(with_sites)
    }

    fn looks_for_sites(&self) -> bool {
        let mut triggers = self.plan.nemesis.iter().filter_map(Nemesis::trigger);
        self.plan.has_series() || triggers.any(|trigger| trigger.event == Event::Code)
    }

    async fn try_tracing(&self, node: &NodeId) -> Result<(), String> {
        self.cluster.processes.watch_sites(node).await?.arm(Vec::new(), Vec::new()).await.map(drop)
    }

    /// Returns the hits, unless the run has looked for sites in vain.
    pub(super) async fn report_sites(&self) -> Option<SiteHits> {
        let programs = self.cluster.processes.programs().await;
        let mut hits = SiteHits::new();
        for program in &programs {
            site_hits::add(program, &mut hits);
            let (ran, hit) = {
                let visits = program.visits.lock();
                (visits.all_run(), visits.all_hit())
            };
            if ran.is_empty() {
                let name = &program.name;
                self.note_sites(format!("No fault was aimed at places in the code of `{name}`, because the load had no time or no fault for that."));
                continue;
            }

            let functions = distinct(hit.iter().map(|site| program.sites.sites[*site].function)).len();
            self.note_sites(format!(
                "Faults hit {} of the {} sites of `{}` that were seen to run, in {}. The program has {}.",
                grouped(hit.len() as u64),
                grouped(ran.len() as u64),
                program.name,
                count(functions, "function"),
                plural(program.sites.sites.len(), "site"),
            ));
        }
        (!programs.is_empty() || !self.looks_for_sites()).then_some(hits)
    }

    fn note_sites(&self, text: String) {
        self.sink.caveat(Caveat::Note(Topic::Tested.note(text)));
    }
}
