//! The variants of one cell: everything that its system supports and promises.
//!
//! A variant is the cell with more options of `run`. An option that the user has given to the cell is never replaced.

mod crashes;

use std::time::Duration;

use anyhow::{bail, ensure};
use campaign::{Approach, Aspect, Dimension};
use checker::Expect;
use history::MissingFault;
use internal::lists::distinct;
use judge::scenarios::Cause;
use nemesis::situations::{INTERRUPTED_RECOVERY, RECOVERY_STEP, SECOND_HAND, Situation, usual_duration};
use nemesis::{Event, Kind, Nemesis};
use strum::VariantArray;
use targets::DefaultFaults;
use workloads::availability::Availability;
use workloads::families::{self, FAMILIES};
use workloads::{Feature, Variation, Workload};

use super::choices::Choices;
use crate::campaign::cells::PlannedCell;
use crate::durations::typed_time;
use crate::plan::arguments::{Arguments, Scope, described, single_faults};
use crate::plan::{Options, Plan, missing, own_workload, variations};
use crate::print;

/// The variations that change what is stored. The others change only who sends what when.
const OF_DATA: [Variation; 3] = [Variation::Values, Variation::KeyNames, Variation::ManyKeys];
/// The rest of the load has each fault once, and leaves terms, snapshots and long logs for the cases.
const MOSTLY_SCENARIOS_PERCENT: u32 = 85;
/// The faults that interrupted recoveries use.
const OF_RECOVERIES: [Kind; 6] =
    [Kind::Kill, Kind::Power, Kind::Partition, Kind::BlackHole, Kind::Transfer, Kind::Operation];
/// Those that the sweep of sites uses, and the load of a run for it.
const OF_SWEEPS: [Kind; 3] = [Kind::Kill, Kind::Transfer, Kind::Operation];
const SITES_LOAD: Duration = Duration::from_secs(30);
/// The options of a run that looks for errors of isolation.
const CONTENTION: [&str; 4] = ["--faults=none", "--rate=0", "--concurrency=20", "--time-limit=1m"];
/// The longest load of a run that consists mostly of generated scenarios, unless so many of them usually take longer.
const SCENARIOS_LOAD: Duration = Duration::from_secs(60);
const SCENARIOS_IN_LOAD: u32 = 4;
/// With so many kinds of faults or fewer, two and a crash would be most of a default run.
const FEW_KINDS: usize = 6;

/// A name, and why it cannot be tried.
type Possible = (String, Option<String>);

pub(super) struct Space<'a> {
    pub(super) base: &'a PlannedCell,
    plan: Plan,
    choices: Choices,
    /// The faults that the system promises to survive, and that this machine can apply.
    faults: Vec<Nemesis>,
    missing_faults: Vec<MissingFault>,
    /// The variants of each approach, or why it has none. Default runs and those with few faults need no list.
    lists: Vec<(Approach, Result<Vec<Arguments>, String>)>,
    names: Vec<(Dimension, Possible)>,
}

impl<'a> Space<'a> {
    pub(super) fn of(base: &'a PlannedCell) -> anyhow::Result<Self> {
        let (_, plan) = PlannedCell::of(None, base.arguments.clone())?;
        let faults = plan.nemesis.clone();
        let choices = Choices::of(base, &plan);
        let mut space = Self {
            base,
            plan,
            choices,
            faults,
            missing_faults: Vec::new(),
            lists: Vec::new(),
            names: Vec::new(),
        };

        space.names.extend(space.choices.names().map(|name| (Dimension::Value, (name, None))));
        space.add_faults()?;
        let workloads = space.add_workloads();
        space.add_data(&workloads);
        space.add_scenarios();
        space.add_sites();
        space.add_crashes(&workloads);
        Ok(space)
    }

    pub(super) fn missing_faults(&self) -> &[MissingFault] {
        &self.missing_faults
    }

    fn allows(&self, approach: Approach) -> bool {
        self.obstacle(approach).is_none()
    }

