//! Tests of the wire format: round trips and malformed input.

use proptest::prelude::*;

use super::*;
use crate::codec::tests::check;

fn read_whole_frame(bytes: &[u8]) -> Result<Message, WireError> {
    let header = bytes[..FRAME_HEADER_BYTES].try_into().expect("a frame has a header");
    let (length, checksum) = read_frame_header(header)?;
    assert_eq!(length, bytes.len() - FRAME_HEADER_BYTES);
    read_frame(Bytes::copy_from_slice(&bytes[FRAME_HEADER_BYTES..]), checksum)
}

#[test]
fn message_round_trips() {
    check::<Message>();
}

proptest! {
    #[test]
    fn flipped_bit_in_a_message_is_detected(message in Message::any(), at in any::<prop::sample::Index>()) {
        let mut out = Vec::new();
        put_frame(&mut out, &message);
        let bit = at.index((out.len() - FRAME_HEADER_BYTES) * 8);
        out[FRAME_HEADER_BYTES + bit / 8] ^= 1 << (bit % 8);
        prop_assert!(matches!(read_whole_frame(&out), Err(WireError::Checksum)));
    }
}

#[test]
fn append_with_a_gap_is_rejected() {
    let entry = |index| Entry { index: Index(index), term: Term(1), payload: crate::raft::Payload::Noop };
    let append =
        Append { previous: LogPosition::default(), entries: vec![entry(1), entry(3)], commit: Index(0) };
    let mut out = Vec::new();
    put_frame(&mut out, &Message { term: Term(1), body: Body::Append(append) });
    let error = read_whole_frame(&out).expect_err("a gap");
    assert_eq!(error.to_string(), "a message that has a gap between its entries");
}

#[test]
fn handshake_round_trips_and_detects_damage() {
    let (from, to) = (NodeId::new("n1").expect("legal"), NodeId::new("n2").expect("legal"));
    let hello = Hello { cluster: ClusterId(7), from, to };
    let mut bytes: [u8; HANDSHAKE_BYTES] = handshake(hello).try_into().expect("fixed size");
    assert_eq!(read_handshake(bytes).expect("whole"), hello);
    bytes[9] ^= 1;
    assert!(matches!(read_handshake(bytes), Err(WireError::Checksum)));
}

#[test]
fn too_long_frame_is_rejected_before_memory_is_reserved() {
    let error = read_frame_header(u64::from(u32::MAX).to_le_bytes()).expect_err("too long");
    assert_eq!(error.to_string(), "a frame of 4294967295 bytes, at most 4194304 are allowed");
}
