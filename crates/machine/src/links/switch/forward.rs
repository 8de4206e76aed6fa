//! The thread that forwards frames between the cables, and applies the faults of the [`Path`] of each packet.
//!
//! It waits for all packet sockets and for the next delayed packet. Sending never blocks: frames are lost when a queue
//! is full.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, PipeReader, PipeWriter};
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::backoff::Blocked;
use super::conversations::Conversations;
use super::frame;
use crate::links::netlink::mac_of;
use crate::links::replies::{HOLD_PERIOD, Loss};
use crate::links::table::LinkView;
use crate::links::{LinkStats, Noise, Rule};
use crate::rng::SeededRng;
use crate::tap::Tapped;

/// Larger than any frame.
const FRAME_BYTES: usize = 64 << 10;
/// The maximum number of frames that are forwarded from one host before the next host.
const BATCH_FRAMES: usize = 64;
/// The maximum number of delayed packets of one path; more are lost, as in any switch. At a delay of 300 ms and 1500
/// bytes per packet it allows 20 MB/s.
const WAITING_LIMIT: usize = 4096;
/// The range of the additional delay, in seconds, by which a packet is reordered.
const REORDERING_DELAY: (f64, f64) = (0.001, 0.02);

/// A host at the switch.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) addresses: Vec<Ipv4Addr>,
    /// The switch's end of its cable.
    pub(super) cable: OwnedFd,
    /// The paths of its packets, by destination port. Packets without a path are forwarded unchanged.
    pub(super) paths: Vec<Option<Path>>,
}

/// Starts the thread. It ends when the returned pipe is closed.
pub(super) fn start(ports: Vec<Port>) -> io::Result<PipeWriter> {
    let (ended, end) = io::pipe()?;
    let worker = Worker { ports, delayed: BTreeMap::new(), next_number: 0 };
    thread::Builder::new().name("switch".to_owned()).spawn(move || worker.run(&ended))?;
    Ok(end)
}

struct Worker {
    ports: Vec<Port>,
    /// The delayed packets by their time, and by a number that keeps the order of those with the same time.
    delayed: BTreeMap<(Instant, u64), Delayed>,
    next_number: u64,
}

struct Delayed {
    source: usize,
    destination: usize,
    packet: Vec<u8>,
}

impl Worker {
    fn run(mut self, end: &PipeReader) {
        let mut buffer = vec![0; FRAME_BYTES];
        while let Some(readable) = self.wait(end) {
            self.deliver_due();
            for source in readable {
                self.forward_from(source, &mut buffer);
            }
        }
    }

    /// Waits for frames or for a delayed packet. Returns the ports with frames, or `None` at the end.
    fn wait(&self, end: &PipeReader) -> Option<Vec<usize>> {
        let mut sources: Vec<PollFd<'_>> =
            self.ports.iter().map(|port| PollFd::new(&port.cable, PollFlags::IN)).collect();
        sources.push(PollFd::new(end, PollFlags::IN));
        let next = self.delayed.first_key_value().map(|((release, _), _)| *release);
        let left = next.map(|release| release.saturating_duration_since(Instant::now()));
        let timeout = left.and_then(|left| Timespec::try_from(left).ok());
        match poll(&mut sources, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => panic!("invariant: the switch holds its descriptors: {error}"),
        }
        let has_something = |source: &PollFd<'_>| !source.revents().is_empty();
        let ended = sources.pop().is_some_and(|end| has_something(&end));
        let readable = sources.iter().enumerate().filter(|(_, source)| has_something(source));
        (!ended).then(|| readable.map(|(port, _)| port).collect())
    }

    fn forward_from(&mut self, source: usize, buffer: &mut [u8]) {
        for _ in 0..BATCH_FRAMES {
            // This fails when no frame is left, or the host of the cable has exited.
            let received = recv(&self.ports[source].cable, &mut *buffer, RecvFlags::DONTWAIT);
            let Ok((length, _)) = received else { return };
            self.forward(source, &mut buffer[..length]);
        }
    }

