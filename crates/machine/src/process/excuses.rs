//! Which exits the restart policy `on-failure` excuses: those with a failure status, during or shortly after a
//! fault on the node, on its links, or on a role that it needs. A process may also wait for a timeout of its own first. So it
//! can exit later, if a fault has cut its connection to a role, and that role has answered it nothing since.
//!
//! Faults say here what they hit, before they do. The decision is recorded with the exit, so checking a stored
//! run gives the same verdict. Log lines are never excused.
//!
//! In the long outage of a default run, a node may *give up* without any policy: the user has not chosen that length.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{NodeId, Role, Roles};
use tokio::time::Instant;

use super::Processes;
use crate::guardian::{ExitClass, ExitStatus};
use crate::links::{FaultId, Link, LinkService, Links, Rule, WeakLinks};

/// The number of the crash of a sweep, which has no other faults.
const CRASH: FaultId = FaultId(0);

/// What a fault disturbs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disturbance {
    Node(NodeId),
    Link(Link),
    /// A node has exited because of the fault. That lasts until it is ready again, and concerns only the roles
    /// that need it: a crash loop must not excuse itself.
    Outage(NodeId),
}

/// Why an exit is a crash in spite of the restart policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum NoExcuse {
    #[display("a signal ended it")]
    Signal,
    #[display("status {_0} is how a shell reports a signal")]
    SignalBehindShell(i32),
    #[display("status 0 is not a failure, so only `always` would restart it")]
    Success,
    #[display(
        "no fault had hit it, its links or a role that it needs in the {_0:?} before, and it had not lost its connection to such a role"
    )]
    NoFault(Duration),
}

#[derive(Debug, Default)]
pub(super) struct Excuses {
    pub(super) roles: Roles,
    /// How long after its end a disturbance still excuses an exit.
    pub(super) period: Duration,
    /// The disturbances by the position of their fault, each with its end once it has one.
    disturbances: BTreeMap<(u32, Disturbance), Option<Instant>>,
    /// The fault in which nodes may give up.
    long_outage: Option<u32>,
    links: WeakLinks,
}

impl Excuses {
    pub(super) fn begin(&mut self, fault: u32, hit: Disturbance) {
        self.disturbances.insert((fault, hit), None);
    }

    pub(super) fn end(&mut self, now: Instant, is_over: impl Fn(u32, &Disturbance) -> bool) {
        self.disturbances.retain(|_, end| end.is_none_or(|end| now <= end + self.period));

        for (_, end) in self.disturbances.iter_mut().filter(|((fault, hit), _)| is_over(*fault, hit)) {
            end.get_or_insert(now);
        }
    }

    /// The fault that excuses an exit.
    pub(super) fn of_exit(&self, node: &NodeId, status: ExitStatus, now: Instant) -> Result<u32, NoExcuse> {
        match status {
            _ if status.class() == ExitClass::Failure => {
                self.recent_fault(node, now).ok_or(NoExcuse::NoFault(self.period))
            }
            ExitStatus::Signal(_) => Err(NoExcuse::Signal),
            ExitStatus::Code(0) => Err(NoExcuse::Success),
            ExitStatus::Code(code) => Err(NoExcuse::SignalBehindShell(code)),
        }
    }

    /// Whether an exit is that of a node which has lacked a role in the long outage. It may end as if it had no more work.
    pub(super) fn has_given_up(&self, node: &NodeId, status: ExitStatus, now: Instant) -> bool {
        let Some(fault) = self.long_outage else { return false };
        let uses_roles = self.roles.of(node).is_some_and(|role| !role.needs.is_empty());
        let was_stopped = self.disturbances.contains_key(&(fault, Disturbance::Node(node.clone())));
        let is_recent = |((of, hit), end): (&(u32, Disturbance), &Option<Instant>)| {
            *of == fault && self.concerns(hit, node) && end.is_none_or(|end| now <= end + self.period)
        };

        let is_own_exit = status.class() == ExitClass::Failure || status == ExitStatus::Code(0);
        is_own_exit && uses_roles && !was_stopped && self.disturbances.iter().any(is_recent)
    }

    /// Whether a fault has cut a connection of the process that was `started` then, and that role has answered it nothing since.
    /// The next process has not lost that connection, so a crash loop ends with its second exit.
    pub(super) fn has_lost_connection(&self, node: &NodeId, started: Instant) -> bool {
        self.is_cut_off(node, started, &self.links.services())
    }

    fn is_cut_off(&self, node: &NodeId, started: Instant, services: &BTreeMap<Link, LinkService>) -> bool {
        let Some(own) = self.roles.of(node) else { return false };

        // A client may go on with another node of the role.
        self.roles.needed_by(own).into_iter().any(|role| {
            let is_to_role = |link: &Link| link.destination.node().is_some_and(|to| role.nodes.contains(to));
            let used =
                services.iter().filter(|(link, _)| link.source.node() == Some(node) && is_to_role(link));
            let all = used.fold(LinkService::default(), |all, (_, service)| all.and(*service));
            all.cut > all.answer && all.cut >= Some(started.into_std())
        })
    }

