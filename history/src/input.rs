//! Opens files as UTF-8 text: plain or gzip, in UTF-8 or UTF-16, complete or still being written.
//!
//! All files are opened here, so every format supports all of these variants. Reading a truncated gzip file fails with
//! [`io::ErrorKind::UnexpectedEof`] at the end, and the file is *truncated*. A damaged gzip file and an unsupported encoding are
//! [`io::ErrorKind::InvalidData`]. UTF-16 is only detected with a byte order mark.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::mem;
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use flate2::bufread::GzDecoder;

use crate::file::ReadError;
use crate::memory::MemoryGuard;
use crate::stop::Stop;

/// How much of a compressed or growing file is read at a time, and how many such parts are read ahead.
const PART_BYTES: usize = 64 << 10;
const PARTS: usize = 8;
/// The maximum length of a byte order mark.
const MARK_BYTES: u64 = 4;
/// How much UTF-16 is converted at a time.
const UTF16_CHUNK_BYTES: usize = 16 << 10;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// A gzip file has its end if the length in the trailer differs from the unpacked length by at most this many bytes. In one of
/// 30,000 truncated files the last bytes are such a number by chance.
const LENGTH_TOLERANCE_BYTES: u64 = 64 << 10;
/// How much is unpacked at a time. If the data is damaged, what was unpacked in the same call is lost.
const GZIP_CHUNK_BYTES: usize = 8 << 10;

/// Files that have to be converted before they can be read: the position and the bytes that identify them, what they are, and how
/// to convert them.
const OTHERS: [(usize, &[u8], &str, &str); 9] = [
    (257, b"ustar\0", "a tar archive", UNTAR),
    (257, b"ustar  \0", "a tar archive", UNTAR),
    (0, b"PK\x03\x04", "a zip archive or a workbook", "unpack it with `unzip`, or save the sheet as CSV"),
    (0, b"\xd0\xcf\x11\xe0", "an Excel workbook", "save the sheet as CSV"),
    (0, b"\xfd7zXZ\0", "compressed with xz", "unpack it with `xz --decompress --keep`"),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd", "unpack it with `zstd --decompress`"),
    (0, b"BZh", "compressed with bzip2", "unpack it with `bunzip2 --keep`"),
    (0, b"7z\xbc\xaf\x27\x1c", "a 7z archive", "unpack it with `7z x`"),
    (0, b"SQLite format 3", "an SQLite database", "export the table as CSV"),
];
const UNTAR: &str = "unpack it with `tar --extract --file`, and check the history in it";

/// Opens a file, plain or gzip, as UTF-8 text.
///
/// # Errors
/// When it cannot be opened or read, or its encoding is not supported.
pub fn open_input(path: &Path) -> Result<Box<dyn BufRead>, ReadError> {
    let input = open(path).map_err(|error| Stop::of_read(1, error).in_file(path))?;
    Ok(Box::new(MemoryGuard::new(input)))
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut file = BufReader::new(File::open(path)?);
    let start = file.fill_buf()?;
    if start.starts_with(&GZIP_MAGIC) || start == &GZIP_MAGIC[..1] {
        let mut unpacked = unpack_ahead(file)?;
        // A damaged file is reported with its line when it is read.
        refuse_other(unpacked.fill_buf().unwrap_or_default())?;
        return utf8(unpacked);
    }
    refuse_other(file.fill_buf()?)?;
    utf8(Box::new(file))
}

/// Rejects archives and other compressed files with the way to unpack them.
fn refuse_other(start: &[u8]) -> io::Result<()> {
    let has = |at: usize, magic| start.get(at..).is_some_and(|rest| rest.starts_with(magic));
    match OTHERS.iter().find(|(at, magic, ..)| has(*at, magic)) {
        Some((.., what, way)) => Err(invalid(format!("the file is {what}; {way}"))),
        None => Ok(()),
    }
}

