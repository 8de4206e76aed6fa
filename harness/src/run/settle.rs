//! `settle`: time for background work, between the recovery and the final reads.
//!
//! The system is read during that time, so that waiting hides no wrong or duplicate effect. These *early reads*
//! are recorded without the mark `final`. The whole time is used, whatever they return: a duplicate may come last.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use workloads::Template;

use crate::load::final_reads::FinalReads;
use crate::load::stop::Reason;
use crate::load::{Session, join};

/// How often everything is read, at equal distances.
const ROUNDS: u32 = 5;

/// Waits, and performs the early reads in each session. Returns the sessions for the final reads.
pub(super) async fn wait(
    time: Duration,
    reads: FinalReads,
    sessions: Vec<Session>,
) -> anyhow::Result<Vec<Session>> {
    let settling = Arc::new(Settling { start: Instant::now(), time, reads });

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
    reads: FinalReads,
}

impl Settling {
    async fn read_in(&self, session: &mut Session) {
        for round in 1..=ROUNDS {
            for template in self.reads.templates.iter() {
                // The first round sees all that a run without `settle` would see.
                let is_late = round > 1 && self.is_over();
                if is_late || !self.read(session, template).await {
                    break;
                }
            }

            tokio::select! {
                () = sleep_until(self.start + self.time * round / ROUNDS) => {}
                () = self.reads.stop.wait_for(Reason::Broken) => return,
            }
        }
    }

    async fn read(&self, session: &mut Session, template: &Template) -> bool {
        let gives_up = |error: &str| self.is_over() || self.reads.is_refusal(error);
        session.one_by_one(std::slice::from_ref(template), &self.reads.stop, false, gives_up).await
    }

    fn is_over(&self) -> bool {
        self.start.elapsed() >= self.time
    }
}
