//! Recognizes elections, leaders and transfers by who talks to whom, and how much. Only links between nodes count.
//!
//! Two nodes are *partners* while they take turns steadily, as a leader and a follower do.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::{Duration, Instant};

use history::NodeId;
use machine::tap::Burst;

use super::detector::Setting;

/// So many turns make two nodes partners. An election has fewer: a node asks for votes, perhaps twice, and is answered.
const TURNS: usize = 6;
/// A conversation ends after this part of an election timeout without a turn.
const SILENCE_SHARE: u32 = 2;
/// Who sends more is judged by about this last part of an election timeout.
const MEMORY_SHARE: u32 = 4;
/// A turn after this part of an election timeout begins an exchange, instead of answering.
const PAUSE_SHARE: u32 = 40;
/// A candidate sends at most so much at once.
const CALL_BYTES: usize = 1024;
/// It is answered within this part of an election timeout.
const ANSWER_SHARE: u32 = 8;
/// What a node sends within this part of an election timeout after another message may be a reply, so it is no call.
const REPLY_SHARE: u32 = 4;
/// A node that was behind catches up if it is sent so much,
const BULK_BYTES: usize = 4096;
/// within so many election timeouts after its return.
const BULK_TIMEOUTS: u32 = 4;

/// The pairs of nodes that have talked, each with its ends in order.
struct Conversations {
    election_timeout: Duration,
    pairs: BTreeMap<[NodeId; 2], Pair>,
    begun: Instant,
    /// The times of the first message and of the last one.
    times: Option<(Instant, Instant)>,
}

struct Pair {
    /// Who sent last, and when.
    last: (NodeId, Instant),
    /// How often in this conversation a node sent after the other one, and when that happened last.
    turns: (usize, Instant),
    /// Who began the last exchange.
    opener: NodeId,
    /// How many more bytes the first node has sent recently than the second one.
    surplus: f64,
}

/// A burst between two nodes.
struct Message<'a> {
    source: &'a NodeId,
    destination: &'a NodeId,
    /// Whether it is a turn of partners.
    is_steady: bool,
}

impl Conversations {
    fn new(setting: &Setting) -> Self {
        let Setting { election_timeout, begun, .. } = *setting;
        Self { election_timeout, begun, pairs: BTreeMap::new(), times: None }
    }

    fn silence(&self) -> Duration {
        self.election_timeout / SILENCE_SHARE
    }

    /// Adds a burst, unless it is of a client or opens a connection: greetings look like questions and answers.
    fn add<'a>(&mut self, burst: &Burst<'a>) -> Option<Message<'a>> {
        let (source, destination) = (burst.link.source.node()?, burst.link.destination.node()?);
        if burst.is_first {
            return None;
        }
        let (at, silence) = (burst.at, self.silence());
        self.times = Some((self.times.map_or(at, |(first, _)| first), at));
        let ends = [source.min(destination).clone(), source.max(destination).clone()];
        let new =
            || Pair { last: (source.clone(), at), turns: (0, at), opener: source.clone(), surplus: 0.0 };
        let pair = self.pairs.entry(ends).or_insert_with(new);
        let (sender, sent) = std::mem::replace(&mut pair.last, (source.clone(), at));
        let pause = at.duration_since(sent);
        let is_turn = sender != *source && pause < silence;
        if is_turn {
            let (turns, turned) = pair.turns;
            pair.turns = (if at.duration_since(turned) < silence { turns + 1 } else { 1 }, at);
            if pause > self.election_timeout / PAUSE_SHARE {
                pair.opener = source.clone();
            } else if pair.turns.0 == 1 {
                pair.opener = sender;
            }
        }
        let kept = (-pause.div_duration_f64(self.election_timeout / MEMORY_SHARE)).exp();
        pair.surplus =
            pair.surplus * kept + burst.bytes as f64 * if source < destination { 1.0 } else { -1.0 };
        Some(Message { source, destination, is_steady: is_turn && pair.turns.0 >= TURNS })
    }

    /// For each partner of a node, whether it seems to follow: the node begins their exchanges, and sends more.
    fn partners(&self, node: &NodeId) -> impl Iterator<Item = bool> {
        self.pairs.iter().filter_map(move |(ends, Pair { turns: (turns, turned), opener, surplus, .. })| {
            let is_steady = *turns >= TURNS && self.times?.1.duration_since(*turned) < self.silence();
            (is_steady && ends.contains(node))
                .then(|| opener == node && ends[usize::from(*surplus < 0.0)] == *node)
        })
    }
}

