//! Recognizes a node that has exited because the simulated disk lacks a call.
//!
//! The kernel or `fuser` refuses such calls before they reach the file system, so the evidence is the error
//! `EOPNOTSUPP` in the last output of the node. Output from before the node was ready is ignored: many
//! servers try a call at their start, log the error, and do without it.

use std::fs::File;
use std::path::Path;

use super::image::read_up_to;

/// What the simulated disk lacks, and what to do.
pub const UNSUPPORTED_CALLS: &str = "the simulated disk at {data} does not support O_TMPFILE, RWF_NOWAIT, \
    reflinks and ACLs; configure the server to do without them, or leave out the disk faults";

/// How C libraries and runtimes print the error, in lower case.
const ERROR_TEXTS: [&str; 5] =
    ["operation not supported", "eopnotsupp", "enotsup", "errno 95", "os error 95"];
/// The searched end of a log: a message with its stack trace.
const TAIL_BYTES: u64 = 4096;

/// Whether the end of a log has the error after the offset `from`.
pub(crate) fn is_reported(log: &Path, from: u64) -> bool {
    let Ok(file) = File::open(log) else { return false };
    let length = file.metadata().map_or(0, |metadata| metadata.len());

    // The node may have emptied its log.
    let from = if from > length { 0 } else { from };
    let mut tail = [0; TAIL_BYTES as usize];
    let count = read_up_to(&file, &mut tail, from.max(length.saturating_sub(TAIL_BYTES))).unwrap_or(0);

    let tail = String::from_utf8_lossy(&tail[..count]).to_lowercase();
    ERROR_TEXTS.iter().any(|text| tail.contains(text))
}

#[test]
fn error_that_the_node_has_survived_does_not_explain_its_crash() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let warning = "no O_TMPFILE: Operation not supported\n";
    std::fs::write(&log, format!("{warning}panic: index out of range\n")).unwrap();
    assert!(is_reported(log.path(), 0));
    assert!(!is_reported(log.path(), warning.len() as u64));
}
