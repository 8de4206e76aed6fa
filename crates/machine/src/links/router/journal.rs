//! The record of all messages, for drawings. It ends at its size limit or at the first error, with a whole
//! line.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use history::Nanos;
use serde_json::Value;

pub(super) const JOURNAL_LIMIT_BYTES: usize = 256 << 20;

/// The file is complete when this is dropped.
pub(super) struct Journal {
    /// `None` after its end.
    file: Option<BufWriter<File>>,
    free_bytes: usize,
}

impl Journal {
    pub(super) fn create(path: &Path, limit_bytes: usize) -> io::Result<Self> {
        Ok(Self { file: Some(BufWriter::new(File::create(path)?)), free_bytes: limit_bytes })
    }

    /// Writes a [`history::Message`]. The line of the program is known to be JSON.
    pub(super) fn record(&mut self, sent: Nanos, arrived: Option<Nanos>, line: &[u8]) {
        let Some(file) = &mut self.file else { return };

        let arrived = Value::from(arrived.map(|time| time.0));
        let times = format!(r#"{{"sent":{},"arrived":{arrived},"message":"#, sent.0);
        let parts = [times.as_bytes(), line.trim_ascii_end(), b"}\n"];
        let bytes: usize = parts.iter().map(|part| part.len()).sum();

        if bytes <= self.free_bytes && parts.iter().all(|part| file.write_all(part).is_ok()) {
            self.free_bytes -= bytes;
        } else {
            self.file = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_stays_within_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut journal = Journal::create(file.path(), 100).unwrap();
        (0..100).for_each(|_| journal.record(Nanos(1), None, b"{}\n"));
        drop(journal);

        let expected = "{\"sent\":1,\"arrived\":null,\"message\":{}}\n".repeat(2);
        assert_eq!(std::fs::read_to_string(file.path()).unwrap(), expected);
    }
}