    /// The options of each entry that an approach has in the list.
    pub(super) fn variants(&self, approach: Approach) -> Vec<Arguments> {
        match self.list(approach) {
            _ if !self.allows(approach) => Vec::new(),
            Some(list) => list.clone().unwrap_or_default(),
            None if approach == Approach::Faults => {
                self.faults.iter().map(|fault| Arguments::of_faults([fault])).collect()
            }
            None => vec![Arguments::default()],
        }
    }

    /// The options of a run with one of these variants, or with several faults. `position` counts the runs of its series in all nights.
    pub(super) fn options(
        &self,
        approach: Approach,
        variants: &[&Arguments],
        position: usize,
        origin: u64,
    ) -> Arguments {
        let mut options = match approach {
            Approach::Faults => self.few_faults(variants, position),
            Approach::Data | Approach::Workloads => variants[0].over(&self.choices.size(position)),
            _ => variants[0].clone(),
        };

        // A crash test has values of its own.
        if ![Approach::Default, Approach::Crashes].contains(&approach) {
            options.options.chosen_values =
                self.choices.values(&[&origin.to_string(), &approach.to_string()], position);
        }
        options
    }

    /// The same run with another length of its load, unless the user has set that.
    pub(super) fn with_load(&self, options: &Arguments, load: Duration) -> Option<Arguments> {
        let mut lasting = self.lasting(load);
        lasting.options.min_cases.take_if(|_| options.options.situations == Some(0));
        self.base.arguments.time_limit.is_none().then(|| lasting.over(options))
    }

    /// A typed time limit would otherwise end the wait for generated scenarios.
    fn lasting(&self, load: Duration) -> Arguments {
        let min_cases =
            self.plan.options.min_cases.filter(|_| self.base.arguments.options.min_cases.is_none());
        Arguments {
            time_limit: typed_time(load.as_secs() * 1000).parse().ok(),
            ..Options { min_cases, ..Options::default() }.into()
        }
    }

    /// The options of an earlier night with only the faults that are promised today; `None` if none of them is.
    pub(super) fn promised(&self, mut options: Arguments) -> Option<Arguments> {
        if options.sweep.crashes && !self.allows(Approach::Crashes) {
            return None;
        }
        if options.nemesis.is_empty() {
            return Some(options);
        }

        let mut named = crate::plan::separated(&std::mem::take(&mut options.nemesis));
        named.retain(|name| {
            let plain = name.strip_suffix(&format!("@{}", Event::Code)).unwrap_or(name);
            self.faults.iter().any(|fault| [name, plain].contains(&&*fault.to_string()))
        });
        (!named.is_empty()).then(|| Arguments::of_faults(named).over(&options))
    }

    pub(super) fn planned(&self, options: &Arguments) -> anyhow::Result<(PlannedCell, Plan)> {
        let given = &self.base.arguments;
        let given_names = given.names();
        if let Some(fixed) = options.names().into_iter().find(|name| given_names.contains(name)) {
            bail!("the campaign sets `--{fixed}`");
        }

        let mut arguments = options.over(given);
        if options.sweep.crashes {
            // The load of a run is far too long for a sweep.
            arguments = Arguments { time_limit: None, ..arguments.without(Scope::RunOnly) };
        }

        // An exploration looks for violations, also in a setting that expects one.
        if *self.plan.expect != Expect::Valid {
            arguments.expect = Some(Expect::Valid.into());
        }

        let (mut cell, plan) = PlannedCell::of(Some(&self.base.cell.target), arguments)?;
        missing::check(&plan)?;
        if options.options.situations == Some(MOSTLY_SCENARIOS_PERCENT) {
            let only = options.options.only_situation.clone();
            cell.cell = cell.cell.varied([only.unwrap_or_else(|| Approach::Scenarios.to_string())]);
        }
        let is_base = options.names().iter().all(|name| ["time-limit", "min-cases"].contains(name));
        ensure!(is_base || cell.cell.name != self.base.cell.name, "it is the default run");
        Ok((cell, plan))
    }