/// Unpacks a gzip file in a thread, while its text is parsed. The thread ends with the file, or when its text is no longer read.
/// After an error, every read returns the same error.
fn unpack_ahead(file: BufReader<File>) -> io::Result<Box<dyn BufRead>> {
    let (sender, parts) = sync_channel(PARTS);
    let send_parts = move || {
        let new_part = || Vec::with_capacity(PART_BYTES + GZIP_CHUNK_BYTES);
        let mut part = new_part();
        let unpacked = unpack(file, &mut |text| {
            part.extend_from_slice(text);
            part.len() < PART_BYTES || sender.send(Ok(mem::replace(&mut part, new_part()))).is_ok()
        });
        // What was read before an error is still valid.
        _ = sender.send(Ok(part));
        while let Err(error) = &unpacked
            && sender.send(Err(io::Error::new(error.kind(), error.to_string()))).is_ok()
        {}
    };
    thread::Builder::new().name("unpack".into()).spawn(send_parts)?;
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
        let mut chunk = [0; UTF16_CHUNK_BYTES];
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
    Box::new(BufReader::with_capacity(PART_BYTES, Parts { next: Box::new(next), current: Cursor::default() }))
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
        let mut input = growing(File::open(path)?, wait);
        if input.fill_buf()?.starts_with(&GZIP_MAGIC) {
            return Err(invalid("the file is compressed and therefore complete; check it without --follow"));
        }
        utf8(input)
    };
    open().map_err(|error| Stop::of_read(1, error).in_file(path))
}

/// The text of a file to which another process appends.
fn growing(mut file: File, mut wait: impl FnMut() -> bool + 'static) -> Box<dyn BufRead> {
    let (mut chunk, mut is_over) = (vec![0; PART_BYTES], false);
    from_parts(move || {
        let read = uninterrupted(|| file.read(&mut chunk))?;
        if read == 0 && is_over {
            return Ok(None);
        }
        // Data that was appended before `wait` returned is read in the next call.
        is_over |= read == 0 && !wait();
        Ok(Some(chunk[..read].to_vec()))
    })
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
    let checked = is_gzip.then(|| unpack(file, &mut |_| true))?;
    checked.err().filter(|error| error.kind() == io::ErrorKind::InvalidData).map(|error| error.to_string())
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}

/// Passes the text of all members of a gzip file to `take`, while it returns `true`. Distinguishes truncated from damaged files.
///
/// `flate2` reports a missing end as `UnexpectedEof` and all other errors as `InvalidInput`. Two cases need additional code: its
/// `MultiGzDecoder` reports zero bytes after the last member (from tapes and disk images) as an invalid or truncated member, and
/// damage near the end of the data can look like a missing end.
fn unpack(file: BufReader<File>, take: &mut dyn FnMut(&[u8]) -> bool) -> io::Result<()> {
    let mut input = BufReader::new(Tail { file, last: [0; 4] });
    let mut chunk = [0; GZIP_CHUNK_BYTES];
    while let Some(&byte) = input.fill_buf()?.first() {
        if byte == 0 {
            input.consume(1);
            continue;
        }
        if byte != GZIP_MAGIC[0] {
            return Err(damaged("uncompressed data follows the compressed data"));
        }
        let (mut member, mut length) = (GzDecoder::new(&mut input), 0);
        loop {
            match member.read(&mut chunk) {
                Ok(0) => break,
                Ok(read) if take(&chunk[..read]) => length += read as u64,
                Ok(_) => return Ok(()),
                Err(error) => return Err(classified(error, input.get_ref().is_end_of(length))),
            }
        }
    }
    Ok(())
}

/// Distinguishes damage from a missing end.
fn classified(error: io::Error, has_end: bool) -> io::Error {
    match error.kind() {
        io::ErrorKind::InvalidInput => damaged(&error.to_string()),
        // Only errors within the compressed data have a message.
        io::ErrorKind::UnexpectedEof if error.get_ref().is_some() && has_end => {
            damaged("the compressed data is invalid")
        }
        _ => error,
    }
}

fn damaged(reason: &str) -> io::Error {
    invalid(format!("the gzip file is damaged ({reason}); copy it again from its source"))
}

/// Forwards reads, and stores the last four bytes.
struct Tail {
    file: BufReader<File>,
    last: [u8; 4],
}

impl Tail {
    /// Whether they are the length of the last member, as in a complete file. So many of its bytes were unpacked.
    fn is_end_of(&self, length: u64) -> bool {
        let recorded = u64::from(u32::from_le_bytes(self.last));
        let unpacked = length & u64::from(u32::MAX);
        unpacked > 0 && recorded.abs_diff(unpacked) <= LENGTH_TOLERANCE_BYTES && recorded >= unpacked / 2
    }
}

impl Read for Tail {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = uninterrupted(|| self.file.read(buffer))?;
        for byte in &buffer[read.saturating_sub(4)..read] {
            self.last.rotate_left(1);
            self.last[3] = *byte;
        }
        Ok(read)
    }
}
