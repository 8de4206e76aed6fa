//! A plan as `run.json` has it, and the plan that repeats a recorded run.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::{Context, anyhow};
use history::{Caveat, RunInfo, RunPaths, ScheduledFault, UpgradeInfo};
use internal::faults::DeclaredFaults;
use internal::situations::is_case;
use judge::campaign_link::CampaignLink;
use judge::origin::{Origin, Promise};
use nemesis::Nemesis;
use targets::{Target, by_role};
use workloads::{Feature, evidence};

use super::about::{self, Labels};
use super::access::UNVERIFIED;
use super::commands::CommandOptions;
use super::options::is_links;
use super::upgrade::anchored;
use super::{
    Named, NodeCounts, Options, Plan, ScheduleKind, TypedOptions, containers, of_the_load, parse_nemeses,
};
use crate::exit::usage;
use crate::recorded_claim;
use crate::store::{Evidence, Record, RecordedOptions};

impl Plan {
    /// The entries that follow from the plan. A run adds its id, the tested build and the machine.
    pub(crate) fn to_record(&self) -> Record {
        let target = &self.target;
        let (with_options, mut options) = self.options.to_record();
        let has_roles = |binary: &&Path| by_role(binary).iter().any(|(role, _)| role.is_some());
        let is_recorded = |binary: &&Path| has_roles(binary) || targets::system::is_description(binary);
        options.binaries = self.binary.as_deref().filter(is_recorded).map(anchored);
        options.kept_keys = Some(self.kept_keys()).filter(|keys| *keys > 0);

        let info = RunInfo {
            schema: judge::run::SCHEMA,
            target: target.to_string(),
            workload: self.workload.to_string(),
            claim: self
                .isolation_of_parts()
                .map_or_else(|| self.claim().to_owned(), recorded_claim::of_parts),
            nemesis: self.nemesis.iter().map(ToString::to_string).collect(),
            nodes: self.node_ids(),
            seed: self.seed,
            concurrency: self.concurrency,
            rate: self.rate,
            time_limit_ms: self.time_limit_ms,
            extend_ms: Some(self.extend_ms),
            expect: self.expect.to_string(),
            schedule: self.schedule.clone(),
            ..with_options
        };

        let mut labels = self.labels.about.clone();
        if target.configuration().skips_verification() {
            labels.push(("TLS".to_owned(), UNVERIFIED.to_owned()));
        }

        labels.extend(
            self.options.baseline.iter().map(|build| ("Baseline".to_owned(), build.display().to_string())),
        );

        let images = containers::image_ids(&**target);
        labels.extend(images.iter().map(|(name, id)| (format!("Image {name}"), id.clone())));

        let declared = |fault: &Nemesis| (fault.kind().to_string(), fault.kind().properties());
        let origin = Origin {
            requirements: self.requirements(),
            about: about::with(&labels),
            campaign: self.labels.campaign.clone().map(CampaignLink::without_site_hits),
            election_timeout_ms: u64::try_from(target.election_timeout().as_millis()).ok(),
            request_timeout_ms: self.commands.is_none().then(|| target.request_timeout().as_millis() as u64),
            own_readers: self.workload.own_readers().into_iter().map(str::to_owned).collect(),
            promise: self.promise(),
            family: super::situations::family(self),
            has_disks_for_steps: self.has_disks_for_steps(),
            rests_clients: self.rests_clients(),
            fault_properties: DeclaredFaults(self.nemesis.iter().map(declared).collect()),
            ..Origin::default()
        };

        let unused = self.workload.unused(&self.usable_features());
        let notes = self.omissions();
        Record {
            info,
            origin,
            options,
            crashes: self.sweep,
            has_binary: self.binary.is_some() && target.configuration().folder().is_some(),
            images,
            values: target.configuration().values(),
            key_prefix: target.key_prefix(),
            own_workload: self.own_workload(),
            commands: self.commands.clone(),
            assertions: self.assertions(),
            unused_functions: unused.into_iter().map(str::to_owned).collect(),
            offers_registers: target.offers().contains(&Feature::Registers) && self.commands.is_none(),
            evidence: self.evidence(),
            left_out: self.left_out.clone(),
            chosen_faults: self.chosen_faults.clone(),
            rotated_out: self.rotated_out.clone(),
            is_from_seed: self.schedule_kind != ScheduleKind::Listed,
            typed: self.typed.0.clone(),
            omissions: notes.iter().map(|note| note.text.clone()).collect(),
            notes,
            offers: self.offers(),
            caveats: self.warnings().into_iter().map(|detail| Caveat::Remark { detail }).collect(),
            ..Record::default()
        }
    }

