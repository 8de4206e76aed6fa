//! Opens files as UTF-8 text: plain or gzip, in UTF-8 or UTF-16, complete or still being written.
//!
//! All files are opened here, so every format supports all of these variants. Reading a truncated gzip file fails with
//! [`io::ErrorKind::UnexpectedEof`] at the end, and the file is *truncated*. A damaged gzip file and an unsupported encoding are
//! [`io::ErrorKind::InvalidData`]. UTF-16 is only detected with a byte order mark.

mod encoding;
mod gzip;
mod read_ahead;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use crate::file::ReadError;
use read_ahead::ReadAhead;

/// The first bytes of a gzip file.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The first bytes of files that have to be converted before they can be read, what they are, and how to convert them.
const OTHERS: [(&[u8], &str, &str); 7] = [
    (b"PK\x03\x04", "a zip archive or a workbook", "unpack it with `unzip`, or save the sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook", "save the sheet as CSV"),
    (b"\xfd7zXZ\0", "compressed with xz", "unpack it with `xz --decompress --keep`"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd", "unpack it with `zstd --decompress`"),
    (b"BZh", "compressed with bzip2", "unpack it with `bunzip2 --keep`"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive", "unpack it with `7z x`"),
    (b"SQLite format 3", "an SQLite database", "export the table as CSV"),
];

/// The position and the text that identify a tar archive.
const TAR: (usize, &[u8]) = (257, b"ustar");

/// The message for a truncated gzip file.
pub(crate) const CUT_STREAM: &str = "the compressed stream is truncated";

/// Opens a file, plain or gzip, as UTF-8 text.
///
/// # Errors
/// When it cannot be opened or read, or its encoding is not supported.
pub fn open_input(path: &Path) -> Result<Box<dyn BufRead>, ReadError> {
    open(path).map_err(|error| read_error(path, 1, error))
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut file = BufReader::new(File::open(path)?);
    let start = file.fill_buf()?;
    if start.starts_with(&GZIP_MAGIC) || start == &GZIP_MAGIC[..1] {
        let mut unpacked = BufReader::new(ReadAhead::start(gzip::Members::new(file))?);
        // A damaged file is reported with its line when it is read.
        refuse_other(unpacked.fill_buf().unwrap_or_default())?;
        return encoding::utf8(unpacked);
    }
    refuse_other(file.fill_buf()?)?;
    encoding::utf8(file)
}

/// Rejects archives and other compressed files with the way to unpack them.
fn refuse_other(start: &[u8]) -> io::Result<()> {
    let (at, mark) = TAR;
    if start.get(at..).is_some_and(|rest| rest.starts_with(mark)) {
        return Err(invalid(
            "the file is a tar archive; unpack it with `tar --extract --file`, and check the history in it",
        ));
    }
    match OTHERS.iter().find(|(magic, ..)| start.starts_with(magic)) {
        Some((_, what, way)) => Err(invalid(format!("the file is {what}; {way}"))),
        None => Ok(()),
    }
}

/// Opens a file that is still being written, and waits for its first bytes. At the end of the file `wait` is called. If it
/// returns `true` reading continues, otherwise the file is complete.
pub(crate) fn open_growing(
    path: &Path,
    wait: impl FnMut() -> bool + 'static,
) -> Result<Box<dyn BufRead>, ReadError> {
    let open = || {
        let growing = GrowingFile { file: File::open(path)?, wait: Box::new(wait), is_over: false };
        let mut input = BufReader::new(growing);
        if input.fill_buf()?.starts_with(&GZIP_MAGIC) {
            return Err(invalid("the file is compressed and therefore complete; check it without --follow"));
        }
        encoding::utf8(input)
    };
    open().map_err(|error| read_error(path, 1, error))
}

/// A file to which another process appends.
struct GrowingFile {
    file: File,
    wait: Box<dyn FnMut() -> bool>,
    is_over: bool,
}

impl Read for GrowingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.file.read(buffer)?;
            if read > 0 || self.is_over {
                return Ok(read);
            }
            // Data that was appended before `wait` returned is read in the next iteration.
            self.is_over = !(self.wait)();
        }
    }
}

/// Whether the error means that a gzip file is truncated.
pub(crate) fn is_cut_stream(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
}

/// The error for a failed read. Only invalid content has a line.
pub(crate) fn read_error(path: &Path, line: u64, error: io::Error) -> ReadError {
    let path = path.to_owned();
    match error.kind() {
        io::ErrorKind::InvalidData => ReadError::Line { path, line, reason: error.to_string() },
        _ => ReadError::Io { path, error },
    }
}

/// Replaces the reason of an invalid line if the gzip file is damaged. Its checksum is at the end of the file, so changed lines
/// are read before the damage is detected.
pub(crate) fn cause(error: ReadError) -> ReadError {
    match error {
        ReadError::Line { path, line, reason } => {
            let reason = damage(&path).unwrap_or(reason);
            ReadError::Line { path, line, reason }
        }
        other => other,
    }
}

/// The error of a damaged gzip file.
fn damage(path: &Path) -> Option<String> {
    // A pipe cannot be read again.
    let file = path.is_file().then(|| File::open(path).ok()).flatten()?;
    let mut file = BufReader::new(file);
    let is_gzip = file.fill_buf().is_ok_and(|start| start.starts_with(&GZIP_MAGIC));
    let checked = is_gzip.then(|| io::copy(&mut gzip::Members::new(file), &mut io::sink()))?;
    checked.err().filter(|error| error.kind() == io::ErrorKind::InvalidData).map(|error| error.to_string())
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}
