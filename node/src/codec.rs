//! Little-endian encoding for disk and network, shared by the write-ahead log, the transport and the state
//! machine.
//!
//! A format is written down once: [`codec!`] makes the encoder, the decoder and the values for property tests
//! from a table. Decoding checks every bound and never panics, whatever the input. Payloads are not copied:
//! they share the input buffer. Callers check the length and the checksum of whole frames.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, TryGetError};
#[cfg(test)]
use proptest::prelude::*;

use crate::raft::{Entry, HardState, Index, LogPosition, Membership, NodeId, Nonce, Payload, Round, Term};

/// The highest valid term. A node that adopted a higher one could overflow its term in later campaigns.
pub(crate) const MAX_TERM: u64 = u64::MAX / 2;

/// Why decoding failed. The messages continue a sentence such as "the snapshot ...".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("ends too early")]
    Truncated,
    #[error("has {0} bytes after its end")]
    Trailing(usize),
    /// An unknown code, possibly of a later version.
    #[error("has an unknown {what} code {code}")]
    UnknownCode { what: &'static str, code: u8 },
    #[error("has {0}")]
    Invalid(&'static str),
}

impl From<TryGetError> for DecodeError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

/// A value with a fixed encoding.
pub trait Codec: Debug + Sized + 'static {
    /// Appends the encoded value.
    fn put(&self, out: &mut Vec<u8>);

    /// Decodes a value from the front of the input.
    fn read(input: &mut Bytes) -> Result<Self, DecodeError>;

    /// Any valid value.
    #[cfg(test)]
    fn any() -> BoxedStrategy<Self>;

    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        self.put(&mut out);
        out.into()
    }

    /// Decodes a value that is the whole input.
    fn decode(mut input: Bytes) -> Result<Self, DecodeError> {
        let value = Self::read(&mut input)?;
        finish(&input).map(|()| value)
    }
}

/// Whether the last four bytes are the CRC-32 of those before them.
pub(crate) fn ends_with_checksum(bytes: &[u8]) -> bool {
    bytes.split_last_chunk().is_some_and(|(content, sum)| crc32fast::hash(content).to_le_bytes() == *sum)
}

/// Checks that all bytes were read.
pub(crate) fn finish(input: &Bytes) -> Result<(), DecodeError> {
    if input.is_empty() { Ok(()) } else { Err(DecodeError::Trailing(input.len())) }
}

/// Implements [`Codec`] for a struct, whose fields are encoded in the given order, or for an enum. Each kind of
/// an enum has a line with its code, the encoded fields in their order, and the value, which serves as a pattern
/// and as an expression: `3 [key] { Step::Delete { key } }`.
macro_rules! codec {
    ($type:ident($field:ident)) => {
        $crate::codec::codec!($type: [$field] { Self($field) });
    };
    ($type:ident { $($field:ident),* }) => {
        $crate::codec::codec!($type: [$($field),*] { Self { $($field),* } });
    };
    ($type:ident: [$($field:ident),*] { $($value:tt)* }) => {
        impl $crate::codec::Codec for $type {
            fn put(&self, out: &mut Vec<u8>) {
                let $($value)* = self;
                $($crate::codec::Codec::put($field, out);)*
            }

            fn read(input: &mut bytes::Bytes) -> Result<Self, $crate::codec::DecodeError> {
                $(let $field = $crate::codec::Codec::read(input)?;)*
                Ok($($value)*)
            }

            #[cfg(test)]
            fn any() -> proptest::strategy::BoxedStrategy<Self> {
                use proptest::strategy::Strategy;
                $(let $field = $crate::codec::Codec::any();)*
                ($($field,)*).prop_map(|($($field,)*)| $($value)*).boxed()
            }
        }
    };
    ($type:ident, $what:literal; $($code:literal [$($field:ident),*] { $($value:tt)* })*) => {
        impl $crate::codec::Codec for $type {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $($($value)* => {
                        out.push($code);
                        $($crate::codec::Codec::put($field, out);)*
                    })*
                }
            }

            fn read(input: &mut bytes::Bytes) -> Result<Self, $crate::codec::DecodeError> {
                match <u8 as $crate::codec::Codec>::read(input)? {
                    $($code => {
                        $(let $field = $crate::codec::Codec::read(input)?;)*
                        Ok($($value)*)
                    })*
                    code => Err($crate::codec::DecodeError::UnknownCode { what: $what, code }),
                }
            }

            #[cfg(test)]
            fn any() -> proptest::strategy::BoxedStrategy<Self> {
                use proptest::strategy::{Just, Strategy, Union};
                Union::new([$({
                    $(let $field = $crate::codec::Codec::any();)*
                    (Just(()), $($field,)*).prop_map(|((), $($field,)*)| $($value)*).boxed()
                }),*]).boxed()
            }
        }
    };
}

