//! The interface of all workloads.

use checker::availability::{check_limits, check_share};
use checker::{
    AvailabilityLimits, Budget, CheckError, Claim, Finding, Isolation, Observations, Requirements, Spec,
};
use history::{History, Operations, RunEvent};

use crate::evidence::Evidence;
use crate::generator::reserve;
use crate::old_data::Stored;
use crate::{Feature, Promises, Template};

#[derive(Debug, Clone, Copy)]
pub struct Run<'a> {
    /// The operations of the clients.
    pub history: &'a History,
    /// The other events, such as faults; empty for a history without a run.
    pub events: &'a [RunEvent],
    /// How available the system has to be, if that was promised.
    pub promised: Option<Promised>,
}

/// How available a system has to be.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Promised {
    /// It is interrupted no longer than this.
    Limits(AvailabilityLimits),
    /// At least this share of the reads succeeds, and of the writes, from 0 to 1.
    Share(f64),
}

impl Run<'_> {
    /// Checks whether the system was available as promised.
    ///
    /// # Errors
    /// When a fault has no end, for example.
    pub fn availability(&self, own_readers: &[&str], budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        let finding = match self.promised {
            None => return Ok(Vec::new()),
            Some(Promised::Limits(limits)) => {
                check_limits(limits, own_readers, self.history, self.events, budget)?
            }
            Some(Promised::Share(least)) => {
                check_share(least, own_readers, self.history, self.events, budget)
            }
        };
        Ok(vec![finding])
    }
}

pub type Check = fn(&History, &Budget) -> Result<Finding, CheckError>;

/// What is known about a workload before a run.
#[derive(Clone, Copy, Default)]
pub struct Properties {
    /// The name on the command line.
    pub name: &'static str,
    /// One line for `list workloads`.
    pub description: &'static str,
    /// Its limits and known false alarms, in whole sentences for the manual.
    pub details: &'static str,
    /// The features that a target must offer.
    pub needs: &'static [Feature],
    /// A feature that replaces all that it needs: the target then executes the operations by itself, see
    /// [`Invocation::for_target`](crate::Invocation::for_target).
    pub native: Option<Feature>,
    /// Functions that targets without a feature need not offer, and the features that use them. Clients then do something else
    /// instead.
    pub optional: &'static [(&'static str, Feature)],
    /// The default rate, in operations per second of all workers together.
    pub default_rate: f64,
    /// Whether a third of the workers stay at their own node, and do not follow its redirects to the leader.
    pub has_local_writers: bool,
    /// Whether its checks also cover added registers, such as [kept keys](crate::kept).
    pub checks_any_register: bool,
    /// Whether it writes lists or a set, and its checks accept any further read of them.
    pub has_collections: bool,
    /// Whether each template may come from another seed, and be left out: see [`shape`](crate::shape).
    pub can_be_redrawn: bool,
    /// Whether its clients cannot be split into readers and writers: they would test too little, or read too much.
    pub needs_own_mix: bool,
    /// How many successive templates belong together, if they are not independent. A worker skips all of them or none.
    pub sequence: Option<u64>,
    /// The consistency model that is checked; `None` if the workload checks a guarantee of its own, which then has the name of
    /// the workload.
    pub claim: Option<Claim>,
    /// The model of the operations, by which they can be checked for another claim than the workload's own.
    pub spec: Option<Spec>,
    /// The checks, if the claim alone does not say what to check.
    pub checks: &'static [Check],
    /// Functions and micro-operations with the number of `ok` completions that 20 seconds of load must reach.
    pub functions: &'static [(&'static str, u64)],
    /// The results without which these completions test little or nothing.
    pub evidence: &'static [Evidence],
    /// What its checks would mistake a stale read for, if not for a stale read.
    pub mistakes_stale_read_for: Option<&'static str>,
    /// The functions that read.
    pub readers: &'static [&'static str],
    /// The functions that write.
    pub writers: &'static [&'static str],
    /// The number of overlapping reads and writes that they must reach.
    pub overlaps: u64,
    /// Whether the state of all nodes must have been compared.
    pub replicas: bool,
    /// Whether nodes get time before the final reads to bring everything to every other.
    pub is_eventual: bool,
    /// Whether the final phase repeats its operations until everything that was confirmed has arrived.
    pub is_emptied: bool,
    /// Whether the final phase reads the [written](crate::durability::written) keys until they appear, instead of
    /// performing the final templates.
    pub reads_back: bool,
    pub stored: Stored,
    /// See [`Workload::key_lifetime`].
    pub key_lifetime: u64,
}

