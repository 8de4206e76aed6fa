//! The faults of a run: those that were named, the default ones, and those that `all` stands for; and the events that they can wait for.
//!
//! The seed decides their order; see `queue`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use history::{Role, ScheduledFault};
use nemesis::queue::{CustomLimits, Quorum, Setting, Timing};
use nemesis::scripts::{SHIPPED, Scripts, UnknownScenario};
use nemesis::{Event, ForCommands, Kind, Nemesis, UnknownNemesis};
use serde::Serializer;
use strum::VariantArray;
use targets::{DefaultFaults, FaultPolicy, NODE_LIMIT, Target};
use workloads::commands::Commands;

use super::machine::Mechanism;
use super::{HERE, Net, Plan, aims, applicable, missing};
use crate::exit::usage;
use crate::spelling;
use crate::store::fault_name;

/// A power failure when a write is acknowledged. Systems that survive power failures survive it too.
const AT_PROMISE: &str = "power@acked";
/// A kill between two writes that belong together. Kills at random times rarely come then.
const BETWEEN_WRITES: &str = "kill@sync";
/// An old leader that still hears from its followers. No random overlap of faults keeps it in office for so long.
const LATE_ACKNOWLEDGEMENTS: &str = "scenario:late-acknowledgements";
/// The shortest load that gets that scenario beside all other faults, in election timeouts.
const LONG_LOAD_UNITS: u32 = 300;
/// The same for the compositions with `idle`, `black-hole` and `clock` beside the other default faults.
const USUAL_LOAD_UNITS: u32 = 50;
/// The same for the maintenance operations.
const MAINTAINED_LOAD_UNITS: u32 = 25;
/// A slower system gets the kinds of one with this election timeout, and fewer steps of them.
const FAST_TIMEOUT: Duration = Duration::from_millis(200);
/// The schedules that are tried before a fault is reported as impossible.
const SEEDS_TRIED: u64 = 20;

/// The names of a list that was separated by commas, perhaps with blanks beside them.
pub fn separated(list: &[String]) -> Vec<String> {
    list.iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
}

pub fn parse_nemeses(names: &[String]) -> anyhow::Result<Vec<Nemesis>> {
    let parse = |name: &String| {
        Nemesis::parse_each(name).map_err(|error| match error {
            UnknownNemesis::Kind(name) if name == "none" => {
                anyhow!("`none` means no faults and cannot be combined with others")
            }
            UnknownNemesis::Kind(name) => {
                let kind = fault_name::kind(&name);
                anyhow!(spelling::unknown_fault(kind, &Kind::ALL.map(Kind::name)))
            }
            error => anyhow!("{error} (see `shakedown list faults`)"),
        })
    };
    Ok(names.iter().map(parse).collect::<anyhow::Result<Vec<_>>>()?.concat())
}

/// The names of faults, separated by commas.
pub(super) fn joined(nemeses: &[Nemesis]) -> String {
    nemeses.iter().map(Nemesis::to_string).collect::<Vec<_>>().join(",")
}

/// Faults as a list of names.
pub(super) fn serialize<S: Serializer>(nemeses: &[Nemesis], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(nemeses.iter().map(Nemesis::to_string))
}

/// The faults that were named one by one.
pub(super) fn named(typed: &[String], target: &dyn Target) -> anyhow::Result<Vec<Nemesis>> {
    if separated(typed).is_empty() && !typed.is_empty() {
        return Err(usage("--faults: name a fault, or `none`"));
    }
    in_full(typed, target).map_err(|error| usage(format!("--faults: {error}")))
}

/// Parses faults with the short forms that a target allows.
pub(super) fn in_full(typed: &[String], target: &dyn Target) -> anyhow::Result<Vec<Nemesis>> {
    let configuration = target.configuration();
    let here = configuration.folder().map_or(HERE.into(), Path::to_string_lossy);
    let in_full = |name: &str| configuration.full_fault_name(&name.replace(HERE, &here));

    let names = match &separated(typed)[..] {
        [none] if none == "none" || none == "all" => Vec::new(),
        named => named.iter().map(|name| in_full(name)).collect(),
    };
    parse_for(target, &names)
}

