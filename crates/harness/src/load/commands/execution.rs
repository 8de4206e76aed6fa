//! One execution of a command, from its start to the two events that the history has of it.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, anyhow};
use history::{Event, EventKind, Nanos, NodeId, Process};
use machine::FaultPeriod;
use machine::guardian::ExitStatus;
use machine::links::{Contacts, Silent};
use machine::process::RunningCommand;
use parking_lot::Mutex;
use serde_json::json;
use workloads::Rng;
use workloads::commands::end::{Cut, End, Exit, NO_TEST_PASSED, Outcome, late_on};
use workloads::commands::results::{TestResults, listed};

use super::choice::Command;
use super::output::Output;
use super::recovery::Start;
use super::results::Awaited;
use super::{CommandLoad, POLL_PERIOD};
use crate::cluster::assertions::AssertionFiles;
use crate::command_facts;

/// Separates the seeds of executions from the choice of commands.
const SEED_STREAM: u64 = 0x7365_6564;
/// Seeds fit the integers of every language, and of a shell.
const SEED_LIMIT: u64 = 1 << 31;
/// How often the counters of links and disks are read for a running command.
const OBSERVATION_PERIOD: Duration = Duration::from_millis(5);
/// From this status on, `timeout` and shells report that a program was ended or could not start.
const FIRST_ABORT_STATUS: i32 = 124;
/// The lines of output in a message.
const SHOWN_LINES: usize = 20;

/// A command, and who runs it.
#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub(super) command: &'a Command,
    /// `None` before and after the load.
    pub(super) worker: Option<u32>,
    /// The node that it has to run in.
    pub(super) node: Option<&'a NodeId>,
    pub(super) is_final: bool,
}

/// An execution that is over.
pub(crate) struct Execution {
    pub(crate) command: String,
    pub(crate) outcome: Outcome,
    /// How it ended, such as `exit status 1`.
    pub(crate) status: String,
    output: String,
    tests: TestResults,
    /// Sentences on the likely cause, if it has failed before any fault without reaching a node.
    pub(crate) advice: Option<String>,
    /// See [`CommandLoad::on_baseline`].
    pub(super) on_baseline: Option<&'static str>,
}

impl Execution {
    pub(crate) fn last_lines(&self) -> String {
        let lines = Vec::from_iter(self.output.lines().map(crate::logs::shown));
        lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n")
    }

    pub(super) fn error(&self, what: &str) -> anyhow::Error {
        let Self { command, outcome, status, output, tests, advice, on_baseline } = self;
        let names = Vec::from_iter(tests.failed.iter().map(|test| test.name.as_str()));
        let printed = match checker::commands::first_failure(output) {
            Some(first) if names.len() > 1 => {
                format!("Its first failure was `{first}`. Failed tests: {}", listed(&names))
            }
            Some(first) => format!("Its first failure was `{first}`"),
            None if output.is_empty() => "It printed nothing".to_owned(),
            None => format!("It printed:\n{}", self.last_lines()),
        };
        let advice =
            advice.as_ref().map_or_else(|| outcome.advice().to_owned(), |advice| format!(" {advice}."));
        let build = on_baseline.map(|words| format!("{words}: ")).unwrap_or_default();
        anyhow!("{build}the command `{command}` {what} ({status}).{advice} {printed}")
    }

    /// Whether it has ended with status 0, and the results of its tests agree.
    pub(super) fn has_passed(&self) -> bool {
        matches!(self.outcome, Outcome::Success | Outcome::NoContact(_))
    }

    pub(super) fn demand_success(&self, otherwise: &str) -> anyhow::Result<()> {
        if self.has_passed() { Ok(()) } else { Err(self.error(otherwise)) }
    }
}

/// A command whose process runs.
struct Started {
    running: RunningCommand,
    output: Output,
    node: NodeId,
    is_inside: bool,
    assertions: Option<AssertionFiles>,
    junit: Option<Awaited>,
    number: u64,
    /// These four are from before the start of the process.
    time: Nanos,
    period: FaultPeriod,
    has_had_its_time: bool,
    contacts: Contacts,
    /// Until when it had not tried to reach any node.
    untouched: Nanos,
    /// When the probes passed, if a fault was healed before its first contact.
    served: Option<(Nanos, FaultPeriod)>,
    /// See [`Start::objection`].
    objection: Option<String>,
    /// See [`CommandLoad::can_reach_other_build`].
    has_met_other_build: bool,
}

