//! Messages in a stream of bytes, and the faults of single messages.
//!
//! If a target declares its [`Framing`], single messages can be lost, repeated, delayed or reordered while the stream
//! stays well formed. Everything else passes unchanged: the preamble, a partial message at the end of the stream, and
//! all bytes after an impossible length.

use std::time::Duration;

use history::Framing;
use tokio::time::Instant;

use super::rule::Odds;
use crate::rng::SeededRng;

/// The longest message; a greater length means that the framing does not match.
const MESSAGE_LIMIT_BYTES: usize = 16 << 20;
/// The length field in front of a message.
const LENGTH_BYTES: usize = 4;

/// A message with its frame, with zeros in the rest of the header.
pub(super) fn frame(framing: Framing, message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("invariant: probe messages are short");
    let mut framed = vec![0; framing.header_bytes];
    framed[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
    framed.extend(message);
    framed
}

/// A message that was taken out of the stream.
#[derive(Debug)]
struct HeldMessage {
    message: Vec<u8>,
    /// The latest time at which it is sent.
    due: Instant,
    /// Whether it is sent after the next message.
    swapped: bool,
}

/// What happens to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Passes,
    Lost,
    Repeated,
    Swapped,
    Late,
}

impl Outcome {
    pub(super) fn draw(odds: Odds, rng: &mut SeededRng) -> Self {
        let outcomes = [
            (odds.lost, Self::Lost),
            (odds.repeated, Self::Repeated),
            (odds.swapped, Self::Swapped),
            (odds.late, Self::Late),
        ];
        let mut hits = |one_in: u16| one_in > 0 && rng.one_in(one_in.into());
        outcomes.into_iter().find(|(one_in, _)| hits(*one_in)).map_or(Self::Passes, |(_, outcome)| outcome)
    }
}

/// The messages of one direction of one connection.
#[derive(Debug, Default)]
pub(super) struct Messages {
    header_bytes: usize,
    preamble_left: usize,
    /// The beginning of an incomplete message.
    begun: Vec<u8>,
    /// In the order in which they were taken out.
    aside: Vec<HeldMessage>,
    /// The framing does not match.
    unknown: bool,
}

/// The result of received bytes.
#[derive(Debug, Default)]
pub(super) struct Forwarded {
    /// The bytes to send.
    pub(super) bytes: Vec<u8>,
    /// The number of affected messages.
    pub(super) hit: usize,
}

impl Messages {
    pub(super) fn new(framing: Framing) -> Self {
        Self { header_bytes: framing.header_bytes, preamble_left: framing.preamble_bytes, ..Self::default() }
    }

    pub(super) fn take(&mut self, bytes: &[u8], odds: Odds, rng: &mut SeededRng) -> Forwarded {
        let (preamble, bytes) = bytes.split_at(self.preamble_left.min(bytes.len()));
        self.preamble_left -= preamble.len();
        let mut going = Forwarded { bytes: preamble.to_vec(), hit: 0 };
        self.begun.extend(bytes);
        let begun = std::mem::take(&mut self.begun);
        let mut rest = &begun[..];
        while let Some((message, behind)) = self.split(rest) {
            self.meet(message, odds, rng, &mut going);
            rest = behind;
        }
        if self.unknown {
            going.bytes.extend(rest);
        } else {
            self.begun = rest.to_vec();
        }
        going
    }

    pub(super) fn due(&mut self, now: Instant) -> Vec<u8> {
        self.release(|aside| aside.due <= now)
    }

