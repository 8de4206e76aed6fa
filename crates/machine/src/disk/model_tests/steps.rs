//! Sequences of file operations, and the states that they leave.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::disk::tree;
use crate::rng::SeededRng;

/// Each step opens its file, and closes it again.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// Creates or empties a file, and writes so many bytes.
    Rewrite(&'static str, u64),
    Append(&'static str, u64),
    /// With offset and length.
    Write(&'static str, u64, u64),
    /// The same with `O_DSYNC`.
    WriteSynced(&'static str, u64, u64),
    /// Writes the first page with `O_DIRECT`.
    WriteDirect(&'static str),
    /// Writes zeros to the first page.
    Clear(&'static str),
    Truncate(&'static str, u64),
    /// Makes a file so much longer with `fallocate`.
    Allocate(&'static str, u64),
    Rename(&'static str, &'static str),
    Link(&'static str, &'static str),
    Remove(&'static str),
    MakeDirectory(&'static str),
    RemoveDirectory(&'static str),
    Fsync(&'static str),
    Fdatasync(&'static str),
    /// The kernel writes the pages from this offset on, as it may at any time. A simulated disk does not see that.
    WriteBack(&'static str, u64),
    /// Another program syncs a file elsewhere. A simulated disk does not see that either.
    Commit,
}

/// The saved files at the start, with their lengths. They are filled with `o`.
const FILES: [(&str, usize); 3] = [("a", 3), ("b", 5000), ("d/c", 4096)];
const PATHS: [&str; 8] = ["a", "a", "b", "t", "t", "d/c", "d/t", "e/t"];
const DIRECTORIES: [&str; 4] = [".", "d", "e", "e"];
const LENGTHS: [u64; 4] = [2, 600, 4093, 5000];

impl Step {
    pub(super) fn draw(rng: &mut SeededRng) -> Self {
        let path = pick(rng, &PATHS);
        let other = pick(rng, &PATHS);
        let directory = pick(rng, &DIRECTORIES);
        let length = pick(rng, &LENGTHS);

        match rng.below(23) {
            0..3 => Self::Rewrite(path, length),
            3..5 => Self::Append(path, length),
            5..7 => Self::Write(path, pick(rng, &[0, 1, 4000]), length),
            7 => Self::Truncate(path, pick(rng, &[0, length, length])),
            8 => Self::Allocate(path, length),
            9..12 => Self::Rename(path, other),
            12 => Self::Link(path, other),
            13 => Self::Remove(path),
            14 => Self::MakeDirectory("e"),
            15 if rng.one_in(2) => Self::Rename("d", "e"),
            15 => Self::RemoveDirectory(directory),
            16..18 => Self::Fsync(path),
            18..20 => Self::Fdatasync(path),
            20..22 => Self::WriteSynced(path, pick(rng, &[0, 4000, 8192]), length),
            _ => Self::Fsync(directory),
        }
    }

    /// What the kernel and other programs may do before the power fails.
    pub(super) fn draw_background(rng: &mut SeededRng) -> Self {
        let write_back = Self::WriteBack(pick(rng, &PATHS), pick(rng, &[0, 0, 4096]));
        pick(rng, &[Self::Commit, write_back])
    }
}

fn pick<T: Copy>(rng: &mut SeededRng, choices: &[T]) -> T {
    *rng.pick(choices).unwrap()
}

/// What the step at a position writes: `A` for the first one.
pub(super) fn data(position: usize, length: u64) -> Vec<u8> {
    vec![b'A' + position as u8; length as usize]
}

pub(super) fn create_first_files(root: &Path) {
    fs::create_dir_all(root.join("d")).unwrap();
    for (path, length) in FILES {
        fs::write(root.join(path), vec![b'o'; length]).unwrap();
    }
}

/// The contents by path, as runs of equal bytes: `3o2_` is three times `o`, and two zeros. A directory has `/`.
pub(super) type State = BTreeMap<String, String>;

pub(super) fn state(root: &Path) -> State {
    let run = |bytes: &[u8]| format!("{}{}", bytes.len(), if bytes[0] == 0 { '_' } else { bytes[0].into() });
    let contents = |path: &Path| fs::read(root.join(path)).unwrap().chunk_by(u8::eq).map(run).collect();

    let entries = tree::entries(root).unwrap().into_iter();
    let described = entries.map(|(path, metadata)| {
        (path.display().to_string(), if metadata.is_dir() { "/".to_owned() } else { contents(&path) })
    });
    described.collect()
}

/// The state at the start with some changes, such as `a=2A t= -b`.
pub(super) fn changed(changes: &str) -> State {
    let mut state = State::from_iter(FILES.map(|(path, length)| (path.to_owned(), format!("{length}o"))));
    state.insert("d".to_owned(), "/".to_owned());

    for change in changes.split_whitespace() {
        match change.split_once('=') {
            Some((path, contents)) => state.insert(path.to_owned(), contents.to_owned()),
            None => state.remove(&change[1..]),
        };
    }
    state
}
