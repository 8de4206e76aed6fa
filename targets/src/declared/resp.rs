//! RESP2, the protocol of Redis: commands as arrays of bulk strings, and replies.
//!
//! <https://redis.io/docs/latest/develop/reference/protocol-spec/>

use std::io;

use internal::text::shortened;
use serde_json::Value;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

use crate::sized;

/// The longest reply, with all its parts.
const MAX_REPLY_BYTES: u64 = 64 << 20;
/// How much of an announced length gets its memory in advance.
const RESERVED_BYTES: u64 = 64 << 10;
const MAX_DEPTH: u8 = 8;
const SHOWN_CHARS: usize = 80;

/// It is displayed as `redis-cli` shows it, without the parts of arrays.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(super) enum Reply {
    Simple(String),
    #[display("(error) {_0}")]
    Error(String),
    #[display("(integer) {_0}")]
    Integer(i64),
    #[display("{:?}", shortened(&String::from_utf8_lossy(_0), SHOWN_CHARS))]
    Bulk(Vec<u8>),
    #[display("(nil)")]
    Nil,
    #[display("(array of {})", _0.len())]
    Array(Vec<Reply>),
}

impl Reply {
    /// An integer, also as a text.
    pub(super) fn integer(&self) -> Option<i64> {
        match self {
            Self::Integer(value) => Some(*value),
            Self::Simple(text) => sized::number(text),
            Self::Bulk(text) => sized::number(std::str::from_utf8(text).ok()?),
            _ => None,
        }
    }

    /// The result of a function that a user has defined: texts that are integers become those, and `OK` becomes `true`.
    /// `007` stays a text, because it differs from `7`.
    pub(super) fn json(&self) -> Option<Value> {
        Some(match self {
            Self::Simple(text) if text == "OK" => true.into(),
            Self::Simple(text) => text.as_str().into(),
            Self::Bulk(text) => {
                let text = std::str::from_utf8(text).ok()?;
                sized::plain_integer(text).map_or_else(|| text.into(), Value::from)
            }
            Self::Integer(value) => (*value).into(),
            Self::Nil => Value::Null,
            Self::Array(parts) => parts.iter().map(Self::json).collect::<Option<_>>()?,
            Self::Error(_) => return None,
        })
    }
}

/// A command as it is sent.
pub(super) fn command(words: &[String]) -> Vec<u8> {
    const HEAD_BYTES: usize = 16;

    let mut sent =
        Vec::with_capacity(words.iter().map(|word| word.len() + HEAD_BYTES).sum::<usize>() + HEAD_BYTES);
    let mut add = |parts: &[&str]| parts.iter().for_each(|part| sent.extend_from_slice(part.as_bytes()));

    add(&["*", itoa::Buffer::new().format(words.len()), "\r\n"]);
    for word in words {
        add(&["$", itoa::Buffer::new().format(word.len()), "\r\n", word, "\r\n"]);
    }
    sent
}

/// Reads one reply.
///
/// # Errors
/// When the connection ends before the reply, or the reply is malformed or too long.
pub(super) async fn reply(input: &mut (impl AsyncBufRead + Unpin + Send)) -> io::Result<Reply> {
    part(&mut input.take(MAX_REPLY_BYTES), MAX_DEPTH).await
}

async fn part<R: AsyncBufRead + Unpin + Send>(input: &mut R, depth: u8) -> io::Result<Reply> {
    let line = line(input).await?;
    let (kind, rest) = line.split_at_checked(1).ok_or_else(|| malformed(&line))?;
    let number = || rest.parse::<i64>().map_err(|_| malformed(&line));
    Ok(match kind {
        "+" => Reply::Simple(rest.to_owned()),
        "-" => Reply::Error(rest.to_owned()),
        ":" => Reply::Integer(number()?),
        "$" | "*" if number()? == -1 => Reply::Nil,
        "$" => Reply::Bulk(bulk(input, number()?).await?),
        "*" if depth > 0 => {
            let mut parts = Vec::new();
            for _ in 0..u64::try_from(number()?).map_err(|_| malformed(&line))? {
                parts.push(Box::pin(part(input, depth - 1)).await?);
            }
            Reply::Array(parts)
        }
        _ => return Err(malformed(&line)),
    })
}

