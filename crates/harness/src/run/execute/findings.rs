//! What a run records beside its operations and faults: how long it lasted, and what clients and logs show.

use std::time::{Duration, Instant};

use history::{Caveat, FaultPhase, Nanos, RunEvent, Topic, read_run_events};
use internal::lists::Order;
use judge::hits::{HitRow, Hits};
use judge::requirement::{Step, StepEnd};
use nemesis::HitCounts;
use targets::ClientFinding;
use tokio::task::block_in_place;

use super::Run;
use super::faults::Injected;
use crate::load::stop::Reason;
use crate::plan::Plan;
use crate::store::{Record, redact};

impl Run<'_> {
    /// Records the end of a step, with sentences on what went wrong in it. The judge decides what that means.
    pub(super) fn step_ended(&self, step: Step, problems: impl IntoIterator<Item = String>) {
        self.steps.lock().push(StepEnd { step, problems: problems.into_iter().collect() });
    }

    /// Records the actual load time and faults.
    pub(super) fn record_load(
        &self,
        load: Duration,
        injected: &Injected,
        hits: Option<Hits>,
        site_hits: Option<judge::scenarios::SiteHits>,
    ) -> anyhow::Result<()> {
        let load_ms = u64::try_from(load.as_millis()).ok();
        if load > self.plan.load_time() {
            let load = load.as_secs_f64();
            let limit = self.plan.load_time().as_secs_f64();
            self.progress.line("Extended", &format!("the load lasted {load:.1} s instead of {limit} s"));
        }

        let mut record = self.record.clone();
        record.begun_cases = injected.begun_cases();
        record.rotated_out = self.rotated_out(injected);
        record.info.load_ms = load_ms;
        record.info.schedule.clone_from(&injected.schedule);
        record.origin.hits = hits;
        record.lacks_sites = site_hits.is_none();
        record.site_hits = site_hits.unwrap_or_default();
        record.origin.recovery_steps.clone_from(self.cluster.links.tap().file_steps.lock().listed());
        record.limits = self.cluster.data.get().map(|varied| varied.limits.clone());
        record.failed_samples = self.cluster.data.get().and_then(|varied| varied.failed_samples.clone());
        let roles_with_shards = self.cluster.roles_with_shards();
        record.origin.roles = record.origin.roles.with_shards(&roles_with_shards);
        if self.cluster.has_no_only_writer() || !roles_with_shards.is_empty() {
            Plan { roles_with_shards, ..self.plan.clone() }.rule_out_leader(&mut record.origin.family);
        }
        record.write(self.paths)
    }

    /// The faults that the load was expected to be too short for, and that it indeed did not get to.
    fn rotated_out(&self, injected: &Injected) -> Vec<String> {
        let was_due =
            |name: &String| injected.schedule[..injected.due].iter().any(|fault| fault.kind == *name);
        self.plan.rotated_out.iter().filter(|name| !was_due(name)).cloned().collect()
    }

    /// Lets the verdict name what the whole load had no time for.
    pub(super) fn report_left_out(&self, injected: &Injected) {
        let of_kinds = self
            .plan
            .rotation_note(&self.rotated_out(injected))
            .map(|note| format!("Left out of the random faults {note}"));
        let of_cases = self.lack_of_cases(injected).filter(|_| !self.stop.is_early());
        let of_roles = self.missed_dependents(&injected.hits).filter(|_| !self.stop.is_early());

        for text in [of_kinds, of_roles].into_iter().flatten() {
            self.sink.caveat(Caveat::gap(text));
        }

        // Reports derive the kinds that were not reached from the events, and list those as the gap.
        if let Some(text) = of_cases {
            self.sink.caveat(Caveat::Note(Topic::Tested.note(text)));
        }
    }

    fn lack_of_cases(&self, injected: &Injected) -> Option<String> {
        let completed = injected.completed_cases;
        let least = self.plan.min_cases().max(1);
        if !self.plan.has_cases() || completed >= least {
            return None;
        }

        let what = match completed {
            0 => "No generated scenario was completed".to_owned(),
            _ => format!("Only {completed} of {least} generated scenarios were completed"),
        };
        let begun = injected.begun_cases().len();
        Some(format!("{what} ({begun} began); the report says why under \"Coverage\"."))
    }

    /// Any fault counts as a hit of a role, but only a kill or a pause shows what a worker does between two requests.
    fn missed_dependents(&self, hits: &nemesis::Hits) -> Option<String> {
        let missed = self.plan.missed_dependents(&hits.of_roles(&*self.cluster));
        let clauses =
            Vec::from_iter(missed.iter().map(|(role, kind)| format!("the role `{role}` by `{kind}`")));
        (!clauses.is_empty()).then(|| format!("Not hit: {}.", clauses.join(", ")))
    }

    /// What the faults have hit so far, if the run distinguishes its nodes at all. Prints what they have missed.
    pub(super) fn report_hits(&self, hits: &nemesis::Hits) -> Option<Hits> {
        let faults = &self.plan.nemesis;
        let has_aims = faults.iter().any(|nemesis| nemesis.aim().is_some());
        if faults.is_empty() || self.cluster.roles.is_uniform() && !has_aims {
            return None;
        }

        let rows =
            |all: Vec<HitCounts>| all.into_iter().map(|(name, faults)| HitRow { name, faults }).collect();
        let roles = rows(hits.of_roles(&*self.cluster));
        let links = rows(hits.of_links(&*self.cluster));
        let hits = Hits { roles, links };

        // A user who names every place has left the others out on purpose.
        let visits_all =
            faults.iter().any(|nemesis| nemesis.aim().is_none()) && !self.cluster.roles.is_uniform();
        if visits_all && !hits.missed().is_empty() {
            self.progress.line("Not hit", &hits.missed().join(", "));
        }
        Some(hits)
    }

    /// Runs the test, and records the terms that the nodes report meanwhile.
    pub(super) async fn with_terms(
        &self,
        test: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let mut watches = self.cluster.term_watches();
        if watches.is_empty() {
            return test.await;
        }

        let result = tokio::select! {
            result = test => result,
            never = self.cluster.watch_terms(&mut watches, self.sink) => match never {},
        };
        let observed = watches.into_iter().map(|watch| watch.observed).collect();
        result.and(Record::update(self.paths, |record| record.terms = observed))
    }

    pub(super) async fn record_message_counts(&self) {
        if let Some([between_nodes, with_services]) = self.cluster.links.message_counts() {
            let event = RunEvent::Messages { time: self.recorder.clock.now(), between_nodes, with_services };
            self.recorder.run_event(event).await;
        }
    }

    pub(super) fn report_retransmissions(&self) {
        let waits = self.cluster.links.retransmission_waits().into_iter();
        let mut waits =
            Vec::from_iter(waits.map(|(from, to)| (self.sink.time_of(from), self.sink.time_of(to))));
        waits.order_by_key(|(_, resumed)| *resumed);

        if !waits.is_empty() {
            self.sink.caveat(Caveat::Retransmissions { waits });
        }
    }

    /// Reports what was wrong with client programs. One that breaks the protocol has to be corrected before a result counts; the
    /// others are worth a look.
    pub(super) async fn report_client_problems(&self) {
        let secrets = self.plan.secrets();
        let clients = &self.cluster.clients;

        let mut failures = Vec::new();
        for finding in clients.take_findings() {
            match finding {
                ClientFinding::Remark(detail) => self.sink.caveat(Caveat::Remark { detail }),
                ClientFinding::AlwaysFailed(sentence) => failures.push(sentence),
                ClientFinding::AmbiguousResponse(sentence) => {
                    self.sink.caveat(Caveat::Remark { detail: redact::text(&sentence, &secrets) });
                }
                ClientFinding::ProtocolViolation { time, node, detail } => {
                    let time = self.sink.now().saturating_sub(time.elapsed().into());
                    self.recorder.run_event(RunEvent::Protocol { time, node, detail }).await;
                }
            }
        }
        self.step_ended(Step::Clients, failures);

        let errors = clients.protocol_errors();
        for problem in clients.problems().iter().filter(|problem| !errors.contains(problem)) {
            self.progress.line("note:", &redact::text(problem, &secrets));
        }
        for error in errors {
            self.recorder.infrastructure(error).await;
        }
    }

    /// Tells the verdict why the run is incomplete. `is_cut_off` is whether a phase was dropped.
    pub(super) async fn record_early_end(&self, is_cut_off: bool) {
        let is_interrupted = self.stop.has(Reason::Interrupted);
        if is_interrupted {
            self.recorder.run_event(RunEvent::Interrupted { time: self.recorder.clock.now() }).await;
        }

        let mut omissions = Vec::new();
        if is_cut_off && is_interrupted {
            omissions.push("The interrupt came before the checks after the load were complete.".to_owned());
        } else if is_cut_off && !self.stop.has(Reason::Shortage) {
            self.sink.caveat(Caveat::FinalReadsInconclusive);
        }

        if let Some(kind) = &self.plan.sought_kind {
            omissions
                .push(format!("This attempt of --shrink left out what was not needed to show `{kind}`."));
        }
        self.step_ended(Step::End, omissions);
    }

    pub(super) async fn search_logs(&self) -> anyhow::Result<()> {
        let Self { cluster, recorder, .. } = self;
        if !self.plan.starts_nodes() {
            return Ok(());
        }

        self.progress.now("Searching", "the logs of the nodes");
        let began = Instant::now();
        let found = block_in_place(|| cluster.logs.search(&cluster.processes, recorder.clock.now()))?;
        let exceptions =
            self.first_fault().await.map(|time| found.exceptions.new_since(time)).unwrap_or_default();
        let duration_ms = began.elapsed().as_millis() as u64;

        self.step_ended(Step::Logs, found.problems);
        self.machine.set_no_space(found.no_space);
        found.caveats.into_iter().for_each(|caveat| self.sink.caveat(caveat));
        for event in found.events {
            self.sink.record(event).await;
        }
        Record::update(self.paths, |record| {
            record.log_search_ms = Some(duration_ms);
            record.origin.exceptions = exceptions;
        })
    }

    async fn first_fault(&self) -> Option<Nanos> {
        self.recorder.flush().await;
        let (events, _) = block_in_place(|| read_run_events(&self.paths.nemesis())).ok()?;

        let is_injection =
            |event: &&RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. });
        events.iter().find(is_injection).map(RunEvent::time)
    }

    /// The server may not work on a simulated disk, although that loses nothing in such a run.
    pub(super) fn report_disks_for_steps(&self) {
        let has_crash = self.cluster.nodes.iter().any(|node| self.cluster.processes.has_crashed(node));
        if has_crash && self.record.origin.has_disks_for_steps {
            let detail = "The nodes had simulated disks (FUSE), which only showed their file steps and lost nothing. If the \
                          crash does not recur without `--only-situation`, that difference may be its cause.";
            self.sink.caveat(Caveat::Remark { detail: detail.to_owned() });
        }
    }
}
