//! Interrupts by the user (Ctrl-C, or `SIGTERM`): the first one ends the run in an orderly way, the second one ends the process
//! at once. The guardian then kills everything that the run has started. A closed terminal (`SIGHUP`) also ends the run in an
//! orderly way, because only that heals the faults of a cluster that runs already.

use anyhow::Context;
use nemesis::procfs;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Becomes true with the first interrupt, and calls `notify`. Keep the receiver until the end of the command: without it
/// interrupts are ignored.
pub(crate) fn listen(notify: impl Fn() + Send + 'static) -> anyhow::Result<watch::Receiver<bool>> {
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
        let mut interrupts = 0;
        loop {
            tokio::select! {
                _ = interrupt.recv() => interrupts += 1,
                _ = terminate.recv() => interrupts += 1,
                Some(()) = async { hangup.as_mut()?.recv().await } => {}
                () = asked.closed() => return,
            }
            if interrupts > 1 {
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

/// Whether the program was started by `nohup`. `SIGHUP` is the lowest bit of the mask (proc(5)).
fn ignores_hangups() -> bool {
    procfs::status(procfs::own_pid()).is_some_and(|status| status.sigign & 1 == 1)
}
