//! What has to hold before the states of a recording say anything: its replay is exact, its orderly stops pass,
//! and a state that lacks acknowledged writes fails.

use std::time::{Duration, Instant};

use history::Nanos;
use internal::crash::Crash;
use machine::disk::recording::Classes;
use machine::procfs;

use super::POLL_PERIOD;
use super::budget::Stage;
use super::job::Job;
use super::nodes::Nodes;
use super::recording::Recorded;
use super::trial::{Case, Mode, Outcome};
use crate::judge::crash_state::Proof;

/// A start from a crash state first gets so many times as long as one after an orderly stop.
const QUICK_FACTOR: u32 = 4;
const LEAST_QUICK_LIMIT: Duration = Duration::from_secs(2);
/// In a cluster it also gets so many election timeouts.
const QUICK_ELECTIONS: u32 = 10;
/// Kills alone test too little if shared mappings rule out this share of the load.
const MOST_MAPPED_SHARE: f64 = 0.5;
const NAMED_FILES: usize = 6;

/// What the start after an orderly stop has shown.
enum OrderlyStart {
    Passed,
    /// The failure has a finding.
    Failed,
    /// The checks say nothing about this recording.
    Unchecked,
}

impl Job<'_> {
    /// The states of a recording; `None` if they are not to be tried. The reason is in the tally then.
    pub(super) async fn controlled_classes(&self, recorded: &Recorded) -> anyhow::Result<Option<Classes>> {
        let scratch = self.paths.dir.join("replay");
        let strongest = self.plan.strongest_crash();
        let mut classes =
            recorded.disks.classes(strongest, &self.cluster.roles, recorded.first_write, &scratch)?;

        // All first starts are alike, and would count as distinct states.
        classes.retain(|class, _| self.is_first || !class.is_first_start);

        if let Some(end) = recorded.violated_from {
            return self.classes_before(recorded, classes, end).await;
        }

        let orderly = Case::control(recorded.disks.state_at(Nanos(u64::MAX)));

        // This comes before any trial writes: a store outside {data} would keep that.
        self.show("Checking", "that lost writes are noticed");
        if self.is_first && !self.depends_on_data(recorded, orderly).await? {
            return Ok(None);
        }

        self.show("Checking", "the start after an orderly stop");
        match self.try_orderly_start(recorded, orderly).await? {
            OrderlyStart::Passed => {}
            OrderlyStart::Failed if !self.is_first || self.has_states(recorded) => {
                return self.classes_before(recorded, classes, Nanos(u64::MAX)).await;
            }
            OrderlyStart::Failed | OrderlyStart::Unchecked => return Ok(None),
        }
        if !self.is_first {
            return Ok(Some(classes));
        }
        if !self.has_states(recorded) || !self.can_go_back(recorded).await? {
            return Ok(None);
        }

        self.admit_second_job(recorded, orderly).await?;
        self.shared.began.get_or_init(Instant::now);
        Ok(Some(classes))
    }

    /// The states before a failure of the recording or of its orderly stop may show another bug, unless the server has
    /// state elsewhere.
    async fn classes_before(
        &self,
        recorded: &Recorded,
        mut classes: Classes,
        end: Nanos,
    ) -> anyhow::Result<Option<Classes>> {
        classes
            .values_mut()
            .for_each(|states| states.retain(|state| recorded.disks.time(state.point) <= end));
        classes.retain(|_, states| !states.is_empty());

        self.show("Checking", "the start from the data before the load");
        let before_load = Case::control(recorded.disks.state_at(recorded.opened));
        let attempt = self.trial(recorded, before_load, Mode::Reading(recorded.opened)).await?;
        if self.has_failed(recorded, before_load, attempt.outcome).await? {
            if self.is_first && !self.shared.must_end_waits() {
                let sentence = "No crash state was tried, because the data from before the load fails too.";
                self.shared.tally.lock().remark(sentence.to_owned());
            }
            return Ok(None);
        }

        self.set_quick_limit(attempt.longest_wait);
        self.shared.began.get_or_init(Instant::now);
        Ok(Some(classes))
    }

    /// Whether a trial has failed whose responses may be wrong by design. The failures of its nodes are kept.
    async fn has_failed(&self, recorded: &Recorded, case: Case, outcome: Outcome) -> anyhow::Result<bool> {
        let (Outcome::Failed(mut evidence) | Outcome::GivenUp(mut evidence)) = outcome else {
            return Ok(false);
        };

        evidence.failures.retain(|failure| matches!(failure.proof, Proof::Node(_) | Proof::Exit { .. }));
        self.keep_others(recorded, case, &evidence, None).await?;
        Ok(true)
    }

    fn set_quick_limit(&self, usual_wait: Duration) {
        let is_cluster = self.cluster.nodes.len() > 1;
        let elections = self.plan.target.election_timeout() * QUICK_ELECTIONS * u32::from(is_cluster);
        self.quick_limit.set((usual_wait * QUICK_FACTOR).max(elections).max(LEAST_QUICK_LIMIT));
        self.shared.quick_limit.get_or_init(|| self.quick_limit.get());
    }

    async fn try_orderly_start(&self, recorded: &Recorded, orderly: Case) -> anyhow::Result<OrderlyStart> {
        let attempt = self.attempt(recorded, orderly, Mode::Quick).await?;

        // A wait that has failed says nothing about the usual one.
        let usual_wait = match &attempt.outcome {
            Outcome::Failed(evidence) | Outcome::GivenUp(evidence) => {
                evidence.second_start.as_ref().map(|start| start.longest_wait_before)
            }
            _ => Some(attempt.longest_wait),
        };
        if let Some(wait) = usual_wait {
            self.set_quick_limit(wait);
        }

        self.triage(recorded, orderly, &attempt.outcome).await?;

        // The next trial gets beyond these failures.
        if let Outcome::Failed(evidence) = &attempt.outcome
            && evidence.failures.iter().all(|failure| self.goes_on_beside(failure))
        {
            return Box::pin(self.try_orderly_start(recorded, orderly)).await;
        }

        let mut tally = self.shared.tally.lock();
        Ok(match attempt.outcome {
            Outcome::Passed => OrderlyStart::Passed,
            // That is the work of the kill in between, and a crash state shows it better.
            Outcome::Failed(evidence) | Outcome::GivenUp(evidence) if evidence.is_at_second_start() => {
                OrderlyStart::Passed
            }
            Outcome::GivenUp(_) if self.shared.must_end_waits() => OrderlyStart::Unchecked,
            Outcome::Failed(_) | Outcome::GivenUp(_) => OrderlyStart::Failed,
            Outcome::Undecided(why) => {
                tally.undecided(format!("The recorded history could not be decided: {why}."));
                OrderlyStart::Unchecked
            }
            Outcome::Untested(why) => {
                if self.is_first {
                    tally.untested(format!("A check was not tested by the recorded history ({why})."));
                }
                OrderlyStart::Unchecked
            }
        })
    }

    fn has_states(&self, recorded: &Recorded) -> bool {
        let mut tally = self.shared.tally.lock();
        let mapped = recorded.disks.mapped_files().iter().take(NAMED_FILES).map(|file| format!("`{file}`"));
        let mapped = mapped.collect::<Vec<_>>().join(", ");
        if mapped.is_empty() {
            return true;
        }

        let limit = format!(
            "The server writes {mapped} through shared mappings, so the disk cannot tell what a kill"
        );
        let fix = "If no start depends on these files, name them in `scratch`";
        if self.plan.strongest_crash() != Crash::Kill {
            tally
                .remark(format!("{limit} keeps meanwhile. Those moments were tried as power failures only."));
            return true;
        }

        let load_end = recorded.steps.last().map_or(recorded.opened, |step| step.began);
        let has_states = recorded.disks.mapped_share(recorded.opened..load_end) < MOST_MAPPED_SHARE;
        if has_states {
            tally.remark(format!("{limit} keeps meanwhile. Those moments were left out. {fix}."));
        } else {
            tally.untested(format!(
                "{limit} keeps. {fix}. If it survives power failures, use `--faults power`."
            ));
        }
        has_states
    }

    /// The recorded cluster has really started from the state of its orderly restart. If that fails now, something
    /// else has changed since, such as a file in `/tmp`.
    async fn can_go_back(&self, recorded: &Recorded) -> anyhow::Result<bool> {
        let Some(time) = recorded.all_stopped else { return Ok(true) };
        let restart = Case::control(recorded.disks.state_at(time));

        // Writes through a mapping are not logged, so the next change of the state may be long after the restart.
        let Outcome::Failed(evidence) = self.trial(recorded, restart, Mode::Reading(time)).await?.outcome
        else {
            return Ok(true);
        };

        self.shared.tally.lock().untested(format!(
            "No crash state was tried: a start that had succeeded fails with the same {{data}}, so the server \
             probably has state elsewhere. Move that into {{data}}. {}",
            evidence.failures[0].anomaly.explanation
        ));
        self.keep_others(recorded, restart, &evidence, None).await?;
        Ok(false)
    }

    /// Judges the data from before the load by the whole history. That shows what no look at files can: data
    /// in another service or in shared memory, and a check that accepts old states.
    async fn depends_on_data(&self, recorded: &Recorded, orderly: Case) -> anyhow::Result<bool> {
        let before_load = Case::control(recorded.disks.state_at(recorded.opened));
        let old = self.trial(recorded, before_load, Mode::ExpectingLoss).await?;
        if self.has_failed(recorded, before_load, old.outcome).await? {
            return Ok(true);
        }

        let new = self.trial(recorded, orderly, Mode::ExpectingLoss).await?;
        self.has_failed(recorded, orderly, new.outcome).await?;

        let mut tally = self.shared.tally.lock();
        let workload = &self.plan.workload;
        let fact =
            format!("With {{data}} set back to before the load, `{}` found nothing missing", workload.name());
        if old.last_read == new.last_read {
            tally.untested(format!(
                "{fact}. Make the server keep its data in {{data}}, and the workload read it at the end."
            ));
            return Ok(false);
        }

        // An invariant such as that of `bank` is worth a sweep of its own.
        let sentence = format!("{fact}, so lost writes were not tested. `durability` and `set` do that.");
        if workload.claim().is_some() {
            tally.untested(sentence)
        } else {
            tally.remark(sentence)
        }
        Ok(true)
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

        if self.stage() == Stage::Over {
            return Ok(());
        }

        self.show("Starting", "a second cluster");
        self.restore(recorded, orderly.state).await?;
        let started = Nodes::new(self, self.full_limit()).start(&self.cluster.nodes).await;
        started.map_err(|setback| setback.into_error().context("a state that had passed did not start"))?;

        shared.room.get_or_init(|| room);
        while shared.can_share_machine.get().is_none() && self.stage() != Stage::Over {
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
