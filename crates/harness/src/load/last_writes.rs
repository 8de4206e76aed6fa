//! A few more operations of each worker after the load, so that the last restart follows acknowledged writes at once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use workloads::shape::Access;

use super::home::Home;
use super::{Load, Session};

/// They end when each worker has had so many writes acknowledged on average.
const WRITES_PER_WORKER: u32 = 2;
/// A worker begins no operation after this time, or after so many templates.
const LONGEST_TIME: Duration = Duration::from_secs(2);
const MOST_TEMPLATES: u64 = 50;

impl Load {
    /// Continues the templates from `used` on, with new processes. Returns how many are used up then.
    pub(crate) async fn write_again(self: &Arc<Self>, used: u64) -> u64 {
        let first = used.next_multiple_of(self.workload.properties().sequence.unwrap_or(1));
        let first_process = self.unused_process();
        let deadline = Instant::now() + LONGEST_TIME;
        let acknowledged = parking_lot::Mutex::new(0);

        let work = async |worker: u32| {
            let now = || self.recorder.clock.now();
            let mut home =
                Home::new(&self.client_nodes, self.seed, worker, true, self.election_timeout, now());
            let mut session = Session::open(self.clone(), first_process + worker, home.node().clone(), true);

            let mut next = first;
            while next < first + MOST_TEMPLATES
                && *acknowledged.lock() < WRITES_PER_WORKER * self.workers
                && Instant::now() < deadline
            {
                let template = self.shape.template(&*self.workload, worker, next, Access::Any);
                next += 1;

                let Some((writes, completion)) = session.perform_once(&template).await else { continue };
                *acknowledged.lock() += u32::from(writes && completion.is_ok());
                if let Some(pause) = session.choose_node(&completion, &mut home, now()) {
                    sleep(pause).await;
                }
            }
            next
        };
        join_all((0..self.workers).map(work)).await.into_iter().fold(used, u64::max)
    }
}