/// The only links of an existing cluster that a run controls are those of its clients.
fn parse_for(target: &dyn Target, names: &[String]) -> anyhow::Result<Vec<Nemesis>> {
    let parsed = parse_nemeses(names)?;
    let is_existing = target.key_prefix().is_some();
    Ok(if is_existing { parsed.into_iter().map(Nemesis::at_clients).collect() } else { parsed })
}

pub(super) fn default_faults(plan: &Plan) -> anyhow::Result<Vec<Nemesis>> {
    let mut names = vec!["kill", "pause"];
    if plan.nodes.len() > 1 {
        names.push("partition");
    }
    if !plan.roles().is_uniform() {
        names.push(Kind::LostReply.name());
    }

    let FaultPolicy { defaults, extra, .. } = plan.target.faults();
    match &defaults {
        DefaultFaults::Basic => {
            // If only the leader serves, the other nodes have to lead to show their data.
            let can_transfer =
                plan.target.control().offers_transfer() && plan.roles().serving_nodes().len() > 1;
            if can_transfer && has_room(plan, MAINTAINED_LOAD_UNITS) {
                names.push(Kind::Transfer.name());
            }
        }
        DefaultFaults::Extended | DefaultFaults::WithClocks => {
            // An old leader can return only if a majority has elected another one without it.
            if plan.nodes.len() > 2 && has_room(plan, USUAL_LOAD_UNITS) {
                names.extend(["idle", "black-hole"]);
            }
            names.push(if plan.commands.is_some() { Kind::Power.name() } else { AT_PROMISE });
            if defaults == DefaultFaults::WithClocks && has_room(plan, USUAL_LOAD_UNITS) {
                names.push(Kind::Clock.name());
            }
        }
        DefaultFaults::Only(own) => names = own.iter().map(String::as_str).collect(),
    }

    let mut names: Vec<String> = names.into_iter().map(str::to_owned).collect();
    if !matches!(defaults, DefaultFaults::Only(_)) && has_room(plan, MAINTAINED_LOAD_UNITS) {
        let operations = plan.target.control().default_operations();
        names.extend(operations.iter().map(|name| format!("{}:{name}", Kind::Operation)));
    }
    names.extend(extra);

    let faults = parse_for(&*plan.target, &names).map_err(|error| usage(format!("--faults: {error}")))?;
    keeping_quorum(each_once(with_faults_of_clients(faults, plan)), plan)
}

/// Leaves out the faults that shakedown chose and `--quorum never` forbids, if others remain. A single server has only those of its links.
fn keeping_quorum(faults: Vec<Nemesis>, plan: &Plan) -> anyhow::Result<Vec<Nemesis>> {
    if plan.commands.is_none() || plan.fault_timing().quorum != Quorum::Never {
        return Ok(faults);
    }

    let setting = Plan { nemesis: faults.clone(), ..plan.clone() }.setting()?;
    let is_kept = |fault: &&Nemesis| setting.allows(fault) || missing::is_named_by_user(plan, fault);
    let kept = Vec::from_iter(faults.iter().filter(is_kept).cloned());
    Ok(if kept.is_empty() { faults } else { kept })
}

/// Adds them for commands, unless the user has listed the faults or the cluster is not the run's own.
fn with_faults_of_clients(mut faults: Vec<Nemesis>, plan: &Plan) -> Vec<Nemesis> {
    let policy = plan.target.faults();
    let roles = plan.roles();
    let is_users_list = policy.is_users_choice && policy.survived.is_some();
    let is_spared = roles.main().is_some_and(|main| main.has_spared_links);
    if !plan.commands.as_ref().is_some_and(Commands::are_clients)
        || is_users_list
        || is_spared
        || !plan.starts_nodes()
    {
        return faults;
    }

    let of_clients = Kind::ALL.into_iter().filter(|kind| kind.for_commands() != ForCommands::Nothing);
    for fault in of_clients.map(Nemesis::from) {
        // With roles, a fault without an aim visits the links of clients too.
        let is_covered = !roles.is_uniform() && faults.contains(&fault);
        let is_forbidden = fault.kind() == Kind::Partition && plan.fault_timing().quorum == Quorum::Never;
        faults.extend((!is_covered && !is_forbidden).then(|| fault.at_clients()));
    }
    faults
}