pub(crate) use codec;

/// Implements [`Codec`] for an integer.
macro_rules! integer {
    ($type:ident, $put:ident, $get:ident) => {
        impl Codec for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.$put(*self);
            }

            fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
                Ok(input.$get()?)
            }

            #[cfg(test)]
            fn any() -> BoxedStrategy<Self> {
                any::<Self>().boxed()
            }
        }
    };
}

integer!(u8, put_u8, try_get_u8);
integer!(u32, put_u32_le, try_get_u32_le);
integer!(u64, put_u64_le, try_get_u64_le);

type Vote = Option<NodeId>;
type PeerAddress = (NodeId, SocketAddr);

codec!(Index(number));
codec!(Round(number));
codec!(Nonce(number));
codec!(HardState { term, vote });
codec!(LogPosition { term, index });
codec!(Entry { term, index, payload });
codec!(PeerAddress: [id, address] { (id, address) });
codec! { bool, "flag";
    0 [] { false }
    1 [] { true }
}
codec! { Vote, "vote";
    0 [] { None }
    1 [candidate] { Some(candidate) }
}
codec! { Payload, "entry";
    1 [] { Payload::Noop }
    2 [command] { Payload::Command(command) }
    3 [members] { Payload::Members(members) }
}

impl Codec for Term {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let term = u64::read(input)?;
        if term <= MAX_TERM { Ok(Self(term)) } else { Err(DecodeError::Invalid("an impossibly high term")) }
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        (0..=MAX_TERM).prop_map(Self).boxed()
    }
}

impl Codec for NodeId {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_slice(&self.to_bytes());
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        Self::from_bytes(array(input)?).ok_or(DecodeError::Invalid("an invalid node id"))
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        "[a-z]{1,16}".prop_map(|name| Self::new(&name).expect("a legal name")).boxed()
    }
}

fn array<const N: usize>(input: &mut Bytes) -> Result<[u8; N], DecodeError> {
    let mut bytes = [0; N];
    input.try_copy_to_slice(&mut bytes)?;
    Ok(bytes)
}

/// A byte string, preceded by its length.
impl Codec for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        put_bytes(out, self);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let length = u32::read(input)? as usize;
        if length > input.len() {
            return Err(DecodeError::Truncated);
        }
        Ok(input.split_to(length))
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        proptest::collection::vec(any::<u8>(), 0..16).prop_map(Bytes::from).boxed()
    }
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(u32::try_from(bytes.len()).expect("invariant: keys and values are far below 4 GiB"));
    out.put_slice(bytes);
}

/// The elements, preceded by their number.
impl<T: Codec> Codec for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u32_le(self.len() as u32);
        self.iter().for_each(|element| element.put(out));
    }

    // Collecting stops at the end of the input, so a wrong count cannot reserve memory.
    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        (0..u32::read(input)?).map(|_| T::read(input)).collect()
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        proptest::collection::vec(T::any(), 0..4).boxed()
    }
}

impl<T: Codec> Codec for Arc<T> {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        T::read(input).map(Self::new)
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        T::any().prop_map(Self::new).boxed()
    }
}

