//! The threads on which the fsyncs of one disk wait. They are reused, because starting a thread costs more CPU time
//! than the rest of an fsync.
//!
//! Guarantee: no fsync waits for another one, as long as there are threads. The threads end with the disk.

use std::sync::{Arc, mpsc};
use std::{io, thread};

use parking_lot::Mutex;

use crate::shortage::Resource;

type Work = Box<dyn FnOnce() + Send>;

struct Job {
    work: Work,
    /// The thread's only sender, so that an idle thread ends when the list is dropped.
    sender: mpsc::Sender<Job>,
}

#[derive(Default)]
pub(super) struct SyncThreads {
    idle: Arc<Mutex<Vec<mpsc::Sender<Job>>>>,
}

impl SyncThreads {
    pub(super) fn run(&self, work: impl FnOnce() + Send + 'static) {
        let idle = self.idle.lock().pop();
        let Ok(sender) = idle.map_or_else(|| self.start_thread(), Ok) else {
            Resource::Tasks.note();
            return work();
        };

        let job = Job { work: Box::new(work), sender: sender.clone() };
        sender.send(job).expect("invariant: an idle thread waits for a job");
    }

    fn start_thread(&self) -> io::Result<mpsc::Sender<Job>> {
        let (sender, jobs) = mpsc::channel();
        let idle = Arc::downgrade(&self.idle);

        thread::Builder::new().spawn(move || {
            for Job { work, sender } in jobs {
                work();
                let Some(idle) = idle.upgrade() else { return };
                idle.lock().push(sender);
            }
        })?;
        Ok(sender)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;
    use crate::procfs;

    const LIMIT: Duration = Duration::from_secs(30);

    fn thread_of_next_job(threads: &SyncThreads) -> i32 {
        let (sender, thread) = mpsc::channel();
        threads.run(move || sender.send(rustix::thread::gettid().as_raw_pid()).unwrap());
        thread.recv_timeout(LIMIT).unwrap()
    }

    fn wait_until(condition: impl Fn() -> bool) {
        let deadline = Instant::now() + LIMIT;
        while !condition() {
            assert!(Instant::now() < deadline);
            thread::yield_now();
        }
    }

    #[test]
    fn job_does_not_wait_for_a_blocked_one() {
        let threads = SyncThreads::default();
        let (release, blocked) = mpsc::channel();
        threads.run(move || blocked.recv().unwrap());

        thread_of_next_job(&threads);
        release.send(()).unwrap();
    }

    #[test]
    fn idle_thread_is_reused_and_ends_with_the_disk() {
        let threads = SyncThreads::default();
        let first = thread_of_next_job(&threads);
        wait_until(|| threads.idle.lock().len() == 1);
        assert_eq!(thread_of_next_job(&threads), first);

        let thread = procfs::identity(first).unwrap();
        drop(threads);
        wait_until(|| !thread.exists());
    }
}