fn each_once(mut faults: Vec<Nemesis>) -> Vec<Nemesis> {
    let mut seen = BTreeSet::new();
    faults.retain(|fault| seen.insert(fault.clone()));
    faults
}

pub(super) fn wants_all(typed: &[String]) -> bool {
    matches!(&separated(typed)[..], [all] if all == "all")
}

/// Every fault that is possible with the other options and that the target promises to survive, also if
/// this machine cannot apply it.
pub(super) fn every_fault(plan: &Plan) -> anyhow::Result<Vec<Nemesis>> {
    let is_included = |kind: &Kind| kind.is_among_all(!plan.roles().is_uniform());
    let mut candidates = match plan.target.faults().survived {
        Some(faults) => parse_for(&*plan.target, &faults).map_err(usage)?,
        None => Kind::ALL.into_iter().filter(is_included).map(Nemesis::from).collect(),
    };
    let operations =
        applicable::operations(plan).into_iter().map(|name| format!("{}:{name}", Kind::Operation));
    candidates.extend(parse_nemeses(&operations.collect::<Vec<_>>())?);
    candidates.extend(parse_for(&*plan.target, &plan.target.faults().extra).map_err(usage)?);
    // Commands do not show which of their requests were acknowledged.
    if candidates.contains(&Kind::Power.into()) && plan.commands.is_none() {
        candidates.extend(parse_nemeses(&[AT_PROMISE.to_owned()])?);
    }
    let is_possible = |nemesis: &Nemesis| {
        let mut alone = Plan { nemesis: vec![nemesis.clone()], ..plan.clone() };
        // These options are for some of the faults, and do not exclude the others.
        alone.options.disk = None;
        alone.upgrade_to.take_if(|_| nemesis.kind() != Kind::Upgrade);
        if missing::lacks_switch(plan, nemesis) {
            alone.options.net = "switch".parse().ok();
        }
        applicable::check(&alone).is_ok() && alone.with_schedule().is_ok()
    };
    candidates.retain(is_possible);
    Ok(each_once(with_faults_of_clients(candidates, plan)))
}

/// Adds the scenario to all faults, if the target survives its steps and the load has room for it.
pub(super) fn add_late_acknowledgements(plan: &mut Plan) -> anyhow::Result<()> {
    let has_steps =
        [Kind::Latency, Kind::Partition].iter().all(|kind| plan.nemesis.contains(&(*kind).into()));
    let has_old_leader = plan.roles().serving_nodes().len() > 2 && plan.target.control().reports().leader;
    if has_steps && has_old_leader && has_room(plan, LONG_LOAD_UNITS) {
        plan.nemesis.extend(parse_nemeses(&[LATE_ACKNOWLEDGEMENTS.to_owned()])?);
    }
    Ok(())
}

/// Adds `kill@sync` to all faults, if these kill any node and depend on the simulated disks of all.
pub(super) fn add_kill_between_writes(plan: &mut Plan) -> anyhow::Result<()> {
    let requires_disks = |nemesis: &Nemesis| {
        let may_be_missing = fault_name::is_accepted(&plan.options.accept_missing, &nemesis.to_string());
        nemesis.needs_disks() && nemesis.aim().is_none() && !may_be_missing
    };
    if !plan.nemesis.contains(&Kind::Kill.into()) || !plan.nemesis.iter().any(requires_disks) {
        return Ok(());
    }

    let kill = BETWEEN_WRITES.parse()?;
    let mut extended = plan.clone();
    extended.nemesis.retain(|listed| *listed != kill);
    extended.nemesis.push(kill);

    // Timing options may leave no room for one more fault.
    if let Ok(extended) = extended.with_schedule() {
        plan.nemesis = extended.nemesis;
    }
    Ok(())
}

/// Whether the load is long enough for further kinds, and no timing option restricts its faults.
fn has_room(plan: &Plan, units: u32) -> bool {
    // Further kinds would spoil a measurement, or disturb a system that shakedown does not control.
    let is_restrained =
        plan.options.availability.is_some() || plan.net() == Net::Router || !plan.starts_nodes();
    let declared = plan.target.election_timeout();
    let unit = if is_restrained { declared } else { declared.min(FAST_TIMEOUT) };

    plan.time_limit() >= unit * units && plan.fault_timing() == Timing::default()
}

