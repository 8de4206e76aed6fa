//! Decides whether the faults of a run have reached the server.
//!
//! The evidence of a single fault shows that its mechanism works. It does not show that the server depends on
//! what was disturbed: the data can be beside the simulated disk, and peers can talk past the links. Such a
//! fault becomes a [`Caveat`] with the cause and the fix.

mod beside_data;
mod disks;
mod maintenance;
mod no_data;
mod set_up;
mod storage;

use std::sync::Arc;
use std::time::SystemTime;

use history::{Caveat, NodeId, ScheduledFault};
use machine::EventSink;
use machine::clock::Area;
use machine::links::Link;
use machine::process::ServerLocation;
use nemesis::{Kind, Nemesis, scripts};

use self::disks::Disks;
pub(crate) use self::set_up::WrittenFiles;
pub(crate) use self::storage::own_entries;
use super::RunCluster;
use crate::plan::Plan;

/// Why a fault has not reached the server.
struct Unreached {
    cause: String,
    fix: &'static str,
}

/// A requested fault, and what it works on.
struct Requested {
    nemesis: Nemesis,
    affects_processes: bool,
    affects_data: bool,
    affects_peer_links: bool,
    /// The links that it is aimed at.
    named_links: Option<Vec<Link>>,
}

impl Requested {
    fn of(nemesis: &Nemesis, plan: &Plan) -> Self {
        let kind = nemesis.kind();
        let name = nemesis.to_string();
        let script = plan.schedule.iter().find(|fault| fault.kind == name);
        let script_does = |such: fn(&ScheduledFault) -> bool| script.is_some_and(such);

        // These two may only concern the links of clients.
        let needs_peers = !matches!(kind, Kind::Idle | Kind::Scenario)
            && (nemesis.needs_peer_addresses() || kind.needs_switch());

        let roles = plan.roles();
        let named_links = match nemesis.aim() {
            Some(aim) if kind.affects_links() && needs_peers => Some(aim.possible_links(&roles)),
            _ => script.and_then(|script| scripts::named_links(script, &roles)),
        };
        Self {
            named_links,
            nemesis: nemesis.clone(),
            affects_processes: kind.affects_processes() || script_does(scripts::affects_processes),
            affects_data: nemesis.needs_disks() || kind == Kind::Wipe || script_does(scripts::needs_disks),
            affects_peer_links: needs_peers || script_does(scripts::affects_peer_links),
        }
    }
}

pub(crate) struct Reach {
    cluster: Arc<RunCluster>,
    faults: Vec<Requested>,
    load_began: SystemTime,
    expects_maintenance: bool,
    /// A node whose server is not one of its processes.
    outside: Option<NodeId>,
}

impl Reach {
    /// Begins to observe a cluster that is ready for its load.
    pub(crate) fn observe(cluster: &Arc<RunCluster>, plan: &Plan) -> Arc<Self> {
        let processes = &cluster.processes;
        cluster.launcher.containers().inspect(|containers| containers.remember_files());

        let mut outside = None;
        for (node, launch) in &cluster.launches {
            if processes.begin_load(node, launch.client_listen) == ServerLocation::Outside {
                outside.get_or_insert_with(|| node.clone());
            }
        }

        Arc::new(Self {
            cluster: cluster.clone(),
            faults: plan.nemesis.iter().map(|nemesis| Requested::of(nemesis, plan)).collect(),
            load_began: SystemTime::now(),
            expects_maintenance: maintenance::is_expected(plan),
            outside,
        })
    }

    pub(crate) fn has_foreign_server(&self) -> bool {
        self.outside.is_some()
    }

    /// The plan without the faults of processes, if these would miss the server. A kill would end only a client such
    /// as `docker run`, and its restart would find the port taken.
    pub(crate) fn without_harmful_faults(&self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        if self.has_foreign_server() {
            let harmless = self.faults.iter().filter(|fault| !fault.affects_processes);
            plan.nemesis = harmless.map(|fault| fault.nemesis.clone()).collect();
            plan.schedule
                .retain(|fault| plan.nemesis.iter().any(|nemesis| nemesis.to_string() == fault.kind));
        }
        plan
    }