    fn has_given_faults(&self) -> bool {
        !self.base.arguments.nemesis.is_empty()
    }

    fn list(&self, approach: Approach) -> Option<&Result<Vec<Arguments>, String>> {
        self.lists.iter().find(|(listed, _)| *listed == approach).map(|(_, list)| list)
    }

    fn obstacle(&self, approach: Approach) -> Option<String> {
        match approach {
            Approach::Faults if self.has_given_faults() => Some("the campaign sets `--faults`".to_owned()),
            Approach::Faults if self.plan.sweep.is_some() || self.faults.len() < 2 => {
                Some("there are fewer than two".to_owned())
            }
            _ => self.list(approach)?.as_ref().err().cloned(),
        }
    }

    /// Keeps the variants that can run. Without any, the approach has the reason of the first.
    fn add_list(&mut self, approach: Approach, candidates: Vec<Arguments>, if_none: &str) {
        let mut reason = None;
        let mut possible = Vec::new();
        for options in candidates {
            match self.planned(&options) {
                Ok(_) => possible.push(options),
                Err(error) => _ = reason.get_or_insert_with(|| print::with_causes(&error)),
            }
        }

        let list = if possible.is_empty() {
            Err(reason.unwrap_or_else(|| if_none.to_owned()))
        } else {
            Ok(possible)
        };
        self.lists.push((approach, list));
    }

    fn add_faults(&mut self) -> anyhow::Result<()> {
        let policy = self.plan.target.faults();
        let lists_none = policy.defaults == DefaultFaults::Basic;
        let is_limited = lists_none && !described(&*self.plan.target)?.nemesis.is_empty();
        let is_fixed = self.has_given_faults() || self.plan.sweep.is_some() || !self.plan.starts_nodes();

        let mut untried = Vec::from_iter(self.plan.left_out.iter().map(left_out));
        if !is_fixed && !is_limited {
            let all = single_faults(&self.base.arguments, None)?;
            let is_promised =
                |fault: &Nemesis| !lists_none || is_implied(fault) || self.plan.nemesis.contains(fault);
            for fault in all.possible {
                match is_promised(&fault) {
                    true if !self.faults.contains(&fault) => self.faults.push(fault),
                    true => {}
                    false => untried.push((
                        fault.to_string(),
                        Some("not among the `faults` of the description".to_owned()),
                    )),
                }
            }

            let is_wanted =
                |missing: &MissingFault| missing.fault.parse().is_ok_and(|fault| is_promised(&fault));
            self.missing_faults = all.left_out.into_iter().filter(is_wanted).collect();
            untried.extend(self.missing_faults.iter().map(left_out));
        }

        // A sweep takes its faults as kinds of crashes, and injects none.
        let injected = self.faults.iter().filter(|_| self.plan.sweep.is_none());
        let names = injected.map(|fault| (fault.to_string(), None)).chain(untried);
        self.names.extend(names.map(|fault| (Dimension::Fault, fault)));
        Ok(())
    }

    /// Returns the options of all workloads that can run, those of the default first.
    fn add_workloads(&mut self) -> Vec<Arguments> {
        let own = self.plan.workload.name();
        self.names.push((Dimension::Workload, (own.to_owned(), None)));

        let target = self.plan.target.clone();
        let mut others = Vec::new();

        // A name that means another workload would demand more than that of itself.
        let is_other = |name: &str| name != own && target.workload_name(name) == name;
        for workload in own_workload::all_of(&*target).iter().filter(|workload| is_other(workload.name())) {
            let options = Arguments { workload: Some(workload.name().to_owned()), ..Arguments::default() };
            if self.planned(&options).is_ok() {
                let obstacle = self.unpromised(&**workload);
                others.extend(obstacle.is_none().then_some(options));
                self.names.push((Dimension::Workload, (workload.name().to_owned(), obstacle)));
            }
        }

        let if_none = if self.base.arguments.workload.is_some() {
            "the campaign sets `--workload`"
        } else {
            "there is only one"
        };
        self.add_list(
            Approach::Workloads,
            self.contention().into_iter().chain(others.clone()).collect(),
            if_none,
        );
        std::iter::once(Arguments::default()).chain(others).collect()
    }

