//! What becomes of the connections that one side of a link opens: which are answered, refused, broken or left waiting.
//!
//! Proxies and the switch report the same events here, without any knowledge of the protocol. The result tells a failure that a
//! link explains from one that it does not. A fault can also keep a connection *silent* beyond its heal.
//!
//! Many protocols end with a message that has no reply, after which the server closes. So the end of an answered connection is
//! a break only if the faults have changed since it was opened, and a request is unanswered only after [`PATIENCE`]. Other
//! servers close right after their only response, as in HTTP/1.0. That is a break only if the source sends again.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Inner, Link, Links};
use crate::{FaultActivity, FaultPeriod};

/// The shortest wait that a client is assumed to give up.
const PATIENCE: Duration = Duration::from_millis(250);

/// Round trips of one connection that begin within this time are kept as one, so that a busy connection displaces no others.
const BURST: Duration = Duration::from_millis(10);

/// The faults of the run, once a link knows them.
pub(super) type Faults = Arc<OnceLock<FaultActivity>>;

/// The latest events on the connections of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LinkService {
    /// The source has connected or sent.
    pub request: Option<Instant>,
    pub answer: Option<Instant>,
    /// A connection was refused or has broken, or the source has come upon such a connection.
    pub broken: Option<Instant>,
    /// A fault has ended a connection, or kept it from being opened. What the source does about that has no effect on this time.
    pub cut: Option<Instant>,
    /// The proxy did not listen. The kernel has then refused any connection, and nothing shows whether there was one.
    pub closed_port: Option<Instant>,
    /// The source has sent on a connection that a fault had broken, or that has turned out so.
    pub stale_request: Option<Instant>,
    /// The start of a wait that no answer has ended.
    pub unanswered: Option<Instant>,
    /// The start of the latest wait on a connection that is open and intact, as in a blocking call.
    pub waiting: Option<Instant>,
    /// The longest time between two answers, and its end.
    pub longest_gap: Option<(Duration, Instant)>,
    /// The number of broken connections that the source still holds.
    pub stale: usize,
    /// How many established connections broke with the last of them, without an answer in between. A pool may hold each.
    pub severed: usize,
}

impl LinkService {
    /// The same for two links together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            request: self.request.max(other.request),
            answer: self.answer.max(other.answer),
            broken: self.broken.max(other.broken),
            cut: self.cut.max(other.cut),
            closed_port: self.closed_port.max(other.closed_port),
            stale_request: self.stale_request.max(other.stale_request),
            unanswered: self.unanswered.max(other.unanswered),
            waiting: self.waiting.max(other.waiting),
            longest_gap: self.longest_gap.max(other.longest_gap),
            stale: self.stale + other.stale,
            severed: self.severed + other.severed,
        }
    }

    /// Whether the source has had answers, and has neither got one nor waits for one since a connection broke.
    pub fn is_lost(&self) -> bool {
        self.answer.is_some() && self.broken > self.answer.max(self.waiting)
    }
}

/// A request and the beginning of its answer, or several in quick succession.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoundTrip {
    /// Its number within the link.
    pub connection: u64,
    pub asked: Instant,
    pub answered: Instant,
}

impl RoundTrip {
    /// How many a link keeps.
    pub const KEPT: usize = 2048;

    /// Whether it may include a request that was sent after this time.
    pub fn may_be_asked_after(&self, time: Instant) -> bool {
        self.answered.min(self.asked + BURST) >= time
    }
}

/// A connection whose client waits for a reply that is held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Silent {
    pub link: Link,
    /// That of the server.
    pub port: u16,
    pub waited: Duration,
}

#[derive(Debug)]
struct Connection {
    port: u16,
    opened_in: Option<FaultPeriod>,
    waits_since: Option<Instant>,
    is_accepted: bool,
    round_trips: u64,
    last_answer: Option<Instant>,
    is_broken: bool,
    /// Whether the destination has ended it right after its only response, and the source has not sent since.
    may_be_complete: bool,
    is_silent: bool,
}

impl Connection {
    fn waiting(&self) -> Option<Instant> {
        self.waits_since.filter(|_| self.is_accepted && !self.is_broken)
    }

    fn unanswered(&self, now: Instant) -> Option<Instant> {
        self.waits_since.filter(|since| self.last_answer.is_none() || now >= *since + PATIENCE)
    }

    fn has_just_had_its_only_response(&self, now: Instant) -> bool {
        let is_recent = self.last_answer.is_some_and(|answer| now < answer + PATIENCE);
        self.round_trips == 1 && self.waits_since.is_none() && is_recent
    }
}