/// Looks for a node that begins to lead: with the partners that follow it, it is a majority. Followers send much at times, too, so
/// the present leader stays until it has lost its majority, or another node has more partners.
pub(super) struct Hub {
    conversations: Conversations,
    majority: usize,
    /// The leader, and the last time that it had a majority.
    hub: Option<(NodeId, Instant)>,
}

impl Hub {
    pub(super) fn new(setting: &Setting) -> Self {
        Self { conversations: Conversations::new(setting), majority: setting.majority, hub: None }
    }

    /// Whether the sender of this burst leads from now on.
    pub(super) fn moves(&mut self, burst: &Burst<'_>) -> bool {
        let Some(Message { source, is_steady: true, .. }) = self.conversations.add(burst) else {
            return false;
        };
        let (all, at) = (&self.conversations, burst.at);
        let partners = |node| all.partners(node).count();
        let is_first = self.hub.is_none();
        let hub = self.hub.as_mut().filter(|(_, led)| at.duration_since(*led) < all.silence());
        if let Some((hub, led)) = hub {
            let present = all.partners(hub).count();
            if present + 1 >= self.majority {
                *led = at;
            }
            if partners(source) <= present {
                return false;
            }
        }
        if all.partners(source).filter(|follows| *follows).count() + 1 < self.majority {
            return false;
        }
        self.hub = Some((source.clone(), at));
        // The present leader is no event. It sends from the start.
        let was_busy = all.times.is_some_and(|(first, _)| first.duration_since(all.begun) < all.silence());
        !(is_first && was_busy && at.duration_since(all.begun) < all.election_timeout)
    }
}

/// Looks for answers to calls. A node calls if it has no partner, and sends little without being asked: it begins an election, or
/// looks for the leader. An answer comes soon, and is hardly longer than the call.
pub(super) struct Calls {
    conversations: Conversations,
    /// The time and the size of the open call of each link.
    calls: HashMap<[NodeId; 2], (Instant, usize)>,
    /// The time of the last message of each link that was neither a call nor an answer.
    others: HashMap<[NodeId; 2], Instant>,
}

impl Calls {
    pub(super) fn new(setting: &Setting) -> Self {
        Self { conversations: Conversations::new(setting), calls: HashMap::new(), others: HashMap::new() }
    }

    /// Whether this burst answers a call.
    pub(super) fn are_answered(&mut self, burst: &Burst<'_>) -> bool {
        let Some(Message { source, destination, .. }) = self.conversations.add(burst) else {
            return false;
        };
        let (link, back) = ([source.clone(), destination.clone()], [destination.clone(), source.clone()]);
        let Conversations { election_timeout: timeout, begun, .. } = self.conversations;
        let is_recent = |at: Instant, share| burst.at.duration_since(at) < timeout / share;
        let is_answered =
            |&(at, bytes): &(Instant, usize)| is_recent(at, ANSWER_SHARE) && burst.bytes <= bytes + bytes / 4;
        if self.calls.get(&back).is_some_and(is_answered) {
            self.calls.remove(&back);
            return true;
        }
        // At first the partners of a node are unknown.
        let is_alone = !is_recent(begun, SILENCE_SHARE) && self.conversations.partners(source).count() == 0;
        let may_reply = self.others.get(&back).is_some_and(|at| is_recent(*at, REPLY_SHARE));
        if is_alone && !may_reply && burst.bytes <= CALL_BYTES {
            self.calls.insert(link, (burst.at, burst.bytes));
        } else {
            self.others.insert(link, burst.at);
        }
        false
    }
}

