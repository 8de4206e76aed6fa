//! Reads a file in blocks for a search, also what gzip, zstd and tar have packed into it.
//!
//! Blocks that a database has compressed inside a file of its own format are not unpacked.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use images::Compression;

const BLOCK_BYTES: u64 = 1 << 20;
/// The end of a block is also the beginning of the next one, so that a value of up to this length is whole in one of them.
const OVERLAP_BYTES: usize = 64 << 10;

/// A small archive can unpack to any size, or to itself.
const MOST_UNPACKED_BYTES: u64 = 4 << 30;
const MOST_LAYERS: usize = 8;

/// The beginnings of zip, 7z, LZ4, Snappy and `compress`.
const OTHER_ARCHIVES: [&[u8]; 5] =
    [b"PK\x03\x04", b"7z\xbc\xaf\x27\x1c", b"\x04\x22\x4d\x18", b"\xff\x06\0\0sNaPpY", b"\x1f\x9d\x90"];
const TAR_MARK: std::ops::Range<usize> = 257..262;

/// Whether `is_wanted` accepts a block of the file. It is an error if a part of the file cannot be read or unpacked.
pub(crate) fn has_block(path: &Path, is_wanted: &mut dyn FnMut(&[u8]) -> bool) -> io::Result<bool> {
    // An empty lock file may have a mode that forbids reading.
    if path.metadata()?.len() == 0 {
        return Ok(false);
    }
    Search { is_wanted, unpacked_bytes: 0 }.read(&mut File::open(path)?, 0)
}

struct Search<'a> {
    is_wanted: &'a mut dyn FnMut(&[u8]) -> bool,
    unpacked_bytes: u64,
}

impl Search<'_> {
    fn read(&mut self, input: &mut dyn Read, layers: usize) -> io::Result<bool> {
        let mut block = Vec::new();
        input.take(BLOCK_BYTES).read_to_end(&mut block)?;

        // The header of an archive has names.
        if (self.is_wanted)(&block) {
            return Ok(true);
        }
        if layers > MOST_LAYERS || OTHER_ARCHIVES.iter().any(|mark| block.starts_with(mark)) {
            return Err(io::Error::other("it cannot be unpacked"));
        }
        if Compression::of(&block) != Compression::None {
            return self.read(&mut images::decompressed(Cursor::new(block).chain(input))?, layers + 1);
        }
        if block.get(TAR_MARK) == Some(b"ustar") {
            return self.read_archive(&mut Cursor::new(block).chain(input), layers + 1);
        }

        loop {
            self.unpacked_bytes += if layers > 0 { block.len() as u64 } else { 0 };
            if self.unpacked_bytes > MOST_UNPACKED_BYTES {
                return Err(io::Error::other("it is too large"));
            }

            block.drain(..block.len().saturating_sub(OVERLAP_BYTES));
            if input.take(BLOCK_BYTES).read_to_end(&mut block)? == 0 {
                return Ok(false);
            }
            if (self.is_wanted)(&block) {
                return Ok(true);
            }
        }
    }

    fn read_archive(&mut self, input: &mut dyn Read, layers: usize) -> io::Result<bool> {
        let mut archive = tar::Archive::new(input);
        archive.set_ignore_zeros(true);

        for entry in archive.entries()? {
            let mut entry = entry?;
            let names = [entry.path_bytes(), entry.link_name_bytes().unwrap_or_default()].join(&b'\n');
            if (self.is_wanted)(&names) || self.read(&mut entry, layers)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::write::GzEncoder;

    use super::*;

    fn search(bytes: &[u8]) -> io::Result<bool> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        has_block(file.path(), &mut |block| memchr::memmem::find(block, b"sesame").is_some())
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn tar(bytes: &[u8]) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);

        let mut archive = tar::Builder::new(Vec::new());
        archive.append_data(&mut header, "member", bytes).unwrap();
        archive.into_inner().unwrap()
    }

    #[test]
    fn value_is_found_across_blocks_and_in_nested_archives() {
        let text = [&vec![b'.'; BLOCK_BYTES as usize - 3][..], b"sesame"].concat();
        assert!(search(&text).unwrap());
        assert!(search(&gzip(&tar(&gzip(&text)))).unwrap());
        assert!(!search(&gzip(&tar(&gzip(b"nothing")))).unwrap());
    }

    #[test]
    fn what_cannot_be_unpacked_is_an_error() {
        let whole = gzip(&[b'.'; 1000]);
        for bytes in [&whole[..whole.len() / 2], b"PK\x03\x04...", b"\xfd7zXZ\0..."] {
            assert!(search(bytes).is_err(), "{bytes:?}");
        }
    }
}