impl CommandLoad {
    /// Runs a command until it ends, or until `cut` says why it has to be killed.
    pub(super) async fn run(
        &self,
        job: Job<'_>,
        cut: impl Future<Output = Cut>,
    ) -> anyhow::Result<Execution> {
        let command = job.command.name.clone();
        let suite = self.suite_of(job.command);
        let slot = job.worker.map_or_else(|| self.slots.lock().len() - 1, |worker| worker as usize);
        let (process, seed) = self.next_of(slot);
        let mut cut = pin!(cut);

        let mut started = loop {
            let start = self.start(job, seed).await.with_context(|| format!("cannot start `{command}`"))?;
            if let Some(started) = start {
                break started;
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_PERIOD) => {}
                cut = &mut cut => {
                    let status = "no node was running for it".to_owned();
                    return Ok(Execution { command, outcome: Outcome::Cut(cut), status, output: String::new(), tests: TestResults::default(), advice: None, on_baseline: None });
                }
            }
        };

        let node = (!suite.launch.inside.is_empty()).then(|| started.node.clone());
        let event = Event { process, node, f: command.clone(), is_final: job.is_final, ..Event::default() };
        let value = json!({ "seed": seed });
        self.recorder.client(Event { time: started.time, value, ..event.clone() }).await;

        let open = self.cluster.links.operations().begin(process, &started.node, true);
        if suite.choice.drivers.contains(job.command) {
            self.pacing.begin(slot, &command, started.period);
        }

        // The kill closes its connections.
        let mut silent = None;
        let cut = async {
            let cut = cut.await;
            silent = self.cluster.links.longest_silent().filter(|_| matches!(cut, Cut::Late(_)));
            cut
        };
        let mut end = self.follow(job.command, &mut started, slot, cut).await?;
        let time = self.sink.now();
        let exit = self.exit(job.command, end.ok(), &started);

        let has_status_0 = exit.code == Some(0);
        let shown = started.output.cases(has_status_0);
        let junit = (started.number, started.junit.take());
        let (mut tests, passed) = self.results(job.command, junit, shown, has_status_0).await?;
        tests.is_complete &= exit.code.is_some_and(|code| code < FIRST_ABORT_STATUS);

        let facts = self.facts(job.command, &started, exit, tests.clone(), end.is_err()).await;

        let may_count = !matches!(
            command_facts::outcome(&facts, &self.commands),
            Outcome::Excused | Outcome::Inconclusive
        );
        let has_objected = may_count && (end.is_ok() && !has_status_0 || tests.has_failure);
        let is_void = has_objected && started.has_met_other_build && !self.is_in_both(job.command);
        if is_void && end.is_ok() {
            end = Err(Cut::ByOtherBuild);
        }

        let outcome = self.outcome(job.command, end.map(|_| &facts), &started).await;
        self.note_interruption(job.command, started.start(), outcome);
        self.pacing.end(slot, outcome, end.is_ok() && exit.is_undisturbed);
        open.end(outcome == Outcome::Success);

        let has_passed = matches!(outcome, Outcome::Success | Outcome::NoContact(_));
        let reported = tests.failed.first().map(|test| checker::commands::failure(&test.name, &test.message));
        let output = started.output.finish(has_passed, reported);
        let status = status(end, outcome, &tests, silent);
        drop(started.assertions);

        let is_unconnected = self.commands.are_clients() && self.contacts(None).made == started.contacts.made;
        let has_failed = matches!(outcome, Outcome::Failure | Outcome::FailedWithoutFault);
        let is_misdirected = has_failed && is_unconnected && started.period == FaultPeriod::BeforeFaults;
        let advice = is_misdirected.then(|| format!("It reached no node. {}", suite.launch.advice()));

        // The tests that have failed in a command that was cut off are kept, unless its own node was the cause.
        let has_facts = match end {
            Ok(_) => !has_passed,
            Err(cut) => cut != Cut::WithNode && !is_void && !tests.failed.is_empty(),
        };
        let value = json!(has_facts.then_some(facts));