    /// The active fault that concerns a node, or else the one that ended last.
    pub(super) fn recent_fault(&self, node: &NodeId, now: Instant) -> Option<u32> {
        let disturbances = self.disturbances.iter().filter(|((_, hit), _)| self.concerns(hit, node));
        let (end, fault) = disturbances.map(|((fault, _), end)| (end.unwrap_or(now), *fault)).max()?;
        (now <= end + self.period).then_some(fault)
    }

    fn concerns(&self, hit: &Disturbance, node: &NodeId) -> bool {
        match hit {
            Disturbance::Node(hit) => hit == node || self.needs(node, hit),
            Disturbance::Link(link) => {
                // The link between a needed role and another of its users does not harm that role.
                let harms = |end: &NodeId, other: &NodeId| {
                    self.needs(node, end)
                        && (self.roles.of(end) == self.roles.of(other) || self.needs(end, other))
                };
                match [link.source.node(), link.destination.node()] {
                    ends if ends.contains(&Some(node)) => true,
                    [Some(one), Some(other)] => harms(one, other) || harms(other, one),
                    _ => false,
                }
            }
            Disturbance::Outage(down) => {
                // Roles that need each other would excuse each other for ever.
                let starts_earlier = self.roles.position_of(down) < self.roles.position_of(node);
                self.needs(node, down) && (starts_earlier || !self.needs(down, node))
            }
        }
    }

    fn needs(&self, node: &NodeId, other: &NodeId) -> bool {
        let has_other = |role: &Role| role.nodes.contains(other);
        self.roles.of(node).is_some_and(|role| self.roles.needed_by(role).into_iter().any(has_other))
    }
}

impl Processes {
    /// Notes what a fault is about to disturb.
    pub fn begin_disturbances(&self, fault: FaultId, disturbances: impl IntoIterator<Item = Disturbance>) {
        self.state
            .send_modify(|state| disturbances.into_iter().for_each(|hit| state.excuses.begin(fault.0, hit)));
    }

    /// Lets each exit be recorded with the state of the node's connections.
    pub fn follow_links(&self, links: &Links) {
        self.state.send_modify(|state| state.excuses.links = links.downgrade());
    }

    /// Lets the nodes that use what a fault stops give up. They are started again.
    pub fn allow_giving_up(&self, fault: FaultId) {
        self.state.send_modify(|state| state.excuses.long_outage = Some(fault.0));
    }

    /// Notes that a fault is healed.
    pub fn end_disturbances(&self, fault: FaultId) {
        let is_over = |of, hit: &Disturbance| of == fault.0 && !matches!(hit, Disturbance::Outage(_));
        self.state.send_modify(|state| state.excuses.end(Instant::now(), is_over));
    }

    /// Ends the disturbances that an active fault has undone: its nodes that answer again, and its open links.
    pub fn end_undone_disturbances(&self, fault: FaultId, links: &Links) {
        let starting = self.restarting();
        let mut whole = self.members();
        whole.retain(|node| self.is_active(node) && !starting.contains(node));

        let is_undone = |of, hit: &Disturbance| match hit {
            Disturbance::Node(node) => of == fault.0 && whole.contains(node),
            Disturbance::Link(link) => of == fault.0 && links.rule(link) == Rule::OPEN,
            Disturbance::Outage(_) => false,
        };
        self.state.send_modify(|state| state.excuses.end(Instant::now(), is_undone));
    }

    /// Notes that a sweep keeps a node down. That excuses the same exits as a kill in a run.
    pub fn begin_crash(&self, node: &NodeId) {
        self.begin_disturbances(CRASH, [Disturbance::Node(node.clone())]);
    }

    /// Notes that its start after that crash has succeeded, or has failed once.
    pub fn end_crash(&self, node: &NodeId) {
        let crashed = Disturbance::Node(node.clone());
        self.state.send_modify(|state| state.excuses.end(Instant::now(), |_, hit| *hit == crashed));
    }