    /// Transactions alone, as fast as the system takes them. An error of isolation needs no fault, but very many conflicts.
    fn contention(&self) -> Option<Arguments> {
        let target = &self.plan.target;
        let family = FAMILIES.iter().find(|family| family.feature == Feature::Transactions)?;
        let workload = family.workload(target.offers(), &target.properties().promises)?;
        if self.plan.isolation().is_none() || !self.plan.starts_nodes() || self.unpromised(workload).is_some()
        {
            return None;
        }

        let mut options = Arguments::parse_options(&CONTENTION).expect("invariant: they are options");
        options.workload = Some(workload.name().to_owned());
        if self.base.arguments.time_limit.is_some() {
            options.time_limit = None;
        }
        Some(options)
    }

    /// Why a workload that the system supports could report what it has never promised.
    fn unpromised(&self, workload: &dyn Workload) -> Option<String> {
        if workload.name() == Availability.name() && self.plan.options.availability.is_none() {
            return Some("the options have no `--availability` that promises it".to_owned());
        }
        let target = &self.plan.target;
        if target.configuration().workload_names().contains(&workload.name()) {
            return None;
        }

        // The manual tells a store with stale reads to name this workload.
        let mut promises = target.properties().promises;
        promises.is_eventual |=
            promises.level.is_none() && self.plan.workload.name() == checker::durability::NAME;
        families::obstacle(workload, target.offers(), &promises)
    }

    /// With each workload: the variations of data together, those of clients together, and then each alone.
    fn add_data(&mut self, workloads: &[Arguments]) {
        let mut reasons = Vec::new();
        let mut variants: Vec<(usize, Arguments)> = Vec::new();
        for (rank, workload) in workloads.iter().enumerate() {
            let Ok((_, plan)) = self.planned(workload) else { continue };
            let mut possible = Vec::new();
            for &variation in Variation::VARIANTS {
                let obstacle = self.unvaried(&plan, variation);
                possible.extend(obstacle.is_none().then_some(variation));
                reasons.push((variation.to_string(), obstacle));
            }

            let (of_data, of_clients): (Vec<_>, Vec<_>) =
                possible.iter().partition(|one| OF_DATA.contains(one));
            let mut groups = vec![of_data, of_clients];
            groups.extend(possible.into_iter().map(|one| vec![one]));
            for (place, group) in groups.iter().enumerate().filter(|(_, group)| !group.is_empty()) {
                let options = vary(group).over(workload);
                if variants.iter().all(|(_, other)| *other != options) {
                    variants.push((rank + place, options));
                }
            }
        }

        // Neither the last workload nor the last variation waits for all combinations of the others.
        variants.sort_by_key(|(order, _)| *order);
        let if_none = reasons.first().and_then(|(_, reason)| reason.clone()).unwrap_or_default();
        let list = Vec::from_iter(variants.into_iter().map(|(_, options)| options));
        self.lists.push((Approach::Data, if list.is_empty() { Err(if_none) } else { Ok(list) }));
        self.names.extend(reasons.into_iter().map(|reason| (Dimension::Variation, reason)));
    }

    fn unvaried(&self, plan: &Plan, variation: Variation) -> Option<String> {
        if !plan.options.vary.is_empty() {
            return Some("`--vary` is set".to_owned());
        }
        if !plan.starts_nodes() && OF_DATA.contains(&variation) {
            return Some("an existing cluster gets such data only with `-- --vary`".to_owned());
        }
        variations::obstacle(plan, variation)
    }

