//! Limits the memory of all messages that are in flight or wait for their receiver.
//!
//! A program can print faster than its peers read. Making it wait could deadlock programs that read and print
//! in one thread, so messages beyond the limit are dropped, and the verdict says so.

use std::sync::{Arc, Once};

use history::Caveat;
use internal::text::quoted;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::EventSink;

const MESSAGES_LIMIT_BYTES: usize = 256 << 20;
/// What a message takes in a queue and in the allocator, beside its text.
const OVERHEAD_BYTES: usize = 128;

pub(super) struct MessageMemory {
    free_bytes: Arc<Semaphore>,
    exhausted: Once,
    sink: EventSink,
}

/// A line that counts against the limit until it is dropped.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) line: Vec<u8>,
    _reserved: OwnedSemaphorePermit,
}

impl MessageMemory {
    pub(super) fn new(sink: EventSink) -> Self {
        Self { free_bytes: Arc::new(Semaphore::new(MESSAGES_LIMIT_BYTES)), exhausted: Once::new(), sink }
    }

    /// `None` if the line does not fit.
    pub(super) fn reserve(&self, line: &[u8]) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(line.len() + OVERHEAD_BYTES).unwrap_or(u32::MAX);
        let reserved = Arc::clone(&self.free_bytes).try_acquire_many_owned(bytes).ok();
        if reserved.is_none() {
            self.exhausted.call_once(|| self.report(line));
        }
        reserved
    }

    pub(super) fn queued(&self, mut line: Vec<u8>) -> Option<Queued> {
        let reserved = self.reserve(&line)?;
        line.shrink_to_fit();
        Some(Queued { line, _reserved: reserved })
    }

    fn report(&self, line: &[u8]) {
        let detail = format!(
            "The nodes sent messages faster than they read them: {} MiB were waiting, so shakedown dropped \
             further ones, first {}. Send fewer or smaller messages, or use a lower --rate.",
            MESSAGES_LIMIT_BYTES >> 20,
            quoted(line)
        );
        self.sink.caveat(Caveat::FinalReadsInconclusive);
        self.sink.caveat(Caveat::MachineFailure { time: self.sink.now(), node: None, detail });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_beyond_the_limit_are_dropped_and_reported_until_others_are_read() {
        let sink = EventSink::new(history::Clock::start(), tokio::sync::mpsc::channel(1).0);
        let memory = MessageMemory::new(sink.clone());
        let line = vec![b'x'; (1 << 20) - OVERHEAD_BYTES];

        let mut waiting: Vec<_> = (0..1000).filter_map(|_| memory.reserve(&line)).collect();
        assert_eq!(waiting.len(), MESSAGES_LIMIT_BYTES >> 20);
        assert!(matches!(
            sink.caveats()[..],
            [Caveat::FinalReadsInconclusive, Caveat::MachineFailure { .. }]
        ));

        waiting.pop();
        assert!(memory.reserve(&line).is_some());
    }
}