/// The operations of the clients, the checks of the history, and the required coverage. Each workload is one file.
pub trait Workload: Send + Sync {
    /// Everything about it that does not depend on a run.
    fn properties(&self) -> Properties;

    fn name(&self) -> &'static str {
        self.properties().name
    }

    fn description(&self) -> &'static str {
        self.properties().description
    }

    fn needs(&self) -> &[Feature] {
        self.properties().needs
    }

    fn native(&self) -> Option<Feature> {
        self.properties().native
    }

    fn default_rate(&self) -> f64 {
        self.properties().default_rate
    }

    fn claim(&self) -> Option<Claim> {
        self.properties().claim
    }

    fn spec(&self) -> Option<Spec> {
        self.properties().spec
    }

    /// The model, if [`Self::check_run`] checks nothing but its linearizability.
    fn model(&self) -> Option<Spec> {
        let Properties { claim, spec, checks, .. } = self.properties();
        spec.filter(|_| claim == Some(Claim::Linearizable) && checks.is_empty())
    }

    /// What a target with these features and promises gets of a workload that can use several.
    fn fitted(&self, _offers: &[Feature], _promises: &Promises) -> Option<Box<dyn Workload>> {
        None
    }

    /// The parts of a workload of several that a target with these features does not get.
    fn left_out_parts(&self, _offers: &[Feature]) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether it consists of other workloads.
    fn has_parts(&self) -> bool {
        false
    }

    /// A part that the coverage does not count, and that has so few operations that a correct system can lack a result by chance.
    fn short_part(&self, _operations: &Operations) -> Option<&'static str> {
        None
    }

    /// The parts that have operations, each with its history, if it consists of other workloads.
    fn split(&self, _history: &History) -> Option<Vec<(&'static dyn Workload, History)>> {
        None
    }

    /// The features that it needs and that are not among these.
    fn lacks(&self, offers: &[Feature]) -> Vec<Feature> {
        if self.native().is_some_and(|native| offers.contains(&native)) {
            return Vec::new();
        }
        self.needs().iter().copied().filter(|feature| !offers.contains(feature)).collect()
    }

    /// Those of these features that it uses.
    fn used(&self, offers: &[Feature]) -> Vec<Feature> {
        let Properties { native, needs, optional, .. } = self.properties();
        if let Some(native) = native.filter(|native| offers.contains(native)) {
            return vec![native];
        }

        let wanted = needs.iter().chain(optional.iter().map(|(_, feature)| feature));
        wanted.copied().filter(|feature| offers.contains(feature)).collect()
    }

    /// The operations of one process before the load.
    fn opening_templates(&self) -> Vec<Template> {
        Vec::new()
    }

    /// The `i`-th template of a worker out of `workers`. Pure.
    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template;

    /// Whether a worker follows its node's redirect to the leader.
    fn follows_hints(&self, worker: u32, workers: u32) -> bool {
        !(self.properties().has_local_writers && reserve(worker, workers, 3) == 1)
    }

    /// Whether a worker only reads, and stays with its node through errors, so that it remains one process.
    fn keeps_session(&self, _worker: u32, _workers: u32) -> bool {
        false
    }

    /// The final reads of one node, after everything was healed, given how many templates the busiest worker used.
    fn final_templates(&self, used: u64) -> Vec<Template>;

    /// After so many templates, a worker uses none of its present keys. It is 0 if no operation removes or replaces data.
    fn key_lifetime(&self) -> u64 {
        self.properties().key_lifetime
    }

    /// What reads the first keys after an upgrade, if no final template does.
    fn old_data_templates(&self) -> Vec<Template> {
        Vec::new()
    }

    /// The final templates that are also performed while the system settles: those that change nothing.
    fn early_templates(&self, used: u64) -> Vec<Template> {
        let mut templates = self.final_templates(used);
        templates.retain(|template| matches!(template, Template::Known(known) if known.is_read()));
        templates
    }

    /// Checks a history for the workload's claim, or for its own guarantee.
    ///
    /// # Errors
    /// When the history contains operations that are not those of this workload.
    fn check(&self, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        match self.properties() {
            Properties { claim: Some(claim), spec: Some(spec), checks: [], .. } => {
                claim.judge(spec, history, budget)
            }
            Properties { checks, .. } => {
                let seen = Observations::of(&history.operations);
                checks.iter().map(|check| Ok(seen.qualify(check(history, budget)?))).collect()
            }
        }
    }

    /// Checks a whole run: its history, and whether the system was available as promised.
    ///
    /// # Errors
    /// Those of [`Self::check`].
    fn check_run(&self, run: &Run<'_>, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        let mut findings = run.availability(&self.own_readers(), budget)?;
        findings.append(&mut self.check(run.history, budget)?);
        Ok(findings)
    }

    /// The same workload with checks for another claim, if it consists of several, for which that may be defined or not.
    fn for_claim(&self, _claim: Claim) -> Option<Box<dyn Workload>> {
        None
    }

    /// The same workload for transactions at this level, if it has other operations beside them. Those keep their checks.
    fn at_isolation(&self, _isolation: Isolation) -> Option<Box<dyn Workload>> {
        None
    }

    /// The functions of the user that are declared to only read.
    fn own_readers(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// The coverage that a run with so many seconds of load must reach.
    fn requirements(&self, load_seconds: f64) -> Requirements {
        self.properties().requirements(load_seconds)
    }
}