    /// How its seed becomes faults.
    pub fn seed_version(&self) -> u32 {
        campaign::seed_version(!self.nemesis.is_empty(), self.sweep.is_some())
    }

    /// What the user has to know before the run and in its verdict.
    pub fn warnings(&self) -> Vec<String> {
        self.never_run_warning()
            .into_iter()
            .chain(self.target.configuration().warnings().iter().cloned())
            .chain(self.no_case_warning())
            .chain(self.no_steps_warning())
            .collect()
    }

    /// The one about a description with `never_run`.
    pub(crate) fn never_run_warning(&self) -> Option<String> {
        self.target.properties().is_never_run.then(|| {
            format!(
                "The description of {} was never run against its real server by its authors, so a failure \
                 can be a mistake in the description or its client.",
                self.target
            )
        })
    }

    /// The plan of a recorded run, with the same schedule.
    pub fn of_run(record: &Record, paths: &RunPaths) -> anyhow::Result<Self> {
        let info = &record.info;
        let invalid = |error: String| anyhow!("{}: {error}", paths.run().display());

        let target = recorded_target(record, paths).map_err(invalid)?;
        let options = Options::of_record(record).map_err(invalid)?;
        let binary = recorded_binary(record, &*target)
            .filter(|_| options.access.at.is_empty() && options.image.is_none());
        let binary = record.options.binaries.clone().or(binary);
        let target = target.with_choice(options.setting.as_deref(), binary.as_deref()).map_err(usage)?;
        let target = target.valued(&options.chosen_values).map_err(usage)?;
        let target = target.reached_by(&options.access).map_err(usage)?;
        let target = target.tested_by(&options.commands).map_err(usage)?;
        let target = target.swept(record.crashes.is_some()).map_err(usage)?;
        let target = target.loaded(options.image.as_deref(), record.images.clone()).map_err(usage)?;

        let shell = options.commands.shell(record.commands.as_ref().map(|commands| &*commands.folder))?;
        let workload = match &shell {
            Some(shell) => Named::of_commands(shell),
            None => Named::of_target(&*target, &info.workload).map_err(usage)?,
        };

        let mut plan = Self {
            roles_with_shards: Vec::new(),
            commands: options.commands.planned(shell, (&*target, workload.name()), info.seed)?,
            workload,
            nodes: NodeCounts::of(&record.origin.roles, info.nodes.len()).nodes(&*target).map_err(usage)?,
            target,
            nemesis: parse_nemeses(&info.nemesis).with_context(|| paths.run().display().to_string())?,
            left_out: record.left_out.clone(),
            chosen_faults: record.chosen_faults.clone(),
            rotated_out: record.rotated_out.clone(),
            concurrency: info.concurrency,
            rate: info.rate,
            time_limit_ms: info.time_limit_ms,
            extend_ms: info.extend_ms.unwrap_or_default(),
            extended_ms: info.load_ms.map_or(0, |load| load.saturating_sub(info.time_limit_ms)),
            seed: info.seed,
            options,
            sweep: record.crashes,
            schedule: repeated_faults(record),
            schedule_kind: if record.is_from_seed { ScheduleKind::Repeated } else { ScheduleKind::Listed },
            expect: parse(&info.expect).map_err(invalid)?,
            binary,
            upgrade_to: info.upgrade.as_ref().map(|upgrade| recorded_upgrade(record, upgrade)),
            fail_fast: false,
            sought_kind: None,
            is_bisected: false,
            site_aims: Default::default(),
            labels: Labels::default(),
            typed: TypedOptions::default(),
        };
        plan.forget_usual_kept_keys();
        Ok(plan)
    }