    /// Drops broadcasts and frames to unknown addresses.
    fn forward(&mut self, source: usize, packet: &mut [u8]) {
        let Some(address) = frame::destination(packet) else { return };
        let destination = self.ports.iter().position(|port| port.addresses.contains(&address));
        let Some(destination) = destination else { return };
        frame::address_to(packet, mac_of(self.ports[destination].addresses[0]));

        let Some(path) = &mut self.ports[source].paths[destination] else {
            return self.send(destination, packet);
        };

        if let Some(loss) = path.lost_reply(packet)
            && let Some([onwards, back]) = frame::ends(packet, loss)
        {
            self.send(destination, &onwards);
            return self.send(source, &back);
        }

        for delivery in path.admit(packet, Instant::now()) {
            match delivery {
                None => self.deliver(source, destination, packet),
                Some(release) => self.keep(release, [source, destination], packet),
            }
        }
    }

    fn keep(&mut self, release: Instant, [source, destination]: [usize; 2], packet: &[u8]) {
        let path = self.ports[source].paths[destination].as_mut();
        if path.is_some_and(Path::begins_to_wait) {
            self.next_number += 1;
            let delayed = Delayed { source, destination, packet: packet.to_vec() };
            self.delayed.insert((release, self.next_number), delayed);
        }
    }

    fn deliver_due(&mut self) {
        let now = Instant::now();
        while let Some(first) = self.delayed.first_entry().filter(|first| first.key().0 <= now) {
            let Delayed { source, destination, packet } = first.remove();
            let path = self.ports[source].paths[destination].as_mut();
            if path.is_some_and(|path| path.has_waited(&packet)) {
                self.deliver(source, destination, &packet);
            }
        }
    }

    fn deliver(&mut self, source: usize, destination: usize, packet: &[u8]) {
        if self.ports[source].paths[destination].as_ref().is_some_and(|path| path.keeps(packet)) {
            return self.keep(Instant::now() + HOLD_PERIOD, [source, destination], packet);
        }

        self.send(destination, packet);
        if let Some(path) = &self.ports[source].paths[destination] {
            path.delivered(packet);
        }
    }

    fn send(&self, destination: usize, packet: &[u8]) {
        // The frame is lost when the queue is full.
        let _ = send(&self.ports[destination].cable, packet, SendFlags::DONTWAIT);
    }
}

/// The effect of noise on a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Outcome {
    copies: usize,
    corrupted: bool,
    reordered: bool,
}

impl Outcome {
    const SPARED: Self = Self { copies: 1, corrupted: false, reordered: false };

    fn draw(noise: Noise, rng: &mut SeededRng) -> Self {
        if noise == Noise::NONE {
            return Self::SPARED;
        }
        let mut occurs = |percent: usize| rng.fraction() * 100.0 < percent as f64;
        let lost = occurs(noise.loss);
        let twice = occurs(noise.duplication);
        Self {
            copies: if lost { 0 } else { 1 + usize::from(twice) },
            corrupted: occurs(noise.corruption),
            reordered: occurs(noise.reordering),
        }
    }
}

/// One direction between two hosts: the faults and the delivery time of each packet.
#[derive(Debug)]
pub(super) struct Path {
    view: LinkView,
    is_from_clients: bool,
    rng: SeededRng,
    /// The delivery time of the last packet that keeps the order.
    last_release: Option<Instant>,
    waiting: usize,
    /// The next sequence number of each connection, by its ports.
    sent: HashMap<[u8; 4], u32>,
    /// The connections that have carried no data in this direction yet.
    unused: HashSet<[u8; 4]>,
    conversations: Conversations,
    blocked: Blocked,
}

impl Path {
    /// `back` is the opposite direction.
    pub(super) fn new((view, back): (LinkView, LinkView), seed: u64) -> Self {
        let conversations = Conversations::new(back, !seed);
        Self {
            is_from_clients: view.tapped.as_ref().is_some_and(|tapped| tapped.link.source.node().is_none()),
            view,
            rng: SeededRng::new(seed),
            last_release: None,
            waiting: 0,
            sent: HashMap::new(),
            unused: HashSet::new(),
            conversations,
            blocked: Blocked::default(),
        }
    }

    /// Nothing crosses a cut, not even a reset.
    fn lost_reply(&mut self, packet: &[u8]) -> Option<Loss> {
        if self.view.is_held() { None } else { self.conversations.loss(packet) }
    }

