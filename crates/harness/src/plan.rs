//! A plan: everything that the user asked of a run, parsed and validated, with every default filled in.
//!
//! The JSON of a plan determines its id. [`recorded`] converts a plan to `run.json` and back.

pub(crate) mod about;
pub(crate) mod access;
pub(crate) mod addresses;
pub(crate) mod aims;
mod applicable;
pub(crate) mod arguments;
pub(crate) mod binary;
pub(crate) mod build_digest;
mod bytes;
mod code;
mod combination;
mod commands;
pub(crate) mod containers;
mod differences;
mod early_end;
mod executions;
mod faults;
mod kept;
mod limits;
mod machine;
pub(crate) mod missing;
mod named;
pub(crate) mod node_env;
mod nodes;
mod omissions;
mod options;
mod outage;
pub(crate) mod own_workload;
mod queue;
mod recorded;
mod required_faults;
mod requirements;
mod situations;
mod sweep;
mod typed;
pub(crate) mod upgrade;
pub(crate) mod upgrade_commands;
mod upgrade_course;
pub(crate) mod variations;
pub(crate) mod version;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use checker::{Claim, Expect};
use history::{MissingFault, Nanos, NodeId, RunInfo, ScheduledFault};
use internal::shell::quoted;
use nemesis::queue::{Quorum, Timing};
use nemesis::scripts::Scripts;
use nemesis::{Kind, Nemesis};
use serde::{Serialize, Serializer};
use targets::{IsolationLevel, Node, Target, Transport};
use workloads::Workload;
use workloads::commands::Commands;
use workloads::own::Definition;

pub use self::about::{Labels, pair as label, with as labels_with};
pub use self::access::AccessArguments;
pub use self::addresses::{check as check_addresses, load as load_on_addresses};
pub(crate) use self::applicable::SHARED_SET;
pub use self::applicable::has_client;
pub use self::arguments::{Arguments, Typed, draw_seed, explained, network, wrong_value};
pub use self::binary::{Binaries, not_installed};
pub use self::commands::CommandOptions;
pub use self::containers::{check as check_containers, image_ids};
pub(crate) use self::executions::{TIME_FOR_CHOSEN_FAULTS, WANTED_REPLY_FAULTS};
pub use self::faults::{events, parse_nemeses, separated};
pub(crate) use self::machine::guardian;
pub use self::missing::check as check_missing;
pub use self::named::{Named, is_target_file, target_of_file};
pub use self::node_env::NodeVariable;
pub use self::nodes::NodeCounts;
pub use self::options::{Assignment, Options};
pub use self::own_workload::all_of as own_workloads;
pub use self::queue::ScheduleKind;
pub(crate) use self::queue::{delay_faults, lack_of};
pub use self::sweep::for_help as crash_test_help;
pub use self::typed::TypedOptions;
use crate::store::SweepOptions;
use crate::{digest, spelling};

/// The most workers of a run.
pub(crate) const CONCURRENCY_LIMIT: u32 = 1000;

/// What options call the folder of the file that describes the system.
pub(crate) const HERE: &str = "{here}";

/// The time limit for the first acknowledged write after healing.
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);
/// How long all nodes are down after the load.
const RESTART_PAUSE: Duration = Duration::from_millis(100);

/// What connects the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Net {
    /// Proxies on loopback.
    Links,
    /// A switch between network namespaces.
    Switch,
    /// A router of messages. Targets need it or cannot use it, so it has no name.
    Router,
}

impl FromStr for Net {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "links" => Ok(Self::Links),
            "switch" => Ok(Self::Switch),
            _ => Err(spelling::unknown("network", name, &["links", "switch"], None)),
        }
    }
}

