//! Reads ahead in a thread, so that a compressed file is unpacked while its text is parsed.

use std::io::{self, Read};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;

/// How much is read at a time, and how many such parts are read ahead.
const PART_BYTES: usize = 64 << 10;
const PARTS: usize = 8;

/// What a thread reads. After an error, every read returns the same error.
pub(super) struct ReadAhead {
    parts: Receiver<io::Result<Vec<u8>>>,
    current: io::Cursor<Vec<u8>>,
}

impl ReadAhead {
    /// Starts the thread. It ends with the input, or when its text is no longer read.
    pub(super) fn start(mut input: impl Read + Send + 'static) -> io::Result<Self> {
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
        Ok(Self { parts, current: io::Cursor::default() })
    }
}

impl Read for ReadAhead {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.position() == self.current.get_ref().len() as u64 {
            let Ok(part) = self.parts.recv() else { return Ok(0) };
            self.current = io::Cursor::new(part?);
        }
        self.current.read(buffer)
    }
}
