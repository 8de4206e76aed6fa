//! The description of a fault.

use internal::faults::Shape;
use machine::Answer;
use machine::clock::Area;

use crate::Cluster;
use crate::faults::fault::{Fault, Request, Resolved};
use crate::terms::quorum::{majority, minority};

/// Everything that is known of a fault before a run. Each fault defines one such constant in its own file.
pub(crate) struct Description {
    /// The name on the command line.
    pub(crate) name: &'static str,
    /// What it does, in one sentence.
    pub(crate) summary: &'static str,
    /// Its limits, known false alarms and evidence, in whole sentences for the manual.
    pub(crate) details: &'static str,
    pub(crate) argument: Argument,
    /// What it needs of the machine, the target and the run.
    pub(crate) needs: &'static [Need],
    /// The possible choices of nodes or links, and variants of the fault. A schedule draws one of them; what occurs
    /// twice is drawn twice as often.
    pub(crate) selectors: &'static [&'static str],
    /// The smallest cluster for a selector.
    pub(crate) min_nodes: fn(&str) -> usize,
    /// How many nodes it separates from the others.
    pub(crate) removes: Removes,
    /// Whether nodes lose or misread saved data, so that they cannot keep their promises about it.
    pub(crate) damages_data: bool,
    /// Whether it is active within milliseconds, so that an event can be held meanwhile.
    pub(crate) is_fast: bool,
    pub(crate) length: Length,
    /// Whether it needs requests that are answered in their own connection.
    pub(crate) affects_replies: bool,
    /// Whether it counts what it has affected. If that is nothing, a change of the leader has another cause.
    pub(crate) counts_effect: bool,
    pub(crate) among_all: AmongAll,
    pub(crate) for_commands: ForCommands,
    /// These three are its [`FaultProperties`](internal::faults::FaultProperties).
    pub(crate) phrase: Option<&'static str>,
    pub(crate) shape: Option<Shape>,
    pub(crate) stops_service: bool,
    /// Chooses the affected nodes or links; usually [`resolve`]. `None` for a scenario.
    pub(crate) resolve: Option<Resolve>,
}

/// Chooses the affected nodes or links by the current state of the cluster.
pub(crate) type Resolve = for<'a> fn(&'a Request<'a>, &'a dyn Cluster) -> Answer<'a, Resolved>;

/// [`Fault::resolve`] of one type.
pub(crate) fn resolve<'a, F: Fault + 'static>(
    request: &'a Request<'a>,
    cluster: &'a dyn Cluster,
) -> Answer<'a, Resolved> {
    F::resolve(request, cluster)
}

impl Description {
    /// A fault without argument, needs and effect on the quorum. Descriptions override what differs.
    pub(crate) const fn new(name: &'static str, summary: &'static str, resolve: Resolve) -> Self {
        Self { resolve: Some(resolve), ..Self::without_resolve(name, summary) }
    }

    pub(super) const fn without_resolve(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            summary,
            details: "",
            argument: Argument::None,
            needs: &[],
            selectors: &[],
            min_nodes: |selector| if selector == "minority" { 3 } else { 1 },
            removes: Removes::Nothing,
            damages_data: false,
            is_fast: false,
            length: Length::Usual,
            affects_replies: false,
            counts_effect: false,
            among_all: AmongAll::Always,
            for_commands: ForCommands::Nothing,
            phrase: None,
            shape: None,
            stops_service: false,
            resolve: None,
        }
    }
}

/// How long a fault lasts, unless it has a size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    /// Less than an election.
    Brief,
    Usual,
    /// More than an election, or than the timeout of a client.
    Long,
}

/// When `--faults all` has a fault that every correct system survives. Seeds keep the schedules that they have always had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AmongAll {
    Always,
    WithRoles,
    Never,
}

/// What a fault on the links of clients does for a user's commands. With one server, other faults mostly test the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForCommands {
    Nothing,
    /// It is among their default faults.
    Default,
    /// The load is also extended to repeat it.
    Repeated,
    /// That is worth it only if the commands expect faults. It leaves nothing behind that a later execution could find.
    RepeatedIfExpected,
}

/// The argument after the name of a fault and a colon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Argument {
    None,
    /// An optional regular expression.
    Pattern,
    /// A required argument, with its name in the help.
    Required(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Need {
    /// Permission to pause processes and to read their state.
    #[display("permission to signal its own processes")]
    Pausing,
    /// Nodes with simulated clocks.
    #[display("ptrace of own children, x86-64")]
    Clock(Area),
    /// Nodes with their data on simulated disks.
    #[display("/dev/fuse, and root, unprivileged user namespaces or fusermount3")]
    Disks,
    #[display("a target that declares how it frames messages")]
    Framing,
    /// Proxies between the nodes, or connections to a node from loopback. A switch offers neither.
    #[display("--net links")]
    Links,
    #[display("--net switch, which needs root or unprivileged user namespaces")]
    Switch,
    Other(&'static str),
}

impl Need {
    /// Proxies or a switch.
    pub(crate) const NETWORK: Self = Self::Other("a target whose peer addresses can be set, or --net switch");
    /// Proxies between the nodes, beside those between clients and nodes.
    pub(crate) const PEER_ADDRESSES: Self = Self::Other("a target whose peer addresses can be set");
    /// An operation of the target, or changes of its members.
    pub(crate) const OFFERED: Self = Self::Other("a target that offers it");
    /// A promise of the target, because correct systems may fail under the fault.
    pub(crate) const PROMISE: Self = Self::Other("a target that promises to survive it");
    /// A trigger, because it does nothing else.
    pub(crate) const EVENT: Self = Self::Other("an event, as in hold@acked");
}

/// How many nodes a fault separates from the others. This decides whether a majority is left.
#[derive(Clone, Copy)]
pub(crate) enum Removes {
    /// None, or none for long.
    Nothing,
    One,
    /// All chosen nodes: they do nothing while the fault is active.
    Chosen,
    /// Depends on the selector and the size of the cluster.
    By(fn(&str, usize) -> usize),
}

impl Removes {
    /// The number of removed nodes in a cluster of `nodes`.
    pub(crate) fn count(self, selector: &str, nodes: usize) -> usize {
        match (self, selector) {
            (Self::Nothing, _) => 0,
            (Self::By(count), selector) => count(selector, nodes),
            (Self::Chosen, "majority") => majority(nodes),
            (Self::Chosen, "all") => nodes,
            (Self::Chosen, "minority") => minority(nodes),
            (Self::One | Self::Chosen, _) => 1,
        }
    }
}
