//! Reads files that users name. A wrong name, such as that of a device or a disk image, must not use up the memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::Encoding;
use encoding_rs_io::DecodeReaderBytesBuilder;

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

/// The same for a text.
pub fn read_text(path: &Path, limit_mib: u64) -> io::Result<String> {
    io::read_to_string(decoded(&read(path, limit_mib)?[..], None))
}

/// The text of any file, in UTF-8. A byte order mark tells its encoding, or else the name that the file has `declared`.
///
/// Without a known name, bytes are taken for UTF-8 and stay as they are: a replacement could make two values of a history equal.
pub fn decoded<R: Read>(bytes: R, declared: Option<&[u8]>) -> impl Read + use<R> {
    // A declaration that could be read is not in UTF-16, although .NET says so for each text that was once in memory.
    let declared = declared.and_then(Encoding::for_label_no_replacement).map(Encoding::output_encoding);

    DecodeReaderBytesBuilder::new()
        .encoding(declared)
        .utf8_passthru(declared.is_none())
        .bom_override(true)
        .strip_bom(true)
        .build(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8], declared: Option<&str>) -> io::Result<String> {
        io::read_to_string(decoded(bytes, declared.map(str::as_bytes)))
    }

    #[test]
    fn byte_order_mark_outweighs_the_declared_encoding() {
        for bytes in [&b"\xef\xbb\xbf\xc3\xa9"[..], b"\xff\xfe\xe9\0", b"\xfe\xff\0\xe9"] {
            assert_eq!(text(bytes, None).unwrap(), "é");
            assert_eq!(text(bytes, Some("Shift_JIS")).unwrap(), "é");
        }
        assert_eq!(text(b"\xe9", Some("ISO-8859-1")).unwrap(), "é");
        assert_eq!(text(b"\xc3\xa9", Some("utf-16")).unwrap(), "é");
    }

    #[test]
    fn invalid_bytes_are_not_replaced_in_an_unknown_encoding() {
        assert!(text(b"\xe9", None).is_err());
        assert!(text(b"\xe9", Some("unheard-of")).is_err());
    }

    #[test]
    fn endless_file_is_refused_at_the_limit() {
        assert_eq!(read("/dev/zero".as_ref(), 1).unwrap_err().to_string(), "larger than 1 MiB");
        assert_eq!(read_text("/dev/null".as_ref(), 1).unwrap(), "");
    }
}