impl Properties {
    /// See [`Workload::requirements`].
    pub(crate) fn requirements(&self, load_seconds: f64) -> Requirements {
        let scaled = |full| scaled(full, load_seconds);
        Requirements {
            functions: self.functions.iter().map(|(function, full)| (*function, scaled(*full))).collect(),
            readers: self.readers.to_vec(),
            writers: self.writers.to_vec(),
            overlaps: scaled(self.overlaps),
            final_reads: true,
            replicas: self.replicas,
        }
    }
}

impl dyn Workload + '_ {
    /// The optional functions that a target with these features does not offer. The coverage does not require them.
    pub fn unused(&self, offers: &[Feature]) -> Vec<&'static str> {
        let optional = self.properties().optional;
        let is_used = |used: &str| optional.iter().any(|(name, of)| *name == used && offers.contains(of));
        let mut unused: Vec<&str> =
            optional.iter().map(|(function, _)| *function).filter(|function| !is_used(function)).collect();
        unused.dedup();
        unused
    }
}

/// A workload that defines only what every [`Workload`] has to. The fields are the methods of the same names.
pub(crate) struct Simple {
    pub(crate) properties: fn() -> Properties,
    pub(crate) template: fn(seed: u64, worker: u32, workers: u32, i: u64) -> Template,
    pub(crate) final_templates: fn(used: u64) -> Vec<Template>,
}

impl Workload for Simple {
    fn properties(&self) -> Properties {
        (self.properties)()
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        (self.template)(seed, worker, workers, i)
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        (self.final_templates)(used)
    }
}

pub(crate) const FULL_SECONDS: f64 = 20.0;

/// `full` for loads of 20 seconds and more, proportionally less for shorter ones, at least 1 unless nothing is required.
pub(crate) fn scaled(full: u64, load_seconds: f64) -> u64 {
    let share = (load_seconds / FULL_SECONDS).clamp(0.0, 1.0);
    ((full as f64 * share) as u64).max(full.min(1))
}