    /// Whether an active fault concerns a node.
    pub fn is_disturbed(&self, node: &NodeId) -> bool {
        let state = self.state.borrow();
        state
            .excuses
            .disturbances
            .iter()
            .any(|((_, hit), end)| end.is_none() && state.excuses.concerns(hit, node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guardian::ExitStatus::{Code, Signal};

    const PERIOD: Duration = Duration::from_secs(5);

    fn node(name: &str) -> NodeId {
        NodeId(name.to_owned())
    }

    fn after(hit: Disturbance) -> Excuses {
        let roles = [("etcd", ""), ("db", "etcd"), ("worker", "db"), ("api", "db hook"), ("hook", "api")];
        let roles = roles.map(|(name, needs)| {
            let mut role = Role::new(name, [1, 2].map(|index| NodeId(format!("{name}{index}"))).to_vec());
            role.needs = needs.split_whitespace().map(str::to_owned).collect();
            role
        });

        let mut excuses = Excuses { roles: Roles::new(roles.to_vec()), period: PERIOD, ..Excuses::default() };
        excuses.begin(7, hit);
        excuses
    }

    #[test]
    fn fault_excuses_its_node_the_ends_of_its_links_and_what_needs_them() {
        let link = |name: &str| Disturbance::Link(name.parse().unwrap());
        for (hit, expected) in [
            (Disturbance::Node(node("worker1")), "worker1"),
            (Disturbance::Node(node("worker2")), ""),
            (Disturbance::Node(node("etcd2")), "db1 worker1 api1 hook1"),
            (link("worker1→db1"), "db1 worker1"),
            (link("db2→worker2"), ""),
            (link("etcd2→db2"), "worker1 api1 hook1"),
            (link("db1→db2"), "db1 worker1 api1 hook1"),
            (link("clients→api1"), "api1"),
            (Disturbance::Outage(node("db1")), "worker1 api1 hook1"),
            (Disturbance::Outage(node("api1")), "hook1"),
            (Disturbance::Outage(node("hook1")), ""),
        ] {
            let excuses = after(hit.clone());
            let mut excused = vec!["etcd1", "db1", "worker1", "api1", "hook1"];
            excused.retain(|name| excuses.of_exit(&node(name), Code(1), Instant::now()) == Ok(7));
            assert_eq!(excused.join(" "), expected, "{hit:?}");
        }
    }

    #[test]
    fn only_a_failure_status_is_excused() {
        let excuses = after(Disturbance::Node(node("db1")));
        let mut exits =
            vec![Code(0), Code(1), Code(128), Code(134), Code(139), Code(255), Signal(9), Signal(15)];
        exits.retain(|exit| excuses.of_exit(&node("db1"), *exit, Instant::now()).is_ok());
        assert_eq!(exits, [Code(1), Code(128), Code(255)]);
    }

    #[test]
    fn only_users_of_the_stopped_role_give_up_and_only_in_the_long_outage() {
        let mut excuses = after(Disturbance::Node(node("db1")));
        let now = Instant::now();
        assert!(!excuses.has_given_up(&node("worker1"), Code(1), now));

        excuses.long_outage = Some(7);
        let mut nodes = vec!["etcd1", "db1", "worker1", "hook1"];
        nodes.retain(|name| excuses.has_given_up(&node(name), Code(1), now));
        assert_eq!(nodes, ["worker1", "hook1"]);

        let mut exits = vec![Code(0), Code(1), Code(139), Signal(6)];
        exits.retain(|exit| excuses.has_given_up(&node("worker1"), *exit, now));
        assert_eq!(exits, [Code(0), Code(1)]);

        excuses.end(now, |_, _| true);
        assert!(!excuses.has_given_up(&node("worker1"), Code(1), now + 2 * PERIOD));
    }

    #[test]
    fn process_is_cut_off_until_the_role_whose_connection_it_lost_answers() {
        let excuses = after(Disturbance::Node(node("db1")));
        let origin = Instant::now();
        let at = |second| origin + Duration::from_secs(second);

        // Each link has the seconds of its last answer and its last cut. The process was started at second 3.
        let is_cut_off = |links: &[(&str, u64, u64)]| {
            let service = |&(link, answer, cut): &(&str, u64, u64)| {
                let [answer, cut] = [answer, cut].map(|second| Some(at(second).into_std()));
                (link.parse().unwrap(), LinkService { answer, cut, ..LinkService::default() })
            };
            excuses.is_cut_off(&node("api1"), at(3), &links.iter().map(service).collect())
        };

        assert!(is_cut_off(&[("api1→db1", 4, 5)]));
        assert!(is_cut_off(&[("api1→db1", 4, 5), ("api1→hook1", 9, 0)]), "another role answers");
        assert!(!is_cut_off(&[("api1→db1", 6, 5)]), "it has connected again");
        assert!(!is_cut_off(&[("api1→db1", 4, 5), ("api1→db2", 6, 0)]), "it goes on with another node");
        assert!(!is_cut_off(&[("api1→db1", 1, 2)]), "the process before it has lost the connection");
        assert!(!is_cut_off(&[("api2→db1", 4, 5)]), "another node has lost it");
        assert!(!is_cut_off(&[("api1→api2", 4, 5)]), "a peer is not its server");
    }

    #[test]
    fn excuse_ends_shortly_after_the_heal() {
        let db = node("db1");
        let healed = Instant::now();
        let mut excuses = after(Disturbance::Node(db.clone()));
        assert_eq!(excuses.of_exit(&db, Code(1), healed + 100 * PERIOD), Ok(7));

        excuses.end(healed, |_, _| true);
        assert_eq!(excuses.of_exit(&db, Code(1), healed + PERIOD), Ok(7));
        assert_eq!(excuses.of_exit(&db, Code(1), healed + 2 * PERIOD), Err(NoExcuse::NoFault(PERIOD)));
    }
}
