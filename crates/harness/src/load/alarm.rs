//! A timer with microsecond resolution. Timers of the runtime have millisecond resolution, and their delay would count as latency of
//! the system.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::Instant;

pub(super) struct Alarm(AsyncFd<OwnedFd>);

impl Alarm {
    /// Creates a timer in the present runtime.
    #[allow(
        deprecated,
        reason = "the replacement is unsafe, with a condition that an `OwnedFd` always meets"
    )]
    pub(super) fn new() -> io::Result<Self> {
        let timer =
            timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Ok(Self(AsyncFd::with_interest(timer, Interest::READABLE)?))
    }

    /// Waits until a point in time. Cancel-safe.
    pub(super) async fn wait_until(&mut self, moment: Instant) -> io::Result<()> {
        let left = moment.saturating_duration_since(Instant::now());
        // Zero would disarm the timer.
        let it_value = Timespec::try_from(left.max(Duration::from_nanos(1))).map_err(io::Error::other)?;
        let once = Itimerspec { it_interval: Timespec::default(), it_value };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::empty(), &once)?;

        // Readiness is edge-triggered, so the timer need not be read. It may be left over from a cancelled wait.
        loop {
            self.0.readable().await?.clear_ready();
            if Instant::now() >= moment {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timer_never_expires_early_and_can_be_reused() {
        let mut alarm = Alarm::new().unwrap();
        for micros in [0, 1, 300, 2000] {
            let moment = Instant::now() + Duration::from_micros(micros);
            // The first wait is cancelled.
            tokio::select! {
                biased;
                _ = alarm.wait_until(moment + Duration::from_secs(3600)) => panic!("an hour is over"),
                () = std::future::ready(()) => {}
            }
            alarm.wait_until(moment).await.unwrap();
            assert!(Instant::now() >= moment);
        }
    }
}