/// A run, as data.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Plan {
    /// Empty until the running cluster has shown them.
    pub roles_with_shards: Vec<String>,
    pub target: Named<dyn Target>,
    pub workload: Named<dyn Workload>,
    /// Set if the workload is commands.
    #[serde(skip)]
    pub commands: Option<Commands>,
    #[serde(serialize_with = "faults::serialize")]
    pub nemesis: Vec<Nemesis>,
    /// The faults that would be in `nemesis` if the machine could apply them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<MissingFault>,
    /// The names of the faults that the user has not named.
    #[serde(skip)]
    pub chosen_faults: Vec<String>,
    /// The names of the faults for which the load is expected to be too short. Other seeds leave out others.
    #[serde(skip)]
    pub rotated_out: Vec<String>,
    /// Each with its own launch. The identity of a plan needs only their number, or with roles their names.
    #[serde(serialize_with = "serialize_count")]
    pub nodes: Vec<Node>,
    pub concurrency: u32,
    pub rate: f64,
    pub time_limit_ms: u64,
    /// How much longer the load may last if the run has not covered enough by then.
    pub extend_ms: u64,
    /// How much longer it lasts in any case: for required faults, or because that of the repeated run did.
    #[serde(skip)]
    pub extended_ms: u64,
    pub seed: u64,
    #[serde(flatten)]
    pub options: Options,
    /// Set for `shakedown crashes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sweep: Option<SweepOptions>,
    pub schedule: Vec<ScheduledFault>,
    #[serde(skip)]
    pub schedule_kind: ScheduleKind,
    pub expect: Named<Expect>,
    /// Another build of the target.
    #[serde(skip)]
    pub binary: Option<PathBuf>,
    /// The build that nodes are upgraded to.
    #[serde(skip)]
    pub upgrade_to: Option<PathBuf>,
    /// End the load at the first violation.
    #[serde(skip)]
    pub fail_fast: bool,
    /// End the whole run at the first anomaly of this kind, and leave out phases that cannot show one.
    #[serde(skip)]
    pub sought_kind: Option<String>,
    /// Whether the run only looks for one bug. A build that equals the baseline then passes its upgrade.
    #[serde(skip)]
    pub is_bisected: bool,
    /// What the run has hit that such a retest repeats.
    pub site_aims: judge::scenarios::SiteHits,
    /// What its report says beside the results.
    #[serde(skip)]
    pub labels: Labels,
    #[serde(skip)]
    pub typed: TypedOptions,
}

impl Plan {
    /// The isolation level of transactions, where the target has several.
    pub(crate) fn isolation(&self) -> Option<IsolationLevel> {
        let levels = self.target.properties().isolation_levels;
        match &self.options.isolation {
            Some(name) => levels.iter().find(|level| level.name == name).copied(),
            None => levels.first().copied(),
        }
    }