    fn add_scenarios(&mut self) {
        let mut options =
            Arguments::from(Options { situations: Some(MOSTLY_SCENARIOS_PERCENT), ..Options::default() });
        let is_used =
            |fault: &&Nemesis| is_plain(fault) && nemesis::situations::FAULTS.contains(&fault.kind());
        let used = Vec::from_iter(self.faults.iter().filter(is_used));
        if !self.has_given_faults() {
            options = Arguments::of_faults(used).over(&options);
        }

        // Otherwise the load would grow until all these faults fit beside the cases, and short nights had no room for it.
        if self.base.arguments.time_limit.is_none() {
            let load = self.plan.time_limit().min(SCENARIOS_LOAD).max(self.time_of_scenarios());
            options = self.lasting(load).over(&options);
        }

        let planned = self.planned(&options).map_err(|error| print::with_causes(&error));
        let family = planned.iter().flat_map(|(_, plan)| plan.to_record().origin.family);
        let family = Vec::from_iter(family.map(|one| (one.name, one.obstacle)));

        let list = match planned {
            Ok((cell, _)) if cell.walks => {
                Ok(Vec::from_iter(self.choices.sizes().iter().map(|size| size.over(&options))))
            }
            Ok(_) => {
                let first = family.iter().find_map(|(_, reason)| reason.as_ref());
                Err(first.map_or_else(
                    || "the load has no time for a generated scenario".to_owned(),
                    |reason| reason.detail.clone(),
                ))
            }
            Err(reason) => Err(reason),
        };
        for (name, reason) in family {
            let reason = reason.filter(|reason| reason.cause != Cause::NoTime).map(|reason| reason.detail);
            self.names.push((Dimension::Situation, (name, reason.or(list.as_ref().err().cloned()))));
        }
        self.lists.push((Approach::Scenarios, list));

        self.add_recoveries(&options);
    }

    fn time_of_scenarios(&self) -> Duration {
        usual_duration(self.plan.target.election_timeout(), &self.plan.roles()) * SCENARIOS_IN_LOAD
    }

    /// `options` are those of a run with all kinds of scenarios.
    fn add_recoveries(&mut self, options: &Arguments) {
        let mut options = options.clone();

        // Other kinds would only lengthen the random faults before the cases.
        if !self.has_given_faults() {
            let is_needed = |fault: &&Nemesis| is_plain(fault) && OF_RECOVERIES.contains(&fault.kind());
            options = Arguments::of_faults(self.faults.iter().filter(is_needed)).over(&options);
        }
        let only = |situation: &Situation, size: &Arguments| {
            let kind = Options { only_situation: Some(situation.name.to_owned()), ..Options::default() };
            Arguments::from(kind).over(size).over(&options)
        };

        let sizes = self.choices.sizes();
        let mut recoveries = Vec::from_iter(sizes.iter().map(|size| only(&INTERRUPTED_RECOVERY, size)));

        // Only a large cluster has two nodes that are behind at once.
        recoveries.insert(1, only(&SECOND_HAND, &sizes[sizes.len() - 1]));

        let steps = only(&RECOVERY_STEP, &sizes[0]);
        let steps = self.with_load(&steps, SCENARIOS_LOAD.max(self.time_of_scenarios())).unwrap_or(steps);
        self.add_list(Approach::Recovery, recoveries, "");
        self.add_list(Approach::Steps, vec![steps], "");
    }

    /// The plan cannot know whether a server has sites. One without them gets the plain kills.
    fn add_sites(&mut self) {
        let kill = Nemesis::from(Kind::Kill);
        if !self.faults.contains(&kill) || !self.plan.allows_series() {
            let why = "it needs `kill` among the faults, a workload, and no timing option";
            return self.add_list(Approach::Sites, Vec::new(), why);
        }

        let is_used = |fault: &&Nemesis| is_plain(fault) && OF_SWEEPS.contains(&fault.kind());
        let used = self.faults.iter().filter(is_used).map(Nemesis::to_string);
        let faults = Arguments::of_faults(std::iter::once(format!("{kill}@{}", Event::Code)).chain(used));

        let options = Arguments::from(Options { situations: Some(0), ..Options::default() }).over(&faults);
        let options = self.with_load(&options, SITES_LOAD).unwrap_or(options);
        self.add_list(Approach::Sites, vec![self.choices.sizes()[0].over(&options)], "");
    }