    /// What the target promises. That is about stored data, and does not imply what a lease run checks.
    fn promise(&self) -> Option<Promise> {
        // Commands choose their own isolation level.
        let isolation = self.isolation().filter(|_| self.commands.is_none());
        let targets::Promise { mut text, source } = self.target.promise(isolation)?;

        if self.workload.needs().contains(&Feature::Leases) {
            text = format!(
                "{}. The workload also assumes that a lease lasts for its time to live after each \
                 acknowledged grant or renewal, and does not come back after its end.",
                text.trim_end().trim_end_matches('.')
            );
        }
        Some(Promise { text, source: source.unwrap_or_default() })
    }

    fn evidence(&self) -> Evidence {
        let is_declared = self.target.properties().clients.declares_functions;
        let unsent = is_declared.then(|| evidence::unsent(&*self.workload, self.target.offers()));
        Evidence { unsent: unsent.into_iter().flatten().map(str::to_owned).collect() }
    }
}

/// A listed schedule can have more generated scenarios than the run had time for. Only those that began are repeated.
fn repeated_faults(record: &Record) -> Vec<ScheduledFault> {
    let schedule = &record.info.schedule;
    let begun = Vec::from_iter(record.begun_cases.iter().filter_map(|at| Some(schedule.get(*at)?.seed)));
    let lists_spares = !record.is_from_seed && !begun.is_empty();

    let mut faults = of_the_load(&record.info);
    faults.retain(|fault| !lists_spares || !is_case(&fault.kind) || begun.contains(&fault.seed));
    faults
}

/// The target of a run, by its description if it has one.
fn recorded_target(record: &Record, paths: &RunPaths) -> Result<Named<dyn Target>, String> {
    let Some(files) = record.files() else { return record.info.target.parse() };

    // An existing cluster is where the present file says, and a sweep is repeated to test a repair. Commands
    // and Compose files use files of their folder that no run keeps.
    let kept = files.again(&paths.dir);
    let is_present_meant = record.key_prefix.is_some()
        || record.crashes.is_some()
        || record.commands.is_some()
        || targets::system::has_compose_file(&kept);
    let description = if is_present_meant { files.at_present(&paths.dir) } else { kept };
    Named::of_stored(&description)
}

/// The other build of a run. Of an image that is the same one, as long as the cache has it.
fn recorded_upgrade(record: &Record, upgrade: &UpgradeInfo) -> PathBuf {
    let id = format!("sha256:{}", upgrade.digest);
    let names_roles = by_role(upgrade.binary.as_ref()).iter().any(|(role, _)| role.is_some());
    let is_cached = !names_roles
        && !record.images.is_empty()
        && targets::image_cache().load(&images::Source::Id(id.clone())).is_ok();
    if is_cached { id.into() } else { upgrade.binary.clone().into() }
}

/// The executable of a run, unless the target is to find its own.
fn recorded_binary(record: &Record, target: &dyn Target) -> Option<PathBuf> {
    let info = &record.info;

    // The suite's own executable may have been rebuilt since: then the present one is meant.
    let is_own = target.provider().executable().is_shakedown() && info.target_digest == info.suite_digest;
    let is_described = record.origin.target_file.is_some() && !record.has_binary;
    (!is_own && !is_described).then(|| PathBuf::from(&info.target_binary))
}

