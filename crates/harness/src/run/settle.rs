//! `settle`: time for background work, between the recovery and the final reads.
//!
//! The system is read during that time, so that waiting hides no wrong or duplicate effect. These *early reads*
//! are recorded without the mark `final`. The whole time is used, whatever they return: a duplicate may come last.
//! A system with a [backlog] gets the time several times.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use history::{Caveat, read_history};
use machine::starvation;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout};
use workloads::Template;

use super::backlog::{self, Complaints};
use super::examination::MOST_LIMITS;
use super::settle_time::SettleTime;
use crate::load::final_reads::FinalReads;
use crate::load::stop::Reason;
use crate::load::{Load, Session, join};
use crate::progress::Progress;

/// How often everything is read, at equal distances.
const ROUNDS: u32 = 5;
/// The least pause between the further reads in a time that is lengthened.
const LEAST_PAUSE: Duration = Duration::from_secs(1);

/// Returns the sessions for the final reads, and a caveat if the system still has a backlog.
pub(super) async fn wait(
    load: &Load,
    history: &Path,
    time: Duration,
    reads: FinalReads,
    mut sessions: Vec<Session>,
    progress: &Progress,
) -> anyhow::Result<(Vec<Session>, Option<Caveat>)> {
    let clock = load.recorder.clock;
    let start = clock.now();
    let mut first = None;
    let mut before = Complaints::new();
    let mut shrinking = Vec::new();
    let mut shown = None;

    for given in 1..=MOST_LIMITS {
        let period = clock.now();
        sessions = read_for(time, reads.clone(), sessions).await?;
        if reads.templates.is_empty() || !reads.has_recovered || reads.stop.has(Reason::Broken) {
            return Ok((sessions, None));
        }

        load.recorder.flush().await;
        let workload = load.workload.clone();
        let path = history.to_owned();
        let check = move || {
            read_history(&path).map(|(history, _)| backlog::complaints(&*workload, history, start, period))
        };
        let complaints = spawn_blocking(check).await.context("a check panicked")??;
        if complaints.is_empty() {
            return Ok((sessions, None));
        }

        // A starved system may have got too little time in this period to finish anything.
        let first = first.get_or_insert_with(|| complaints.clone());
        let was_starved = !starvation::starved_waits(clock.instant(period)).is_empty();
        shrinking = backlog::fewer(if was_starved { first } else { &before }, &complaints);
        before = complaints;

        // Starvation lengthens each period, so their sum is not known.
        drop(shown.take());
        shown = (given < MOST_LIMITS).then(|| {
            progress.awaiting(&format!("a backlog, in period {} of at most {MOST_LIMITS}", given + 1))
        });
    }

    let waited = clock.now() - start;
    Ok((sessions, (!shrinking.is_empty()).then_some(Caveat::Backlog { waited, anomalies: shrinking })))
}

/// Waits, and performs the early reads in each session.
async fn read_for(time: Duration, reads: FinalReads, sessions: Vec<Session>) -> anyhow::Result<Vec<Session>> {
    let settling = Arc::new(Settling { start: Instant::now(), time, end: SettleTime::of(time), reads });

    let tasks = sessions.into_iter().map(|mut session| {
        let settling = settling.clone();
        async move {
            settling.read_in(&mut session).await;
            Ok(session)
        }
    });
    join(tasks.collect(), "an early reader panicked").await
}

struct Settling {
    start: Instant,
    time: Duration,
    end: SettleTime,
    reads: FinalReads,
}

impl Settling {
    async fn read_in(&self, session: &mut Session) {
        for round in 1.. {
            for template in self.reads.templates.iter() {
                // The first round sees all that a run without `settle` would see.
                let is_late = round > 1 && self.is_over();
                if is_late || !self.read(session, template).await {
                    break;
                }
            }

            // The reads go on while starvation lengthens the time, because only they show whether the system still works.
            let is_over = async {
                if round < ROUNDS {
                    sleep_until(self.start + self.time * round / ROUNDS).await;
                    return false;
                }
                sleep_until(self.start + self.time).await;
                timeout(LEAST_PAUSE.max(self.time / ROUNDS), self.end.over()).await.is_ok()
            };
            tokio::select! {
                is_over = is_over => if is_over { return },
                () = self.reads.stop.wait_for(Reason::Broken) => return,
            }
        }
    }

    async fn read(&self, session: &mut Session, template: &Template) -> bool {
        let gives_up = |error: &str| self.is_over() || self.reads.is_refusal(error);
        session.one_by_one(std::slice::from_ref(template), &self.reads.stop, false, gives_up).await
    }

    fn is_over(&self) -> bool {
        self.end.is_over()
    }
}
