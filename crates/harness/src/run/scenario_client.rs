//! The client of scenarios: it performs `write keys`, `change keys`, `read keys` and `ask` as two more processes of the history.
//!
//! With registers it uses [`StepKeys`]. For the other data of a workload it repeats reads that the workers were given
//! since `write keys`, which are about what they changed meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use history::{NodeId, RunPhase};
use machine::Answer;
use nemesis::{KeyStep, async_trait};
use tokio::sync::Mutex;
use workloads::kept::{FreshKeys, StepKeys, is_kept};
use workloads::{Completion, Invocation, Request, Template};

use crate::cluster::KeyClient;
use crate::load::stop::Stop;
use crate::load::{Load, Session};
use crate::plan::Plan;

/// They continue the process numbers of the operations before the load, which never need so many.
const FIRST_GENERATION: u32 = 10_000;
/// The most reads of the workers that one `ask` repeats, and the templates that it searches for them.
const REPEATED_READS: usize = 6;
const SEARCHED_TEMPLATES: u64 = 200;
/// The most keys of open writes that are read during a hold.
const OPEN_READS: usize = 3;

pub(super) struct ScenarioClient {
    load: Arc<Load>,
    stop: Stop,
    is_closed: AtomicBool,
    has_keys: bool,
    /// Whether a step goes on that nobody waits for.
    is_busy: AtomicBool,
    /// Locked for a whole step.
    state: Mutex<State>,
}

struct State {
    main: Sender,
    /// For [`StepKeys::ask_by_reads`].
    reader: Sender,
    /// The one that the senders have worked on last.
    step: Option<KeyStep>,
    keys: Option<StepKeys>,
    fresh: FreshKeys,
    /// The template that the workers had reached at `write keys`.
    first_template: u64,
    /// Whether the workload has templates. Commands make their own requests.
    has_templates: bool,
}

/// One process of the client.
#[derive(Default)]
struct Sender {
    /// Opened at the first step, because a client may be a process.
    session: Option<Session>,
    /// How many templates of the step are done, and how many of these were served and not skipped.
    done: usize,
    served: usize,
}

impl ScenarioClient {
    pub(super) fn new(plan: &Plan, load: &Arc<Load>, stop: &Stop) -> Arc<Self> {
        let has_templates = plan.commands.is_none();
        let state = Mutex::new(State {
            main: Sender::default(),
            reader: Sender::default(),
            step: None,
            keys: plan.has_scenario_keys().then(StepKeys::default),
            fresh: FreshKeys::default(),
            first_template: 0,
            has_templates,
        });
        Arc::new(Self {
            load: load.clone(),
            stop: stop.clone(),
            is_closed: AtomicBool::new(false),
            has_keys: plan.has_scenario_keys() && has_templates,
            is_busy: AtomicBool::new(false),
            state,
        })
    }

    async fn send(
        &self,
        Sender { session, done, served }: &mut Sender,
        generation: u32,
        node: &NodeId,
        templates: Vec<Template>,
    ) -> Result<usize, String> {
        if templates.len() <= *done {
            return Ok(*served);
        }

        let process = self.load.process_stride * generation - 1;
        let session = session.get_or_insert_with(|| {
            Session::open(self.load.clone(), process, node.clone(), false).alternating()
        });
        if session.node() != node {
            session.go_to(node.clone());
        }

        for template in &templates[*done..] {
            if self.is_closed.load(Ordering::Relaxed) {
                return Err("the load is over".to_owned());
            }
            let performed = if self.can_read(template) { session.perform_once(template).await } else { None };
            match performed {
                Some((_, Completion::Ok(_))) => *served += 1,
                Some((_, Completion::Fail(why) | Completion::Info(why))) => return Err(why),
                None => {}
            }
            *done += 1;
        }
        Ok(*served)
    }

    fn can_read(&self, template: &Template) -> bool {
        let Template::Known(Invocation::Request(Request::Read { key })) = template else { return true };
        !is_kept(key) || self.load.kept.lock().can_read(key)
    }

    /// Waits for its last operation.
    pub(super) async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);

        let mut state = self.state.lock().await;
        state.main.session = None;
        state.reader.session = None;
    }
}

