//! Plays steps on a simulated disk without a mount, and cuts its power.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use fuser::INodeNo;
use rustix::fs::{AtFlags, RenameFlags};
use rustix::process::{getegid, geteuid};

use super::steps::{self, State, Step};
use crate::disk::filesystem::{DiskFilesystem, NewEntry};
use crate::disk::image::PAGE_BYTES;
use crate::disk::inodes::ROOT;
use crate::disk::journal::Place;
use crate::disk::{Inodes, Promises, cut_contents, cut_journal};
use crate::rng::SeededRng;

struct Simulated {
    disk: DiskFilesystem,
    _folder: tempfile::TempDir,
}

impl Simulated {
    fn new(promises: Promises) -> Self {
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let backing = folder.path().join("disk");
        steps::create_first_files(&backing);

        let inodes = Inodes::open(&backing, promises).unwrap();
        // No change is saved by its age, however slow the test is.
        inodes.journal.replay_time(Instant::now());
        Self { disk: DiskFilesystem::new(Arc::new(inodes), Arc::default()), _folder: folder }
    }

    fn after(promises: Promises, steps: &[Step]) -> Self {
        let simulated = Self::new(promises);
        for (position, step) in steps.iter().enumerate() {
            simulated.play(position, *step).unwrap();
        }
        simulated
    }

    fn play(&self, position: usize, step: Step) -> io::Result<()> {
        let disk = &self.disk;
        let write =
            |file, offset, length| disk.write_file(file, offset, &steps::data(position, length), false);

        match step {
            Step::Rewrite(path, length) => {
                if self.number(path).is_err() {
                    self.make(path, &NewEntry::File { mode: 0o644, is_exclusive: true })?;
                } else {
                    disk.resize(&*disk.inodes.get(self.number(path)?.0)?, 0)?;
                }
                self.with_file(path, |file, _| write(file, 0, length))
            }
            Step::Append(path, length) => self.with_file(path, |file, size| write(file, size, length)),
            Step::Write(path, offset, length) => self.with_file(path, |file, _| write(file, offset, length)),
            Step::WriteSynced(path, offset, length) => self.with_file(path, |file, _| {
                write(file, offset, length)?;
                disk.begin_sync(file, true)?.limited_to(Some(offset..offset + length)).end(&disk.inodes, true)
            }),
            Step::WriteDirect(path) => self.with_file(path, |file, _| {
                write(file, 0, PAGE_BYTES)?;
                disk.written_directly(file, 0..PAGE_BYTES)
            }),
            Step::Clear(path) => {
                self.with_file(path, |file, _| disk.write_file(file, 0, &[0; PAGE_BYTES as usize], false))
            }
            Step::Truncate(path, length) => {
                self.with_file(path, |file, _| disk.resize(&*disk.inodes.get(file.0)?, length))
            }
            Step::Allocate(path, length) => {
                self.with_file(path, |file, size| disk.allocate(&*disk.inodes.get(file.0)?, size, length, 0))
            }
            Step::Rename(from, to) => {
                disk.rename_file(self.place(from)?, self.place(to)?, RenameFlags::empty())
            }
            Step::Link(old, new) => self.make(new, &NewEntry::Link(self.number(old)?.0)),
            Step::Remove(path) => self.remove(path, AtFlags::empty()),
            Step::MakeDirectory(path) => self.make(path, &NewEntry::Directory { mode: 0o755 }),
            Step::RemoveDirectory(path) => self.remove(path, AtFlags::REMOVEDIR),
            Step::Fsync(path) => disk.begin_sync(self.number(path)?, false)?.end(&disk.inodes, true),
            Step::Fdatasync(path) => disk.begin_sync(self.number(path)?, true)?.end(&disk.inodes, true),
            Step::WriteBack(path, _) => self.number(path).map(drop),
            Step::Commit => Ok(()),
        }
    }

    fn with_file<T>(&self, path: &str, change: impl FnOnce(INodeNo, u64) -> io::Result<T>) -> io::Result<()> {
        let file = self.number(path)?;
        change(file, self.disk.inodes.get(file.0)?.file()?.metadata()?.len())?;
        self.disk.close(file)
    }

    fn number(&self, path: &str) -> io::Result<INodeNo> {
        let mut names = path.split('/').filter(|name| *name != ".");
        names.try_fold(INodeNo(ROOT), |parent, name| Ok(self.disk.look_up(parent, name.as_ref())?.ino))
    }

    fn place(&self, path: &str) -> io::Result<Place> {
        let (directory, name) = path.rsplit_once('/').unwrap_or((".", path));
        self.disk.place(self.number(directory)?, name.as_ref())
    }

    fn make(&self, path: &str, entry: &NewEntry<u64>) -> io::Result<()> {
        let Place { parent, name, .. } = self.place(path)?;
        self.disk.make((geteuid(), getegid()), INodeNo(parent), &name, entry).map(drop)
    }

    fn remove(&self, path: &str, flags: AtFlags) -> io::Result<()> {
        let Place { parent, name, .. } = self.place(path)?;
        self.disk.remove(INodeNo(parent), &name, flags)
    }

    fn root(&self) -> &Path {
        &self.disk.inodes.directory
    }
}

/// What processes see after these steps.
pub(super) fn present(steps: &[Step]) -> State {
    steps::state(Simulated::after(Promises::Ordered, steps).root())
}

/// The calls that a power failure after these steps undoes, and the state that it leaves.
pub(super) fn cut(promises: Promises, steps: &[Step], seed: u64) -> (BTreeSet<u64>, State) {
    let simulated = Simulated::after(promises, steps);
    let mut rng = SeededRng::new(seed);
    let inodes = &simulated.disk.inodes;
    let undone = cut_journal(inodes, Some(&mut rng));
    let undone = undone.unwrap_or_else(|error| panic!("{promises}, seed {seed}, {steps:?}: {error}"));
    cut_contents(inodes, Some(&mut rng)).unwrap();
    (undone, steps::state(simulated.root()))
}

/// Whether a power failure can leave this state, as far as so many seeds show.
///
/// Once the journal is cut, each file is cut on its own. So the files need not come out right with the same seed.
pub(super) fn can_leave(promises: Promises, steps: &[Step], wanted: &State, seeds: u64) -> bool {
    let mut matched: BTreeMap<BTreeSet<u64>, BTreeSet<String>> = BTreeMap::new();
    (0..seeds).any(|seed| {
        let (undone, state) = cut(promises, steps, seed);
        if !state.keys().eq(wanted.keys()) {
            return false;
        }

        let paths = matched.entry(undone).or_default();
        paths.extend(state.into_iter().filter(|(path, left)| wanted[path] == *left).map(|(path, _)| path));
        paths.len() == wanted.len()
    })
}

/// A short sequence whose steps all succeed.
pub(super) fn draw_steps(rng: &mut SeededRng) -> Vec<Step> {
    let simulated = Simulated::new(Promises::Strict);
    let own = 1 + rng.below(8);
    let all = own + rng.below(3);

    let mut steps = Vec::new();
    while steps.len() < all {
        let step = if steps.len() < own { Step::draw(rng) } else { Step::draw_background(rng) };
        if simulated.play(steps.len(), step).is_ok() {
            steps.push(step);
        }
    }
    steps
}