/// The last third of the workers.
pub(crate) fn only_reads(worker: u32, workers: u32) -> bool {
    reserve(worker, workers, 3) == 2
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use checker::CheckOutcome;
    use expect_test::expect_file;
    use serde_json::{Value, json};

    use super::*;
    use crate::memory::{self, Defect, invocation};
    use crate::{Invocation, Request, Update, all, find};

    const WORKERS: u32 = 9;
    const USED: u64 = 150;

    /// The operations of a short run.
    fn templates(workload: &dyn Workload, seed: u64) -> Vec<Template> {
        let of_worker = |worker| (0..USED).map(move |i| workload.template(seed, worker, WORKERS, i));
        (0..WORKERS).flat_map(of_worker).collect()
    }

    #[test]
    fn templates_depend_on_seed_worker_and_step_alone() {
        /// Their operations do not depend on the seed.
        const WITHOUT_CHANCE: [&str; 4] = ["unique-ids", "write-skew", "echo", "unordered-ids"];
        for workload in all() {
            let shown = |seed| format!("{:?}", templates(&*workload, seed));
            let (name, first) = (workload.name(), shown(7));
            assert!(first == shown(7), "{name} repeats itself with the same seed");
            assert_eq!(first == shown(8), WITHOUT_CHANCE.contains(&name), "{name} with another seed");
        }
    }

    #[test]
    fn workload_uses_exactly_the_features_that_it_declares() {
        for workload in all() {
            let asked = |offers: &[Feature]| -> BTreeSet<Feature> {
                let fitted = workload.fitted(offers, &Promises::USUAL);
                let workload = fitted.as_deref().unwrap_or(&*workload);
                let templates = templates(workload, 1).into_iter().chain(workload.final_templates(USED));
                let features = |template| match invocation(&template).for_target(offers) {
                    Invocation::Request(request) => request.features(),
                    Invocation::Update(_) | Invocation::Delivery(_) => Update::FEATURES.to_vec(),
                    Invocation::Log(action) => action.request().iter().flat_map(Request::features).collect(),
                };
                templates.flat_map(features).collect()
            };
            let (name, needs) = (workload.name(), workload.needs());
            let optional: Vec<Feature> =
                workload.properties().optional.iter().map(|(_, feature)| *feature).collect();
            assert_eq!(asked(needs), needs.iter().copied().collect(), "{name}");
            let all = [needs, &optional].concat();
            assert_eq!(asked(&all), all.iter().copied().collect(), "{name} with optional features");
            if let Some(native) = workload.native() {
                assert_eq!(asked(&[native]), [native].into(), "{name} with operations of the target");
            }
        }
    }

    fn outcome(workload: &dyn Workload, defect: Defect) -> Vec<CheckOutcome> {
        outcome_on(&[Feature::CompareAndSet, Feature::Deletes], workload, defect)
    }

    fn outcome_on(offers: &[Feature], workload: &dyn Workload, defect: Defect) -> Vec<CheckOutcome> {
        let history = memory::run(workload, defect, offers, WORKERS, USED);
        let findings = workload.check(&history, &Budget::default()).unwrap();
        findings.into_iter().map(|finding| finding.result.outcome).collect()
    }

    #[test]
    fn correct_store_passes_every_check() {
        for workload in all() {
            let outcomes = outcome(&*workload, Defect::None);
            assert!(outcomes.iter().all(|o| *o == CheckOutcome::Valid), "{}: {outcomes:?}", workload.name());
        }
    }

    /// Some workloads tolerate some defects: a stale snapshot of the accounts has the same total, no request writes the members,
    /// and guards reject updates after stale reads.
    #[test]
    fn faulty_store_is_detected() {
        let all = all();
        let names = || all.iter().map(|workload| workload.name());
        let blind_to_losses = ["bank", "membership", "echo", "unordered-ids", "exclusive-lock"];
        let see_the_past = [
            ["register", "set", "list-append", "rw-register", "counter"],
            ["queue", "sessions", "membership", "agreement", "availability"],
        ];
        let seen_by: [(Defect, Vec<&str>); 3] = [
            (Defect::Forgets, names().filter(|name| !blind_to_losses.contains(name)).collect()),
            (Defect::ReadsStale, see_the_past.concat()),
            (Defect::Halves, vec!["bank", "list-append", "rw-register", "queue", "log"]),
        ];
        let mut missed = Vec::new();
        for (defect, name) in seen_by.iter().flat_map(|(defect, names)| names.iter().map(|n| (*defect, *n))) {
            let outcomes = outcome(&*find(name).unwrap(), defect);
            if !outcomes.contains(&CheckOutcome::Violation) {
                missed.push((name, defect, outcomes));
            }
        }
        assert!(missed.is_empty(), "{missed:?}");
    }

    #[test]
    fn system_without_transactions_is_tested_with_its_own_operations() {
        for (name, offers) in [
            ("register", Feature::Registers),
            ("queue", Feature::Queues),
            ("message-queue", Feature::MessageQueues),
            ("log", Feature::Logs),
            ("counter", Feature::Counters),
            ("pn-counter", Feature::Counters),
            ("unique-ids", Feature::Identifiers),
            ("unordered-ids", Feature::Identifiers),
        ] {
            let outcome = |defect| outcome_on(&[offers], &*find(name).unwrap(), defect);
            assert_eq!(outcome(Defect::None), [CheckOutcome::Valid], "{name}");
            assert_eq!(outcome(Defect::Forgets), [CheckOutcome::Violation], "{name}");
        }
    }

    #[test]
    fn clients_use_every_function_that_the_coverage_requires() {
        for workload in all() {
            let mut done = BTreeSet::new();
            for template in templates(&*workload, 1) {
                let invocation = invocation(&template);
                let argument = invocation.argument();
                let steps = argument.as_array().filter(|_| invocation.function() == "txn");
                let name = |step: &Value| Some(step[0].as_str()?.to_owned());
                done.extend(steps.into_iter().flatten().filter_map(name));
                done.insert(invocation.function().to_owned());
            }
            let Requirements { functions, readers, writers, .. } = workload.requirements(20.0);
            let required = functions.into_iter().map(|(function, _)| function);
            for function in required.chain(readers).chain(writers) {
                assert!(done.contains(function), "{} never does `{function}`", workload.name());
            }
        }
    }

    /// `write-skew` never reads the rows, so it has no keys to read at the end. A lock has nothing to read.
    #[test]
    fn final_phase_covers_every_key_that_was_used() {
        for workload in all().into_iter().filter(|workload| workload.name() != "write-skew") {
            if workload.properties().reads_back || workload.needs() == [Feature::Locks] {
                continue;
            }
            let keys = |templates: &[Template]| -> BTreeSet<String> {
                templates.iter().flat_map(Template::keys).map(str::to_owned).collect()
            };
            let (used, read) = (keys(&templates(&*workload, 1)), keys(&workload.final_templates(USED)));
            assert!(used.is_subset(&read), "{} ends without {:?}", workload.name(), &used - &read);
        }
    }

    /// The digest (FNV-1a) covers the operations with their results. If it changes, seeds no longer repeat the runs of earlier versions.
    #[test]
    fn operations_checks_and_coverage_are_the_same_in_every_build() {
        let describe = |workload: Box<dyn Workload>| {
            let Properties { name, needs, optional, .. } = workload.properties();
            let all = Vec::from_iter(optional.iter().map(|(_, feature)| *feature).chain(workload.native()));
            let histories =
                [needs, &all].map(|offers| memory::run(&*workload, Defect::None, offers, WORKERS, 70));
            let rows = histories.iter().flat_map(|history| history.operations.iter());
            let text: String =
                rows.map(|row| json!([row.f, row.key, row.input, row.output]).to_string()).collect();
            let digest = text
                .bytes()
                .fold(0x811c_9dc5, |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x100_0193));
            let findings = workload.check(&histories[0], &Budget::default()).unwrap();
            let checks = Vec::from_iter(findings.into_iter().map(|finding| finding.result.name)).join(", ");
            let (model, unused, coverage) =
                (workload.model(), workload.unused(needs), workload.requirements(20.0));
            format!(
                "{name} {digest:08x}: {checks}\n    model {model:?}, optional {unused:?}\n    {coverage:?}\n"
            )
        };
        expect_file!["snapshots/workloads.txt"]
            .assert_eq(&all().into_iter().map(describe).collect::<String>());
    }

    #[test]
    fn short_loads_need_less_coverage_but_some() {
        assert_eq!([0.0, 10.0, 20.0, 60.0].map(|seconds| scaled(50, seconds)), [1, 25, 50, 50]);
        assert_eq!(scaled(0, 20.0), 0);
    }

    /// A request without an answer is recorded as `fail` if it is read-only, and as `info` otherwise.
    #[test]
    fn only_requests_without_an_effect_are_read_only() {
        const READS: [&str; 6] = ["read", "watch", "poll", "leader", "members", "echo"];
        for workload in all() {
            let offers = [Feature::CompareAndSet, Feature::Creates, Feature::Deletes];
            let offers = Vec::from_iter(offers.into_iter().chain(workload.native()));
            for template in templates(&*workload, 1) {
                let invocation = invocation(&template).for_target(&offers);
                let Invocation::Request(request) = &invocation else { continue };
                let expected = match request.function() {
                    "txn" => request.argument().as_array().unwrap().iter().all(|step| step[0] == "r"),
                    function => READS.contains(&function),
                };
                assert_eq!(invocation.is_read(), expected, "{request:?}");
            }
        }
        let own = |function| Request::Own { function, key: None, value: json!(null), reads: false };
        assert!(own("read").is_read() && !own("reserve").is_read());
    }
}
