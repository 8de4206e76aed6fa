//! The moment of the long outage: when the workers wait for work.
//!
//! Other faults begin while a command uses the nodes, and so meet busy workers. A worker in production mostly waits, on a blocking
//! request or between two polls, and other code has to bring it back from there.

use std::sync::Arc;
use std::time::Duration;

use history::ScheduledFault;
use machine::Answer;
use nemesis::queue::Gate;
use tokio::time::{Instant, sleep};

use crate::cluster::RunCluster;

/// How long the links of all workers have to be idle, and how long that is waited for. A steady load has only short pauses.
const IDLE_TIMES: [(Duration, Duration); 2] = [
    (Duration::from_millis(200), Duration::from_secs(5)),
    (Duration::from_millis(30), Duration::from_secs(1)),
];
const POLL_PERIOD: Duration = Duration::from_millis(5);

#[derive(derive_more::Debug)]
pub(super) struct OutageGate {
    pub(super) usual: Arc<dyn Gate>,
    #[debug(skip)]
    pub(super) cluster: Arc<RunCluster>,
}

impl OutageGate {
    async fn until_workers_wait(&self) {
        for (idle_time, patience) in IDLE_TIMES {
            let end = Instant::now() + patience;
            while Instant::now() < end {
                if self.cluster.last_traffic_of_workers().is_none_or(|last| last.elapsed() >= idle_time) {
                    return;
                }
                sleep(POLL_PERIOD).await;
            }
        }
    }
}

impl Gate for OutageGate {
    fn next_moment<'a>(&'a self, step: &'a [ScheduledFault]) -> Answer<'a, ()> {
        Box::pin(async move {
            self.usual.next_moment(step).await;

            let outage = self.cluster.own_outage.as_ref().map(ToString::to_string);
            if step.iter().any(|fault| Some(&fault.kind) == outage.as_ref()) {
                self.until_workers_wait().await;
            }
        })
    }
}
