//! Whether a link explains the failure of an execution.
//!
//! An execution *reaches* the nodes that got requests from it, or from a node that it reaches. Only their links can explain
//! anything: a worker that has lost its queue does not excuse a wrong answer of that queue. The links from one source to the nodes of
//! a role count as one, because a client may go on with another node. Only in the long outage can an execution also have waited for
//! a worker, which nothing calls.
//!
//! An answer over a link shows that its source has got over an error, unless that answer cannot have been for the execution. The
//! answers to a poller can: a handler may share its pool.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use history::Roles;
use machine::links::{Endpoint, Link, LinkService, RoundTrip};
use parking_lot::Mutex;

/// Each link has tasks of its own, so one may report a node's error this much after another has reported the node's response.
const REPORT_DELAY: Duration = Duration::from_millis(50);

/// An execution that has just ended, and the state of all links.
pub(super) struct Execution<'a> {
    pub(super) command: &'a str,
    pub(super) source: Endpoint,
    pub(super) start: Instant,
    /// Until when it had not tried to reach any node.
    pub(super) untouched: Instant,
    /// The start of the last fault.
    pub(super) last_fault: Instant,
    pub(super) roles: &'a Roles,
    pub(super) services: BTreeMap<Link, LinkService>,
    pub(super) round_trips: BTreeMap<Link, Vec<RoundTrip>>,
}

/// The role of a source, or `None` for the clients, and that of the destinations.
type RolePair = (Option<String>, String);

/// A link, and the number of one of its connections.
type Connection<'a> = (&'a Link, u64);

/// The links from one source to one role.
struct Used {
    roles: RolePair,
    name: String,
    links: Vec<Link>,
    service: LinkService,
}

