//! A wait for an absolute deadline ends when the clock of the node shows it: neither before, nor a day later.

use std::time::Duration;

use machine::clock::{Area, Movement, NodeClock};
use strum::VariantArray;

use super::programs::{compiled, has};
use super::{DAY, SECOND, Watched};
use crate::common::{eventually, holds, n};

const WAYS: [&str; 7] = ["condition", "sleep", "other-clock", "inheritance", "signal", "periodic", "timerfd"];
const HOUR: i64 = 3_600 * SECOND;

impl Watched {
    /// Starts `waits.c` after a change of the clock.
    async fn waiting(area: Area, length_ns: i64, change: impl FnOnce(&NodeClock)) -> Option<Self> {
        if !has("gcc", "gcc") {
            return None;
        }
        let host = compiled("waits.c", include_str!("waits.c"), "gcc -std=gnu23 -pthread -o waits waits.c");
        let arguments = [
            "waits",
            if area == Area::Wall { "wall" } else { "monotonic" },
            &(length_ns / 1_000_000).to_string(),
        ];
        let command = host.command(&n(1), host.path("waits").to_str().unwrap(), &arguments).await;

        host.processes.add(n(1), command.unwrap());
        let clock = host.processes.give_clock(&n(1), &host.path("clock"), &[area]).unwrap();
        change(&clock);
        host.processes.launch(&n(1)).await.unwrap();
        Some(Self { host, clock })
    }

    fn count(&self, word: &str) -> [usize; WAYS.len()] {
        let log = self.log();
        WAYS.map(|way| log.matches(&format!("{way} {word}")).count())
    }

    /// Waits until each way has begun so many waits. None may have gone wrong.
    async fn have_begun(&self, waits: usize) {
        let have_begun = holds(|| self.count("begins").iter().all(|begun| *begun >= waits)).await;
        assert!(have_begun, "{WAYS:?} have begun {:?} waits", self.count("begins"));
        assert_eq!([self.count("fails"), self.count("is early")], [[0; WAYS.len()]; 2], "{WAYS:?}");
    }
}

#[tokio::test]
async fn wait_ends_at_its_deadline_while_the_clock_is_wrong() {
    let wall =
        [Movement::Jump(DAY), Movement::Jump(-DAY), Movement::Drift(-0.5)].map(|one| (Area::Wall, one));
    let monotonic = [Movement::Jump(DAY), Movement::Drift(1.0)].map(|one| (Area::Monotonic, one));

    for (area, movement) in wall.into_iter().chain(monotonic) {
        let change = |clock: &NodeClock| _ = clock.change(area, movement);
        let Some(watched) = Watched::waiting(area, SECOND / 50, change).await else { return };
        watched.have_begun(5).await;
    }
}

#[tokio::test]
async fn wait_ends_when_the_clock_jumps_past_its_deadline() {
    for &area in Area::VARIANTS {
        let Some(watched) = Watched::waiting(area, HOUR, |_| {}).await else { return };
        for waits in 1..=5 {
            watched.have_begun(waits).await;
            // A jump before the deadline ends nothing, and must not make the next one miss it.
            watched.clock.change(area, Movement::Jump(HOUR / 2));
            tokio::time::sleep(Duration::from_millis(20)).await;
            assert_eq!(watched.count("ends"), [waits - 1; WAYS.len()]);
            watched.clock.change(area, Movement::Jump(HOUR / 2));
        }
        watched.have_begun(6).await;
    }
}

#[tokio::test]
async fn wait_goes_on_when_the_clock_jumps_back() {
    const LENGTH: Duration = Duration::from_secs(3);
    let Some(watched) = Watched::waiting(Area::Wall, LENGTH.as_nanos() as i64, |_| {}).await else { return };
    watched.have_begun(1).await;

    watched.clock.change(Area::Wall, Movement::Jump(-DAY));
    tokio::time::sleep(LENGTH).await;
    watched.clock.make_right(Area::Wall);
    watched.have_begun(2).await;
}

#[tokio::test]
async fn paused_process_stays_paused_and_gets_its_deadlines_afterwards() {
    let Some(watched) = Watched::waiting(Area::Wall, HOUR, |_| {}).await else { return };
    let processes = &watched.host.processes;
    watched.have_begun(1).await;

    processes.pause(&n(1)).await.unwrap();
    eventually("all tasks are stopped", || watched.host.tasks(&n(1)).all_stopped()).await;
    watched.clock.change(Area::Wall, Movement::Jump(HOUR));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(watched.count("begins"), [1; WAYS.len()]);

    // A pause makes `epoll_wait` and `sigwaitinfo` fail on any machine.
    processes.resume(&n(1)).await.unwrap();
    eventually("the waits end", || watched.count("ends")[..4] == [1; 4]).await;
}

#[tokio::test]
async fn only_a_signal_with_a_handler_interrupts_a_wait() {
    if !has("gcc", "gcc") {
        return;
    }
    let host =
        compiled("ignored.c", include_str!("ignored.c"), "gcc -std=gnu23 -pthread -o ignored ignored.c");
    let command = host.command(&n(1), host.path("ignored").to_str().unwrap(), &["ignored"]).await;
    host.processes.add(n(1), command.unwrap());
    let clock = host.processes.give_clock(&n(1), &host.path("clock"), &[Area::Wall]).unwrap();
    host.processes.launch(&n(1)).await.unwrap();

    let watched = Watched { host, clock };
    eventually("all waits end", || watched.log().contains("done")).await;
    assert_eq!(watched.log().trim(), "timeout ".repeat(9) + &"interrupted ".repeat(3) + "done");
}
