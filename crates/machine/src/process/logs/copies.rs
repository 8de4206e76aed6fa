//! Copies of the log files that a server writes itself.
//!
//! A file is followed by its descriptor, and so through renames and after its removal. When it is emptied or
//! rewritten, a new copy begins. Only what a process wrote is copied: a power failure can cut a harmless line
//! so that it looks like a forbidden one. A copy is removed at the end if its file still has the same bytes.
//!
//! Lines that a running process writes and erases between two updates are not seen.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use history::{Clock, Nanos};

use super::KeptLog;

/// A file counts as appended to if so much of its beginning, and of its former end, is unchanged.
const FINGERPRINT_BYTES: u64 = 4096;
const CHUNK_BYTES: u64 = 256 << 10;
/// How many files are followed that were removed, or renamed to something that is not a log.
const MOST_UNLISTED_FILES: usize = 16;

/// Device and inode. They are not reused while the file is open.
type FileId = (u64, u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    NotStarted,
    Running,
    Exited,
}

#[derive(Debug)]
pub(super) struct Copies {
    folder: PathBuf,
    clock: Clock,
    phase: Phase,
    pub(super) is_tolerated: bool,
    followed: Vec<Followed>,
    segments: Vec<Segment>,
}

#[derive(Debug)]
struct Followed {
    file: File,
    id: FileId,
    /// Its last known name.
    path: PathBuf,
    /// The position of its present segment.
    segment: usize,
}

/// Bytes that were appended to one file, and their copy.
#[derive(Debug)]
struct Segment {
    /// Their place in the file.
    bytes: Range<u64>,
    fingerprint: Vec<u8>,
    copy: KeptLog,
}

impl Copies {
    pub(super) fn new(folder: PathBuf, clock: Clock) -> Self {
        let phase = Phase::NotStarted;
        Self { folder, clock, phase, is_tolerated: false, followed: Vec::new(), segments: Vec::new() }
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.phase != Phase::Running
    }

    /// Before the start of a process: skips what faults have made of the files since the last exit.
    pub(super) fn resume(&mut self, files: &[PathBuf]) {
        if self.phase == Phase::Exited {
            self.follow(files, true);
        }
        self.phase = Phase::Running;
    }

    /// After the exit of a process.
    pub(super) fn suspend(&mut self, files: &[PathBuf]) {
        self.update(files);
        self.phase = Phase::Exited;
    }

    /// Copies what the running process has written.
    pub(super) fn update(&mut self, files: &[PathBuf]) {
        if self.is_suspended() {
            return;
        }
        self.follow(files, false);

        for Followed { file, segment, .. } in &self.followed {
            let segment = &mut self.segments[*segment];
            if let Err(error) = segment.extend(file, self.is_tolerated, self.clock.now()) {
                segment.copy.set_loss(self.clock.now(), &error);
            }
        }

        // A server that rotates its log often would use up the descriptors.
        if self.followed.len() > files.len() + MOST_UNLISTED_FILES
            && let Some(oldest) = self.followed.iter().position(|one| id_at(&one.path) != Some(one.id))
        {
            self.followed.remove(oldest);
        }
    }

    /// Begins a segment for each file that is new or was rewritten.
    fn follow(&mut self, files: &[PathBuf], skips_content: bool) {
        let mut followed = std::mem::take(&mut self.followed);
        for path in files {
            let Ok(file) = File::open(path) else { continue };
            let Ok(id) = file.metadata().map(|metadata| id_of(&metadata)) else { continue };

            if let Some(known) = followed.iter_mut().find(|known| known.id == id) {
                known.path.clone_from(path);
            } else {
                let segment = self.begin_segment(&file, path, skips_content);
                followed.push(Followed { file, id, path: path.clone(), segment });
            }
        }

        for Followed { file, path, segment, .. } in &mut followed {
            if !self.segments[*segment].is_in(file) {
                *segment = self.begin_segment(file, path, skips_content);
            }
        }
        self.followed = followed;
    }