/// Every event, with the reason why it cannot be seen in runs of this plan.
pub fn events(plan: &Plan) -> anyhow::Result<Vec<(Event, Option<String>)>> {
    let no_disks = (!Mechanism::Disks.works()?).then(|| Mechanism::Disks.cause().to_owned());
    let obstacle = |event: Event| match event {
        _ if event.needs_disks() => no_disks.clone(),
        _ if event.needs_links() => no_links(plan),
        Event::Asked
            if applicable::controls(plan)
                .iter()
                .all(|control| control.operator().is_none() && control.membership().is_none()) =>
        {
            Some(format!("`{}` offers no operations", plan.target.name()))
        }
        _ => None,
    };
    Ok(Event::VARIANTS.iter().copied().map(|event| (event, obstacle(event))).collect())
}

/// Why the traffic between the nodes cannot be seen, if that is so.
fn no_links(plan: &Plan) -> Option<String> {
    match plan.net() {
        _ if plan.nodes.len() < 2 => Some("there is only one node".to_owned()),
        Net::Router => Some("these nodes have no connections".to_owned()),
        Net::Links if applicable::lacks_peer_links(plan) => Some("its file has no `peer_ports`".to_owned()),
        Net::Links | Net::Switch => None,
    }
}

impl Plan {
    pub(crate) fn lasts_for_maintenance(&self) -> bool {
        self.time_limit() >= self.target.election_timeout() * MAINTAINED_LOAD_UNITS
    }

    /// Checks that the faults are possible, and makes their forecast.
    pub(crate) fn with_schedule(mut self) -> anyhow::Result<Self> {
        let setting = self.setting()?;

        let has_members = |role: &Role| self.target.control_of(&role.name).membership().is_some();
        if setting.scripts.change_members() && !setting.roles.all().iter().any(has_members) {
            let target = self.target.name();
            return Err(usage(format!(
                "--faults: a scenario changes the members, which the target `{target}` does not support"
            )));
        }
        if let Some(nemesis) = self.nemesis.iter().find(|nemesis| !setting.allows(nemesis)) {
            if nemesis.kind() == Kind::Custom && setting.custom.keep_quorum {
                return Err(usage(format!(
                    "--faults {nemesis}: `{}` is an existing cluster of {}, so this fault would take its quorum; to allow that, add \
                     --quorum at-most",
                    self.target.name(),
                    internal::text::count(self.nodes.len(), "node")
                )));
            }
            let spares = setting.timing.quorum == Quorum::Never;
            let quorum = if spares { " and --quorum never" } else { "" };
            if nemesis.aim().is_some() || !setting.roles.is_uniform() {
                return Err(usage(format!("--faults {nemesis}: {}", too_few_nodes(nemesis, &setting))));
            }
            let allows = |&nodes: &usize| Setting { nodes, ..setting.clone() }.allows(nemesis);
            let enough = (self.nodes.len()..=NODE_LIMIT).find(allows);
            let needed =
                enough.map_or_else(String::new, |nodes| format!("; it needs at least {nodes} nodes"));
            let instead = match nemesis.kind().affects_client_links() {
                true => format!(". '{} clients' affects the links of clients", nemesis.kind()),
                false => String::new(),
            };
            return Err(usage(format!(
                "--faults {nemesis}: this fault is impossible with --nodes {}{quorum}{needed}{instead}",
                self.nodes.len()
            )));
        }

        self.extended_ms = (self.borrowed_time(&setting) + self.time_before_upgrade()).as_millis() as u64;
        self.schedule = self.forecast(&setting).faults;
        self.rotated_out.clear();

        // The times in a description were not chosen for the further faults of commands.
        if setting.rotates && (setting.timing.is_free() || self.commands.is_some()) {
            let is_missing = |name: &String| self.schedule.iter().all(|fault| fault.kind != *name);
            self.rotated_out = self.nemesis.iter().map(Nemesis::to_string).filter(is_missing).collect();
        } else {
            self.every_nemesis_fits(&setting)?;
        }
        Ok(self)
    }