    /// Applies the rule to a received packet; returns the delivery time of each copy, `None` for at once.
    fn admit(&mut self, packet: &mut [u8], now: Instant) -> Vec<Option<Instant>> {
        let rule = *self.view.rule.borrow();
        let sent = self.newly_sent(packet);
        self.track(packet, sent);
        self.count(packet, sent, |counters| &mut counters.bytes_in);
        self.count(packet, sent, |counters| &mut counters.switched.made);
        if self.is_from_clients && frame::segment(packet).is_some_and(|segment| segment.is_first) {
            self.count(packet, 1, |counters| &mut counters.connections);
            self.count(packet, 1, |counters| &mut counters.switched.tried);
        }
        if rule.held {
            self.count(packet, packet.len(), |counters| &mut counters.bytes_held);
            return Vec::new();
        }
        self.show(packet, sent);

        let outcome = Outcome::draw(rule.noise, &mut self.rng);
        let is_hit = outcome != Outcome::SPARED || !rule.latest().is_zero();
        self.count(packet, usize::from(is_hit), |counters| &mut counters.packets_hit);
        if outcome.corrupted {
            frame::corrupt(packet, &mut self.rng);
        }
        let deliveries: Vec<Option<Instant>> =
            (0..outcome.copies).map(|_| self.delivery(rule, outcome, now)).collect();
        if deliveries.iter().any(Option::is_some) {
            self.count(packet, packet.len(), |counters| &mut counters.bytes_delayed);
        }
        deliveries
    }

    /// Reports what the source does with its connections, whether or not that arrives.
    fn track(&mut self, packet: &[u8], sent: usize) {
        let Some(segment) = frame::segment(packet).filter(|_| !frame::is_probe(packet)) else { return };
        let tracker = &self.view.tracker;
        let id = segment.as_request();

        let is_opening = segment.is_first && segment.acknowledged.is_none();
        if is_opening {
            tracker.opened(id, segment.destination_port());
        }
        if sent > 0 {
            tracker.asked(id);
        }
        if segment.is_last || segment.is_reset {
            tracker.closed(id);
        }

        let needs_acknowledgement = is_opening || frame::carried_bytes(packet) > 0;
        let views = [&self.view, &self.conversations.requests];
        self.blocked.observe(&segment, [needs_acknowledgement, sent > 0], views);
    }

    /// Shows new bytes between nodes to triggers.
    fn show(&mut self, packet: &[u8], sent: usize) {
        let is_shown = |tapped: &&Tapped| tapped.link.is_between_nodes() && !frame::is_probe(packet);
        let Some(tapped) = self.view.tapped.as_ref().filter(is_shown) else { return };

        let segment = frame::segment(packet);
        self.unused.extend(segment.iter().filter(|segment| segment.is_first).map(|segment| segment.ports));
        if sent > 0 {
            tapped.show(sent, segment.is_some_and(|segment| self.unused.remove(&segment.ports)));
        }
    }

    /// Whether a packet has to wait for a trigger, or with a late reply.
    fn keeps(&self, packet: &[u8]) -> bool {
        self.view.rule.borrow().paused && !frame::is_probe(packet) || self.conversations.hold(packet)
    }

    /// The new bytes of a program. Retransmissions of the kernel do not count, because they continue while the program
    /// is paused.
    fn newly_sent(&mut self, packet: &[u8]) -> usize {
        let carried = frame::carried_bytes(packet);
        let Some(segment) = frame::segment(packet) else { return carried };
        let end = segment.sequence.wrapping_add(carried as u32);
        let known = self.sent.entry(segment.ports).or_insert(segment.sequence);
        if segment.is_first {
            *known = segment.sequence.wrapping_add(1);
            return carried;
        }
        // Sequence numbers wrap around: what is less than half the range ahead is new.
        let new = end.wrapping_sub(*known).cast_signed().max(0) as u32;
        *known = known.wrapping_add(new);
        carried.min(new as usize)
    }

    /// Never before the previous packet, unless the packet is to be reordered.
    fn delivery(&mut self, rule: Rule, outcome: Outcome, now: Instant) -> Option<Instant> {
        let late = rule.delay + rule.jitter.mul_f64(self.rng.fraction());
        if outcome.reordered {
            let wait = Duration::from_secs_f64(self.rng.even(REORDERING_DELAY.0, REORDERING_DELAY.1));
            return Some(now + late + wait);
        }
        let release = self.last_release.unwrap_or(now).max(now + late);
        if release <= now {
            return None;
        }
        self.last_release = Some(release);
        Some(release)
    }

    /// Reserves a place for a delayed packet; `false` when there is none.
    fn begins_to_wait(&mut self) -> bool {
        let has_room = self.waiting < WAITING_LIMIT;
        self.waiting += usize::from(has_room);
        has_room
    }