impl Options {
    /// The entries are in two types, because [`RunInfo`] is public and cannot get new fields.
    fn to_record(&self) -> (RunInfo, RecordedOptions) {
        // Without `..`, so that a new option cannot be forgotten.
        let Self {
            setting,
            chosen_values,
            image,
            baseline,
            access,
            commands,
            clients,
            read_consistency: _,
            net,
            isolation,
            as_defaults,
            accept_missing,
            nemesis_interval,
            quiet,
            quorum,
            situations,
            min_cases,
            only_situation,
            disk,
            first_start,
            availability,
            settle,
            keys,
            kept_keys,
            vary,
            latency,
            latency_dist,
            topology,
            node_args,
            mutant,
            node_env,
            ignore_traces: _,
        } = self.clone();

        let info = RunInfo {
            read_consistency: self.reads().to_string(),
            net: if is_links(&net) { None } else { name(net) },
            isolation,
            nemesis_interval: name(nemesis_interval),
            quiet: name(quiet),
            quorum: name(quorum),
            disk: name(disk),
            availability: name(availability),
            keys,
            node_args,
            mutant,
            ..RunInfo::default()
        };
        let others = RecordedOptions {
            setting,
            chosen_values: chosen_values.iter().map(ToString::to_string).collect(),
            image,
            binaries: None,
            baseline: baseline.as_deref().map(anchored),
            access: access.into(),
            test: commands.test,
            expects_faults: commands.expects_faults,
            inconclusive: commands.inconclusive,
            test_timeout: name(commands.test_timeout),
            test_junit: commands.test_junit,
            requires_assertions: commands.requires_assertions,
            clients,
            as_defaults,
            kept_keys,
            accept_missing,
            settle: name(settle),
            situations,
            first_start,
            min_cases,
            only_situation,
            vary: vary.iter().map(ToString::to_string).collect(),
            latency: name(latency),
            latency_dist: name(latency_dist),
            topology: name(topology),
            node_env: node_env.iter().map(ToString::to_string).collect(),
        };
        (info, others)
    }

    fn of_record(Record { info, options, crashes, .. }: &Record) -> Result<Self, String> {
        Ok(Self {
            setting: options.setting.clone(),
            chosen_values: options
                .chosen_values
                .iter()
                .map(|typed| parse(typed))
                .collect::<Result<_, _>>()?,
            image: options.image.clone(),
            baseline: options.baseline.clone(),
            access: options.access.clone().into(),
            commands: CommandOptions {
                test: options.test.clone(),
                expects_faults: options.expects_faults,
                inconclusive: options.inconclusive.clone(),
                test_timeout: optional(options.test_timeout.as_deref())?,
                test_junit: options.test_junit.clone(),
                requires_assertions: options.requires_assertions,
            },
            clients: options.clients.clone(),
            read_consistency: Some(parse(&info.read_consistency)?),
            net: optional(info.net.as_deref())?,
            isolation: info.isolation.clone(),
            accept_missing: options.accept_missing.clone(),
            nemesis_interval: optional(info.nemesis_interval.as_deref())?,
            quiet: optional(info.quiet.as_deref())?,
            quorum: optional(info.quorum.as_deref())?,
            situations: options.situations,
            min_cases: options.min_cases,
            only_situation: options.only_situation.clone(),
            first_start: options.first_start.or(crashes.is_some_and(|test| test.first_start).then_some(true)),
            disk: optional(info.disk.as_deref())?,
            availability: optional(info.availability.as_deref())?,
            settle: optional(options.settle.as_deref())?,
            keys: info.keys.clone(),
            kept_keys: options.kept_keys.or(Some(0)),
            as_defaults: options.as_defaults,
            vary: options.vary.iter().map(|typed| parse(typed)).collect::<Result<_, _>>()?,
            latency: optional(options.latency.as_deref())?,
            latency_dist: optional(options.latency_dist.as_deref())?,
            topology: optional(options.topology.as_deref())?,
            node_args: info.node_args.clone(),
            node_env: options.node_env.iter().map(|typed| parse(typed)).collect::<Result<_, _>>()?,
            mutant: info.mutant.clone(),
            ignore_traces: false,
        })
    }
}

fn name<T>(option: Option<Named<T>>) -> Option<String> {
    option.map(|value| value.to_string())
}

fn parse<T: FromStr<Err: Display>>(name: &str) -> Result<T, String> {
    T::from_str(name).map_err(|error| error.to_string())
}

