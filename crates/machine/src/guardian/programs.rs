//! The executables that the guardian has opened. Nodes are executed by descriptor, so replacing a file during
//! a run has no effect.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::sys::Program;
use super::wire::OpenExecutable;
use crate::procfs::Image;

#[derive(Default)]
pub(super) struct Programs(Vec<Program>);

impl Programs {
    pub(super) fn open(&mut self, path: &Path) -> Result<OpenExecutable, String> {
        let refuse = |error: io::Error| format!("cannot open the executable {}: {error}", path.display());
        let file = File::open(path).map_err(refuse)?;
        let image = Image::of(&file.metadata().map_err(refuse)?);

        // Descriptors stay open, and probes open the same program repeatedly.
        let known = self.0.iter().position(|program| program.image == image);
        if known.is_none() {
            let mut head = [0; 2];
            let is_script = file.read_exact_at(&mut head, 0).is_ok() && &head == b"#!";
            self.0.push(Program { image, file, is_script });
        }

        let number = u32::try_from(known.unwrap_or(self.0.len() - 1));
        Ok(OpenExecutable(number.expect("invariant: a process has few descriptors")))
    }

    pub(super) fn get(&self, executable: OpenExecutable) -> Option<&Program> {
        self.0.get(executable.0 as usize)
    }
}
