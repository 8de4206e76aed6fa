//! What a run does about the sites of its servers: it finds them before the load, and says afterwards how many were hit, or why
//! none was.

use std::time::Duration;

use history::{Caveat, NodeId, Topic};
use internal::lists::distinct;
use internal::text::{count, grouped};
use judge::scenarios::SiteHits;
use judge::text::plural;
use machine::process::{Program, Tracing};
use nemesis::{Event, Nemesis};

use super::Run;
use crate::run::site_hits;

/// A longer search gets a line of its own, also in a log.
const SILENT_SEARCH: Duration = Duration::from_secs(2);

impl Run<'_> {
    /// Returns the names of the roles that get the walk, the sweep and holds.
    ///
    /// # Errors
    /// When a fault names a function that no server has, and at an interrupt.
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

        let search = async {
            tokio::select! {
                roles = self.roles_with_sites() => roles,
                never = self.explain_search() => never,
            }
        };
        let mut with_sites = self.phases.run("Searching", "the servers' code for sites", search).await?;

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

    async fn explain_search(&self) -> ! {
        tokio::time::sleep(SILENT_SEARCH).await;
        self.progress.line("Searching", "the servers' code for sites; the load begins after that");
        std::future::pending().await
    }

    async fn roles_with_sites(&self) -> Vec<String> {
        let processes = &self.cluster.processes;
        let mut with_sites = Vec::new();

        for role in self.cluster.roles.all().iter().filter(|role| !role.is_spared) {
            let mut running = role.nodes.iter().filter(|node| processes.identity(node).is_some());
            let Some(first) = running.next() else { continue };

            if let Err(why) = self.try_tracing(first).await {
                let subject =
                    if role.name.is_empty() { "the nodes".to_owned() } else { format!("`{}`", role.name) };
                let topic = if processes.is_interpreted(first).await { Topic::Limit } else { Topic::Gap };
                self.sink.caveat(Caveat::Note(topic.note(not_aimed(&subject, &why))));
                continue;
            }
            with_sites.push(role.name.clone());

            // A node with a file of its own would else be searched during the load, at its first fault.
            for node in running {
                let _said_by_that_fault = processes.program(node).await;
            }
        }
        with_sites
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
        let mut programs = self.cluster.processes.programs().await;

        // The search has already said why these have none.
        programs.retain(|program| !program.tracing.lock().was_refused_at_once());

        let mut hits = SiteHits::new();
        for program in &programs {
            site_hits::add(program, &mut hits);
            let reach = SiteReach::of(program);
            self.sink.caveat(Caveat::Note(reach.note(&program.name, &program.tracing.lock())));
        }
        (!programs.is_empty() || !self.looks_for_sites()).then_some(hits)
    }
}

/// How far the faults of a run have got in a program.
struct SiteReach {
    sites: usize,
    ran: usize,
    hit: usize,
    /// Those with a hit.
    functions: usize,
}

impl SiteReach {
    fn of(program: &Program) -> Self {
        let visits = program.visits.lock();
        let hit = visits.all_hit();
        let functions = distinct(hit.iter().map(|site| program.sites.sites[*site].function)).len();

        Self { sites: program.sites.sites.len(), ran: visits.all_run().len(), hit: hit.len(), functions }
    }

    fn note(&self, name: &str, tracing: &Tracing) -> history::Note {
        if self.hit == 0 {
            return Topic::Gap.note(not_aimed(&format!("`{name}`"), &self.cause_of_no_hit(tracing)));
        }

        let extent = format!(
            "Faults hit {} of the {} sites of `{name}` that were seen to run, in {}. The program has {}.",
            grouped(self.hit as u64),
            grouped(self.ran as u64),
            count(self.functions, "function"),
            plural(self.sites, "site"),
        );
        match &tracing.given_up {
            Some(why) => Topic::Gap.note(format!("{extent} It got no further faults there, because {why}.")),
            None => Topic::Tested.note(extent),
        }
    }

    fn cause_of_no_hit(&self, tracing: &Tracing) -> String {
        match tracing {
            Tracing { given_up: Some(why), .. } => why.clone(),
            Tracing { was_armed: false, .. } => "the load had no time or no fault for that".to_owned(),
            Tracing { crash_signals: signals @ 1.., .. } => format!(
                "it got {} such as SIGSEGV, and each removes the breakpoints so that no fault hides a crash",
                plural(*signals, "signal")
            ),
            _ if self.ran == 0 => format!(
                "none of its {} was seen to run; code in shared libraries has none",
                plural(self.sites, "site")
            ),
            _ => format!("no thread came back to the {} that had run", plural(self.ran, "site")),
        }
    }
}

fn not_aimed(subject: &str, why: &str) -> String {
    format!("No fault was aimed at places in the code of {subject}, because {why}.")
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn program_without_a_hit_is_a_gap_with_its_cause() {
        let armed = Tracing { was_armed: true, ..Tracing::default() };
        let given_up = Tracing { given_up: Some("it hides its memory".to_owned()), ..armed.clone() };

        let signalled = Tracing { crash_signals: 7, ..armed.clone() };

        let cases = [
            (0, 0, &Tracing::default()),
            (0, 0, &armed),
            (4, 0, &armed),
            (0, 0, &signalled),
            (4, 0, &given_up),
            (4, 2, &given_up),
            (4, 2, &armed),
        ];
        let notes = cases.map(|(ran, hit, tracing)| {
            let note = SiteReach { sites: 9, ran, hit, functions: 1 }.note("db", tracing);
            format!("{:?}: {}\n", note.topic, note.text)
        });
        expect![[r#"
            Gap: No fault was aimed at places in the code of `db`, because the load had no time or no fault for that.
            Gap: No fault was aimed at places in the code of `db`, because none of its 9 sites was seen to run; code in shared libraries has none.
            Gap: No fault was aimed at places in the code of `db`, because no thread came back to the 4 sites that had run.
            Gap: No fault was aimed at places in the code of `db`, because it got 7 signals such as SIGSEGV, and each removes the breakpoints so that no fault hides a crash.
            Gap: No fault was aimed at places in the code of `db`, because it hides its memory.
            Gap: Faults hit 2 of the 4 sites of `db` that were seen to run, in 1 function. The program has 9 sites. It got no further faults there, because it hides its memory.
            Tested: Faults hit 2 of the 4 sites of `db` that were seen to run, in 1 function. The program has 9 sites.
        "#]].assert_eq(&notes.concat());
    }
}
