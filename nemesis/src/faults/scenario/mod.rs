//! Directed scenarios: scripts of faults that wait for the cluster state in which a certain bug would appear.
//!
//! `script` is the language, `shipped` has the scenarios of the suite, and `execution` performs the steps. A scenario is a
//! fault like any other: the steps before the first change choose the nodes, the first change is verified as its
//! evidence, the other steps follow while it is active, and the heal undoes the rest. Every step is recorded.
//!
//! A step whose precondition does not hold (there is no leader, a node is down because of another fault) ends the
//! scenario: the rest is recorded as skipped, with the reason, and the scenario counts as without effect, so that a run
//! without any completed scenario is `unknown`. A step that cannot be verified is a failure, as for any fault.

mod execution;
mod script;
mod shipped;

use std::collections::BTreeMap;

use async_trait::async_trait;
use history::ScheduledFault;
use tokio::sync::watch;

use crate::fault::{Activity, Fault, FaultError, Request, Scope, Skip};
use crate::faults::description::{Argument, Description, Need, resolve};
use crate::selection::quorum::minority;
use crate::{Cluster, Kind, Nemesis};
use execution::{Context, Execution};

pub(crate) use script::Script;
pub use script::ScriptError;
pub use shipped::{SHIPPED, Shipped, UnknownScenario};

pub(crate) const SCENARIO: Description = Description {
    argument: Argument::Required("NAME"),
    needs: &[Need::NETWORK],
    ..Description::new(
        "scenario",
        "plays a script of faults that wait for the state of the cluster: one of those below, or a file",
        resolve::<Scenario>,
    )
};

/// The time limit of the steps before the first change, in election timeouts: an election, and some time to observe it.
const OPENING_UNITS: u32 = 10;

/// The scripts of the scenarios among some nemeses.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Scripts(BTreeMap<String, Script>);

impl Scripts {
    /// Reads the scripts: shipped ones by name, others from files.
    ///
    /// # Errors
    /// When a script does not exist or is invalid.
    pub fn load(nemeses: &[Nemesis]) -> Result<Self, UnknownScenario> {
        let names =
            nemeses.iter().filter(|nemesis| nemesis.kind() == Kind::Scenario).filter_map(Nemesis::argument);
        names.map(|name| Ok((name.to_owned(), shipped::load(name)?))).collect::<Result<_, _>>().map(Self)
    }

    /// Whether a script changes members, which needs a target that offers it.
    pub fn change_members(&self) -> bool {
        self.0.values().any(Script::changes_members)
    }

    /// Whether a script fails the power of nodes, which needs simulated disks.
    pub fn need_disks(&self) -> bool {
        self.0.values().any(Script::needs_disks)
    }

    /// The script of a scenario.
    pub(crate) fn get(&self, nemesis: &Nemesis) -> Option<&Script> {
        self.0.get(nemesis.argument()?)
    }
}

/// Whether a scheduled scenario fails the power of nodes. The script is that of the schedule, whose file may have changed.
pub fn needs_disks(scheduled: &ScheduledFault) -> bool {
    let is_scenario = Kind::find(&scheduled.kind) == Some(Kind::Scenario);
    is_scenario && Script::parse("", &scheduled.selector).is_ok_and(|script| script.needs_disks())
}

/// A running scenario.
pub(crate) struct Scenario {
    script: Script,
    execution: Execution,
    /// The number of completed steps.
    done: usize,
    first_evidence: String,
    /// Why the rest was not done.
    halted: Option<String>,
}

#[async_trait]
impl Fault for Scenario {
    /// The selector of a scenario is its whole script in one line.
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Result<(Scope, Self), Skip> {
        let name = request.argument.unwrap_or_default();
        let script = Script::parse(name, request.selector).map_err(|error| Skip(error.to_string()))?;
        let nodes = cluster.processes().nodes();
        if nodes.len() < script.nodes_needed {
            return Err(Skip(format!(
                "it needs {} nodes, and there are {}",
                script.nodes_needed,
                nodes.len()
            )));
        }
        let mut execution = Execution::new(request.id, request.seed);
        let done = open(&mut execution, cluster, &script).await?;
        let leaves_quorum = script.harms(nodes.len()) <= minority(nodes.len());
        let scope = Scope { nodes, detail: execution.named_nodes(), leaves_quorum };
        Ok((scope, Self { script, execution, done, first_evidence: String::new(), halted: None }))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        self.execution.prepare(cluster, &self.script).await?;
        let activity = Activity::default();
        self.first_evidence = self.step(cluster, &activity).await?;
        Ok(())
    }

    async fn evidence(&mut self, _cluster: &dyn Cluster) -> Result<String, FaultError> {
        Ok(self.first_evidence.clone())
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        while self.done < self.script.steps.len() {
            match self.step(cluster, activity).await {
                Ok(seen) => activity.record(seen).await,
                Err(error) if error.is_lost_precondition() => {
                    self.halted = Some(error.to_string());
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        let steps = self.script.steps.len();
        (self.done == steps).then(|| format!("all {steps} steps were done"))
    }

    fn unfinished(&self) -> Option<String> {
        let reason = self.halted.as_deref()?;
        let step = &self.script.steps[self.done].text;
        Some(format!("step {} of {}, `{step}`: {reason}", self.done + 1, self.script.steps.len()))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        self.execution.heal(cluster).await
    }
}

impl Scenario {
    /// Performs the next step; returns a description of what was observed.
    async fn step(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<String, FaultError> {
        let line = &self.script.steps[self.done];
        let seen = self.execution.perform(&line.step, Context { cluster, activity }).await?;
        let done = format!("{}: {seen}", line.text);
        self.done += 1;
        Ok(done)
    }
}

/// Performs the steps before the first change; returns their number.
async fn open(execution: &mut Execution, cluster: &dyn Cluster, script: &Script) -> Result<usize, Skip> {
    let over = watch::Sender::new(false);
    let activity = Activity::new(&over, None);
    let limit = cluster.election_timeout() * OPENING_UNITS;
    let deadline = async {
        tokio::time::sleep(limit).await;
        over.send_replace(true);
        std::future::pending::<()>().await;
    };
    let steps = async {
        let mut done = 0;
        for line in script.steps.iter().take_while(|line| !line.step.changes()) {
            match execution.perform(&line.step, Context { cluster, activity: &activity }).await {
                Ok(_) => done += 1,
                Err(error) => return Err(Skip(format!("`{}`: {error}", line.text))),
            }
        }
        Ok(done)
    };
    tokio::select! {
        () = deadline => unreachable!("invariant: it never ends"),
        opened = steps => opened,
    }
}
