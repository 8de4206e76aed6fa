//! The thread that forwards frames between the cables.
//!
//! It waits for all packet sockets and for the next delayed packet. Sending never blocks: frames are lost when a queue
//! is full.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::thread::JoinHandle;
use std::time::Instant;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::frame;
use super::path::Path;

/// Larger than any frame.
const FRAME_BYTES: usize = 64 << 10;
/// The maximum number of frames that are forwarded from one host before the next host.
const BATCH_FRAMES: usize = 64;

/// A host at the switch.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) address: Ipv4Addr,
    /// The switch's end of its cable.
    pub(super) cable: OwnedFd,
    /// The paths of its packets, by destination port. Packets without a path are forwarded unchanged.
    pub(super) paths: Vec<Option<Path>>,
}

/// A running switch, until it is dropped.
#[derive(Debug)]
pub(super) struct Forwarding {
    end: OwnedFd,
    thread: Option<JoinHandle<()>>,
}

impl Forwarding {
    pub(super) fn start(ports: Vec<Port>) -> io::Result<Self> {
        let end = eventfd(0, EventfdFlags::CLOEXEC)?;
        let ended = end.try_clone()?;
        let worker = Worker { ports, delayed: BTreeMap::new(), next_number: 0 };
        let thread =
            std::thread::Builder::new().name("switch".to_owned()).spawn(move || worker.run(&ended))?;
        Ok(Self { end, thread: Some(thread) })
    }
}

impl Drop for Forwarding {
    fn drop(&mut self) {
        // This fails only when a counter is about to overflow.
        let _ = rustix::io::write(&self.end, &1_u64.to_ne_bytes());
        if let Some(thread) = self.thread.take() {
            // A panic has already been reported.
            let _ = thread.join();
        }
    }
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
    fn run(mut self, end: &OwnedFd) {
        let mut buffer = vec![0; FRAME_BYTES];
        while let Some(readable) = self.wait(end) {
            self.deliver_due();
            for source in readable {
                self.forward_from(source, &mut buffer);
            }
        }
    }

    /// Waits for frames or for a delayed packet. Returns the ports with frames, or `None` at the end.
    fn wait(&self, end: &OwnedFd) -> Option<Vec<usize>> {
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
        let address = frame::destination(packet);
        let destination = self.ports.iter().position(|port| Some(port.address) == address);
        let Some(destination) = destination else { return };
        let Some(path) = &mut self.ports[source].paths[destination] else {
            return self.send(destination, packet);
        };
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

    fn deliver(&self, source: usize, destination: usize, packet: &[u8]) {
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
