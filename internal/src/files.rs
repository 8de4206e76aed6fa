//! Reads files that users name. A wrong name, such as that of a device or a disk image, must not use up the memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The limit for what people write: descriptions, templates, scenarios, campaigns.
pub const TEXT_LIMIT_MIB: u64 = 1;

/// The contents of a file, or an error that names the limit.
pub fn read(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    let limit_bytes = limit_mib << 20;
    let too_large = || io::Error::new(io::ErrorKind::FileTooLarge, format!("larger than {limit_mib} MiB"));

    let file = File::open(path)?;
    if file.metadata()?.len() > limit_bytes {
        return Err(too_large());
    }

    // Pipes and devices have no length.
    let mut bytes = Vec::new();
    file.take(limit_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit_bytes { Err(too_large()) } else { Ok(bytes) }
}

/// The same for a text in UTF-8.
pub fn read_text(path: &Path, limit_mib: u64) -> io::Result<String> {
    io::read_to_string(&read(path, limit_mib)?[..])
}

/// The same for a text that may begin with a byte-order mark, and then be in UTF-16, as Windows PowerShell writes it.
pub fn read_decoded(path: &Path, limit_mib: u64) -> io::Result<String> {
    decoded(&read(path, limit_mib)?)
}

fn decoded(bytes: &[u8]) -> io::Result<String> {
    let of_units = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let text = String::from_utf16(&Vec::from_iter(pairs.iter().copied().map(unit))).ok();
        text.filter(|_| rest.is_empty())
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "invalid UTF-16"))
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => of_units(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => of_units(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => io::read_to_string(rest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_tells_the_encoding() {
        for bytes in [&b"ok"[..], b"\xef\xbb\xbfok", b"\xff\xfeo\0k\0", b"\xfe\xff\0o\0k"] {
            assert_eq!(decoded(bytes).unwrap(), "ok");
        }
        assert!(decoded(b"\xff\xfeo\0k").is_err());
    }

    #[test]
    fn endless_file_is_refused_at_the_limit() {
        assert_eq!(read("/dev/zero".as_ref(), 1).unwrap_err().to_string(), "larger than 1 MiB");
        assert_eq!(read_text("/dev/null".as_ref(), 1).unwrap(), "");
    }
}