    /// The time at which the next delayed message is due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.aside.iter().map(|aside| aside.due).min()
    }

    /// The size of the delayed messages.
    pub(super) fn aside_bytes(&self) -> usize {
        self.aside.iter().map(|aside| aside.message.len()).sum()
    }

    /// All remaining bytes at the end of the stream, with their times.
    pub(super) fn finish(&mut self) -> Vec<(Vec<u8>, Option<Instant>)> {
        self.aside.sort_by_key(|aside| aside.due);
        let messages = self.aside.drain(..).map(|aside| (aside.message, Some(aside.due)));
        let begun = std::mem::take(&mut self.begun);
        messages.chain((!begun.is_empty()).then_some((begun, None))).collect()
    }

    /// The first message with its header, if it is complete, and the rest.
    fn split<'a>(&mut self, bytes: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        let length = u32::from_le_bytes(*bytes.first_chunk::<LENGTH_BYTES>()?) as usize;
        self.unknown |= length > MESSAGE_LIMIT_BYTES;
        let whole = self.header_bytes + length;
        bytes.split_at_checked(whole).filter(|_| !self.unknown)
    }

    fn meet(&mut self, message: &[u8], odds: Odds, rng: &mut SeededRng, going: &mut Forwarded) {
        let outcome = Outcome::draw(odds, rng);
        going.hit += usize::from(outcome != Outcome::Passes);
        match outcome {
            Outcome::Lost => {}
            Outcome::Swapped | Outcome::Late => {
                let due = Instant::now() + odds.late_by.max(Duration::from_millis(1));
                let swapped = outcome == Outcome::Swapped;
                self.aside.push(HeldMessage { message: message.to_vec(), due, swapped });
            }
            Outcome::Passes | Outcome::Repeated => {
                let times = if outcome == Outcome::Repeated { 2 } else { 1 };
                going.bytes.extend(message.repeat(times));
                going.bytes.extend(self.release(|aside| aside.swapped));
            }
        }
    }

    fn release(&mut self, goes: impl Fn(&HeldMessage) -> bool) -> Vec<u8> {
        self.aside.extract_if(.., |aside| goes(aside)).flat_map(|aside| aside.message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAMING: Framing = Framing { preamble_bytes: 3, header_bytes: 6 };

    fn stream(messages: u8) -> Vec<u8> {
        let framed = (0..messages).flat_map(|i| frame(FRAMING, &vec![i; usize::from(i) % 5]));
        b"abc".iter().copied().chain(framed).collect()
    }

    /// Splits the bytes after the preamble into messages.
    fn messages(stream: &[u8]) -> Vec<Vec<u8>> {
        let (mut messages, mut rest, mut cut) = (Vec::new(), &stream[3..], Messages::new(FRAMING));
        while let Some((message, behind)) = cut.split(rest) {
            messages.push(message.to_vec());
            rest = behind;
        }
        assert!(rest.is_empty(), "the stream is well formed");
        messages
    }

    fn pass(bytes: &[u8], read: usize, odds: Odds) -> (Messages, Vec<u8>, usize) {
        let (mut messages, mut rng) = (Messages::new(FRAMING), SeededRng::new(1));
        let (mut passed, mut hit) = (Vec::new(), 0);
        for part in bytes.chunks(read) {
            let going = messages.take(part, odds, &mut rng);
            passed.extend(going.bytes);
            hit += going.hit;
        }
        (messages, passed, hit)
    }

    #[test]
    fn only_whole_messages_are_affected_for_any_chunks() {
        let all_lost = Odds { lost: 1, ..Odds::NONE };
        let (http, partial) = (b"abcGET / HTTP/1.1\r\n\r\n".to_vec(), vec![9, 0, 0, 0, 1]);
        let torn = [stream(1), partial.clone()].concat();
        for (what, bytes, odds, expected) in [
            ("no faults", stream(50), Odds::NONE, (stream(50), 0, vec![])),
            ("unknown framing", http.clone(), all_lost, (http, 0, vec![])),
            ("a partial message at the end", torn, all_lost, (stream(0), 1, vec![(partial, None)])),
        ] {
            for read in [1, 2, 4, 7, 1000] {
                let (mut messages, passed, hit) = pass(&bytes, read, odds);
                assert_eq!((passed, hit, messages.finish()), expected, "{what}, in chunks of {read}");
            }
        }
    }

    #[test]
    fn lost_or_repeated_message_leaves_the_others_intact() {
        let sent = messages(&stream(200));
        let (_, passed, hit) = pass(&stream(200), 11, Odds { lost: 4, ..Odds::NONE });
        assert!((20..80).contains(&hit), "{hit} of 200");
        let (mut left, arrived) = (sent.iter(), messages(&passed));
        assert_eq!(arrived.len(), 200 - hit);
        assert!(arrived.iter().all(|message| left.any(|other| other == message)), "the order is kept");
        let (_, passed, hit) = pass(&stream(200), 11, Odds { repeated: 4, ..Odds::NONE });
        let mut arrived = messages(&passed);
        assert_eq!(arrived.len(), 200 + hit);
        arrived.dedup();
        assert_eq!(arrived, sent);
    }

    #[test]
    fn swapped_message_follows_the_next_one() {
        let odds = Odds { swapped: 2, late_by: Duration::from_secs(9), ..Odds::NONE };
        let (mut left, passed, hit) = pass(&stream(200), 1000, odds);
        let left = left.finish().into_iter().map(|(message, _)| message);
        let mut all: Vec<Vec<u8>> = messages(&passed).into_iter().chain(left).collect();
        let mut sent = messages(&stream(200));
        assert!(hit > 20 && all != sent);
        all.sort();
        sent.sort();
        assert!(all == sent, "nothing is lost or repeated");
    }

    #[test]
    fn delayed_message_is_sent_when_due() {
        let odds = Odds { late: 1, late_by: Duration::from_secs(9), ..Odds::NONE };
        let (mut messages, passed, hit) = pass(&stream(2), 1000, odds);
        assert_eq!((passed, hit), (b"abc".to_vec(), 2));
        assert!(messages.due(Instant::now()).is_empty());
        assert_eq!(messages.aside_bytes(), 13);
        let later = messages.next_due().unwrap() + Duration::from_secs(1);
        assert_eq!(messages.due(later), stream(2)[3..].to_vec());
        assert_eq!(messages.aside_bytes(), 0);
    }
}
