//! Opens files as UTF-8 text: plain or gzip, in UTF-8 or UTF-16, complete or still being written.
//!
//! All files are opened here, so every format supports all of these variants. Reading a truncated gzip file fails with
//! [`io::ErrorKind::UnexpectedEof`] at the end, and the file is *truncated*. A damaged gzip file is
//! [`io::ErrorKind::InvalidData`]. UTF-16 needs a byte order mark.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use flate2::bufread::MultiGzDecoder;

use crate::file::ReadError;
use crate::memory::MemoryGuard;
use crate::stop::Stop;

/// How much of a compressed or growing file is read at a time, and how many such parts are read ahead.
const PART_BYTES: usize = 64 << 10;
const PARTS: usize = 8;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Opens a file, plain or gzip, as UTF-8 text.
///
/// # Errors
/// When it cannot be opened or read.
pub fn open_input(path: &Path) -> Result<Box<dyn BufRead>, ReadError> {
    let input = open(path).map_err(|error| Stop::of_read(1, error).in_file(path))?;
    Ok(Box::new(MemoryGuard::new(input)))
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut file = BufReader::new(File::open(path)?);
    let start = file.fill_buf()?;
    if start.starts_with(&GZIP_MAGIC) || start == &GZIP_MAGIC[..1] {
        return Ok(utf8(unpack_ahead(file)?));
    }
    Ok(utf8(file))
}

/// Unpacks a gzip file in a thread, while its text is parsed. The thread ends with the file, or when its text is no longer read.
/// After an error, every read returns the same error.
fn unpack_ahead(file: BufReader<File>) -> io::Result<Box<dyn BufRead>> {
    let (sender, parts) = sync_channel(PARTS);
    let send_parts = move || {
        let mut text = MultiGzDecoder::new(file);
        loop {
            let mut part = Vec::with_capacity(PART_BYTES);
            let read = (&mut text).take(PART_BYTES as u64).read_to_end(&mut part);

            // What was read before an error is still valid.
            let is_awaited = sender.send(Ok(part)).is_ok();
            while let Err(error) = &read
                && sender.send(Err(gzip_error(error))).is_ok()
            {}
            if !is_awaited || !matches!(read, Ok(1..)) {
                return;
            }
        }
    };
    thread::Builder::new().name("unpack".into()).spawn(send_parts)?;
    Ok(from_parts(move || parts.recv().ok().transpose()))
}

/// `flate2` reports a missing end as `UnexpectedEof`, and damage as `InvalidInput`.
fn gzip_error(error: &io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::InvalidInput => {
            invalid(format!("the gzip file is damaged ({error}); copy it again from its source"))
        }
        kind => io::Error::new(kind, error.to_string()),
    }
}

fn utf8(bytes: impl Read + 'static) -> Box<dyn BufRead> {
    Box::new(BufReader::with_capacity(PART_BYTES, internal::files::decoded(bytes, None)))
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
        let mut text = utf8(input);
        text.fill_buf()?;
        Ok(text)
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

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}