    fn begin_segment(&mut self, file: &File, path: &Path, skips_content: bool) -> usize {
        let start = if skips_content {
            length(file)
        } else {
            // Tolerated lines stay tolerated if the server makes a backup of its log.
            let tolerated = self.segments.iter().filter(|earlier| !earlier.copy.tolerated.is_empty());
            tolerated
                .filter(|earlier| earlier.is_in(file))
                .map(|earlier| earlier.bytes.end)
                .max()
                .unwrap_or(0)
        };

        let position = self.segments.len();
        let name = path.file_name().unwrap_or_default().display();
        let copy = KeptLog::new(self.folder.join(format!("{}-{name}", position + 1)));
        self.segments.push(Segment { bytes: start..start, fingerprint: fingerprint(file, start), copy });
        position
    }

    /// Every segment: in its own file if that still has it, and else as a copy.
    pub(super) fn finish(&mut self, files: &[PathBuf]) -> Vec<KeptLog> {
        self.suspend(files);

        let mut listed: Vec<(FileId, &PathBuf)> =
            files.iter().filter_map(|path| Some((id_at(path)?, path))).collect();
        listed.sort();
        listed.dedup_by_key(|(id, _)| *id);

        let mut unfollowed = Vec::new();
        for (id, path) in listed {
            // A link into a simulated disk can be followed only after the run.
            let Some(followed) = self.followed.iter().find(|followed| followed.id == id) else {
                unfollowed.push(KeptLog::new(path.clone()));
                continue;
            };
            let segment = &mut self.segments[followed.segment];
            if segment.is_start_of(&followed.file) {
                let _kept = fs::remove_file(&segment.copy.path);
                segment.copy.path.clone_from(path);
            }
        }
        let _not_empty = fs::remove_dir(&self.folder);

        self.followed.clear();
        let logs = self.segments.drain(..).map(|segment| segment.copy).chain(unfollowed);
        logs.filter(|log| log.path.exists() || log.loss.is_some()).collect()
    }
}

impl Segment {
    fn is_in(&self, file: &File) -> bool {
        fingerprint(file, self.bytes.end) == self.fingerprint
    }

    /// Whether a file begins with exactly the bytes of the copy.
    fn is_start_of(&self, file: &File) -> bool {
        let Ok(copy) = File::open(&self.copy.path) else { return self.bytes.end == 0 };
        let is_same = |chunk: Range<u64>| read(file, chunk.clone()) == read(&copy, chunk);
        self.bytes.start == 0 && chunks(self.bytes.clone()).all(is_same)
    }

    /// Copies what was appended to the file.
    fn extend(&mut self, file: &File, is_tolerated: bool, now: Nanos) -> io::Result<()> {
        let end = length(file);
        // A log that is mapped into memory ends with zeros, which later lines overwrite.
        let is_preallocated = read(file, end.saturating_sub(1)..end) == [0];

        for chunk in chunks(self.bytes.end..end) {
            let mut text = read(file, chunk.clone());
            if is_preallocated {
                text.truncate(memchr::memchr(0, &text).unwrap_or(text.len()));
            }
            if !text.is_empty() {
                self.append(&text, is_tolerated, now)?;
            }
            if self.bytes.end < chunk.end {
                break;
            }
        }
        Ok(())
    }

    fn append(&mut self, text: &[u8], is_tolerated: bool, now: Nanos) -> io::Result<()> {
        if self.bytes.is_empty() {
            self.copy.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        }
        File::options().append(true).create(true).open(&self.copy.path)?.write_all(text)?;

        let before = self.bytes.end - self.bytes.start;
        let after = before + text.len() as u64;
        self.bytes.end += text.len() as u64;
        self.copy.set_length(now, after);
        if is_tolerated {
            let adjacent = self.copy.tolerated.pop_if(|last| last.end == before);
            self.copy.tolerated.push(adjacent.map_or(before, |last| last.start)..after);
        }

        // Not read from the file, which may have been emptied meanwhile.
        let kept = FINGERPRINT_BYTES as usize;
        self.fingerprint.extend_from_slice(text);
        if self.fingerprint.len() > 2 * kept {
            let last = &self.fingerprint[self.fingerprint.len() - kept..];
            self.fingerprint = [&self.fingerprint[..kept], last].concat();
        }
        Ok(())
    }
}

/// The first and the last bytes of the part of a file before `end`.
fn fingerprint(file: &File, end: u64) -> Vec<u8> {
    let first = 0..end.min(FINGERPRINT_BYTES);
    let last = end.saturating_sub(FINGERPRINT_BYTES).max(first.end)..end;
    [read(file, first), read(file, last)].concat()
}

fn chunks(bytes: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = bytes.end;
    bytes.step_by(CHUNK_BYTES as usize).map(move |start| start..end.min(start + CHUNK_BYTES))
}