#[async_trait]
impl KeyClient for ScenarioClient {
    async fn perform(self: Arc<Self>, step: KeyStep, node: NodeId, resumes: bool) -> Result<usize, String> {
        let load = &self.load;
        if !load.client_nodes.contains(&node) {
            return Err("--clients does not name it".to_owned());
        }

        let mut state = self.state.lock().await;
        let templates = state.templates(step, load);
        let State { main, reader, keys, step: last, .. } = &mut *state;
        if last.replace(step) != Some(step) || !resumes {
            for sender in [&mut *main, &mut *reader] {
                sender.done = 0;
                sender.served = 0;
            }
        }
        let reads = match step {
            KeyStep::Ask => keys.as_ref().map(StepKeys::ask_by_reads),
            KeyStep::ReadOpen | KeyStep::ChangeResting => {
                let open = load.open_keys.keys().into_iter().take(OPEN_READS);
                Some(open.map(|key| Request::Read { key }.into()).collect())
            }
            _ => None,
        };

        let (read, served) = tokio::join!(
            self.send(reader, FIRST_GENERATION + 1, &node, reads.unwrap_or_default()),
            self.send(main, FIRST_GENERATION, &node, templates),
        );
        Ok(read? + served?)
    }

    fn begin(self: Arc<Self>, step: KeyStep, node: NodeId) {
        if self.has_keys && !self.is_busy.swap(true, Ordering::Relaxed) {
            tokio::spawn(async move {
                // The history has what became of each request.
                _ = Arc::clone(&self).perform(step, node, false).await;
                self.is_busy.store(false, Ordering::Relaxed);
            });
        }
    }

    fn has_keys(&self) -> bool {
        self.has_keys
    }

    async fn open_writes(&self, may_wait: bool) {
        self.load.open_writes(may_wait).await;
    }

    fn owed_reads(&self, node: &NodeId) -> usize {
        self.load.owed_reads(node)
    }

    fn failed_keys(&self) -> Vec<String> {
        self.load.failed_keys.all()
    }

    fn set_leader(&self, leader: Option<&NodeId>) {
        self.load.set_leader(leader);
    }

    async fn with_paused_load(&self, work: Answer<'_, ()>) {
        // The phases after the load end a pause in the record by themselves.
        let record = async |phase| {
            if !self.stop.is_load_over() {
                self.load.recorder.phase(phase).await;
            }
        };

        let _pause = self.load.pause().await;
        record(RunPhase::Pause).await;
        work.await;
        record(RunPhase::Resume).await;
    }
}

impl State {
    fn templates(&mut self, step: KeyStep, load: &Load) -> Vec<Template> {
        let kept = &mut *load.kept.lock();
        let keys = self.keys.as_mut();
        match step {
            KeyStep::Write => {
                self.first_template = load.foremost.load(Ordering::Relaxed);
                keys.map(|keys| keys.write(kept)).unwrap_or_default()
            }
            KeyStep::Change => keys.map(|keys| keys.change(kept)).unwrap_or_default(),
            KeyStep::Ask => {
                [keys.map(|keys| keys.ask(kept)).unwrap_or_default(), self.earlier_reads(load)].concat()
            }
            KeyStep::WriteNew => vec![self.fresh.write(kept)],
            KeyStep::ReadOpen => self.fresh.add_resting(kept),
            KeyStep::ReadNew => self.fresh.reads(),
            KeyStep::ChangeResting => {
                [self.fresh.change_resting(kept), self.fresh.add_resting(kept)].concat()
            }
            KeyStep::Read => {
                [keys.map(|keys| keys.ask_by_reads()).unwrap_or_default(), self.earlier_reads(load)].concat()
            }
        }
    }

    fn earlier_reads(&self, load: &Load) -> Vec<Template> {
        // Templates of a sequence depend on each other.
        if !self.has_templates || load.workload.properties().sequence.is_some() {
            return Vec::new();
        }

        let numbers = self.first_template..self.first_template + SEARCHED_TEMPLATES;
        let reached = numbers.take_while(|i| *i <= load.foremost.load(Ordering::Relaxed));
        let of_some_worker = |i| load.workload.template(load.seed, i as u32 % load.workers, load.workers, i);

        // Kept keys are the better test of registers.
        let is_useful = |template: &Template| match template {
            Template::Known(Invocation::Request(Request::Read { .. })) => self.keys.is_none(),
            Template::Known(Invocation::Request(request)) => request.is_read(),
            _ => false,
        };
        reached.map(of_some_worker).filter(is_useful).take(REPEATED_READS).collect()
    }
}
