//! Parses frames, and builds those that end a connection: Ethernet II with IPv4 (RFC 791).

use std::net::Ipv4Addr;

use crate::links::netlink::Mac;
use crate::links::replies::Loss;
use crate::rng::SeededRng;

/// The port of probes, on every host.
pub(super) const PROBE_PORT: u16 = 20_012;
/// Destination, source and type of Ethernet; the IP header follows.
const ETHERNET_BYTES: usize = 14;
const PROTOCOL_AT: usize = ETHERNET_BYTES + 9;
const SOURCE_AT: usize = ETHERNET_BYTES + 12;
const DESTINATION_AT: usize = ETHERNET_BYTES + 16;
const TCP: u8 = 6;
const UDP: u8 = 17;
const UDP_HEADER_BYTES: usize = 8;
/// Flags of TCP.
const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

/// The destination of a frame; `None` when it is not IPv4.
pub(super) fn destination(frame: &[u8]) -> Option<Ipv4Addr> {
    let version = frame.get(ETHERNET_BYTES)? >> 4;
    let octets: [u8; 4] = frame.get(DESTINATION_AT..DESTINATION_AT + 4)?.try_into().ok()?;
    (version == 4).then(|| octets.into())
}

pub(super) fn is_probe(frame: &[u8]) -> bool {
    let has_port_at = |at: usize| frame.get(at..at + 2) == Some(&PROBE_PORT.to_be_bytes());
    let ports_at = payload_at(frame);
    match frame.get(PROTOCOL_AT) {
        Some(&UDP) => has_port_at(ports_at + 2),
        Some(&TCP) => has_port_at(ports_at) || has_port_at(ports_at + 2),
        _ => false,
    }
}

/// The payload of a program, in bytes: none for packets of the kernel such as acknowledgements.
pub(super) fn carried_bytes(frame: &[u8]) -> usize {
    let begin = payload_at(frame);
    let header = match frame.get(PROTOCOL_AT) {
        // The TCP header has its own length, in words of four bytes.
        Some(&TCP) => frame.get(begin + 12).map(|byte| usize::from(byte >> 4) * 4),
        Some(&UDP) => Some(UDP_HEADER_BYTES),
        _ => None,
    };
    let Some(header) = header else { return 0 };
    frame.len().saturating_sub(begin + header)
}

/// A TCP segment.
pub(super) struct Segment {
    /// Source and destination port.
    pub(super) ports: [u8; 4],
    /// The sequence number of its first byte.
    pub(super) sequence: u32,
    /// Whether it starts a connection with new sequence numbers.
    pub(super) is_first: bool,
    /// Whether it ends the stream.
    pub(super) is_last: bool,
    pub(super) is_reset: bool,
    /// The sequence number that its sender expects next.
    pub(super) acknowledged: Option<u32>,
}

impl Segment {
    /// The number of its connection, if its sender has opened that. The highest bit keeps it apart from those of proxies.
    pub(super) fn as_request(&self) -> u64 {
        1 << 63 | u64::from(u32::from_be_bytes(self.ports))
    }

    /// The same if its receiver has.
    pub(super) fn as_reply(&self) -> u64 {
        1 << 63 | u64::from(u32::from_be_bytes(self.ports).rotate_left(16))
    }

    pub(super) fn destination_port(&self) -> u16 {
        u16::from_be_bytes([self.ports[2], self.ports[3]])
    }
}

/// Addresses a frame to the interface of a host. Its sender uses no ARP, and so has written its own hardware address.
pub(super) fn address_to(frame: &mut [u8], host: Mac) {
    frame[..host.len()].copy_from_slice(&host);
}

/// Parses the TCP header (RFC 9293), if there is one.
pub(super) fn segment(frame: &[u8]) -> Option<Segment> {
    let header = frame.get(payload_at(frame)..).filter(|_| frame.get(PROTOCOL_AT) == Some(&TCP))?;
    let flags = header.get(13)?;
    let acknowledged = u32::from_be_bytes(header.get(8..12)?.try_into().ok()?);
    Some(Segment {
        ports: header.get(..4)?.try_into().ok()?,
        sequence: u32::from_be_bytes(header.get(4..8)?.try_into().ok()?),
        is_first: flags & SYN != 0,
        is_last: flags & FIN != 0,
        is_reset: flags & RST != 0,
        acknowledged: (flags & ACK != 0).then_some(acknowledged),
    })
}

/// What takes the place of a segment: a reset or the end of the stream for its receiver, and a reset for its sender.
///
/// Each has the sequence number that its receiver expects unless more data is in flight. In that case the
/// receiver goes on sending, and the other end answers with a reset of its own.
pub(super) fn ends(frame: &[u8], loss: Loss) -> Option<[Vec<u8>; 2]> {
    let Segment { mut ports, sequence, acknowledged, .. } = segment(frame)?;
    let mut addresses: [u8; 8] = frame.get(SOURCE_AT..SOURCE_AT + 8)?.try_into().ok()?;

    let mut ethernet: [u8; ETHERNET_BYTES] = frame.get(..ETHERNET_BYTES)?.try_into().ok()?;
    let flags = match loss {
        Loss::Reset => RST,
        Loss::Close => FIN | ACK,
    };
    let onwards = without_data(&ethernet, addresses, ports, [sequence, acknowledged?], flags);

    ethernet[..2 * size_of::<Mac>()].rotate_left(size_of::<Mac>());
    addresses.rotate_left(4);
    ports.rotate_left(2);
    Some([onwards, without_data(&ethernet, addresses, ports, [acknowledged?, 0], RST)])
}

