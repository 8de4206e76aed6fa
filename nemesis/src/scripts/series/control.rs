//! The control for a start that has failed with breakpoints.
//!
//! Such a start has two suspects: the breakpoints, and what a kill at a site has left. So the node is started again, each time directly
//! after a start that served, without and with the same breakpoints.

use history::StartControl;
use machine::process::{READY_LIMIT, SiteWatch};
use machine::procfs::Identity;
use tokio::time::sleep;

use super::Playing;
use super::walk::LEAST_LIFE;
use crate::faults::fault::FaultError::{self, NotApplicable, NotReady};

/// A start with breakpoints that has ended or has not become ready.
pub(super) struct FailedStart {
    pub(super) process: Identity,
    pub(super) sites: Vec<usize>,
    pub(super) follows_interruption: bool,
    /// What was seen of the node.
    pub(super) reason: String,
}

impl Playing<'_> {
    /// Returns the error that ends the walk. A start that fails without breakpoints is an ordinary failed restart.
    pub(super) async fn control(&mut self, watch: &mut SiteWatch, failed: FailedStart) -> FaultError {
        let processes = self.cluster.processes();
        let node = self.series.node.clone();
        let has_hung = processes.identity(&node) == Some(failed.process);

        match self.fails_again(watch, failed.sites).await {
            Ok(Some(again)) => {
                for process in [failed.process, again] {
                    processes.note_start_control(&node, process, StartControl::Breakpoints);
                }
                NotApplicable(format!("{node} starts only without breakpoints"))
            }
            // A hang has no exit that would report it, and the control has cured it.
            Ok(None) if has_hung => NotReady(node, failed.reason),
            Ok(None) if failed.follows_interruption => {
                processes.note_start_control(&node, failed.process, StartControl::InterruptedStart);
                NotApplicable(format!("{node} has failed to start after a kill at a site"))
            }
            Ok(None) => NotApplicable(format!("{node} has failed to start once")),
            Err(error) => error,
        }
    }

    /// The process of a further start with these breakpoints, if that fails too. The node serves afterwards.
    async fn fails_again(
        &mut self,
        watch: &mut SiteWatch,
        sites: Vec<usize>,
    ) -> Result<Option<Identity>, FaultError> {
        watch.disarm();
        if self.series.has_sides {
            self.perform("heal links").await?;
        }

        // The first start only serves. A server may fail once after any kill, so the second one is the control.
        for _ in 0..2 {
            self.kill_if_running().await?;
            self.perform("start V").await?;
            sleep(LEAST_LIFE).await;
        }

        self.perform("kill V").await?;
        let process = self.start_with_sites(watch, sites, Vec::new()).await?;
        let ready = self.cluster.wait_ready(&self.series.node, READY_LIMIT).await;

        // A server may listen before it checks its code.
        sleep(LEAST_LIFE).await;
        watch.disarm();

        let has_failed = ready.is_err() || self.has_ended(process);
        if has_failed {
            self.kill_if_running().await?;
        }
        self.perform("start V").await?;
        Ok(has_failed.then_some(process))
    }

    /// Returns the process, which may have ended already.
    pub(super) async fn start_with_sites(
        &mut self,
        watch: &SiteWatch,
        watched: Vec<usize>,
        holding: Vec<usize>,
    ) -> Result<Identity, FaultError> {
        watch.arm_starts(watched, holding);
        let started = self.perform("try start V").await;
        watch.arm_starts(Vec::new(), Vec::new());
        started?;

        let processes = self.cluster.processes();
        let node = &self.series.node;
        let process = processes.identity(node).or_else(|| Some(processes.last_end(node)?.0));
        process.ok_or_else(|| NotApplicable(format!("{node} has no process")))
    }

    pub(super) fn has_ended(&self, process: Identity) -> bool {
        self.cluster.processes().identity(&self.series.node) != Some(process)
    }

    async fn kill_if_running(&mut self) -> Result<(), FaultError> {
        match self.perform("kill V").await {
            Err(error) if error.is_lost_precondition() => Ok(()),
            killed => killed,
        }
    }
}
