//! The commands of one checkout, and which of two checkouts has its turn in an upgrade.
//!
//! An execution that begins while a node has the old build is one of the baseline. A release may change a behaviour together with its
//! test, so the failure of such a test shows nothing once it can have reached the other build.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::Caveat;
use machine::FaultPeriod;
use machine::process::Age;
use parking_lot::Mutex;
use tokio::task::block_in_place;
use workloads::commands::Commands;
use workloads::commands::end::{Cut, Outcome};

use super::choice::{Choice, Command};
use super::launch::Launch;
use super::{CommandLoad, Execution};
use crate::cluster::RunCluster;
use crate::plan::Plan;
use crate::plan::upgrade::TwoBuilds;
use crate::plan::upgrade_commands::is_same_command;

pub(super) struct Suite {
    pub(super) commands: Commands,
    pub(super) choice: Choice,
    pub(super) launch: Launch,
    /// The commands that have ended with status 0.
    pub(super) succeeded: Mutex<BTreeSet<String>>,
}

impl Suite {
    /// That of the plan, and that of its baseline if it has one of its own.
    pub(super) fn of_builds(
        plan: &Plan,
        builds: Option<&TwoBuilds>,
        cluster: &Arc<RunCluster>,
    ) -> anyhow::Result<(Self, Option<Self>)> {
        let plans = builds.map(|builds| plan.of_both_checkouts(builds)).transpose()?;
        let Some([old, new]) = plans.flatten() else { return Ok((Self::of(plan, Age::New, cluster)?, None)) };

        let old = Self::of(&old, Age::Old, cluster)?;
        let mut new = Self::of(&new, Age::New, cluster)?;
        new.choice.follow(&old.choice);
        Ok((new, Some(old)))
    }

    fn of(plan: &Plan, age: Age, cluster: &Arc<RunCluster>) -> anyhow::Result<Self> {
        let commands = plan.commands.clone().expect("invariant: the workload is commands");
        Ok(Self {
            choice: Choice::new(&commands, age, plan.seed, plan.concurrency),
            launch: Launch::new(plan, &commands, cluster)?,
            succeeded: Mutex::default(),
            commands,
        })
    }
}

impl CommandLoad {
    /// The suite whose commands begin now.
    pub(super) fn suite(&self) -> &Suite {
        self.old_suite.as_ref().filter(|_| self.cluster.has_old_build()).unwrap_or(&self.own_suite)
    }

    pub(super) fn suite_of(&self, command: &Command) -> &Suite {
        self.old_suite.as_ref().filter(|_| command.age == Age::Old).unwrap_or(&self.own_suite)
    }

    pub(super) fn has_turn(&self, command: &Command) -> bool {
        std::ptr::eq(self.suite(), self.suite_of(command))
    }

    fn is_before_faults(&self) -> bool {
        self.sink.activity().period() == FaultPeriod::BeforeFaults
    }

    /// Whether a test can reach a build that it was not written for. The upgrade is the first fault.
    pub(super) fn can_reach_other_build(&self, command: &Command) -> bool {
        command.is_load() && !self.is_before_faults() && (command.age == Age::Old || !self.has_turn(command))
    }

    /// Whether both checkouts have this test. It then has to pass with any mixture of their builds.
    pub(super) fn is_in_both(&self, command: &Command) -> bool {
        let Some(old) = &self.old_suite else { return true };
        let suites = [old, &self.own_suite];

        // The files of an image are not compared.
        let has = |suite: &&Suite| {
            !suite.launch.has_containers() && suite.commands.functions().contains(&command.name)
        };
        suites.iter().all(has)
            && old.commands.expects_faults == self.commands.expects_faults
            && block_in_place(|| {
                is_same_command(suites.map(|suite| (&suite.commands, suite.launch.example(command))))
            })
    }

    /// How a message about a failure of this command begins, if that is one of the baseline.
    pub(super) fn on_baseline(&self, command: &Command) -> Option<&'static str> {
        let words = match command.age {
            Age::Old => "the baseline fails its own tests",
            Age::New => "the baseline fails the tests of the new checkout",
        };
        (self.is_upgrade && self.is_before_faults()).then_some(words)
    }

    /// Tells the verdict which build a failure has met, once for each command.
    pub(super) fn remark_on_build(&self, command: &Command, execution: &Execution) {
        let name = &command.name;
        let detail = match execution.outcome {
            Outcome::Failure if execution.on_baseline.is_some() => {
                format!("`{name}` has failed on the baseline, before the upgrade.")
            }
            Outcome::Cut(Cut::ByOtherBuild) => format!(
                "`{name}` has failed during the upgrade. That is not judged, because the tests of the two checkouts may differ."
            ),
            _ => return,
        };
        if self.remarks.lock().insert(detail.clone()) {
            self.sink.caveat(Caveat::Remark { detail });
        }
    }
}