    /// Rejects timing options that leave no room for a fault, whatever the seed.
    fn every_nemesis_fits(&self, setting: &Setting) -> anyhow::Result<()> {
        // The queue shortens any other fault, and the load is extended for one that has not occurred.
        let is_rigid = |fault: &&Nemesis| !setting.timing.is_free() || fault.length().is_some();
        let names: Vec<String> =
            self.drawn_faults().iter().filter(is_rigid).map(Nemesis::to_string).collect();
        let fits = |schedule: &[ScheduledFault]| {
            names.iter().all(|name| schedule.iter().any(|fault| fault.kind == *name))
        };
        let of_seed = |seed| self.forecast(&Setting { seed, ..setting.clone() }).faults;
        if fits(&self.schedule) || (0..SEEDS_TRIED).any(|seed| fits(&of_seed(seed))) {
            return Ok(());
        }
        Err(usage(format!(
            "--faults {}: they do not all fit into a load of {} s; use a longer --time-limit, or shorter times in \
             --nemesis-interval and --quiet",
            joined(&self.nemesis),
            self.time_limit().as_secs_f64()
        )))
    }

    pub(super) fn setting(&self) -> anyhow::Result<Setting> {
        let roles = self.roles();
        Ok(Setting {
            seed: self.seed,
            time_limit: self.time_limit(),
            election_timeout: self.target.election_timeout(),
            nodes: roles.main().map_or(0, |main| main.nodes.len()),
            roles,
            offers: aims::offers(self),
            has_leader: self.target.control().reports().leader,
            cuts_clients: !self.target.faults().spares_clients,
            shows_steps: self.asks_for_steps() && Mechanism::Disks.works()?,
            timing: self.fault_timing(),
            rotates: self.options.as_defaults,
            scripts: Scripts::load(&self.nemesis).map_err(no_scenario)?,
            custom: CustomLimits {
                losing_data: self.faults_losing_data(),
                keep_quorum: self.keeps_existing_quorum(),
            },
        })
    }

    /// Whether the faults of the user leave an existing cluster its quorum, and all nodes but one. Others depend on it, so that is the default.
    pub(crate) fn keeps_existing_quorum(&self) -> bool {
        let is_lifted = matches!(self.options.quorum.as_deref(), Some(Quorum::AtMost | Quorum::Break));
        self.nodes.iter().any(|node| node.server.is_none()) && !is_lifted
    }

    fn faults_losing_data(&self) -> Vec<String> {
        let mut names = Vec::new();
        for control in applicable::controls(self) {
            let losing = control.custom_faults().into_iter().filter(|name| control.loses_data(name));
            names.extend(losing.map(str::to_owned));
        }
        names
    }
}

/// Why a fault has no place although its names are right.
fn too_few_nodes(nemesis: &Nemesis, setting: &Setting) -> &'static str {
    let unrestricted = Setting { timing: Timing::default(), ..setting.clone() };
    match nemesis.aim() {
        _ if unrestricted.allows(nemesis) => "it would leave no quorum, which --quorum never forbids",
        Some(_) => "this fault needs more nodes than that, or a larger cluster (--nodes)",
        None if nemesis.kind() == Kind::Scenario => {
            "the role that serves clients has too few nodes (--nodes)"
        }
        None if nemesis.needs_disks() => {
            "no role keeps data (in {data}, or in `volumes` of its image) and has enough nodes for this fault"
        }
        None => "no role offers this fault and has enough nodes for it",
    }
}

fn no_scenario(error: UnknownScenario) -> anyhow::Error {
    let UnknownScenario::Unreadable { name, error } = error else { return usage(error) };
    if error.kind() != std::io::ErrorKind::NotFound {
        return usage(format!("--faults scenario:{name}: cannot read the file: {error}"));
    }

    let shipped: Vec<&str> = SHIPPED.iter().map(|scenario| scenario.name).collect();
    let instead = spelling::instead(&name, &shipped, Some("faults"));
    usage(format!("--faults scenario:{name}: no such scenario and no such file ({error}); {instead}"))
}

#[cfg(test)]
mod tests {
    use crate::plan::arguments::tests::{description, plan_of};

