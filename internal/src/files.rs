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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_file_is_refused_at_the_limit() {
        assert_eq!(read("/dev/zero".as_ref(), 1).unwrap_err().to_string(), "larger than 1 MiB");
        assert_eq!(read_text("/dev/null".as_ref(), 1).unwrap(), "");
    }
}