/// Nothing if the file is shorter.
fn read(file: &File, bytes: Range<u64>) -> Vec<u8> {
    let mut text = vec![0; (bytes.end - bytes.start) as usize];
    if file.read_exact_at(&mut text, bytes.start).is_ok() { text } else { Vec::new() }
}

fn length(file: &File) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}

fn id_of(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

fn id_at(path: &Path) -> Option<FileId> {
    fs::metadata(path).ok().as_ref().map(id_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A running node whose logs are `a.log` and `b.log`.
    struct Node {
        dir: tempfile::TempDir,
        files: [PathBuf; 2],
        copies: Copies,
    }

    impl Node {
        fn start() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let files = ["a.log", "b.log"].map(|name| dir.path().join(name));
            let mut copies = Copies::new(dir.path().join("kept"), Clock::start());
            copies.resume(&files);
            Self { dir, files, copies }
        }

        fn run(&mut self, script: &str) {
            let mut shell = std::process::Command::new("sh");
            assert!(shell.args(["-ec", script]).current_dir(&self.dir).status().unwrap().success());
            self.copies.update(&self.files);
        }

        fn restart(&mut self, fault: &str) {
            self.copies.suspend(&self.files);
            self.run(fault);
            self.copies.resume(&self.files);
        }

        /// The names and the words of all logs. Tolerated words are in upper case.
        fn finish(mut self) -> String {
            let shown = |log: KeptLog| {
                let mut text = fs::read_to_string(&log.path).unwrap();
                for part in log.tolerated {
                    text[part.start as usize..part.end as usize].make_ascii_uppercase();
                }
                let words = Vec::from_iter(text.trim_matches('\0').split_whitespace()).join(" ");
                format!("{}: {words}", log.path.strip_prefix(&self.dir).unwrap().display())
            };
            Vec::from_iter(self.copies.finish(&self.files).into_iter().map(shown)).join("; ")
        }
    }

    #[test]
    fn every_line_is_kept_once_whatever_the_server_does_to_its_log() {
        for (script, expected) in [
            ("echo two >>a.log", "a.log: one two"),
            ("echo two >a.log", "kept/1-a.log: one; a.log: two"),
            ("echo two three >a.log", "kept/1-a.log: one; a.log: two three"),
            ("echo two >>a.log; rm a.log", "kept/1-a.log: one two"),
            ("echo two >new; mv new a.log", "kept/1-a.log: one; a.log: two"),
            ("mv a.log b.log; echo two >a.log", "b.log: one; a.log: two"),
            ("mv a.log old; echo two >>old", "kept/1-a.log: one two"),
            ("ln -s a.log b.log", "a.log: one"),
        ] {
            let mut node = Node::start();
            node.run("echo one >a.log");
            node.run(script);
            assert_eq!(node.finish(), expected, "{script}");
        }
    }

    #[test]
    fn line_that_a_fault_has_cut_is_kept_as_it_was_written() {
        let mut node = Node::start();
        node.run("echo error: retrying >a.log");
        node.restart("truncate -s 8 a.log");
        node.run("echo started >>a.log");
        assert_eq!(node.finish(), "kept/1-a.log: error: retrying; kept/2-a.log: started");
    }

    #[test]
    fn copy_stays_if_the_middle_of_a_log_is_lost() {
        let mut node = Node::start();
        node.run("printf '%9000s%9000s' one two >a.log");
        node.restart("printf '%18000s' two >a.log");
        assert_eq!(node.finish(), "kept/1-a.log: one two");
    }

    #[test]
    fn preallocated_log_is_one_log() {
        let mut node = Node::start();
        node.run("echo one >a.log; truncate -s 1M a.log");
        node.run("printf 'one\\ntwo' 1<>a.log");
        assert_eq!(node.finish(), "a.log: one two");
    }

    #[test]
    fn only_lines_during_a_fault_are_tolerated_and_a_backup_does_not_repeat_them() {
        let mut node = Node::start();
        for (is_tolerated, word) in [(false, "one"), (true, "two"), (true, "three"), (false, "four")] {
            node.copies.is_tolerated = is_tolerated;
            node.run(&format!("echo {word} >>a.log"));
        }
        node.run("cp a.log b.log");
        assert_eq!(node.finish(), "a.log: one TWO THREE four");
    }
}