/// Those of one link, by numbers that their mechanism chooses.
#[derive(Debug, Default)]
pub(super) struct Connections {
    open: HashMap<u64, Connection>,
    service: LinkService,
    round_trips: VecDeque<RoundTrip>,
    /// When an established connection last broke.
    last_severed: Option<Instant>,
    /// How many waiting connections were considered for silence.
    considered: usize,
}

impl Connections {
    fn opened(&mut self, id: u64, port: u16, period: Option<FaultPeriod>, now: Instant) {
        self.service.request = Some(now);

        // The kernel repeats the first segment until it is answered.
        let repeated = self.open.get(&id).filter(|known| !known.is_accepted);
        let connection = Connection {
            port,
            opened_in: period,
            waits_since: repeated.and_then(|known| known.waits_since).or(Some(now)),
            is_accepted: false,
            round_trips: 0,
            last_answer: None,
            is_broken: false,
            may_be_complete: false,
            is_silent: false,
        };
        self.open.insert(id, connection);
    }

    fn asked(&mut self, id: u64, now: Instant) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        connection.waits_since.get_or_insert(now);
        connection.is_silent = false;

        self.service.request = Some(now);
        if connection.is_broken {
            self.service.broken = Some(now);
            self.service.stale_request = Some(now);
        }
        if std::mem::take(&mut connection.may_be_complete) {
            self.service.cut = Some(now);
        }
    }

    fn answered(&mut self, id: u64, now: Instant) {
        let gap = self.service.answer.replace(now).map(|last| (now.saturating_duration_since(last), now));
        self.service.longest_gap = self.service.longest_gap.max(gap);

        // A client may have closed its direction, and still read.
        let Some(connection) = self.open.get_mut(&id) else { return };
        connection.last_answer = Some(now);
        if let Some(asked) = connection.waits_since.take() {
            connection.round_trips += 1;
            self.keep(RoundTrip { connection: id, asked, answered: now });
        }
    }

    fn keep(&mut self, new: RoundTrip) {
        let mut recent = self.round_trips.iter_mut().rev().take_while(|old| new.answered < old.asked + BURST);
        if let Some(burst) = recent.find(|old| old.connection == new.connection) {
            burst.answered = new.answered;
            return;
        }

        if self.round_trips.len() == RoundTrip::KEPT {
            self.round_trips.pop_front();
        }
        self.round_trips.push_back(new);
    }

    /// The destination has closed or reset it. `is_forced` is whether a fault has done that in its name.
    fn ended(&mut self, id: u64, is_forced: bool, period: Option<FaultPeriod>, now: Instant) {
        let Some(connection) = self.open.get_mut(&id).filter(|connection| !connection.is_broken) else {
            return;
        };
        let has_met_fault = connection.opened_in != period;
        if connection.last_answer.is_some() && !has_met_fault && !is_forced {
            return self.closed(id, now);
        }

        connection.is_broken = true;
        connection.is_silent = false;
        connection.may_be_complete = !is_forced && connection.has_just_had_its_only_response(now);
        if connection.may_be_complete {
            return;
        }

        if connection.is_accepted {
            let is_first = self.last_severed.replace(now) < self.service.answer;
            self.service.severed = if is_first { 1 } else { self.service.severed + 1 };
        }

        self.service.broken = Some(now);
        if has_met_fault || is_forced || matches!(period, Some(FaultPeriod::Active { .. })) {
            self.service.cut = Some(now);
        }
        if connection.waits_since.take().is_some() && has_met_fault {
            self.service.stale_request = Some(now);
        }
    }

    /// The source has closed or reset it.
    fn closed(&mut self, id: u64, now: Instant) {
        let Some(connection) = self.open.remove(&id).filter(|one| !one.may_be_complete) else { return };
        if connection.is_broken {
            self.service.broken = Some(now);
        } else {
            self.service.unanswered = self.service.unanswered.max(connection.unanswered(now));
        }
    }

    fn service(&self, now: Instant) -> LinkService {
        let unanswered = self.open.values().filter_map(|connection| connection.unanswered(now)).max();
        let waiting = self.open.values().filter_map(Connection::waiting).max();
        let stale = self.open.values().filter(|connection| connection.is_broken).count();
        LinkService { unanswered: self.service.unanswered.max(unanswered), waiting, stale, ..self.service }
    }

    /// Silences the first of every so many connections that wait for a reply. Returns their number.
    fn silence(&mut self, one_in: usize) -> usize {
        let mut silenced = 0;
        for connection in self.open.values_mut().filter(|one| one.waiting().is_some()) {
            let is_chosen = self.considered.is_multiple_of(one_in);
            self.considered += usize::from(one_in > 1);
            connection.is_silent |= is_chosen;
            silenced += usize::from(is_chosen);
        }
        silenced
    }
}