impl Execution<'_> {
    fn is_during(&self, time: Option<Instant>) -> bool {
        time >= Some(self.start)
    }

    /// The links of what it has reached. One that has never answered is not there to be waited for.
    fn used(&self) -> Vec<Used> {
        let role_of = |end: &Endpoint| Some(self.roles.of(end.node()?)?.name.clone());
        let mut used = Vec::new();

        let mut reached = vec![&self.source];
        let mut next = 0;
        while let Some(&source) = reached.get(next) {
            next += 1;

            let mut by_role: BTreeMap<String, (Vec<Link>, LinkService)> = BTreeMap::new();
            for (link, service) in self.services.iter().filter(|(link, _)| link.source == *source) {
                // Peers send each other many messages that have no reply.
                let is_other =
                    |role: &String| *source == self.source || Some(role) != role_of(source).as_ref();
                let Some(role) = role_of(&link.destination).filter(is_other) else { continue };

                let (links, all) = by_role.entry(role).or_default();
                links.push(link.clone());
                *all = all.and(*service);
                if self.is_during(service.request) && !reached.contains(&&link.destination) {
                    reached.push(&link.destination);
                }
            }

            for (role, (links, service)) in by_role.into_iter().filter(|(_, (_, all))| all.answer.is_some()) {
                let name = format!("{source} to {}", if role.is_empty() { "the nodes" } else { &role });
                used.push(Used { roles: (role_of(source), role), name, links, service });
            }
        }
        used
    }

    /// The time in which a node worked on the last request of the execution that it answered.
    fn last_call(&self) -> Option<RangeInclusive<Instant>> {
        let own = self.round_trips.iter().filter(|(link, _)| link.source == self.source);
        let last = own.flat_map(|(_, all)| all).max_by_key(|trip| trip.answered)?;
        (last.asked >= self.start).then_some(last.asked..=last.answered)
    }

    /// The round trips of a node that overlap a period, each with its connection. `None` if the links have not kept that much.
    fn busy<'a>(
        &self,
        used: &'a Used,
        period: RangeInclusive<Instant>,
    ) -> Option<BTreeMap<Connection<'a>, Vec<RoundTrip>>> {
        let mut busy = BTreeMap::<_, Vec<_>>::new();
        for link in &used.links {
            let all = self.round_trips.get(link).map_or(&[][..], Vec::as_slice);
            if all.len() == RoundTrip::KEPT && all[0].answered >= self.start {
                return None;
            }

            let overlaps =
                |trip: &&RoundTrip| trip.answered >= *period.start() && trip.asked <= *period.end();
            for trip in all.iter().filter(overlaps) {
                busy.entry((link, trip.connection)).or_default().push(*trip);
            }
        }
        Some(busy)
    }

    /// Whether an error at this time was the last that the execution got from these links.
    fn has_ended_with(&self, used: &Used, error: Option<Instant>) -> bool {
        let is_last = self.is_during(error) && error > used.service.answer;
        is_last || used.roles.0.is_some() && self.was_passed_on(used, error) == Some(true)
    }

    /// Whether a node met an error in the last call, and answered that call without a further answer from these links.
    fn was_passed_on(&self, used: &Used, error: Option<Instant>) -> Option<bool> {
        let (asked, answered) = self.last_call()?.into_inner();
        let error = error.filter(|error| (asked..=answered + REPORT_DELAY).contains(error))?;
        let earliest = if error > answered { asked } else { error };

        // A connection that was in use before the execution had sent anything has work of its own. But a whole round trip between
        // the error and the response may also be the handler's retry.
        let pollers = self.busy(used, self.start..=self.untouched)?;
        let may_be_retry = |trip: &RoundTrip| trip.may_be_asked_after(earliest) && trip.answered <= answered;

        let busy = self.busy(used, earliest..=answered)?;
        Some(
            busy.iter().all(|(connection, trips)| {
                pollers.contains_key(connection) && !trips.iter().any(may_be_retry)
            }),
        )
    }

    /// Whether these links of a node have answered nothing while it worked for the execution.
    fn has_gone_without(&self, used: &Used) -> bool {
        let busy = self.last_call().and_then(|call| self.busy(used, self.untouched..=*call.end()));
        !self.is_during(used.service.answer) || busy.is_some_and(|busy| busy.is_empty())
    }

    pub(super) fn was_answered_since(&self, time: Instant) -> bool {
        self.services.iter().any(|(link, service)| link.source == self.source && service.answer >= Some(time))
    }

    /// The links of workers that have answered at some time.
    fn of_workers(&self) -> impl Iterator<Item = Used> {
        self.services.iter().filter_map(|(link, service)| {
            let worker = self.roles.of(link.source.node()?).filter(|role| self.roles.is_worker(role))?;
            let used = self.roles.of(link.destination.node()?)?;
            let roles = (Some(worker.name.clone()), used.name.clone());
            service.answer.map(|_| Used {
                roles,
                name: link.source.to_string(),
                links: vec![link.clone()],
                service: *service,
            })
        })
    }
}

#[derive(Default)]
pub(super) struct NeededLinks {
    /// For each command, the links that have answered in all of its executions that passed.
    of_commands: Mutex<BTreeMap<String, BTreeSet<RolePair>>>,
    /// For each name of links, the starts of the executions that their stale pool has explained since the last fault.
    explained: Mutex<BTreeMap<String, BTreeSet<Instant>>>,
}

impl NeededLinks {
    pub(super) fn learn(&self, passed: &Execution<'_>) {
        let links = passed.used().into_iter().chain(passed.of_workers());
        let answered = links.filter(|link| passed.is_during(link.service.answer));
        let answered = BTreeSet::from_iter(answered.map(|link| link.roles));

        let mut all = self.of_commands.lock();
        let needed = all.entry(passed.command.to_owned()).or_insert_with(|| answered.clone());
        needed.retain(|link| answered.contains(link));
    }

    /// Whether a command needs this link between two nodes.
    pub(super) fn is_needed(&self, link: &Link, roles: &Roles) -> bool {
        let role_of = |end: &Endpoint| Some(roles.of(end.node()?)?.name.clone());
        let Some((source, destination)) = role_of(&link.source).zip(role_of(&link.destination)) else {
            return false;
        };
        let pair = (Some(source), destination);
        self.of_commands.lock().values().any(|needed| needed.contains(&pair))
    }