    pub(super) fn faults_per_run(&self) -> usize {
        if self.faults.len() > FEW_KINDS { 2 } else { 1 }
    }

    /// In every second pass through the faults each run also has a crash or a partition, because the harm of most faults shows
    /// only after a restart or an election.
    fn few_faults(&self, variants: &[&Arguments], position: usize) -> Arguments {
        let runs = self.faults.len().div_ceil(self.faults_per_run());
        let pass = position / runs;

        let is_drawn = |fault: &&Nemesis| variants.contains(&&Arguments::of_faults([fault]));
        let mut chosen = Vec::from_iter(self.faults.iter().filter(is_drawn));

        let is_exposing = |fault: &&Nemesis| [Kind::Kill, Kind::Partition].map(Nemesis::from).contains(fault);
        let mut exposing = self.faults.iter().filter(is_exposing).cycle();
        chosen.extend(exposing.nth(position % runs).filter(|_| pass.is_multiple_of(2)));

        let sizes = self.choices.sizes();
        Arguments::of_faults(distinct(chosen)).over(&sizes[pass / 2 % sizes.len()])
    }

    fn aspects(&self) -> impl Iterator<Item = Aspect> {
        let approaches = Approach::VARIANTS
            .iter()
            .map(|one| (Dimension::Approach, (one.to_string(), self.obstacle(*one))));

        // As in a single run, an event that a fault waits for need not come.
        let is_named = |name: &String| {
            let mut own = self.plan.nemesis.iter().filter(|fault| fault.trigger().is_none());
            own.any(|fault| fault.to_string() == *name) && !self.plan.chosen_faults.contains(name)
        };
        approaches.chain(self.names.iter().cloned()).map(move |(dimension, (name, obstacle))| Aspect {
            target: self.base.cell.target.clone(),
            is_required: dimension == Dimension::Fault && is_named(&name) && self.has_given_faults(),
            is_described: dimension == Dimension::Fault && is_named(&name),
            dimension,
            name,
            obstacle,
        })
    }
}

/// What a night can try, each once for its target: possible if any cell allows it, and required if any does.
pub(super) fn aspects(spaces: &[Space<'_>]) -> Vec<Aspect> {
    let mut all: Vec<Aspect> = Vec::new();
    for aspect in spaces.iter().flat_map(Space::aspects) {
        let is_same = |one: &&mut Aspect| {
            one.target == aspect.target && one.dimension == aspect.dimension && one.name == aspect.name
        };
        match all.iter_mut().find(is_same) {
            Some(known) => {
                known.is_required |= aspect.is_required;
                known.is_described |= aspect.is_described;
                known.obstacle = known.obstacle.take().filter(|_| aspect.obstacle.is_some());
            }
            None => all.push(aspect),
        }
    }

    all.sort_by(|one, other| one.target.cmp(&other.target).then(one.dimension.cmp(&other.dimension)));
    all
}

/// Whether a system that survives kills, pauses and partitions has to survive this fault too.
fn is_implied(fault: &Nemesis) -> bool {
    let kind = fault.kind();
    !fault.needs_disks() && kind.clock().is_none() && !kind.damages_data() && kind != Kind::Wipe
}

fn left_out(missing: &MissingFault) -> Possible {
    (missing.fault.clone(), Some(missing.cause.clone()))
}

fn is_plain(fault: &Nemesis) -> bool {
    fault.aim().is_none() && fault.trigger().is_none()
}

fn vary(variations: &[Variation]) -> Arguments {
    Options { vary: variations.iter().copied().map(Into::into).collect(), ..Options::default() }.into()
}
