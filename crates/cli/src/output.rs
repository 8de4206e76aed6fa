//! Where commands write a history: to a file, compressed if its name ends in `.gz`, or to standard output (`-`).

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use flate2::Compression;
use flate2::write::GzEncoder;
use harness::exit::usage;
use harness::own_files::{self, Kind};

/// What happens to an existing file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    /// It is replaced if it is of this kind.
    Replaced(Kind),
    /// It is kept, which is an error. A new file that cannot be completed is removed.
    Kept,
}

/// Lets `content` write to `out`. `None` if standard output was closed by its reader.
pub(super) fn write<T>(
    out: &Path,
    existing: Existing,
    content: impl FnOnce(&mut dyn Write) -> anyhow::Result<T>,
) -> anyhow::Result<Option<T>> {
    if out == Path::new("-") {
        let written = content(&mut io::stdout().lock());
        return if written.as_ref().is_err_and(is_broken_pipe) { Ok(None) } else { written.map(Some) };
    }
    let mut file = create(out, existing)?;
    let written = if out.extension().is_some_and(|extension| extension == "gz") {
        let mut gzip = GzEncoder::new(file, Compression::fast());
        content(&mut gzip)
            .and_then(|written| gzip.finish().map(|_| written).with_context(|| cannot_write(out)))
    } else {
        content(&mut file)
    };
    if written.is_err() && existing == Existing::Kept {
        // A partial history could be mistaken for a complete one. If removing it fails, too, the first error is enough.
        let _ = fs::remove_file(out);
    }
    written.map(Some)
}

/// The message for an `out` that cannot be written.
pub(super) fn cannot_write(out: &Path) -> String {
    if out == Path::new("-") {
        "cannot write to the standard output".to_owned()
    } else {
        format!("cannot write {}", out.display())
    }
}

fn create(out: &Path, existing: Existing) -> anyhow::Result<File> {
    let file = match existing {
        Existing::Replaced(kind) => own_files::check(out, kind).map(|()| File::create(out))?,
        Existing::Kept => File::create_new(out),
    };
    file.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            usage(format!("{} exists and is not overwritten; remove it, or name another file", out.display()))
        }
        _ => usage(format!("{}: {error}", cannot_write(out))),
    })
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