/// Reports the events of the connections of one link. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Tracker {
    pub(super) connections: Arc<Mutex<Connections>>,
    pub(super) faults: Faults,
}

impl Tracker {
    fn period(&self) -> Option<FaultPeriod> {
        self.faults.get().map(FaultActivity::period)
    }

    pub(super) fn opened(&self, id: u64, port: u16) {
        let period = self.period();
        self.connections.lock().opened(id, port, period, Instant::now());
    }

    pub(super) fn accepted(&self, id: u64) {
        if let Some(connection) = self.connections.lock().open.get_mut(&id).filter(|one| !one.is_accepted) {
            connection.is_accepted = true;
            connection.waits_since = None;
        }
    }

    pub(super) fn asked(&self, id: u64) {
        self.connections.lock().asked(id, Instant::now());
    }

    pub(super) fn answered(&self, id: u64) {
        self.connections.lock().answered(id, Instant::now());
    }

    /// The destination has closed or reset it.
    pub(super) fn ended(&self, id: u64) {
        let period = self.period();
        self.connections.lock().ended(id, false, period, Instant::now());
    }

    /// A fault has ended it.
    pub(super) fn broken(&self, id: u64) {
        let period = self.period();
        self.connections.lock().ended(id, true, period, Instant::now());
    }

    /// The source has closed it, or has got a reset, after which it sends nothing.
    pub(super) fn closed(&self, id: u64) {
        self.connections.lock().closed(id, Instant::now());
    }

    pub(super) fn port_is_closed(&self) {
        self.connections.lock().service.closed_port = Some(Instant::now());
    }

    pub(super) fn is_silent(&self, id: u64) -> bool {
        self.connections.lock().open.get(&id).is_some_and(|connection| connection.is_silent)
    }
}

/// The services of links, for a reader that must not keep the links open.
#[derive(Debug, Clone, Default)]
pub(crate) struct WeakLinks(Weak<Inner>);

impl WeakLinks {
    pub(crate) fn services(&self) -> BTreeMap<Link, LinkService> {
        self.0.upgrade().map(|inner| Links(inner).services()).unwrap_or_default()
    }
}

impl Links {
    pub(crate) fn downgrade(&self) -> WeakLinks {
        WeakLinks(Arc::downgrade(&self.0))
    }

    /// Lets the links tell connections that a fault has broken from those that end in order.
    pub fn follow_faults(&self, faults: &FaultActivity) {
        self.0.table.faults.get_or_init(|| faults.clone());
    }

    pub fn services(&self) -> BTreeMap<Link, LinkService> {
        let now = Instant::now();
        self.connections().into_iter().map(|(link, all)| (link, all.lock().service(now))).collect()
    }

    /// The latest of each link, the oldest first.
    pub fn round_trips(&self) -> BTreeMap<Link, Vec<RoundTrip>> {
        let kept = |all: &Connections| Vec::from_iter(all.round_trips.iter().copied());
        self.connections().into_iter().map(|(link, all)| (link, kept(&all.lock()))).collect()
    }

    /// Holds the replies to the first of every so many connections of a link that wait for one. Each stays silent until its client
    /// sends again or closes. Returns their number.
    pub fn silence(&self, link: &Link, one_in: usize) -> usize {
        self.connections().get(link).map_or(0, |all| all.lock().silence(one_in))
    }

    /// Lets the replies of all silent connections pass.
    pub fn end_silence(&self) {
        for all in self.connections().into_values() {
            all.lock().open.values_mut().for_each(|connection| connection.is_silent = false);
        }
    }

    /// The connection that has been silent for the longest time.
    pub fn longest_silent(&self) -> Option<Silent> {
        let mut silent = Vec::new();
        for (link, all) in self.connections() {
            for connection in all.lock().open.values().filter(|connection| connection.is_silent) {
                let waited = connection.waits_since.map(|since| since.elapsed()).unwrap_or_default();
                silent.push(Silent { link: link.clone(), port: connection.port, waited });
            }
        }
        silent.into_iter().max_by_key(|one| one.waited)
    }
}

#[cfg(test)]
mod tests {
    use history::Nanos;