        let on_baseline = self.on_baseline(job.command);
        let execution = Execution { command, outcome, status, output, tests, advice, on_baseline };
        self.record_end(&execution, Event { time, value, ..event }, slot).await;
        self.note_tests(&execution.command, passed, &execution.tests, outcome)?;
        Ok(execution)
    }

    /// Waits for the end of a command, and shows its use of the nodes to the pacing.
    async fn follow(
        &self,
        command: &Command,
        started: &mut Started,
        slot: usize,
        cut: impl Future<Output = Cut>,
    ) -> anyhow::Result<Result<ExitStatus, Cut>> {
        let inside = self.suite_of(command).launch.inside.iter().find(|node| **node == started.node);
        let Started { contacts: before, period, mut untouched, mut served, .. } = *started;
        let mut seen = before.made;
        let mut objection = None;
        let mut unready = None;
        let mut has_met_other_build = false;
        let last_answer = Mutex::new(None);
        let mut probes = Some(Box::pin(self.served_after(period, &last_answer)));
        let mut end = Box::pin(started.end(cut));

        let ended = loop {
            let ended = tokio::select! {
                ended = tokio::time::timeout(OBSERVATION_PERIOD, &mut end) => ended.ok(),
                Some(since) = async { Some(probes.as_mut()?.await) } => {
                    served = Some(since);
                    None
                }
            };

            let now = self.sink.now();
            let contacts = self.contacts(inside);
            let has_used = std::mem::replace(&mut seen, contacts.made) != contacts.made;
            self.pacing.observe(slot, has_used);
            if contacts == before {
                untouched = now;
            }

            has_met_other_build |= self.can_reach_other_build(command);

            // That use lies between the last two observations.
            let was_unready = std::mem::replace(&mut unready, self.cluster.unready_node());
            if let Some(node) = unready.as_ref().or(was_unready.as_ref()).filter(|_| has_used) {
                objection = Some(format!("{node} had not passed its probe since its restart"));
            }

            // A probe beside the test would use the same pools.
            if probes.take_if(|_| contacts != before || served.is_some()).is_some() {
                objection = last_answer.lock().take().or(objection);
            }
            if let Some(ended) = ended {
                break ended;
            }
        };

        drop(end);
        started.untouched = untouched;
        started.served = served;
        started.objection = objection;
        started.has_met_other_build = has_met_other_build;
        ended
    }

    /// The end of an execution, with what probes and links show about a failure.
    async fn facts(
        &self,
        command: &Command,
        started: &Started,
        exit: Exit,
        tests: TestResults,
        was_cut: bool,
    ) -> End {
        let start = started.start();
        let mut end = End { exit, tests: Some(tests), was_cut, circumstance: None, interruption: None };

        // Another command that was cut off has not given up by itself.
        let is_ordinary = self.commands.is_ordinary(command.step);
        match command_facts::outcome(&end, &self.commands) {
            Outcome::Failure | Outcome::Excused if is_ordinary || !was_cut => {
                end.circumstance = self.circumstance(command, start).await;
            }
            Outcome::Inconclusive if exit.is_undisturbed && !was_cut => {
                end.circumstance = self.lack_of_recovery(command, started.period);
            }
            _ => {}
        }

        if is_ordinary
            && matches!(command_facts::outcome(&end, &self.commands), Outcome::Failure | Outcome::Doubtful)
        {
            end.interruption = self.earlier_interruption(command, start).await;
        }
        end
    }

    async fn outcome(&self, command: &Command, end: Result<&End, Cut>, started: &Started) -> Outcome {
        let outcome = end.map_or_else(Outcome::Cut, |end| command_facts::outcome(end, &self.commands));
        if outcome != Outcome::Success {
            return outcome;
        }
        if self.commands.needs_contact(&command.name)
            && let Some(lack) = self.lack_of_contact(started.contacts).await
        {
            return Outcome::NoContact(lack);
        }

        self.suite_of(command).succeeded.lock().insert(command.name.clone());
        self.learn_links(command, started.start());
        outcome
    }

    /// The process of a worker, and the seed of its next execution.
    fn next_of(&self, slot: usize) -> (Process, u64) {
        let worker = &mut self.slots.lock()[slot];
        worker.executions += 1;
        let draws = Rng::of(self.seed ^ SEED_STREAM, slot as u32, worker.executions);
        (worker.process, unused_seed(draws, &mut self.seeds.lock()))
    }

    /// `None` if it has to run inside a node, and none can take it now.
    async fn start(&self, job: Job<'_>, seed: u64) -> anyhow::Result<Option<Started>> {
        let processes = &self.cluster.processes;
        let launch = &self.suite_of(job.command).launch;
        let runs_inside = !launch.inside.is_empty();
        let nodes = job.node.map_or_else(|| launch.nodes(job.command, seed), |node| vec![node.clone()]);
        let Some(node) = nodes.into_iter().find(|node| !runs_inside || processes.is_active(node)) else {
            return Ok(None);
        };
        let inside = runs_inside.then_some(&node);

        let mut command = launch.spawn_command(job.command, &node, seed).await?;
        let assertions =
            self.cluster.assertions.as_ref().map(|all| all.of_command(&job.command.name, inside));
        let assertions = assertions.transpose()?;
        for (name, value) in assertions.iter().flat_map(AssertionFiles::environment) {
            command.environment.retain(|(inherited, _)| *inherited != name);
            command.environment.push((name, value));
        }

        let junit = self.await_junit(job.command, &node, seed).await?;
        let time = self.sink.now();
        let period = self.sink.activity().period();
        let has_had_its_time = self.has_had_its_time(period, time);
        let contacts = self.contacts(inside);
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let name = NodeId(format!("command-{number}"));
        let Some((running, pipe)) = processes.start_command(name, command, inside).await? else {
            return Ok(None);
        };

        let output =
            Output::new(pipe, self.secrets.clone(), runs_inside).context("cannot read its output")?;
        Ok(Some(Started {
            running,
            output,
            node,
            is_inside: runs_inside,
            assertions,
            junit,
            number,
            time,
            period,
            has_had_its_time,
            contacts,
            untouched: time,
            served: None,
            objection: None,
            has_met_other_build: false,
        }))
    }

    fn exit(&self, command: &Command, status: Option<ExitStatus>, started: &Started) -> Exit {
        let period = self.sink.activity().period();
        let is_same_period = period == started.period;
        Exit {
            code: if let Some(ExitStatus::Code(code)) = status { Some(code) } else { None },
            step: command.step,
            is_undisturbed: started.has_had_its_time && is_same_period,
            is_before_faults: period == FaultPeriod::BeforeFaults,
            has_worked: self.suite_of(command).succeeded.lock().contains(&command.name),
        }
    }

    async fn record_end(&self, execution: &Execution, mut event: Event, slot: usize) {
        let Execution { outcome, status, output, .. } = execution;
        event.kind = outcome.kind();
        match event.kind {
            EventKind::Ok => event.value = output.as_str().into(),
            _ => event.error = Some(format!("{status}\n{output}").trim_end().to_owned()),
        }

        if event.kind == EventKind::Info {
            let mut workers = self.slots.lock();
            let stride = workers.len() as u32;
            workers[slot].process.0 += stride;
        }
        if matches!(outcome, Outcome::Cut(cut) if *cut != Cut::ByOtherBuild) {
            self.has_cut_one.store(true, Ordering::Relaxed);
        }
        self.recorder.client(event).await;
    }
}

