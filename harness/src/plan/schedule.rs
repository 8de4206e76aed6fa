//! The faults of a plan: determined by the seed, for the load and for a possible extension.

use std::time::Duration;

use history::ScheduledFault;
use nemesis::Nemesis;
use nemesis::scenario::{SHIPPED, Scripts, UnknownScenario};
use nemesis::schedule::{Quorum, Setting};

use super::faults::joined;
use super::{NODE_LIMIT, Net, Plan};
use crate::exit::usage;
use crate::spelling;

/// The schedules that are tried before a fault is reported as impossible.
const SEEDS_TRIED: u64 = 20;

/// What the faults of an extension have to add.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Missing {
    /// The kinds of faults that have not been verified, or had no effect.
    pub(crate) kinds: Vec<String>,
    /// Whether too few operations succeeded while a fault was active that left a quorum.
    pub(crate) operations: bool,
}

impl Plan {
    /// Plans the faults from the seed.
    pub(crate) fn with_schedule(mut self) -> anyhow::Result<Self> {
        let setting = self.setting()?;
        if setting.scripts.change_members() && self.target.membership().is_none() {
            let target = self.target.name();
            return Err(usage(format!(
                "--nemesis: a scenario changes the members, which the target `{target}` does not support"
            )));
        }
        if let Some(nemesis) = self.nemesis.iter().find(|nemesis| !setting.allows(nemesis)) {
            let spares = setting.timing.quorum == Quorum::Never;
            let quorum = if spares { " and --quorum never" } else { "" };
            let allows = |&nodes: &usize| Setting { nodes, ..setting.clone() }.allows(nemesis);
            let enough = (self.nodes..=NODE_LIMIT).find(allows);
            let needed =
                enough.map_or_else(String::new, |nodes| format!("; it needs at least {nodes} nodes"));
            return Err(usage(format!(
                "--nemesis {nemesis}: this fault is impossible with --nodes {}{quorum}{needed}",
                self.nodes
            )));
        }
        self.schedule = nemesis::schedule::plan(&self.nemesis, &setting);
        self.every_nemesis_fits(&setting)?;
        Ok(self)
    }

    /// Rejects timing options that leave no room for a fault, whatever the seed.
    fn every_nemesis_fits(&self, setting: &Setting) -> anyhow::Result<()> {
        let names: Vec<String> = self.nemesis.iter().map(Nemesis::to_string).collect();
        let fits = |schedule: &[ScheduledFault]| {
            names.iter().all(|name| schedule.iter().any(|fault| fault.kind == *name))
        };
        let of_seed = |seed| nemesis::schedule::plan(&self.nemesis, &Setting { seed, ..setting.clone() });
        if fits(&self.schedule) || (0..SEEDS_TRIED).any(|seed| fits(&of_seed(seed))) {
            return Ok(());
        }
        Err(usage(format!(
            "--nemesis {}: they do not all fit into a load of {} s; use a longer --time-limit, or shorter times in \
             --nemesis-interval and --quiet",
            joined(&self.nemesis),
            self.time_limit().as_secs_f64()
        )))
    }

    /// The parameters of the schedule.
    fn setting(&self) -> anyhow::Result<Setting> {
        Ok(Setting {
            seed: self.seed,
            time_limit: self.time_limit(),
            election_timeout: self.target.election_timeout(),
            nodes: self.nodes,
            has_leader: self.target.properties().reports_leader,
            // As in Maelstrom, whose programs may have to answer every request.
            cuts_clients: self.net() != Net::Router,
            timing: self.fault_timing(),
            scripts: Scripts::load(&self.nemesis).map_err(no_scenario)?,
        })
    }

    /// The schedule with additional faults for an extension after `elapsed`: of the kinds that are missing, or of all.
    pub(crate) fn extended_schedule(
        &self,
        elapsed: Duration,
        missing: &Missing,
    ) -> anyhow::Result<Vec<ScheduledFault>> {
        let mut nemeses = self.nemesis.clone();
        let mut setting = Setting { seed: !self.seed, time_limit: self.extension(), ..self.setting()? };
        if !missing.kinds.is_empty() {
            nemeses.retain(|nemesis| missing.kinds.contains(&nemesis.to_string()));
        } else if missing.operations {
            // The system recovers more slowly than expected, so that a fault is over before an operation succeeds.
            setting.election_timeout *= 2;
            if setting.timing.quorum == Quorum::AtMost {
                setting.timing.quorum = Quorum::Never;
            }
        }
        let mut added = nemesis::schedule::plan(&nemeses, &setting);
        if missing.kinds.is_empty() && missing.operations && setting.timing.interval.is_some() {
            // At a given interval the longer faults would overlap, and together take the quorum.
            let pause = self.target.election_timeout().into();
            added.dedup_by(|next, active| next.at < active.at + active.duration + pause);
        }
        let added = added.into_iter().map(|fault| ScheduledFault { at: fault.at + elapsed.into(), ..fault });
        Ok(self.schedule.iter().cloned().chain(added).collect())
    }
}

fn no_scenario(error: UnknownScenario) -> anyhow::Error {
    let UnknownScenario::Unreadable { name, error } = error else { return usage(error) };
    let shipped: Vec<&str> = SHIPPED.iter().map(|scenario| scenario.name).collect();
    let instead = spelling::instead(&name, &shipped, Some("nemeses"));
    usage(format!("--nemesis scenario:{name}: no such scenario and no such file ({error}); {instead}"))
}