    /// Releases the place of a delayed packet; returns whether it may still be delivered, because a cut drops packets
    /// in flight.
    fn has_waited(&mut self, packet: &[u8]) -> bool {
        self.waiting -= 1;
        let held = self.view.is_held();
        if held {
            self.count(packet, packet.len(), |counters| &mut counters.bytes_held);
        }
        !held
    }

    /// Counts a delivered packet.
    fn delivered(&self, packet: &[u8]) {
        self.count(packet, frame::carried_bytes(packet), |counters| &mut counters.bytes_out);
        self.conversations.delivered(packet);
    }

    /// Probes are not counted as effects.
    fn count(&self, packet: &[u8], amount: usize, counter: fn(&mut LinkStats) -> &mut usize) {
        if !frame::is_probe(packet) {
            *counter(&mut self.view.counters.lock()) += amount;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(rule: Rule) -> Path {
        Path::new((LinkView::of_probe(rule), LinkView::of_probe(Rule::OPEN)), 7)
    }

    fn deliveries(rule: Rule, packets: usize) -> Vec<Vec<Option<Instant>>> {
        let (mut path, now) = (path(rule), Instant::now());
        (0..packets).map(|_| path.admit(&mut [0; 60], now)).collect()
    }

    #[test]
    fn rates_are_kept_in_the_long_run() {
        const PACKETS: usize = 20_000;
        let noise = Noise { loss: 20, duplication: 10, ..Noise::NONE };
        let delivered = deliveries(Rule { noise, ..Rule::OPEN }, PACKETS);
        let with = |copies| delivered.iter().filter(|packet| packet.len() == copies).count() * 100 / PACKETS;
        assert!((19..=21).contains(&with(0)) && (7..=8).contains(&with(2)), "{} {}", with(0), with(2));
    }

    #[test]
    fn late_packets_keep_their_order_and_reordered_ones_do_not() {
        let late = Rule::late(Duration::from_millis(10), Duration::from_millis(10));
        let in_order = deliveries(late, 500);
        let time = |delivery: &[Option<Instant>]| match delivery {
            [Some(at)] => *at,
            other => panic!("{other:?}"),
        };
        assert!(in_order.windows(2).all(|pair| time(&pair[0]) <= time(&pair[1])));
        let noise = Noise { reordering: 50, ..Noise::NONE };
        let mixed = deliveries(late.and(Rule { noise, ..Rule::OPEN }), 500);
        assert!(mixed.windows(2).any(|pair| time(&pair[0]) > time(&pair[1])));
    }

    #[test]
    fn retransmitted_bytes_are_counted_once() {
        let segment = |port: u8, sequence: u32, flags: u8, carried: usize| {
            let mut frame = vec![0; 14 + 20 + 20 + carried];
            (frame[14], frame[23], frame[35], frame[46], frame[47]) = (0x45, 6, port, 5 << 4, flags);
            frame[38..42].copy_from_slice(&sequence.to_be_bytes());
            frame
        };
        let (syn, last) = (2, u32::MAX);
        let mut path = path(Rule::HOLD);
        for (what, port, sequence, flags, carried, new) in [
            ("a connection begins", 1, last - 5, syn, 0, 0),
            ("its first bytes", 1, last - 4, 0, 10, 10),
            ("the same again", 1, last - 4, 0, 10, 0),
            ("half of them again, and more", 1, 0, 0, 10, 5),
            ("an acknowledgement", 1, 10, 0, 0, 0),
            ("another connection", 2, 7, 0, 10, 10),
            ("a new one with the same ports", 1, 1 << 30, syn, 0, 0),
            ("what that sends", 1, (1 << 30) + 1, 0, 3, 3),
        ] {
            assert_eq!(path.newly_sent(&segment(port, sequence, flags, carried)), new, "{what}");
        }
    }

    #[test]
    fn held_packets_and_overflowing_packets_are_lost() {
        assert_eq!(deliveries(Rule::HOLD, 3), vec![Vec::new(); 3]);
        let noise = Noise { loss: 100, ..Noise::NONE };
        assert!(deliveries(Rule { noise, ..Rule::OPEN }, 1000).iter().all(Vec::is_empty));
        assert_eq!(deliveries(Rule::default(), 1), [[None]]);
        let mut path = path(Rule::HOLD);
        assert!((0..WAITING_LIMIT).all(|_| path.begins_to_wait()) && !path.begins_to_wait());
        assert!(!path.has_waited(&[0; 60]) && path.begins_to_wait());
    }
}