/// The first line of the error of an execution.
fn status(
    end: Result<ExitStatus, Cut>,
    outcome: Outcome,
    tests: &TestResults,
    silent: Option<Silent>,
) -> String {
    let status = match (end, outcome) {
        (Err(cut), _) if let Some(Silent { link, port, waited }) = silent => {
            let seconds = waited.as_secs();
            return late_on(
                cut,
                &format!("its connection to {} (port {port}), silent for {seconds} s", link.destination),
            );
        }
        (Err(cut), _) => return cut.to_string(),
        (_, Outcome::NoContact(lack)) => return lack.to_string(),
        (_, Outcome::NoTestPassed) => return NO_TEST_PASSED.to_owned(),
        (Ok(status @ ExitStatus::Code(0)), _) if tests.has_failure => format!("{status} and failed tests"),
        (Ok(status), _) => status.to_string(),
    };
    tests
        .unread
        .iter()
        .fold(status, |status, why| format!("{status} ({})", why.replace(char::is_control, " ")))
}

impl Started {
    fn start(&self) -> Start<'_> {
        let inside = self.is_inside.then_some(&self.node);
        // A runner needs time to load. For the system it begins with its first contact, which may come after the heal.
        let served = self.served.filter(|(since, _)| *since <= self.untouched);
        let (time, period) = served.unwrap_or((self.time, self.period));
        Start { time, period, inside, untouched: self.untouched, objection: self.objection.as_deref() }
    }

    /// Its exit status, or why it has none of its own.
    async fn end(&mut self, cut: impl Future<Output = Cut>) -> anyhow::Result<Result<ExitStatus, Cut>> {
        let end = tokio::select! {
            biased;
            status = self.running.ended() => Ok(status.context("the guardian has exited")?),
            cut = cut => Err(cut),
            never = self.output.follow() => match never {},
        };

        match end {
            Ok(status) if status != ExitStatus::Code(0) && self.running.has_lost_its_node() => {
                return Ok(Err(Cut::WithNode));
            }
            Ok(_) => {}
            Err(_) => self.running.kill().await,
        }
        Ok(end)
    }
}

/// Tests name their data after the seed. Among 10,000 independent draws, two would be equal in one run of 43.
fn unused_seed(mut draws: Rng, used: &mut BTreeSet<u64>) -> u64 {
    loop {
        let seed = draws.below(SEED_LIMIT);
        if used.insert(seed) {
            return seed;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_that_was_used_is_drawn_again() {
        let mut used = BTreeSet::new();
        let [first, second] = [1, 1].map(|seed| unused_seed(Rng::of(seed, 0, 1), &mut used));

        assert_eq!(first, Rng::of(1, 0, 1).below(SEED_LIMIT));
        assert_ne!(first, second);
    }
}
