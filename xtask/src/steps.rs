//! Runs the parts of a task: as named steps, or in parallel.

use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;

/// The rows of the table of [`times`], in the order in which the steps have ended.
static ENDED: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Runs a step and says how long it took, also if it fails.
pub(crate) fn step<T>(name: &str, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    println!("== {name}");
    let start = Instant::now();
    let result = work().with_context(|| name.to_owned());
    let took = start.elapsed();

    println!("== {name}: {} {} s", if result.is_ok() { "done in" } else { "failed after" }, took.as_secs());
    ENDED.lock().expect("adding a row does not panic").push(row(name, took, result.is_ok()));
    result
}

/// A table of the steps so far. It is empty for a task without steps.
pub(crate) fn times() -> String {
    let rows = ENDED.lock().expect("adding a row does not panic");
    if rows.is_empty() {
        return String::new();
    }
    format!("== times of the steps, some of which overlap\n{}", rows.concat())
}

fn row(name: &str, took: Duration, has_passed: bool) -> String {
    let seconds = took.as_secs();
    format!("{:>5}:{:02}  {name}{}\n", seconds / 60, seconds % 60, if has_passed { "" } else { " (failed)" })
}

/// Does all jobs, two at a time: real runs wait more than they compute. Ends with the first error.
pub(crate) fn in_parallel<J: Send>(
    jobs: impl Iterator<Item = J> + Send,
    work: impl Fn(J) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    let jobs = Mutex::new(Some(jobs));
    let jobs = || jobs.lock().expect("taking a job does not panic");

    let worker = || {
        while let Some(job) = { jobs().as_mut().and_then(Iterator::next) } {
            // The other one finishes its job, and begins no further one.
            work(job).inspect_err(|_| *jobs() = None)?;
        }
        Ok(())
    };

    thread::scope(|scope| {
        let other = scope.spawn(worker);
        let ended = worker();
        ended.and(other.join().expect("a job panicked"))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use anyhow::ensure;

    use super::*;

    #[test]
    fn table_has_the_steps_that_passed_and_those_that_failed() {
        step("first", || Ok(())).unwrap();
        step::<()>("second", || anyhow::bail!("no")).unwrap_err();

        let table = times();
        assert!(table.contains("  first\n") && table.contains("  second (failed)\n"), "{table}");
        assert_eq!(row("build", Duration::from_secs(665), true), "   11:05  build\n");
    }

    #[test]
    fn every_job_is_done_once() {
        let done = Mutex::new(Vec::new());
        let work = |job| {
            done.lock().unwrap().push(job);
            Ok(())
        };
        in_parallel(0..100, work).unwrap();
        let mut done = done.into_inner().unwrap();
        done.sort_unstable();
        assert_eq!(done, Vec::from_iter(0..100));
    }

    #[test]
    fn failure_on_either_thread_is_the_result() {
        let caller = thread::current().id();
        for fails_in_caller in [true, false] {
            let both_have_a_job = Barrier::new(2);
            let work = |_| {
                both_have_a_job.wait();
                ensure!((thread::current().id() == caller) != fails_in_caller, "the job failed");
                Ok(())
            };
            assert_eq!(in_parallel(0..2, work).unwrap_err().to_string(), "the job failed");
        }
    }
}
