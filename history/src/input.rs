//! Opens files as UTF-8 text: plain or gzip, in UTF-8 or UTF-16, complete or still being written.
//!
//! All files are opened here, so every format supports all of these variants. Reading a truncated gzip file fails with
//! [`io::ErrorKind::UnexpectedEof`] at the end, and the file is *truncated*. A damaged gzip file and an unsupported encoding are
//! [`io::ErrorKind::InvalidData`]. UTF-16 is only detected with a byte order mark.

mod gzip;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use crate::file::ReadError;
use crate::stop::Stop;

/// How much of a compressed file is unpacked at a time, and how many such parts are read ahead.
const PART_BYTES: usize = 64 << 10;
const PARTS: usize = 8;
/// The maximum length of a byte order mark.
const MARK_BYTES: u64 = 4;
/// How much UTF-16 is converted at a time.
const CHUNK_BYTES: usize = 16 << 10;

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

/// Opens a file, plain or gzip, as UTF-8 text.
///
/// # Errors
/// When it cannot be opened or read, or its encoding is not supported.
pub fn open_input(path: &Path) -> Result<Box<dyn BufRead>, ReadError> {
    open(path).map_err(|error| Stop::of_read(1, error).in_file(path))
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut file = BufReader::new(File::open(path)?);
    let start = file.fill_buf()?;
    if start.starts_with(&GZIP_MAGIC) || start == &GZIP_MAGIC[..1] {
        let mut unpacked = read_ahead(gzip::Members::new(file))?;
        // A damaged file is reported with its line when it is read.
        refuse_other(unpacked.fill_buf().unwrap_or_default())?;
        return utf8(unpacked);
    }
    refuse_other(file.fill_buf()?)?;
    utf8(Box::new(file))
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

/// Reads ahead in a thread, so that a compressed file is unpacked while its text is parsed. The thread ends with the input, or when
/// its text is no longer read. After an error, every read returns the same error.
fn read_ahead(mut input: impl Read + Send + 'static) -> io::Result<Box<dyn BufRead>> {
    let (sender, parts) = sync_channel(PARTS);
    let mut read_part = move || {
        let mut part = Vec::with_capacity(PART_BYTES);
        let read = (&mut input).take(PART_BYTES as u64).read_to_end(&mut part);
        // What was read before an error is still valid.
        let is_wanted = sender.send(Ok(part)).is_ok();
        while let Err(error) = &read
            && sender.send(Err(io::Error::new(error.kind(), error.to_string()))).is_ok()
        {}
        is_wanted && matches!(read, Ok(PART_BYTES))
    };
    thread::Builder::new().name("unpack".into()).spawn(move || while read_part() {})?;
    Ok(from_parts(move || parts.recv().ok().transpose()))
}

/// The text of `input` in UTF-8, without its byte order mark.
fn utf8(mut input: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    let unsupported = |encoding| invalid(format!("the file is in {encoding}; save it as UTF-8"));
    let mut start = Vec::new();
    // The error is ignored here. It occurs again when the text is read, and is then reported with its line.
    _ = (&mut input).take(MARK_BYTES).read_to_end(&mut start);
    let (mark_bytes, unit): (usize, Option<Unit>) = match start[..] {
        [0xef, 0xbb, 0xbf, ..] => (3, None),
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] => return Err(unsupported("UTF-32")),
        [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
        // Every history starts with an ASCII character.
        [a, b, ..] if (a == 0) != (b == 0) => return Err(unsupported("UTF-16 without a byte order mark")),
        _ => (0, None),
    };
    let text = Cursor::new(start.split_off(mark_bytes)).chain(input);
    Ok(if let Some(unit) = unit { from_utf16(text, unit) } else { Box::new(text) })
}

/// Converts two bytes to a UTF-16 code unit.
type Unit = fn([u8; 2]) -> u16;

/// Converts UTF-16 while it is read. An incomplete character at the end is omitted, because the file is truncated there.
fn from_utf16(mut input: impl Read + 'static, unit: Unit) -> Box<dyn BufRead> {
    let mut unconverted = Vec::new();
    from_parts(move || {
        let mut chunk = [0; CHUNK_BYTES];
        let read = input.read(&mut chunk)?;
        unconverted.extend_from_slice(&chunk[..read]);
        let mut units: Vec<u16> = unconverted.as_chunks().0.iter().copied().map(unit).collect();
        // The second half of a surrogate pair is not read yet.
        units.pop_if(|last| (0xd800..0xdc00).contains(last));
        let text = String::from_utf16(&units)
            .map_err(|_| invalid("the text is not UTF-16, although it has the byte order mark of UTF-16"))?;
        unconverted.drain(..2 * units.len());
        Ok((read > 0).then(|| text.into_bytes()))
    })
}

/// The text whose parts `next` returns, until it returns `None`.
pub(crate) fn from_parts(next: impl FnMut() -> io::Result<Option<Vec<u8>>> + 'static) -> Box<dyn BufRead> {
    Box::new(BufReader::new(Parts { next: Box::new(next), current: Cursor::default() }))
}

struct Parts {
    next: Box<dyn FnMut() -> io::Result<Option<Vec<u8>>>>,
    current: Cursor<Vec<u8>>,
}

impl Read for Parts {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.fill_buf()?.is_empty() {
            let Some(part) = (self.next)()? else { return Ok(0) };
            self.current = Cursor::new(part);
        }
        self.current.read(buffer)
    }
}

/// Repeats a read that a signal has interrupted.
pub(crate) fn uninterrupted<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match read() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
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
        utf8(Box::new(input))
    };
    open().map_err(|error| Stop::of_read(1, error).in_file(path))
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

/// Replaces the reason of an invalid line if the gzip file is damaged. Its checksum is at the end of the file, so changed lines
/// are read before the damage is detected.
pub(crate) fn cause(error: ReadError) -> ReadError {
    error.reworded(|path, _| damage(path))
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