    /// What the run is checked by: what the workload claims, or the weaker claim of the target; of transactions what their level
    /// promises; or the name of a workload that has a promise of its own.
    pub(crate) fn claim(&self) -> &'static str {
        match (self.workload.claim(), self.isolation()) {
            (Some(Claim::Isolation(_)), Some(level)) => level.promises.name(),
            (Some(Claim::Linearizable), _) => {
                self.target.properties().promises.level.unwrap_or(Claim::Linearizable).name()
            }
            (Some(Claim::Sessions), _) => {
                self.target.properties().promises.weaker_level().unwrap_or(Claim::Sessions).name()
            }
            (Some(claim), _) => claim.name(),
            (None, _) if self.commands.is_some() => checker::commands::NAME,
            (None, _) => self.workload.name(),
        }
    }

    /// The level of the transactions that take turns with other operations, unless that is strict serializability by default.
    pub(crate) fn isolation_of_parts(&self) -> Option<checker::Isolation> {
        let used = self.workload.used(&self.usable_features());
        let has_both = self.workload.has_parts() && used.contains(&workloads::Feature::Transactions);
        self.isolation().filter(|_| has_both).map(|level| level.promises)
    }

    pub(crate) fn net(&self) -> Net {
        if self.nodes.iter().any(|node| node.transport == Transport::Stdio) {
            return Net::Router;
        }
        self.options.net.as_deref().copied().unwrap_or(Net::Links)
    }

    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id.clone()).collect()
    }

    pub fn roles(&self) -> history::Roles {
        self.target.roles(&self.nodes).with_shards(&self.roles_with_shards)
    }

    /// The first node of the role that serves clients.
    pub(crate) fn main_node(&self) -> &Node {
        let serving = self.roles().serving_nodes();
        self.nodes.iter().find(|node| serving.contains(&node.id)).expect("invariant: a role serves clients")
    }

    /// Whether the run starts any node, and so controls a process, its disk and its network.
    pub(crate) fn starts_nodes(&self) -> bool {
        self.nodes.iter().any(|node| node.server.is_some())
    }

    pub(crate) fn client_nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.roles().serving_nodes();
        let clients = &self.options.clients;
        nodes.retain(|node| clients.is_empty() || clients.contains(&node.0));
        nodes
    }

    /// Whether there are faults of such a kind.
    pub(crate) fn has_faults(&self, such: impl Fn(Kind) -> bool) -> bool {
        self.nemesis.iter().any(|nemesis| such(nemesis.kind()))
    }

    /// Whether the schedule has generated scenarios.
    pub fn has_cases(&self) -> bool {
        self.schedule.iter().any(|fault| internal::situations::is_case(&fault.kind))
    }

    pub(crate) fn needs_disks(&self) -> bool {
        // A schedule has the scripts of its scenarios, whose files may have changed since.
        let scenarios_do = match &self.schedule[..] {
            [] => Scripts::load(&self.nemesis).is_ok_and(|scripts| scripts.need_disks()),
            schedule => schedule.iter().any(nemesis::scripts::needs_disks),
        };
        let is_forecast = self.schedule_kind == ScheduleKind::Forecast;
        let may_get_steps =
            || self.queue(Duration::ZERO).is_ok_and(|(queue, _)| queue.may_wait_for_file_steps());
        let later_scenarios_do = !scenarios_do && is_forecast && self.asks_for_steps() && may_get_steps();

        self.sweep.is_some()
            || scenarios_do
            || later_scenarios_do
            || self.nemesis.iter().any(Nemesis::needs_disks)
    }

    /// The planned time of the load; what the run has to cover is measured by it.
    pub fn time_limit(&self) -> Duration {
        Duration::from_millis(self.time_limit_ms)
    }

    /// How long the load lasts if it is not extended.
    pub(crate) fn load_time(&self) -> Duration {
        Duration::from_millis(self.time_limit_ms + self.extended_ms)
    }

    /// The time for background work before the final reads, if the user has named one.
    pub(crate) fn settle(&self) -> Option<Duration> {
        self.options.settle.as_deref().map(|time| time.0)
    }

    /// How soon the system has to serve after all faults were healed. A server that starts slowly also recovers slowly.
    pub(crate) fn recovery_limit(&self) -> Duration {
        RECOVERY_LIMIT.max(self.target.start_timeout() / 2).max(self.least_wait())
    }

    /// The least time that any question of an examination gets. An election takes up to two timeouts, and may begin late.
    pub(crate) fn least_wait(&self) -> Duration {
        const TIMEOUTS: u32 = 3;

        TIMEOUTS * self.target.election_timeout()
    }

    /// By how much the load can be extended.
    pub fn extension(&self) -> Duration {
        Duration::from_millis(self.extend_ms.saturating_sub(self.extended_ms))
    }

    /// Lets the load last exactly as long as that of the repeated run, for a caller that changes its schedule.
    pub fn without_extension(mut self) -> Self {
        self.schedule_kind = ScheduleKind::Listed;
        self.time_limit_ms += self.extended_ms;
        (self.extend_ms, self.extended_ms) = (0, 0);
        self.options.min_cases = None;
        self
    }

    /// The same plan with a later end of its load. That uses up a part of the extension.
    pub(crate) fn delayed(mut self, delay: Duration) -> Self {
        self.extended_ms += delay.as_millis() as u64;
        self
    }

    /// The restart after the load, if the run has such faults. It leaves out the roles that only use other roles.
    pub(crate) fn last_restart(&self, load: Duration) -> Option<ScheduledFault> {
        let after_upgrade = self.upgrades_once().then_some(Kind::Term);
        let kind = self.cause_of_last_restart().map(Nemesis::kind).or(after_upgrade)?;
        (self.fault_timing().quorum != Quorum::Never).then(|| ScheduledFault {
            at: load.max(self.load_time()).into(),
            duration: RESTART_PAUSE.into(),
            kind: kind.to_string(),
            selector: "all".to_owned(),
            seed: self.seed,
        })
    }

    fn cause_of_last_restart(&self) -> Option<&Nemesis> {
        // An aimed fault does not say that the other nodes survive it.
        let is_plain = |nemesis: &&Nemesis| nemesis.aim().is_none() && nemesis.argument().is_none();
        let of_kind = |kind| self.nemesis.iter().filter(is_plain).find(|nemesis| nemesis.kind() == kind);
        of_kind(Kind::Power).or_else(|| of_kind(Kind::Kill))
    }

    pub(crate) fn fault_timing(&self) -> Timing {
        let Options { nemesis_interval, quiet, quorum, .. } = &self.options;
        Timing {
            interval: nemesis_interval.as_deref().copied(),
            quiet: quiet.as_deref().copied(),
            quorum: quorum.as_deref().copied().unwrap_or_default(),
        }
    }

    /// Leaves out kinds of faults of which the schedule has none, and what only they use. With `keeps_restart` the kind stays
    /// that gives the run its [`Self::last_restart`].
    pub(crate) fn forget_unused_nemeses(&mut self, keeps_restart: bool) {
        // Generated scenarios may use any of them.
        if self.has_cases() {
            return;
        }
        self.options.situations = None;
        self.options.only_situation = None;
        self.options.min_cases = None;

        let mut used = Vec::from_iter(self.schedule.iter().map(|fault| fault.kind.clone()));
        used.extend(self.cause_of_last_restart().filter(|_| keeps_restart).map(ToString::to_string));
        self.nemesis.retain(|nemesis| used.contains(&nemesis.to_string()));
        self.rotated_out.retain(|name| used.contains(name));
        self.forget_unused_options();
    }

    /// Removes the options that none of the faults uses.
    fn forget_unused_options(&mut self) {
        if !self.needs_disks() {
            self.options.disk = None;
        }
        if !self.has_faults(|kind| kind == Kind::Upgrade) {
            self.upgrade_to = None;
            self.options.baseline = None;
        }
        if self.nemesis.is_empty() {
            let Options { nemesis_interval, quiet, quorum, .. } = &mut self.options;
            (*nemesis_interval, *quiet, *quorum) = (None, None, None);
            self.options.as_defaults = false;
        }
    }

    /// The definition of the workload, if the description of the system has it.
    pub(crate) fn own_workload(&self) -> Option<Definition> {
        self.target.configuration().own_workload(self.workload.name())
    }

    /// The identity of the plan: same plan, same binaries (by their digests), same id.
    pub(crate) fn id(&self, digests: &[&str]) -> anyhow::Result<String> {
        // How a run is checked and extended makes no other plan of it, and neither do the faults of an extension.
        let mut planned = Self { extend_ms: 0, extended_ms: 0, expect: Expect::Valid.into(), ..self.clone() };
        if let Some(setting) = self.setting().ok().filter(|_| self.schedule_kind != ScheduleKind::Listed) {
            // The times of the steps differ from run to run, and the forecast stands for all of these runs.
            planned.schedule =
                if self.sweep.is_some() { Vec::new() } else { planned.forecast(&setting).faults };
        }
        planned.schedule.retain(|fault| fault.at < Nanos::from(self.time_limit()));
        let planned = serde_json::to_value(&planned).context("cannot serialize the plan")?.to_string();
        let digest = digest::of_texts([&[&*planned], digests].concat());
        Ok(format!("{}-{}-{}", self.target.name(), self.workload.name(), &digest[..crate::store::ID_DIGITS]))
    }
}

