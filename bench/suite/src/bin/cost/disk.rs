//! The cost of a simulated disk for a process.
//!
//! The same process appends alternately to a file in memory (tmpfs), in the temporary directory, and on a simulated
//! disk whose files are in memory. An fsync on a simulated disk has a configured duration (0.5 to 5 ms, 1.95 ms on
//! average), so its cost is the difference.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::time::Instant;

use history::NodeId;
use machine::disk::{Disk, Promises};

/// The number of measurements of every place.
const ROUNDS: usize = 5;
/// Appends without and with an fsync per round, and their size.
const APPENDS: u32 = 5000;
const SYNCED_APPENDS: u32 = 200;
const BYTES: usize = 1024;

pub(crate) async fn compare() -> crate::Result {
    let (memory, temporary) = (tempfile::tempdir_in("/dev/shm")?, tempfile::tempdir()?);
    let (ours, backing) = (memory.path().join("data"), memory.path().join("disk"));
    [&ours, &backing].into_iter().try_for_each(fs::create_dir)?;
    let (processes, node) = (crate::start()?, NodeId::numbered(1));
    processes.add(node.clone(), crate::command(&processes, "wait", "").await?);
    processes.set_disk(&node, Disk::new(ours.clone(), backing, Promises::Ordered));
    let begin = Instant::now();
    processes.launch(&node).await?;
    println!("a simulated disk\tmount and start of a process\t{}\ts", begin.elapsed().as_secs_f64());
    let places =
        [("in memory", memory.path()), ("temporary folder", temporary.path()), ("a simulated disk", &ours)];
    for (name, place) in places.repeat(ROUNDS) {
        let command = crate::command(&processes, "append", &place.to_string_lossy()).await?;
        let printed = crate::output(&processes, &NodeId("measure".to_owned()), command).await?;
        printed.lines().for_each(|figure| println!("{name}\t{figure}"));
    }
    Ok(processes.shutdown().await?)
}

/// Prints the medians of an append, and of an append with an fsync.
pub(crate) fn measure(place: &Path) -> std::io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(place.join("file"))?;
    let bytes = [7; BYTES];
    for (name, count, sync) in [("1 KiB appended", APPENDS, false), ("and synced", SYNCED_APPENDS, true)] {
        let mut took = Vec::new();
        for _ in 0..count {
            let begin = Instant::now();
            file.write_all(&bytes)?;
            if sync {
                file.sync_data()?;
            }
            took.push(begin.elapsed());
        }
        took.sort();
        println!("{name}\t{}\ts", took[took.len() / 2].as_secs_f64());
    }
    fs::remove_file(place.join("file"))
}
