//! Interrupts by the user (Ctrl-C, or `SIGTERM`): the first one ends the run in an orderly way, the second one ends the process
//! at once. The guardian then kills everything that the run has started. A closed terminal (`SIGHUP`) also ends the run in an
//! orderly way, because only that heals the faults of a cluster that runs already.

use std::time::{Duration, Instant};

use anyhow::Context;
use machine::procfs;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Signals within this time are one interrupt. GNU `timeout` signals its child and then the process group, and
/// a job scheduler may signal both a campaign and its runs.
const SAME_INTERRUPT: Duration = Duration::from_millis(500);

/// Becomes true with the first interrupt, and calls `notify`. Keep the receiver until the end of the command: without it
/// interrupts are ignored.
pub fn listen(notify: impl Fn() + Send + 'static) -> anyhow::Result<watch::Receiver<bool>> {
    const CANNOT: &str = "cannot listen for interrupts";
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().context(CANNOT)?;
    let (mut interrupt, mut terminate, mut hangup) = {
        let _in_runtime = runtime.enter();
        let signals = |kind| signal(kind).context(CANNOT);
        let hangup = (!ignores_hangups()).then(|| signals(SignalKind::hangup())).transpose()?;
        (signals(SignalKind::interrupt())?, signals(SignalKind::terminate())?, hangup)
    };
    let (asked, is_asked) = watch::channel(false);
    let until_dropped = async move {
        let mut first: Option<Instant> = None;
        loop {
            let is_interrupt = tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => true,
                Some(()) = async { hangup.as_mut()?.recv().await } => false,
                () = asked.closed() => return,
            };
            if is_interrupt && is_second(&mut first, Instant::now()) {
                std::process::exit(i32::from(crate::exit::INTERRUPTED));
            }
            if !asked.send_replace(true) {
                notify();
            }
        }
    };
    std::thread::Builder::new()
        .name("interrupts".into())
        .spawn(move || runtime.block_on(until_dropped))
        .context(CANNOT)?;
    Ok(is_asked)
}

/// Whether a signal is a second interrupt. Notes the time of the first one.
fn is_second(first: &mut Option<Instant>, now: Instant) -> bool {
    now - *first.get_or_insert(now) > SAME_INTERRUPT
}

/// Whether the program was started by `nohup`. `SIGHUP` is the lowest bit of the mask (proc(5)).
fn ignores_hangups() -> bool {
    procfs::status(procfs::own_pid()).is_some_and(|status| status.sigign & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_soon_after_the_first_are_the_same_interrupt() {
        let start = Instant::now();
        let mut first = None;
        let seconds = [0, 1, 400, 600].map(|ms| is_second(&mut first, start + Duration::from_millis(ms)));
        assert_eq!(seconds, [false, false, false, true]);
    }
}