    /// The names of the faults that have not reached the server so far.
    pub(crate) fn unreached_faults(&self) -> Vec<String> {
        self.unreached(&self.storage()).into_iter().map(|(name, _)| name).collect()
    }

    /// Records the caveats after the load. One that was cut short says nothing about what the server uses.
    pub(crate) fn report(&self, sink: &EventSink, is_complete: bool) {
        let storage = self.storage();
        storage.losses(sink.now()).for_each(|loss| sink.caveat(loss));
        if !is_complete {
            return;
        }

        for (name, Unreached { cause, fix }) in self.unreached(&storage) {
            sink.caveat(Caveat::unreached(name, cause, fix));
        }
        storage.remarks().chain(storage.exemptions()).for_each(|remark| sink.caveat(remark));
        if self.expects_maintenance
            && let Some(remark) = maintenance::missing(&self.cluster, self.load_began)
        {
            sink.caveat(remark);
        }
    }

    fn storage(&self) -> Disks {
        if self.faults.iter().any(|fault| fault.affects_data) {
            Disks::of(&self.cluster, self.load_began)
        } else {
            Disks::default()
        }
    }

    fn unreached(&self, storage: &Disks) -> Vec<(String, Unreached)> {
        let reason = |fault: &Requested| {
            self.foreign_server(fault)
                .or_else(|| self.unused_clock(fault.nemesis.kind().clock()?))
                .or_else(|| {
                    storage.unreached_by(&fault.nemesis, &self.cluster.roles).filter(|_| fault.affects_data)
                })
                .or_else(|| self.unused_links(fault))
                .or_else(|| self.silent_links(fault))
        };
        self.faults.iter().filter_map(|fault| Some((fault.nemesis.to_string(), reason(fault)?))).collect()
    }

    fn foreign_server(&self, fault: &Requested) -> Option<Unreached> {
        let node = self.outside.as_ref().filter(|_| fault.affects_processes)?;
        Some(Unreached {
            cause: format!("the process that listens for {node} does not descend from its command"),
            fix: "start the server directly, not through a daemon such as Docker or systemd",
        })
    }

    fn unused_clock(&self, area: Area) -> Option<Unreached> {
        let RunCluster { nodes, processes, .. } = &*self.cluster;
        if let Some((node, lack)) = nodes.iter().find_map(|node| Some((node, processes.clock(node)?.lack()?)))
        {
            return Some(Unreached {
                cause: format!("on {node}, {lack}"),
                fix: "start only 64-bit programs, without a change of the user or the root directory",
            });
        }

        let is_used = nodes.iter().any(|node| processes.server_uses_clock(node, area));
        (!is_used).then(|| Unreached {
            cause: format!("no process that listens for clients read the simulated {area} during the load"),
            fix: "read the time from the operating system, or leave out the fault",
        })
    }

    fn silent_links(&self, fault: &Requested) -> Option<Unreached> {
        let named = fault.named_links.as_ref()?;
        let links = &self.cluster.links;
        let (used, cause) = match fault.nemesis.kind() {
            kind if kind.affects_replies() => {
                (links.answered(), "no request over its links was answered in the same TCP connection")
            }
            _ => (links.busy(), "nothing was sent over its links during the load"),
        };

        let is_used = used.iter().any(|link| named.contains(link) || named.contains(&link.reversed()));
        (!is_used).then(|| Unreached { cause: cause.to_owned(), fix: "name a link that this workload uses" })
    }

    fn unused_links(&self, fault: &Requested) -> Option<Unreached> {
        let RunCluster { nodes, processes, links, .. } = &*self.cluster;

        // Maelstrom programs have no other way to each other, and an existing cluster has only client links.
        let can_be_bypassed = nodes.len() > 1 && !links.are_routed() && !processes.is_external(&nodes[0]);
        (fault.affects_peer_links && can_be_bypassed && !links.have_peer_traffic()).then(|| Unreached {
            cause: "the nodes sent each other nothing through the simulated network".to_owned(),
            fix: "connect them by the addresses in {peers}, with --net switch if they use UDP",
        })
    }
}