    /// The faults of a single server that is described with these keys.
    fn faults_of(keys: &str, options: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), &format!("command = ['true', '{{data}}']\nport = 8001\n{keys}"));
        let plan = plan_of(&format!("{} --nodes 1 --net links {options}", file.display())).unwrap();
        super::joined(&plan.nemesis)
    }

    #[test]
    fn operations_are_default_faults_unless_the_description_lists_its_faults() {
        for (faults, options, expected) in [
            ("", "", "kill,pause,operation:compact"),
            ("election_timeout = '20s'", "", "kill,pause,operation:compact"),
            ("", "--time-limit 4s", "kill,pause"),
            ("faults = ['kill']", "", "kill"),
            ("faults = ['operation:compact']", "--faults all", "operation:compact"),
        ] {
            assert_eq!(faults_of(&format!("{faults}\noperations.compact = ['true']"), options), expected);
        }
    }

    #[test]
    fn commands_get_faults_of_clients_unless_the_user_chose_the_faults() {
        let of_clients = "partition clients,lost-reply clients,late-reply clients";
        let short = |faults: String| faults.replace(" <-> all", "");
        assert_eq!(short(faults_of("", "--test true")), format!("kill,pause,{of_clients},kill 20s"));
        assert_eq!(faults_of("faults = ['kill']", "--test true"), "kill,kill 20s");
        assert_eq!(faults_of("", "--test true --faults kill"), "kill");

        let of = |line| short(super::joined(&plan_of(line).unwrap().nemesis));
        assert!(of("redis --net links --test true --accept-missing power").contains(of_clients));
        assert_eq!(of("etcd --at 127.0.0.1:1 --dry-run --test true"), "");
    }

    /// The selectors that a run draws for the fault of an existing cluster.
    fn selectors_of(nodes: u16, keys: &str, options: &str) -> anyhow::Result<String> {
        let dir = tempfile::tempdir().unwrap();
        let addresses = Vec::from_iter((1..=nodes).map(|port| format!("127.0.0.1:{port}")));
        let file = description(
            dir.path(),
            &format!("nodes = {addresses:?}\nfault.own = {{ start = ['true'], {keys} }}"),
        );

        let plan = plan_of(&format!("{} --dry-run --time-limit 10m --seed 1 {options}", file.display()))?;
        let selectors = super::BTreeSet::from_iter(plan.schedule.iter().map(|fault| fault.selector.as_str()));
        Ok(Vec::from_iter(selectors).join(" "))
    }

    #[test]
    fn existing_cluster_keeps_its_quorum_and_loses_data_on_one_node_only() {
        for (nodes, loses_data, options, expected) in [
            (5, false, "", "one"),
            (6, false, "--quorum never", "one"),
            (5, false, "--quorum at-most", "all majority minority one"),
            (5, true, "", "one"),
            (5, true, "--quorum at-most", "one"),
            (5, true, "--quorum break", "one"),
            (1, false, "--quorum at-most", "all majority one"),
        ] {
            let selectors = selectors_of(nodes, &format!("loses_data = {loses_data}"), options).unwrap();
            assert_eq!(selectors, expected, "{nodes} nodes, {options}");
        }

        for nodes in [1, 2] {
            let refusal = selectors_of(nodes, "loses_data = false", "").unwrap_err().to_string();
            assert!(refusal.ends_with("add --quorum at-most"), "{refusal}");
        }
    }

    #[test]
    fn all_kills_at_an_fsync_only_beside_kills_and_disk_faults() {
        for (faults, options, expected) in [
            ("'kill', 'slow-disk'", "", "kill,slow-disk,kill@sync"),
            ("'kill', 'kill@sync'", "", "kill,kill@sync"),
            ("'kill', 'pause'", "", "kill,pause"),
            ("'kill n1', 'slow-disk'", "", "kill n1,slow-disk"),
            ("'kill', 'slow-disk'", "--quorum never", "slow-disk"),
            ("'kill', 'slow-disk'", "--accept-missing slow-disk", "kill,slow-disk"),
        ] {
            assert_eq!(
                faults_of(&format!("faults = [{faults}]"), &format!("--faults all {options}")),
                expected
            );
        }
        assert_eq!(plan_of("etcd --at 127.0.0.1:1 --dry-run --faults all").unwrap().nemesis, []);
    }
}
