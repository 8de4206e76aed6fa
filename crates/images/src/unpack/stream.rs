//! Reads layers in three threads: one decompresses, one computes digests, and the caller writes files.
//!
//! The digest covers exactly the bytes that the caller gets. It is known only at the end of a layer, so the caller must treat
//! them as hostile. Bounded queues keep the memory independent of the size of a layer.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use crate::archive::Archive;
use crate::digest::Digest;
use crate::error::Result;
use crate::manifest::Layer;
use crate::{ImageError, compression};

const CHUNK_BYTES: usize = 256 << 10;
/// The length of each of the two queues. Small files are slow to write and large ones are slow to hash, and this evens them out.
const QUEUED_CHUNKS: usize = 32;

/// A part of a layer. An empty one is its end.
type Chunk = Result<Vec<u8>>;

/// Gives `apply` each layer as a plain tar file, from the lowest.
pub(super) fn read_layers(
    archive: &Archive,
    layers: &[Layer],
    limit_mib: u64,
    mut apply: impl FnMut(&mut dyn Read) -> Result<()>,
) -> Result<()> {
    thread::scope(|scope| {
        // When the caller fails, its receiver is dropped, and each thread ends at its next chunk.
        let (plain_sender, plain) = sync_channel(QUEUED_CHUNKS);
        let (verified_sender, verified) = sync_channel(QUEUED_CHUNKS);
        thread::Builder::new().spawn_scoped(scope, move || {
            if let Err(error) = decompress(archive, layers, limit_mib, &plain_sender) {
                plain_sender.send(Err(error)).ok();
            }
        })?;
        thread::Builder::new().spawn_scoped(scope, move || verify(layers, &plain, &verified_sender))?;

        for number in 1..=layers.len() {
            let mut reader = LayerReader { chunks: &verified, current: Cursor::default(), has_ended: false };

            // The digest covers what follows the end marker of the tar file too.
            let result = apply(&mut reader).and_then(|()| Ok(io::copy(&mut reader, &mut io::sink())?));
            result.map_err(|error| error.at(format_args!("layer {number} of {}", layers.len())))?;
        }
        Ok(())
    })
}

fn decompress(archive: &Archive, layers: &[Layer], limit_mib: u64, output: &SyncSender<Chunk>) -> Result<()> {
    let mut total_bytes = 0;
    for layer in layers {
        let missing = || ImageError::damaged(format!("{} is missing", layer.file));
        let mut reader = compression::decompressed(archive.open(&layer.file)?.ok_or_else(missing)?)?;

        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let length = reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
            total_bytes += length as u64;
            if total_bytes > limit_mib << 20 {
                return Err(ImageError::too_large(format!("the layers have more than {limit_mib} MiB")));
            }

            if output.send(Ok(chunk)).is_err() {
                return Ok(());
            }
            if length == 0 {
                break;
            }
        }
    }
    Ok(())
}

/// Replaces the end of a layer with an error if its digest is wrong.
fn verify(layers: &[Layer], input: &Receiver<Chunk>, output: &SyncSender<Chunk>) {
    let mut layers = layers.iter();
    let mut hash = internal::digest::Hasher::default();

    for chunk in input {
        let chunk = chunk.and_then(|bytes| {
            hash.update(&bytes);
            if bytes.is_empty() {
                let layer = layers.next().expect("invariant: each layer has one end");
                layer.diff_id.verify(&Digest::finish(std::mem::take(&mut hash)))?;
            }
            Ok(bytes)
        });
        if output.send(chunk).is_err() {
            return;
        }
    }
}

struct LayerReader<'a> {
    chunks: &'a Receiver<Chunk>,
    current: Cursor<Vec<u8>>,
    has_ended: bool,
}

impl Read for LayerReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64 && !self.has_ended {
            let chunk = self.chunks.recv().map_err(io::Error::other)??;
            self.has_ended = chunk.is_empty();
            self.current = Cursor::new(chunk);
        }
        self.current.read(buffer)
    }
}