/// A line without its end.
async fn line(input: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = Vec::new();
    input.read_until(b'\n', &mut line).await?;
    let text = line.strip_suffix(b"\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(String::from_utf8_lossy(text).into_owned())
}

async fn bulk(input: &mut (impl AsyncBufRead + Unpin), length: i64) -> io::Result<Vec<u8>> {
    let length = u64::try_from(length).map_err(|_| malformed("a negative length"))?;
    let mut bytes = Vec::with_capacity(length.min(RESERVED_BYTES) as usize + 2);
    input.take(length.saturating_add(2)).read_to_end(&mut bytes).await?;
    if bytes.len() as u64 != length + 2 || !bytes.ends_with(b"\r\n") {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    bytes.truncate(bytes.len() - 2);
    Ok(bytes)
}

fn malformed(line: &str) -> io::Error {
    let shown = shortened(line, SHOWN_CHARS);
    io::Error::new(io::ErrorKind::InvalidData, format!("not a reply of Redis's protocol: `{shown}`"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::io::BufReader;

    use super::*;

    fn any_reply() -> impl Strategy<Value = Reply> {
        let part = prop_oneof![
            "[a-zA-Z 0-9]{0,9}".prop_map(Reply::Simple),
            "[A-Z]{2,9} [a-z]{0,9}".prop_map(Reply::Error),
            any::<i64>().prop_map(Reply::Integer),
            proptest::collection::vec(any::<u8>(), 0..9).prop_map(Reply::Bulk),
            Just(Reply::Nil),
        ];
        part.prop_recursive(3, 16, 5, |part| proptest::collection::vec(part, 0..5).prop_map(Reply::Array))
    }

    fn encode(reply: &Reply) -> Vec<u8> {
        match reply {
            Reply::Simple(text) => format!("+{text}\r\n").into_bytes(),
            Reply::Error(why) => format!("-{why}\r\n").into_bytes(),
            Reply::Integer(value) => format!(":{value}\r\n").into_bytes(),
            Reply::Bulk(bytes) => [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat(),
            Reply::Nil => b"$-1\r\n".to_vec(),
            Reply::Array(parts) => {
                let parts_sent = parts.iter().flat_map(encode);
                format!("*{}\r\n", parts.len()).into_bytes().into_iter().chain(parts_sent).collect()
            }
        }
    }

    /// Parses bytes that arrive in pieces.
    fn parse(mut bytes: &[u8], piece_bytes: usize) -> io::Result<Reply> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(reply(&mut BufReader::with_capacity(piece_bytes, &mut bytes)))
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn reply_is_read_whole_or_not_at_all(sent in any_reply(), piece_bytes in 1..20_usize, cut in any::<prop::sample::Index>()) {
            let bytes = encode(&sent);
            prop_assert_eq!(parse(&bytes, piece_bytes).unwrap(), sent);
            prop_assert!(parse(&bytes[..cut.index(bytes.len())], piece_bytes).is_err());
        }

        #[test]
        fn other_bytes_are_an_error_or_a_reply(bytes in "([-+:$*][0-9]{0,19}(\r\n)?){0,9}") {
            if let Ok(found) = parse(bytes.as_bytes(), 7) {
                prop_assert!(bytes.starts_with(['-', '+', ':', '$', '*']), "{found}");
            }
        }
    }

    #[test]
    fn reply_with_an_impossible_length_is_an_error() {
        let nested = "*1\r\n".repeat(usize::from(MAX_DEPTH) + 1) + ":1\r\n";
        for bytes in
            ["$-2\r\n", "*-2\r\n", "$9223372036854775807\r\n5", "*9223372036854775807\r\n:5\r\n", &nested]
        {
            assert!(parse(bytes.as_bytes(), 64).is_err(), "{bytes}");
        }
    }

    #[test]
    fn words_with_blanks_and_other_letters_stay_one_word() {
        let words = ["SET", "a b", "ü\r\n"].map(str::to_owned);
        assert_eq!(command(&words), "*3\r\n$3\r\nSET\r\n$3\r\na b\r\n$4\r\nü\r\n\r\n".as_bytes());
    }
}
