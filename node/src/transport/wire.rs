//! The wire format: handshake, frames, messages.

use bytes::{BufMut, Bytes};

use super::MAX_FRAME_BYTES;
use crate::codec::{Codec, DecodeError, codec, ends_with_checksum};
#[cfg(test)]
use crate::raft::Term;
use crate::raft::{
    Append, AppendReply, Body, Chunk, Entry, Index, LogPosition, Message, NODE_ID_BYTES, NodeId,
};
use crate::wal::ClusterId;

const MAGIC: u32 = 0x5241_4654;
const VERSION: u32 = 5;

/// Magic, version, cluster, sender, receiver, checksum.
pub(super) const HANDSHAKE_BYTES: usize = 4 + 4 + 8 + 2 * NODE_ID_BYTES + 4;
/// The only response on a connection: the cluster id of a receiver that belongs to another cluster.
pub(super) const REJECTION_BYTES: usize = 8;
/// Length and checksum of the message that follows.
pub(super) const FRAME_HEADER_BYTES: usize = 8;

/// Why a connection is closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum WireError {
    #[error("{0}")]
    Invalid(String),
    #[error("from {0} of cluster {1}, and this node belongs to another one")]
    OtherCluster(NodeId, ClusterId),
    #[error("checksum mismatch")]
    Checksum,
    #[error("a message that {0}")]
    Decode(#[from] DecodeError),
    #[error("connection: {0}")]
    Io(#[from] std::io::Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) cluster: ClusterId,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

pub(super) fn handshake(hello: Hello) -> Vec<u8> {
    let mut out = Vec::with_capacity(HANDSHAKE_BYTES);
    out.put_u32_le(MAGIC);
    out.put_u32_le(VERSION);
    hello.put(&mut out);
    out.put_u32_le(crc32fast::hash(&out));
    out
}

pub(super) fn read_handshake(bytes: [u8; HANDSHAKE_BYTES]) -> Result<Hello, WireError> {
    let mut input = Bytes::copy_from_slice(&bytes);
    if u32::read(&mut input)? != MAGIC {
        return Err(WireError::Invalid("not a connection of this protocol".into()));
    }
    let version = u32::read(&mut input)?;
    if version != VERSION {
        return Err(WireError::Invalid(format!("protocol version {version}, this node uses {VERSION}")));
    }
    if !ends_with_checksum(&bytes) {
        return Err(WireError::Checksum);
    }
    Ok(Hello::read(&mut input)?)
}

pub(crate) fn put_frame(out: &mut Vec<u8>, message: &Message) {
    let start = out.len();
    out.put_bytes(0, FRAME_HEADER_BYTES);
    message.put(out);
    let body = start + FRAME_HEADER_BYTES;
    let (length, checksum) = ((out.len() - body) as u32, crc32fast::hash(&out[body..]));
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    out[start + 4..body].copy_from_slice(&checksum.to_le_bytes());
}

/// Decodes a frame header into length and checksum.
pub(super) fn read_frame_header(header: [u8; FRAME_HEADER_BYTES]) -> Result<(usize, u32), WireError> {
    let word = |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("invariant: four bytes"));
    let length = word(0) as usize;
    if length > MAX_FRAME_BYTES {
        let reason = format!("a frame of {length} bytes, at most {MAX_FRAME_BYTES} are allowed");
        return Err(WireError::Invalid(reason));
    }
    Ok((length, word(4)))
}

/// Checks and decodes the message of a frame.
pub(super) fn read_frame(body: Bytes, checksum: u32) -> Result<Message, WireError> {
    if crc32fast::hash(&body) != checksum {
        return Err(WireError::Checksum);
    }
    Ok(Message::decode(body)?)
}

codec!(ClusterId(number));
codec!(Hello { cluster, from, to });
codec!(Message { term, body });
codec!(Chunk { transfer, last, members, members_since, size_bytes, checksum, offset, data });
codec! { Body, "message";
    1 [last] { Body::PreVote { last } }
    2 [granted] { Body::PreVoteReply { granted } }
    3 [last, transferred] { Body::Vote { last, transferred } }
    4 [granted] { Body::VoteReply { granted } }
    5 [append] { Body::Append(append) }
    6 [matched] { Body::AppendReply(AppendReply::Accepted { matched }) }
    7 [previous, hint] { Body::AppendReply(AppendReply::Rejected { previous, hint }) }
    8 [commit, round] { Body::Heartbeat { commit, round } }
    9 [round] { Body::HeartbeatReply { round } }
    10 [] { Body::Outdated }
    11 [chunk] { Body::Chunk(chunk) }
    12 [transfer, received] { Body::ChunkReply { transfer, received } }
    13 [] { Body::TimeoutNow }
    14 [nonce] { Body::Damaged { nonce, matched: None } }
    15 [nonce, matched] { Body::Damaged { nonce, matched: Some(matched) } }
    16 [nonce] { Body::Restored { nonce } }
}

impl Codec for Append {
    fn put(&self, out: &mut Vec<u8>) {
        self.previous.put(out);
        self.commit.put(out);
        self.entries.put(out);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let (previous, commit) = (LogPosition::read(input)?, Index::read(input)?);
        let entries = Vec::<Entry>::read(input)?;
        let expected = (1..).map(|step| previous.index.0.checked_add(step));
        if !entries.iter().zip(expected).all(|(entry, index)| Some(entry.index.0) == index) {
            return Err(DecodeError::Invalid("a gap between its entries"));
        }
        Ok(Self { previous, entries, commit })
    }

    #[cfg(test)]
    fn any() -> proptest::strategy::BoxedStrategy<Self> {
        use proptest::strategy::Strategy;
        let parts = (Term::any(), 0..u64::MAX / 2, Vec::<Entry>::any(), Index::any());
        let append = parts.prop_map(|(term, last, mut entries, commit)| {
            entries.iter_mut().zip(last + 1..).for_each(|(entry, index)| entry.index = Index(index));
            Self { previous: LogPosition { term, index: Index(last) }, entries, commit }
        });
        append.boxed()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::tests::check;
    use crate::testing::id;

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
        let hello = Hello { cluster: ClusterId(7), from: id("n1"), to: id("n2") };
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
}