fn optional<T: FromStr<Err: Display>>(name: Option<&str>) -> Result<Option<T>, String> {
    name.map(parse).transpose()
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};
    use serde_json::{Value, json};

    use super::*;
    use crate::plan::arguments::tests::plan_of;

    const ALL_OPTIONS: &str = "run --setting=late --value=a=1 --clients=n1 --read-consistency=local --net=switch \
        --at=a:1 --tls-cert=/c --tls-key=/k --tls-server-name=a --tls-insecure \
        --isolation=serializable --accept-missing=clock --nemesis-interval=fixed:5s --quiet=1500ms/10s \
        --quorum=never --disk=strict --availability=3s/2s --keys=k1 --latency=5ms --latency-dist=uniform \
        --settle=2s --situations=40 --min-cases=2 --only-situation=behind --test=true --expects-faults --inconclusive=2,75 --test-timeout=5s --test-junit=a.xml --assertions \
        --vary=values,bursts --topology=line --node-arg=-v --node-env=A=1 --mutant=B1 --kept-keys=9 --as-defaults";

    fn repeated(written: Value) -> Plan {
        Plan::of_run(&serde_json::from_value(written).unwrap(), &RunPaths::new("run")).unwrap()
    }

    #[test]
    fn record_is_read_back_as_the_same_plan() {
        let plan = crate::shrink::tests::plan().without_extension();
        assert_eq!(repeated(json!(plan.to_record())), plan);
    }

    #[test]
    fn repeated_run_keeps_its_id_although_its_steps_had_other_times() {
        let plan = plan_of("--workload=register --faults=kill,pause --seed=1").unwrap();
        let mut record = plan.to_record();
        record.info.schedule.truncate(3);

        let again = repeated(json!(record));
        assert_eq!((again.schedule_kind, again.schedule.len()), (ScheduleKind::Repeated, 3));
        assert_eq!(again.id(&[]).unwrap(), plan.id(&[]).unwrap());
        assert_ne!(again.without_extension().id(&[]).unwrap(), plan.id(&[]).unwrap());
    }

    #[test]
    fn listed_run_is_repeated_with_its_own_faults_and_the_scenarios_that_began() {
        let mut record = plan_of("--seed=1").unwrap().to_record();
        let first_case = record.info.schedule.iter().position(|fault| is_case(&fault.kind)).unwrap();
        record.is_from_seed = false;
        record.begun_cases = vec![first_case];

        let again = repeated(json!(record));
        let random = record.info.schedule.iter().filter(|fault| !is_case(&fault.kind)).count();
        assert_eq!((again.schedule_kind, again.schedule.len()), (ScheduleKind::Listed, random + 1));
    }

    #[test]
    fn every_option_is_recorded_under_its_name_and_read_back() {
        let matches = Options::augment_args(Command::new("run")).get_matches_from(ALL_OPTIONS.split(' '));
        let typed = Options::from_arg_matches(&matches).unwrap();

        let (info, options) = typed.to_record();
        let written = json!(Record { info, options, ..Record::default() });
        for (key, value) in json!(typed).as_object().unwrap() {
            assert_eq!(written.get(key), Some(value), "{key}");
        }

        assert_eq!(Options::of_record(&serde_json::from_value(written).unwrap()), Ok(typed));
    }

    #[test]
    fn empty_entries_are_not_written() {
        assert_eq!(json!(Record::default()), json!(RunInfo::default()));
    }

    #[test]
    fn record_without_later_entries_is_repeated_without_an_extension_and_kept_keys() {
        let plan = plan_of("--workload=register --faults=none").unwrap();
        let old = RunInfo { extend_ms: None, ..plan.to_record().info };

        let options = Options { kept_keys: Some(0), ..plan.options.clone() };
        assert_eq!(
            repeated(json!(old)),
            Plan { extend_ms: 0, options, schedule_kind: ScheduleKind::Listed, ..plan }
        );
    }
}