    use super::*;

    /// What is known after some events of one connection, which come 100 ms apart.
    fn after(events: &str) -> String {
        let mut connections = Connections::default();
        let mut period = Some(FaultPeriod::BeforeFaults);
        let mut now = Instant::now();

        connections.opened(1, 80, period, now);
        for event in events.split(' ') {
            now += Duration::from_millis(100);
            match event {
                "ask" => connections.asked(1, now),
                "answer" => connections.answered(1, now),
                "end" => connections.ended(1, false, period, now),
                "lose" => connections.ended(1, true, period, now),
                "close" => connections.closed(1, now),
                "fault" => period = Some(FaultPeriod::Healed { since: Nanos(1) }),
                _ => assert_eq!(event, "wait"),
            }
        }

        let service = connections.service(now);
        let facts = [
            (service.broken > service.answer, "broken"),
            (service.cut > service.answer, "cut"),
            (service.stale_request.is_some(), "stale"),
            (service.unanswered > service.answer, "unanswered"),
        ];
        Vec::from_iter(facts.into_iter().filter(|(is_so, _)| *is_so).map(|(_, fact)| fact)).join(" ")
    }

    #[test]
    fn orderly_ends_are_told_from_failures() {
        for (events, expected) in [
            ("ask answer close", ""),
            ("ask answer end", ""),
            ("ask answer ask end wait wait wait", ""),
            ("ask answer ask close wait wait wait", ""),
            ("ask close answer", ""),
            ("end", "broken"),
            ("ask end", "broken"),
            ("ask answer ask lose", "broken cut"),
            ("ask answer wait wait fault end", "broken cut"),
            ("ask answer ask answer fault end", "broken cut"),
            ("ask fault answer end close", ""),
            ("ask answer fault end close", ""),
            ("ask answer fault end ask", "broken cut stale"),
            ("ask answer fault ask end", "broken cut stale"),
            ("ask answer ask lose answer close", "broken"),
            ("ask close", "unanswered"),
            ("ask answer ask wait wait wait", "unanswered"),
            ("ask answer ask wait wait wait close", "unanswered"),
            ("ask answer ask wait wait wait answer", ""),
        ] {
            assert_eq!(after(events), expected, "{events}");
        }
    }

    #[test]
    fn source_that_waits_in_a_blocking_call_has_not_lost_its_link() {
        let origin = Instant::now();
        let at = |second| origin + Duration::from_secs(second);
        let mut connections = Connections::default();

        connections.opened(1, 80, None, at(0));
        connections.answered(1, at(1));
        connections.ended(1, true, None, at(2));
        connections.opened(2, 80, None, at(3));
        assert!(connections.service(at(4)).is_lost(), "the new connection is not accepted yet");

        let new = connections.open.get_mut(&2).unwrap();
        new.is_accepted = true;
        new.waits_since = None;
        assert!(connections.service(at(4)).is_lost(), "it has not asked for work");

        connections.asked(2, at(4));
        assert!(!connections.service(at(60)).is_lost());

        connections.ended(2, true, None, at(61));
        assert!(connections.service(at(62)).is_lost());
    }

    #[test]
    fn busy_connection_does_not_displace_the_round_trips_of_another() {
        let origin = Instant::now();
        let at = |step| origin + Duration::from_micros(100) * step;
        let mut connections = Connections::default();

        connections.opened(1, 80, None, at(0));
        connections.answered(1, at(1));
        connections.opened(2, 80, None, at(1));
        for step in 1..50_000 {
            connections.asked(2, at(2 * step));
            connections.answered(2, at(2 * step + 1));
        }

        assert_eq!(connections.round_trips[0], RoundTrip { connection: 1, asked: at(0), answered: at(1) });
        assert_eq!(connections.round_trips.back().unwrap().answered, at(99_999));
    }

    #[test]
    fn every_second_waiting_connection_is_silent_until_its_client_sends_again() {
        let tracker = Tracker::default();
        let is_silenced = |id| {
            tracker.opened(id, 80);
            tracker.accepted(id);
            assert_eq!(tracker.connections.lock().silence(1), 0, "no connection waits");

            tracker.asked(id);
            tracker.connections.lock().silence(2);
            let is_silent = tracker.is_silent(id);

            tracker.asked(id);
            assert!(!tracker.is_silent(id));
            tracker.closed(id);
            is_silent
        };
        assert_eq!([1, 2, 3, 4].map(is_silenced), [true, false, true, false]);
    }
}