fn serialize_count<S: Serializer>(nodes: &[Node], to: S) -> Result<S::Ok, S::Error> {
    if nodes.iter().all(|node| node.role.is_empty()) {
        return nodes.len().serialize(to);
    }
    to.collect_seq(nodes.iter().map(|node| &node.id))
}

/// The faults of a run without the restart after the load, which every run adds.
pub fn of_the_load(info: &RunInfo) -> Vec<ScheduledFault> {
    let load = Nanos::from_millis(info.load_ms.unwrap_or_default().max(info.time_limit_ms));
    info.schedule.iter().filter(|fault| fault.at < load).cloned().collect()
}

/// Whether a node cannot be told the ports of proxies, so that a switch is the better network.
fn prefers_switch(nodes: &[Node]) -> bool {
    nodes.iter().any(|node| node.fixed_ports().is_some())
}

/// A target as a shell takes it.
pub fn typed(target: &dyn Target) -> String {
    quoted(&target.arguments(None).0)
}

/// The same with its setting, addresses and TLS options.
pub(crate) fn typed_with_setting(target: &dyn Target) -> String {
    let configuration = target.configuration();
    let mut words = vec![typed(target)];
    words.extend(configuration.chosen_setting().map(|setting| format!("--setting {}", quoted(setting))));

    if let Some(options) = configuration.chosen_access() {
        let access = Arguments::from(Options { access: options.clone().into(), ..Options::default() });
        words.extend(access.words().iter().map(|word| quoted(word)));
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_and_last_restart_follow_from_the_options() {
        let table = [
            ("--workload=register --faults=kill,power", "linearizable", Some("power")),
            ("--workload=register --faults=kill --quorum=never", "linearizable", None),
            ("--workload=list-append --faults=pause", "strict-serializable", None),
            ("postgres --workload=list-append --faults=kill", "serializable", Some("kill")),
            ("postgres --workload=list-append --isolation=read-committed", "read-committed", Some("power")),
        ];
        for (line, claim, kind) in table {
            let plan = arguments::tests::plan_of(line).unwrap();
            let restart = plan.last_restart(Duration::ZERO).map(|fault| fault.kind);
            assert_eq!((plan.claim(), restart.as_deref()), (claim, kind), "{line}");
        }
    }
}
