//! What has to hold before the states of a recording say anything: its replay is exact, its orderly end passes,
//! and a state that lacks acknowledged writes fails.

use std::time::{Duration, Instant};

use history::Nanos;
use internal::crash::Crash;
use nemesis::disk::recording::Classes;
use nemesis::procfs;

use super::POLL_PERIOD;
use super::job::Job;
use super::nodes::Nodes;
use super::recording::Recorded;
use super::tally::StateResult;
use super::trial::{Case, Mode, Outcome};

/// A start from a crash state first gets so many times as long as one after an orderly stop.
const QUICK_FACTOR: u32 = 4;
const LEAST_QUICK_LIMIT: Duration = Duration::from_secs(2);
/// In a cluster it also gets so many election timeouts.
const QUICK_ELECTIONS: u32 = 10;
const NAMED_FILES: usize = 6;

impl Job<'_> {
    /// The states of a recording; `None` if they are not to be tried. The reason is in the tally then.
    pub(super) async fn controlled_classes(&self, recorded: &Recorded) -> anyhow::Result<Option<Classes>> {
        let scratch = self.paths.dir.join("replay");
        let strongest = self.plan.strongest_crash();
        let mut classes =
            recorded.disks.classes(strongest, &self.cluster.roles, recorded.first_write, &scratch)?;

        // All first starts are alike, and would count as distinct states.
        classes.retain(|class, _| self.is_first || !class.is_first_start);

        let orderly = Case::control(recorded.disks.state_at(Nanos(u64::MAX)));
        self.show("Checking", "the start after an orderly stop");
        if !self.passes(recorded, orderly).await? {
            return Ok(None);
        }
        if !self.is_first {
            return Ok(Some(classes));
        }

        self.show("Checking", "that lost writes are noticed");
        if !self.has_states(recorded, &classes) || !self.notices_losses(recorded).await? {
            return Ok(None);
        }
        self.admit_second_job(recorded, orderly).await?;
        self.shared.began.get_or_init(Instant::now);
        Ok(Some(classes))
    }

    async fn passes(&self, recorded: &Recorded, orderly: Case) -> anyhow::Result<bool> {
        let attempt = self.attempt(recorded, orderly, Mode::Quick).await?;

        let is_cluster = self.cluster.nodes.len() > 1;
        let elections = self.plan.target.election_timeout() * QUICK_ELECTIONS * u32::from(is_cluster);
        self.quick_limit.set((attempt.longest_wait * QUICK_FACTOR).max(elections).max(LEAST_QUICK_LIMIT));

        let result = self.triage(recorded, orderly, attempt).await?;
        if let StateResult::Undecided(why) = &result {
            self.shared.tally.lock().untested(format!("The recorded history could not be decided: {why}"));
        }
        Ok(matches!(result, StateResult::Passed))
    }

    fn has_states(&self, recorded: &Recorded, classes: &Classes) -> bool {
        let mut tally = self.shared.tally.lock();
        let mapped = recorded.disks.mapped_files().iter().take(NAMED_FILES).map(|file| format!("`{file}`"));
        let mapped = mapped.collect::<Vec<_>>().join(", ");
        if mapped.is_empty() {
            return true;
        }

        let limit = format!(
            "The server writes {mapped} through shared mappings, so the disk cannot tell what a kill"
        );
        let fix = "If no start depends on these files, name them in `scratch` of [crashes]";
        if self.plan.strongest_crash() != Crash::Kill {
            tally
                .remark(format!("{limit} keeps meanwhile. Those moments were tried as power failures only."));
            return true;
        }

        // After the load only the orderly stop is left.
        let states = classes.iter().filter(|(class, _)| !class.is_first_start).flat_map(|(_, states)| states);
        let load_end = recorded.steps.last().map(|step| step.began);
        let has_states = states.into_iter().any(|state| Some(recorded.disks.time(state.point)) < load_end);
        if has_states {
            tally.remark(format!("{limit} keeps meanwhile. Those moments were left out. {fix}."));
        } else {
            tally.untested(format!(
                "{limit} keeps. {fix}. If it survives power failures, use `--nemesis power`."
            ));
        }
        has_states
    }

    /// Judges the data from before the load by the whole history. That shows what no look at files can: data
    /// in another service or in shared memory, and a check that accepts old states.
    async fn notices_losses(&self, recorded: &Recorded) -> anyhow::Result<bool> {
        let before_load = Case::control(recorded.disks.state_at(recorded.opened));
        let attempt = self.attempt(recorded, before_load, Mode::ExpectingLoss).await?;

        let is_noticed = matches!(attempt.outcome, Outcome::Failed(_));
        if !is_noticed {
            self.shared.tally.lock().untested(format!(
                "With {{data}} set back to before the load, `{}` found nothing missing, so it could not show a \
                 loss in any state. Make the server keep all its data in {{data}}, and use a workload that checks \
                 acknowledged writes, such as `durability` or `set`.",
                self.plan.workload.name()
            ));
        }
        Ok(is_noticed)
    }

    /// Keeps the cluster running until a second one has started. If both need the same port or lock file, they
    /// would otherwise fail each other's states at random.
    async fn admit_second_job(&self, recorded: &Recorded, orderly: Case) -> anyhow::Result<()> {
        let shared = self.shared;
        let recording_time = recorded.disks.time(orderly.state.point).into();
        let Some(room) = shared.room_for(recorded.memory_bytes + recorded.disks.bytes(), recording_time)
        else {
            return Ok(());
        };

        self.show("Starting", "a second cluster");
        recorded.disks.restore(&self.cluster.processes, orderly.state).await?;
        let started = Nodes::new(self, self.full_limit()).start(&self.cluster.nodes).await;
        started.map_err(|setback| setback.into_error().context("a state that had passed did not start"))?;

        shared.room.get_or_init(|| room);
        while shared.can_share_machine.get().is_none() {
            tokio::time::sleep(POLL_PERIOD).await;
        }
        self.cluster.end_all().await
    }

    /// The resident memory of all nodes.
    pub(super) fn memory_bytes(&self) -> u64 {
        let processes = self.cluster.nodes.iter().flat_map(|node| self.cluster.processes.tree(node));
        processes.filter_map(|process| procfs::status(process.pid)?.vmrss).sum::<u64>() << 10
    }

    /// Shows what the first job does before the progress bar begins.
    pub(super) fn show(&self, word: &str, text: &str) {
        if self.is_first {
            self.shared.progress.now(word, text);
        }
    }
}