/// Looks for a node that catches up: it was silent while others talked, has returned, and is sent much.
pub(super) struct Bulk {
    conversations: Conversations,
    /// The time of the last turn of any partners.
    steady: Option<Instant>,
    /// When each node sent last.
    sent: HashMap<NodeId, Instant>,
    /// The nodes that are behind: when they returned, and the bytes that they were sent since.
    behind: HashMap<NodeId, (Instant, usize)>,
}

impl Bulk {
    pub(super) fn new(setting: &Setting) -> Self {
        let conversations = Conversations::new(setting);
        Self { conversations, steady: None, sent: HashMap::new(), behind: HashMap::new() }
    }

    /// Whether a transfer begins with this burst.
    pub(super) fn begins(&mut self, burst: &Burst<'_>) -> bool {
        let Some(Message { source, destination, is_steady }) = self.conversations.add(burst) else {
            return false;
        };
        let sent = self.sent.insert(source.clone(), burst.at).unwrap_or(self.conversations.begun);
        if self.steady.is_some_and(|steady| steady.duration_since(sent) >= self.conversations.silence()) {
            self.behind.insert(source.clone(), (burst.at, 0));
        }
        self.steady = is_steady.then_some(burst.at).or(self.steady);
        let Some((returned, bytes)) = self.behind.get_mut(destination) else { return false };
        *bytes += burst.bytes;
        let is_soon =
            burst.at.duration_since(*returned) <= self.conversations.election_timeout * BULK_TIMEOUTS;
        is_soon && *bytes >= BULK_BYTES && self.behind.remove(destination).is_some()
    }
}

/// Looks for the answers of a node that is known to be in an election. [`Calls`] would miss those on new connections.
pub(super) struct Replies {
    node: NodeId,
    /// The peers that it has heard from since it last sent them something.
    waiting: HashSet<NodeId>,
}

impl Replies {
    pub(super) fn of(node: NodeId) -> Self {
        Self { node, waiting: HashSet::new() }
    }

    /// Whether one begins with this burst.
    pub(super) fn begin(&mut self, Burst { link, .. }: &Burst<'_>) -> bool {
        let Some((source, destination)) = link.source.node().zip(link.destination.node()) else {
            return false;
        };
        if *destination == self.node {
            self.waiting.insert(source.clone());
        }
        *source == self.node && self.waiting.remove(destination)
    }
}

/// Looks for a transfer to a node that is known to have been away: much data, with no message of the node in between.
pub(super) struct Transfer {
    receiver: NodeId,
    unanswered_bytes: usize,
}

impl Transfer {
    pub(super) fn to(receiver: NodeId) -> Self {
        Self { receiver, unanswered_bytes: 0 }
    }

    /// Whether this burst is a part of one.
    pub(super) fn goes_on(&mut self, Burst { link, bytes, .. }: &Burst<'_>) -> bool {
        let Some((source, destination)) = link.source.node().zip(link.destination.node()) else {
            return false;
        };
        if *source == self.receiver {
            self.unanswered_bytes = 0;
        }
        if *destination != self.receiver {
            return false;
        }
        self.unanswered_bytes += bytes;
        self.unanswered_bytes > CALL_BYTES
    }
}

#[cfg(test)]
mod tests {
    use machine::links::Link;
    use machine::operations::OpenOperations;
    use machine::tap::Observation;

    use super::*;
    use crate::Event;
    use crate::faults::trigger::detector::Detector;

    /// Messages between nodes at times in milliseconds, and the nodes whose messages were events.
    struct Traffic {
        begin: Instant,
        detector: Detector,
        events: Vec<(u64, usize)>,
        /// Whether the messages open their connections.
        is_first: bool,
    }

    impl Traffic {
        fn new(event: Event, majority: usize) -> Self {
            let (election_timeout, operations) = (Duration::from_millis(200), OpenOperations::default());
            let begun = Instant::now();
            let detector = Detector::new(event, Setting { election_timeout, begun, majority, operations });
            Self { begin: begun, detector, events: Vec::new(), is_first: false }
        }