fn without_data(
    ethernet: &[u8],
    addresses: [u8; 8],
    ports: [u8; 4],
    [sequence, acknowledged]: [u32; 2],
    flags: u8,
) -> Vec<u8> {
    // Both headers have no options, and so five words of four bytes.
    const WORDS: u8 = 5;
    const BYTES: u8 = WORDS * 4;
    const TIME_TO_LIVE: u8 = 64;

    let mut ip = vec![0x40 | WORDS, 0, 0, 2 * BYTES, 0, 0, 0, 0, TIME_TO_LIVE, TCP, 0, 0];
    ip.extend(addresses);
    let sum = checksum(&ip);
    ip[10..12].copy_from_slice(&sum);

    let mut tcp = [
        ports,
        sequence.to_be_bytes(),
        acknowledged.to_be_bytes(),
        [WORDS << 4, flags, u8::MAX, u8::MAX],
        [0; 4],
    ]
    .concat();
    let sum = checksum(&[&addresses[..], &[0, TCP, 0, BYTES], &tcp].concat());
    tcp[16..18].copy_from_slice(&sum);

    [ethernet, &ip, &tcp].concat()
}

/// The Internet checksum of an even number of bytes.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let add = |sum: u16, word: &[u8; 2]| {
        let (sum, carries) = sum.overflowing_add(u16::from_be_bytes(*word));
        sum + u16::from(carries)
    };
    (!bytes.as_chunks().0.iter().fold(0, add)).to_be_bytes()
}

/// Flips a bit after the IP header. The checksums of TCP and UDP detect every single bit there.
pub(super) fn corrupt(frame: &mut [u8], rng: &mut SeededRng) {
    let begin = payload_at(frame);
    let length = frame.len().saturating_sub(begin);
    if length > 0 {
        frame[begin + rng.below(length)] ^= 1 << rng.below(8);
    }
}

/// The end of the IP header, whose length is counted in words of four bytes.
fn payload_at(frame: &[u8]) -> usize {
    let words = frame.get(ETHERNET_BYTES).map_or(0, |byte| byte & 0xf);
    ETHERNET_BYTES + usize::from(words) * 4
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A datagram to 10.99.0.2, with two bytes of payload.
    fn datagram(port: u16) -> Vec<u8> {
        let mut frame = vec![0; ETHERNET_BYTES + 20 + 8 + 2];
        frame[ETHERNET_BYTES] = 0x45;
        frame[PROTOCOL_AT] = UDP;
        frame[DESTINATION_AT..DESTINATION_AT + 4].copy_from_slice(&[10, 99, 0, 2]);
        frame[ETHERNET_BYTES + 22..ETHERNET_BYTES + 24].copy_from_slice(&port.to_be_bytes());
        frame
    }

    #[test]
    fn destination_and_probes_are_recognized() {
        assert_eq!(destination(&datagram(1)), Some(Ipv4Addr::new(10, 99, 0, 2)));
        assert!(is_probe(&datagram(PROBE_PORT)) && !is_probe(&datagram(53)));
        for torn in 0..datagram(1).len() {
            assert!(!is_probe(&datagram(1)[..torn]));
        }
        assert_eq!(destination(&[0; 60]), None);
    }

    #[test]
    fn acknowledgement_carries_no_bytes() {
        assert_eq!(carried_bytes(&datagram(7)), 2);
        let mut segment = vec![0; ETHERNET_BYTES + 20 + 32 + 5];
        segment[ETHERNET_BYTES] = 0x45;
        segment[PROTOCOL_AT] = TCP;
        segment[ETHERNET_BYTES + 20 + 12] = 8 << 4;
        assert_eq!(carried_bytes(&segment), 5);
        segment.truncate(segment.len() - 5);
        assert_eq!(carried_bytes(&segment), 0);
        for torn in 0..segment.len() {
            assert_eq!(carried_bytes(&segment[..torn]), 0);
        }
    }

    #[test]
    fn one_bit_is_flipped_and_never_in_the_header_of_ip() {
        let whole = datagram(7);
        for seed in 0..200 {
            let mut frame = whole.clone();
            corrupt(&mut frame, &mut SeededRng::new(seed));
            let flipped: u32 = frame.iter().zip(&whole).map(|(a, b)| (a ^ b).count_ones()).sum();
            assert_eq!(flipped, 1);
            assert_eq!(frame[..ETHERNET_BYTES + 20], whole[..ETHERNET_BYTES + 20]);
        }
    }
}