const ADDRESS_V4: u8 = 4;
const ADDRESS_V6: u8 = 6;

impl Codec for SocketAddr {
    fn put(&self, out: &mut Vec<u8>) {
        match self.ip() {
            IpAddr::V4(ip) => out.put_slice(&[&[ADDRESS_V4], &ip.octets()[..]].concat()),
            IpAddr::V6(ip) => out.put_slice(&[&[ADDRESS_V6], &ip.octets()[..]].concat()),
        }
        out.put_u16_le(self.port());
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let ip: IpAddr = match u8::read(input)? {
            ADDRESS_V4 => array::<4>(input)?.into(),
            ADDRESS_V6 => array::<16>(input)?.into(),
            code => return Err(DecodeError::UnknownCode { what: "address", code }),
        };
        Ok((ip, input.try_get_u16_le()?).into())
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        any::<(IpAddr, u16)>().prop_map(Self::from).boxed()
    }
}

/// Voters, old voters, learners, and the addresses of some of them.
impl Codec for Membership {
    fn put(&self, out: &mut Vec<u8>) {
        for ids in [&self.voters, &self.outgoing, &self.learners] {
            ids.iter().copied().collect::<Vec<_>>().put(out);
        }
        self.addresses.iter().map(|(id, address)| (*id, *address)).collect::<Vec<_>>().put(out);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let mut ids = || Ok::<BTreeSet<_>, DecodeError>(Vec::read(input)?.into_iter().collect());
        let (voters, outgoing, learners) = (ids()?, ids()?, ids()?);
        let mut members = Self { voters, outgoing, learners, ..Self::default() };
        members.addresses.extend(Vec::<PeerAddress>::read(input)?);
        Some(members).filter(Self::is_consistent).ok_or(DecodeError::Invalid("an inconsistent membership"))
    }

    /// Two to five members of any kind, some with an address.
    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        let member = (0..3_usize, proptest::option::of(SocketAddr::any()));
        let members = proptest::collection::vec(member, 1..5).prop_map(|others| {
            let id = |n: usize| NodeId::new(&format!("n{n}")).expect("a legal name");
            let mut members = Self::of_voters([id(0)]);
            for (n, (kind, address)) in (1..).zip(others) {
                [&mut members.voters, &mut members.outgoing, &mut members.learners][kind].insert(id(n));
                members.addresses.extend(address.map(|address| (id(n), address)));
            }
            members
        });
        members.boxed()
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Checks that values round-trip, that no part of one is a value, and that damage never causes a panic.
    pub(crate) fn check<T: Codec + PartialEq>() {
        let places = any::<[prop::sample::Index; 2]>();
        proptest!(|(value in T::any(), [cut, damaged] in places, byte in any::<u8>())| {
            let whole = value.encode();
            prop_assert_eq!(T::decode(whole.slice(..cut.index(whole.len()))), Err(DecodeError::Truncated));
            prop_assert_eq!(T::decode(whole.clone()), Ok(value));
            let mut bytes = whole.to_vec();
            bytes[damaged.index(whole.len())] = byte;
            let _ = T::decode(bytes.into());
        });
    }

    #[test]
    fn entry_round_trips() {
        check::<Entry>();
    }

    #[test]
    fn impossibly_high_term_is_rejected() {
        let decoded = Term::decode(Term(MAX_TERM + 1).encode());
        assert_eq!(decoded, Err(DecodeError::Invalid("an impossibly high term")));
    }

    #[test]
    fn inconsistent_membership_is_rejected() {
        let id = NodeId::new("n1").expect("a legal name");
        for members in [
            Membership { learners: [id].into(), ..Membership::of_voters([id]) },
            Membership { outgoing: [id].into(), ..Membership::default() },
            Membership { addresses: [(id, ([127, 0, 0, 1], 7).into())].into(), ..Membership::default() },
        ] {
            let decoded = Membership::decode(members.encode());
            assert_eq!(decoded, Err(DecodeError::Invalid("an inconsistent membership")));
        }
    }
}