        fn send(&mut self, time: u64, [from, to]: [usize; 2], bytes: usize) {
            let link = Link::new(NodeId::numbered(from), NodeId::numbered(to));
            let (at, is_first) = (self.begin + Duration::from_millis(time), self.is_first);
            let burst = Burst { link: &link, connection: 0, bytes, at, is_first };
            self.events.extend(self.detector.sees(&Observation::Bytes(burst)).then_some((time, from)));
        }

        /// A node sends to others, and they answer after a millisecond.
        fn exchange(&mut self, time: u64, node: usize, others: &[usize], [asked, answered]: [usize; 2]) {
            others.iter().for_each(|other| self.send(time, [node, *other], asked));
            others.iter().for_each(|other| self.send(time + 1, [*other, node], answered));
        }

        fn lead(&mut self, leader: usize, followers: &[usize], times: std::ops::Range<u64>) {
            times.step_by(20).for_each(|time| self.exchange(time, leader, followers, [100, 50]));
        }
    }

    #[test]
    fn new_leader_is_seen_once_and_the_present_one_is_not() {
        let mut traffic = Traffic::new(Event::Hub, 3);
        traffic.lead(1, &[2, 3, 4, 5], 0..1000);
        traffic.lead(2, &[3, 4, 5], 1200..3000);
        // The same node is elected again, and then hands over without a pause.
        traffic.lead(2, &[3, 4, 5], 3200..4000);
        traffic.lead(3, &[2, 4, 5], 4000..5000);
        assert_eq!(traffic.events, [(1260, 2), (3260, 2), (4100, 3)]);
    }

    #[test]
    fn election_is_seen_if_it_is_the_first_traffic() {
        for (event, first) in [(Event::Hub, (210, 2)), (Event::Answer, (151, 3))] {
            let mut traffic = Traffic::new(event, 2);
            traffic.lead(2, &[3], 150..300);
            assert_eq!(traffic.events.first(), Some(&first), "{event}");
        }
    }

    #[test]
    fn only_follower_does_not_lead_when_it_sends_much() {
        let mut traffic = Traffic::new(Event::Hub, 2);
        traffic.lead(1, &[2], 0..1000);
        (1000..2000).step_by(20).for_each(|time| traffic.exchange(time, 1, &[2], [100, 900]));
        assert_eq!(traffic.events, []);
    }

    #[test]
    fn answers_to_each_call_of_a_candidate_are_seen() {
        let mut traffic = Traffic::new(Event::Answer, 3);
        traffic.lead(1, &[2, 3, 4, 5], 0..1000);
        // Another candidate is heard shortly before, and most nodes are cut off.
        traffic.send(1180, [4, 2], 30);
        traffic.exchange(1210, 2, &[3], [60, 20]);
        traffic.exchange(1212, 2, &[3], [60, 20]);
        assert_eq!(traffic.events, [(1211, 3), (1213, 3)]);
    }

    #[test]
    fn greetings_requests_for_data_and_probes_of_followers_are_no_calls() {
        let mut traffic = Traffic::new(Event::Answer, 3);
        traffic.lead(1, &[2, 3, 4], 0..1000);
        traffic.exchange(1000, 2, &[3, 4], [60, 20]);
        traffic.exchange(1010, 5, &[3, 4], [60, 900]);
        traffic.is_first = true;
        traffic.exchange(1300, 5, &[1, 2], [60, 60]);
        assert_eq!(traffic.events, []);
    }

    #[test]
    fn transfer_is_seen_when_it_begins_for_a_node_that_was_away() {
        let mut traffic = Traffic::new(Event::Bulk, 2);
        // Node 3 is down from the start.
        traffic.lead(1, &[2], 0..1000);
        traffic.exchange(1000, 1, &[2, 3], [100, 50]);
        (1002..1010).for_each(|time| traffic.exchange(time, 1, &[2, 3], [2000, 50]));
        assert_eq!(traffic.events, [(1004, 1)]);
        // After an election all are sent much, but no node has missed anything.
        (1500..1510).for_each(|time| traffic.exchange(time, 2, &[1, 3], [2000, 50]));
        assert_eq!(traffic.events.len(), 1);
    }
}