    /// A clause on a link that had a refused, broken or unanswered connection, and answered nothing more for the execution.
    pub(super) fn broken(&self, failed: &Execution<'_>) -> Option<String> {
        let needed = self.of_commands.lock().get(failed.command).cloned().unwrap_or_default();

        failed.used().into_iter().find_map(|used| {
            let Used { roles, name, service, .. } = &used;
            let is_last = |time| failed.has_ended_with(&used, time);
            let is_needed = needed.contains(roles);

            // A pool finds out without any packet that its connection was reset. A new process has no pool.
            let may_have_stale_pool = is_needed
                && roles.0.is_some()
                && service.broken >= Some(failed.last_fault)
                && failed.has_gone_without(&used);

            if is_last(service.broken) || may_have_stale_pool && self.takes_stale_connection(&used, failed) {
                return Some(format!("a connection from {name} was refused or broken"));
            }
            (is_needed && is_last(service.unanswered))
                .then(|| format!("a request from {name} was not answered"))
        })
    }

    /// Each broken connection explains one execution. A node that fails more of them without asking has another reason.
    fn takes_stale_connection(&self, used: &Used, failed: &Execution<'_>) -> bool {
        let mut all = self.explained.lock();
        let explained = all.entry(used.name.clone()).or_default();
        explained.retain(|start| *start >= failed.last_fault.min(failed.start));

        if explained.len() < used.service.severed {
            explained.insert(failed.start);
        }
        explained.contains(&failed.start)
    }

    /// The same, even if the link has answered afterwards, or may have refused a connection unseen.
    pub(super) fn interruption(&self, execution: &Execution<'_>) -> Option<String> {
        let needed = self.of_commands.lock().get(execution.command).cloned().unwrap_or_default();

        let earlier = execution.used().into_iter().find_map(|Used { roles, name, service, .. }| {
            if execution.is_during(service.broken.max(service.closed_port)) {
                return Some(format!("a connection from {name} was refused or broken"));
            }
            (needed.contains(&roles) && execution.is_during(service.unanswered))
                .then(|| format!("a request from {name} was not answered"))
        });
        earlier.or_else(|| self.broken(execution))
    }

    /// Whether the nodes that it has called need other roles for this command, and have got no answer from any of them.
    pub(super) fn has_stopped_short(&self, failed: &Execution<'_>) -> bool {
        let needed = self.of_commands.lock().get(failed.command).cloned().unwrap_or_default();

        let mut onward = failed.used();
        onward.retain(|used| used.roles.0.is_some() && needed.contains(&used.roles));
        !onward.is_empty() && onward.iter().all(|used| !failed.is_during(used.service.answer))
    }

    /// A clause on a needed worker that has got no answer from before a heal until `recently`. It may not have caught up.
    pub(super) fn absent_worker(
        &self,
        failed: &Execution<'_>,
        heal: Instant,
        recently: Instant,
    ) -> Option<String> {
        let needed = self.of_commands.lock().get(failed.command).cloned().unwrap_or_default();

        // A worker is back when any of its needed links answers.
        let mut is_absent = BTreeMap::new();
        for Used { name, service, .. } in failed.of_workers().filter(|link| needed.contains(&link.roles)) {
            let spans = |(length, end): (Duration, Instant)| end > recently && end < heal + length;
            *is_absent.entry(name).or_insert(true) &=
                service.answer < Some(heal) || service.longest_gap.is_some_and(spans);
        }
        let (worker, _) = is_absent.into_iter().find(|(_, is_absent)| *is_absent)?;
        Some(format!("{worker} was not back at work"))
    }

    /// A clause on a connection of a node that a fault had broken, and that a final check has met.
    pub(super) fn stale(&self, failed: &Execution<'_>) -> Option<String> {
        let needed = BTreeSet::from_iter(self.of_commands.lock().values().flatten().cloned());

        let is_stale = |used: &Used| {
            let Used { roles, service, .. } = used;

            // A check may go on after an error, so later answers do not rule that out.
            let was_met =
                failed.is_during(service.stale_request) || failed.has_ended_with(used, service.broken);
            let is_unused = needed.contains(roles) && service.stale > 0 && failed.has_gone_without(used);
            roles.0.is_some() && (was_met || is_unused)
        };
        let link = failed.used().into_iter().find(is_stale)?;
        Some(format!("a connection from {} was stale", link.name))
    }
}

#[cfg(test)]
mod tests {
    use history::{NodeId, Role};

    use super::*;

    /// What explains an execution that began at second 10, after a fault at second 5. Each link has the seconds of its last
    /// request, answer, break and unanswered request; 0 for none.
    fn explanation(links: &[(&str, [u64; 4])]) -> String {
        with_round_trips(links, &[])
    }

    /// The execution has sent nothing until second 12. A round trip has its connection, and the seconds of request and answer.
    fn with_round_trips(links: &[(&str, [u64; 4])], trips: &[(&str, [u64; 3])]) -> String {
        ask(links, trips, NeededLinks::broken).unwrap_or_default()
    }

    fn ask<T>(
        links: &[(&str, [u64; 4])],
        trips: &[(&str, [u64; 3])],
        question: impl Fn(&NeededLinks, &Execution<'_>) -> T,
    ) -> T {
        let role = |name: &str| Role::new(name, [1, 2].map(|index| NodeId(format!("{name}{index}"))).into());
        let roles = Roles::new(["db", "api", "worker"].map(role).into());

        let origin = Instant::now();
        let at = |second| origin + Duration::from_secs(second);

        let mut round_trips = BTreeMap::<Link, Vec<RoundTrip>>::new();
        for &(link, [connection, asked, answered]) in trips {
            let trip = RoundTrip { connection, asked: at(asked), answered: at(answered) };
            round_trips.entry(link.parse().unwrap()).or_default().push(trip);
        }

        let execution = |links: &[(&str, [u64; 4])]| {
            let service = |(link, seconds): &(&str, [u64; 4])| {
                let [request, answer, broken, unanswered] =
                    seconds.map(|second| (second > 0).then(|| at(second)));
                (
                    link.parse().unwrap(),
                    LinkService {
                        request,
                        answer,
                        broken,
                        unanswered,
                        severed: usize::from(broken.is_some()),
                        ..LinkService::default()
                    },
                )
            };
            let services = links.iter().map(service).collect();
            Execution {
                command: "run",
                source: Endpoint::Clients,
                start: at(10),
                untouched: at(12),
                last_fault: at(5),
                roles: &roles,
                services,
                round_trips: round_trips.clone(),
            }
        };

        let needed = NeededLinks::default();
        needed.learn(&execution(
            &["clients→api1", "api1→db1", "worker1→db1"].map(|link| (link, [11, 11, 0, 0])),
        ));
        question(&needed, &execution(links))
    }

    #[test]
    fn execution_is_interrupted_by_an_error_on_its_path_whatever_follows() {
        let is_interrupted =
            |links: &[(&str, [u64; 4])]| ask(links, &[], NeededLinks::interruption).is_some();
        let served = ("clients→api1", [13, 14, 6, 0]);

        assert!(is_interrupted(&[("clients→api1", [13, 14, 11, 0])]));
        assert!(is_interrupted(&[("clients→api1", [13, 14, 0, 11])]));
        assert!(is_interrupted(&[served, ("api1→db1", [13, 13, 12, 0])]));
        assert!(!is_interrupted(&[served, ("api1→db1", [13, 13, 9, 9])]), "the errors came before it");
        assert!(!is_interrupted(&[served, ("worker1→db1", [13, 3, 12, 0])]), "it has not called the worker");
    }

    #[test]
    fn one_broken_connection_explains_one_execution() {
        let links = [("clients→api1", [13, 14, 0, 0]), ("api1→db1", [2, 3, 6, 0])];
        let explained = ask(&links, &[], |needed, first| {
            let second = Execution {
                start: first.untouched,
                source: first.source.clone(),
                services: first.services.clone(),
                round_trips: BTreeMap::new(),
                ..*first
            };
            [first, &second, first].map(|execution| needed.broken(execution).is_some())
        });
        assert_eq!(explained, [true, false, true]);
    }

    #[test]
    fn execution_stops_short_if_its_node_does_not_ask_the_role_that_it_needs() {
        let with_answer = |second| {
            let links = [("clients→api1", [13, 14, 0, 0]), ("api1→db1", [second, second, 0, 0])];
            ask(&links, &[], NeededLinks::has_stopped_short)
        };
        assert_eq!([3, 13].map(with_answer), [true, false]);
    }

    #[test]
    fn only_a_needed_link_that_answers_nothing_more_explains_a_failure() {
        let served = ("clients→api1", [11, 14, 6, 0]);
        let stale = "a connection from api1 to db was refused or broken";

        for (links, expected) in [
            (vec![served, ("api1→db1", [12, 3, 12, 0])], stale),
            (vec![served, ("api1→db1", [2, 3, 6, 0])], stale),
            (vec![served, ("api1→db1", [12, 11, 0, 12])], "a request from api1 to db was not answered"),
            (
                vec![("clients→api1", [11, 3, 11, 0])],
                "a connection from clients to api was refused or broken",
            ),
            (vec![served, ("api1→db1", [13, 13, 12, 0])], ""),
            (vec![served, ("api1→db1", [12, 3, 12, 0]), ("api1→db2", [13, 13, 0, 0])], ""),
            (vec![served, ("api1→db1", [2, 3, 4, 0])], ""),
            (vec![served, ("api2→db1", [12, 3, 12, 0])], ""),
            (vec![served, ("worker1→db1", [12, 3, 12, 0])], ""),
            (vec![served, ("api1→worker1", [12, 0, 12, 0])], ""),
            (vec![("clients→api1", [2, 3, 6, 0])], ""),
        ] {
            assert_eq!(explanation(&links), expected, "{links:?}");
        }
    }

    /// The node answers the execution from second 13 to 17, and its link answers until second 19.
    fn is_explained(broken: u64, trips: &[[u64; 3]]) -> bool {
        let links = [("clients→api1", [13, 17, 0, 0]), ("api1→db1", [19, 19, broken, 0])];
        let mut trips = Vec::from_iter(trips.iter().map(|trip| ("api1→db1", *trip)));
        trips.push(("clients→api1", [1, 13, 17]));
        !with_round_trips(&links, &trips).is_empty()
    }

    #[test]
    fn answers_to_a_poller_do_not_cancel_a_stale_connection() {
        assert!(is_explained(14, &[[1, 11, 11], [1, 13, 13], [1, 16, 18]]), "polls around the error");
        assert!(is_explained(14, &[[1, 9, 9], [1, 19, 19]]), "a slow poller");
        assert!(is_explained(14, &[[1, 11, 11], [2, 18, 18], [3, 19, 19]]), "a new connection for each poll");
        assert!(is_explained(14, &[[1, 9, 16], [1, 16, 19]]), "a blocking call");
        assert!(
            is_explained(6, &[[1, 11, 11], [1, 19, 19]]),
            "a reset that the pool notices without a packet"
        );
    }

    #[test]
    fn node_that_got_over_its_stale_connection_has_no_excuse() {
        assert!(!is_explained(14, &[[1, 11, 11], [2, 15, 16], [1, 19, 19]]), "it has connected again");
        assert!(!is_explained(14, &[[2, 9, 9], [2, 13, 13], [2, 15, 16]]), "it has taken another connection");
        assert!(!is_explained(14, &[[1, 11, 11], [1, 15, 15]]), "it may have taken the poller's connection");
        assert!(!is_explained(18, &[[2, 14, 15], [1, 19, 19]]), "the poller met it afterwards");
        assert!(
            !is_explained(11, &[[1, 11, 11], [1, 14, 15]]),
            "the poller met it before, and shares its pool"
        );
        assert!(
            !is_explained(6, &[[1, 11, 11], [1, 14, 15]]),
            "a connection of the poller has served the call"
        );

        let poller = [[1, 18, 19]; RoundTrip::KEPT];
        assert!(!is_explained(14, &poller), "the link has not kept what happened in the call");
    }
}
