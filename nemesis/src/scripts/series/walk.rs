//! The walk: a returning node is killed at a site that steady operation has not run. It starts again, passes that site, and dies at
//! a later one. So it goes through its start, its catch-up and the installation of a snapshot.
//!
//! A kill takes a tenth of a second and more, a large server has thousands of such functions, and a leader waits longer after each
//! failure of its follower. So the walk takes strides, which the seed chooses. They are shortest at file calls, because only these
//! change what the next start finds.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use machine::process::{NodePhase, Program, READY_LIMIT, Reached, SiteUse, SiteWatch};
use sites::Kind;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::Playing;
use super::control::FailedStart;
use super::new_keys::write_slowly;
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::faults::trigger::{is_own, name_of, steady_phase};
use crate::terms::cluster::operate;
use crate::terms::quorum::leader_beside;
use crate::{Cluster, Operation};

/// How long the walk looks which sites steady operation runs.
const STEADY_TIME: Duration = Duration::from_millis(250);
/// After so many kills in a row the node may serve, because servers guard against crash loops.
const KILLS_IN_A_ROW: u32 = 3;
/// Some of them measure how long a process has lived, so that one gets at least this time.
pub(super) const LEAST_LIFE: Duration = Duration::from_secs(1);
/// One in so many functions is armed at first. Each kill at one doubles that, and a recovery without a kill halves it.
const FIRST_STRIDE: usize = 8;
/// The same for the file calls of a catch-up, in a program with more than so many. Those of a start are all armed.
const FILE_STRIDE: usize = 3;
const FEW_FILE_CALLS: usize = 40;
/// The stride is so many times as long at the functions that earlier runs have hit.
const KNOWN_STRIDE: usize = 3;
/// What a node misses, so that it probably needs a snapshot.
const ABSENCE: &str = "change keys; write 1100 times within 1s";
/// A catch-up is over when the node has caught up, or has not for so many election timeouts and this time.
const CATCH_UP_UNITS: u32 = 3;
const CATCH_UP_TIME: Duration = Duration::from_secs(2);
/// A node that is cut off may never respond. Its start counts as over after an election timeout and this time.
const START_TIME: Duration = Duration::from_secs(1);
/// The pause between two writes. A node that is killed again and again must not fall behind by a further snapshot.
const WRITE_PAUSE: Duration = Duration::from_millis(30);
const PROGRESS_PERIOD: Duration = Duration::from_millis(50);

/// When a node that starts is killed at a site.
#[derive(Clone, Copy, PartialEq)]
enum Death {
    AtOnce,
    AfterServing,
    Never,
}

struct Walk {
    watch: SiteWatch,
    program: Arc<Program>,
    /// File calls, and the functions of the server's own that steady operation has not run.
    candidates: Vec<usize>,
    aims: HashSet<usize>,
    /// The sites that the node has got past since its absence.
    passed: HashSet<(NodePhase, usize)>,
    /// One in so many functions holds a thread, or none.
    stride: Option<usize>,
    file_stride: usize,
    /// The entries of all the server's own functions.
    functions: Vec<usize>,
    /// Those that no start runs, and at which the node is not to die. A thread that gets to one shows that the start is over.
    landmarks: HashSet<usize>,
    /// The sites that a start runs too. They are armed when it is over.
    shared: Option<Vec<usize>>,
    /// Set when the present process of the node has had its time for a catch-up.
    has_caught_up: Option<bool>,
    /// Whether the last process of the node was killed at a site.
    is_interrupted: bool,
}

impl Playing<'_> {
    pub(super) async fn walk_catch_up(&mut self, watch: SiteWatch) -> Result<(), FaultError> {
        let cluster = self.cluster;
        let node = self.series.node.clone();
        let mut walk = self.learn_steady(watch).await?;

        // An undisturbed start shows which sites belong to every start.
        self.perform("kill V").await?;
        self.start_until_held(&mut walk, NodePhase::Starting, Death::Never).await?;
        self.serve(&mut walk).await?;
        self.in_time(caught_up(cluster, &node)).await;

        while self.series.hits.is_empty() && self.has_time().await {
            self.be_absent().await?;
            self.rest_clients().await?;
            let has_caught_up = tokio::select! {
                has_caught_up = self.interrupt_catch_up(&mut walk) => has_caught_up?,
                never = write_slowly(cluster, &node, WRITE_PAUSE) => never,
            };

            // A new leader could cure a node that is stuck, before the examination has seen that.
            if !has_caught_up {
                return Ok(());
            }
            if cluster.has_keys() && self.series.hits.is_empty() {
                self.perform("resume clients").await?;
            }
            if !walk.shorten_stride() {
                break;
            }
        }
        if self.series.hits.is_empty() { Ok(()) } else { self.read_through_victim().await }
    }

    /// Returns whether the node has caught up in the end.
    async fn interrupt_catch_up(&mut self, walk: &mut Walk) -> Result<bool, FaultError> {
        let mut kills_in_a_row = 0;
        loop {
            let death = match kills_in_a_row {
                _ if !self.has_time().await => Death::Never,
                ..KILLS_IN_A_ROW => Death::AtOnce,
                _ => Death::AfterServing,
            };
            let started = Instant::now();
            let (held, has_served) = self.start_until_held(walk, NodePhase::CatchingUp, death).await?;
            let Some(site) = held else { break };

            let has_served = has_served && (death == Death::AfterServing || started.elapsed() >= LEAST_LIFE);
            if has_served {
                sleep_until(started + LEAST_LIFE).await;
            }
            self.kill_at(walk, NodePhase::CatchingUp, site).await?;
            kills_in_a_row = if has_served { 0 } else { kills_in_a_row + 1 };
        }

        self.serve(walk).await?;
        match walk.has_caught_up.take() {
            Some(has_caught_up) => Ok(has_caught_up),
            None => Ok(caught_up(self.cluster, &self.series.node).await),
        }
    }

    /// With two sides, no peer can repair what the node loses: it is then the only one of a majority that had the last writes.
    pub(super) async fn walk_starts(&mut self, watch: SiteWatch) -> Result<(), FaultError> {
        let mut walk = self.learn_steady(watch).await?;
        let (beginning, end) = match self.series.has_sides {
            true => (
                "cut N V <-> B; change keys at N V; kill V; cut N <-> V",
                "heal V <-> B; start V; ask V B; heal links",
            ),
            false => ("kill V", "start V"),
        };

        // A leader that is cut off would only collect requests that it cannot commit.
        if self.series.has_sides {
            self.rest_clients().await?;
        }

        // File calls come first, because a run may have time for only three kills.
        walk.stride = None;
        loop {
            let began = Instant::now();
            self.perform(beginning).await?;

            let mut kills = 0;
            while kills < KILLS_IN_A_ROW
                && let (Some(site), _) =
                    self.start_until_held(&mut walk, NodePhase::Starting, Death::AtOnce).await?
            {
                self.kill_at(&mut walk, NodePhase::Starting, site).await?;
                kills += 1;
            }
            walk.watch.disarm();
            walk.is_interrupted = false;
            let started = Instant::now();
            self.perform(end).await?;
            sleep_until(started + LEAST_LIFE).await;

            let is_through = kills < KILLS_IN_A_ROW && !walk.shorten_stride();
            if is_through || Instant::now() + began.elapsed() / 2 > self.end || !self.has_time().await {
                return Ok(());
            }
        }
    }

    async fn has_time(&self) -> bool {
        Instant::now() < self.end && self.in_time(async {}).await.is_some()
    }

    async fn serve(&mut self, walk: &mut Walk) -> Result<(), FaultError> {
        walk.watch.disarm();
        walk.passed.clear();
        self.perform("start V").await
    }

    async fn kill_at(&mut self, walk: &mut Walk, phase: NodePhase, site: usize) -> Result<(), FaultError> {
        let since = Instant::now();
        self.perform("kill V").await?;
        walk.note_kill(phase, site);

        let step = if phase == NodePhase::Starting { "started" } else { "caught up" };
        let detail =
            format!("{} was killed in `{}` while it {step}", self.series.node, name_of(&walk.program, site));
        self.record(&walk.program, site, since, detail).await;
        Ok(())
    }

    async fn learn_steady(&mut self, mut watch: SiteWatch) -> Result<Walk, FaultError> {
        // A node may serve beside a held thread for this long, before it is killed.
        watch.hold_limit = self.cluster.election_timeout() + LEAST_LIFE;

        let program = watch.program.clone();
        let phase = steady_phase(self.cluster, &self.series.node).await;
        let all = &program.sites.sites;
        let is_function = |site: &usize| all[*site].kind == Kind::Entry && is_own(&program, *site);

        watch.arm((0..all.len()).filter(is_function).collect(), Vec::new()).await.map_err(NotApplicable)?;
        let end = Instant::now() + STEADY_TIME;
        while let Ok(reached) = timeout_at(end, watch.next()).await {
            match reached {
                Reached::Passed(sites) => program.visits.lock().note_run(phase, &sites),
                Reached::Held(_) => watch.release(),
                Reached::Stuck(reason) => return Err(NotApplicable(reason)),
            }
        }

        watch.disarm();

        let is_candidate = |site: &usize| {
            all[*site].kind == Kind::File || is_function(site) && !program.visits.lock().has_run(phase, *site)
        };
        let file_calls =
            (0..all.len()).filter(|site| all[*site].kind == Kind::File && is_own(&program, *site)).count();
        let mut aims = HashSet::from_iter(self.series.choice.aimed_sites(&program));
        aims.extend(program.visits.lock().aims(SiteUse::Walk));
        Ok(Walk {
            candidates: (0..all.len()).filter(is_candidate).collect(),
            aims,
            passed: HashSet::new(),
            stride: Some(FIRST_STRIDE),
            file_stride: if file_calls > FEW_FILE_CALLS { FILE_STRIDE } else { 1 },
            functions: (0..all.len()).filter(is_function).collect(),
            landmarks: HashSet::new(),
            shared: None,
            has_caught_up: None,
            is_interrupted: false,
            program: program.clone(),
            watch,
        })
    }

    async fn be_absent(&mut self) -> Result<(), FaultError> {
        // A leader does not back off from a follower that is only silent.
        self.perform(if self.series.may_pause { "pause V" } else { "kill V" }).await?;
        self.perform(ABSENCE).await?;

        let leader =
            leader_beside(self.cluster, &self.series.node).await.filter(|leader| *leader != self.series.node);
        for (name, leader) in self.series.operations.iter().zip(leader.iter().cycle()) {
            _ = operate(self.cluster, &Operation::Named(name.clone()), leader).await;
        }
        if self.series.may_pause { self.perform("kill V").await } else { Ok(()) }
    }

    /// Returns the site at which the node is to die, and whether it has served before.
    async fn start_until_held(
        &mut self,
        walk: &mut Walk,
        phase: NodePhase,
        death: Death,
    ) -> Result<(Option<usize>, bool), FaultError> {
        let cluster = self.cluster;
        let node = self.series.node.clone();
        let is_start = phase == NodePhase::Starting;
        let (mut watched, mut holding) = walk.sites_of(phase, self.series.rng.seed());

        if death == Death::Never {
            watched.append(&mut holding);
            watched.extend(&walk.functions);
        } else if !is_start {
            walk.postpone_shared(&mut watched, &mut holding);
        }

        let sites = [&watched[..], &holding].concat();
        let follows_interruption = std::mem::take(&mut walk.is_interrupted);
        let process = self.start_with_sites(&walk.watch, watched, holding).await?;

        let is_cut_off = self.series.has_sides;
        let limit = if is_cut_off { cluster.election_timeout() + START_TIME } else { Duration::MAX };
        let ready = || cluster.wait_ready(&node, READY_LIMIT);

        let mut readiness = None;
        let over = async { readiness = timeout(limit, ready()).await.ok() };
        let held = self.until_held(walk, phase, over).await?;

        // The time of the walk is over, but the breakpoints may have done their harm.
        if held.is_none() && readiness.is_none() && !is_cut_off {
            walk.watch.disarm();
            readiness = Some(ready().await);
        }
        let failure = readiness.and_then(Result::err);
        if let Some(reason) = failure.or_else(|| self.has_ended(process).then(|| "it has ended".to_owned())) {
            let failed = FailedStart { process, sites, follows_interruption, reason };
            return Err(self.control(&mut walk.watch, failed).await);
        }

        match held {
            Some(site) if death == Death::AtOnce => Ok((Some(site), false)),
            // The node may serve without that thread.
            Some(site) => {
                let has_served = matches!(timeout(cluster.election_timeout(), ready()).await, Ok(Ok(())));
                Ok((has_served.then_some(site), has_served))
            }
            None if is_start || death == Death::Never || !cluster.processes().is_active(&node) => {
                Ok((None, true))
            }
            None => {
                walk.arm_shared().await.map_err(NotApplicable)?;

                let mut has_caught_up = None;
                let over = async { has_caught_up = Some(caught_up(cluster, &node).await) };
                let held = self.until_held(walk, phase, over).await?;
                walk.has_caught_up = has_caught_up;
                Ok((held, true))
            }
        }
    }

    /// The site at which a thread waits, unless `over` resolves first.
    async fn until_held<T>(
        &mut self,
        walk: &mut Walk,
        phase: NodePhase,
        over: impl Future<Output = T>,
    ) -> Result<Option<usize>, FaultError> {
        let held = async {
            loop {
                match walk.watch.next().await {
                    Reached::Held(site) if walk.landmarks.contains(&site) => {
                        walk.passed.insert((phase, site));
                        let armed = walk.arm_shared().await;
                        walk.watch.release();
                        armed?;
                    }
                    Reached::Held(site) => return Ok(site),
                    Reached::Stuck(reason) => return Err(reason),
                    Reached::Passed(sites) => {
                        walk.program.visits.lock().note_run(phase, &sites);
                        walk.passed.extend(sites.into_iter().map(|site| (phase, site)));
                    }
                }
            }
        };
        let first = async {
            tokio::select! {
                biased;
                held = held => Some(held),
                _ = over => None,
            }
        };

        match self.in_time(first).await.flatten().transpose() {
            Ok(held) => Ok(held),
            Err(reason) => self.perform("kill V").await.and(Err(NotApplicable(reason))),
        }
    }
}

/// Waits until a node has what the leader had at the call. Returns `false` if it is known to lack that after its time.
async fn caught_up(cluster: &dyn Cluster, node: &NodeId) -> bool {
    let limit = cluster.election_timeout() * CATCH_UP_UNITS + CATCH_UP_TIME;
    let end = Instant::now() + limit;
    let wanted = async { cluster.applied(&leader_beside(cluster, node).await?).await }.await;
    if wanted.is_none() {
        sleep(limit / 2).await;
    }

    while cluster.applied(node).await < wanted {
        if Instant::now() >= end {
            return false;
        }
        sleep(PROGRESS_PERIOD).await;
    }
    true
}

impl Walk {
    /// The sites that a thread passes in a phase, and those at which it waits.
    fn sites_of(&self, phase: NodePhase, seed: u64) -> (Vec<usize>, Vec<usize>) {
        let visits = self.program.visits.lock();
        let mut rng = machine::SeededRng::new(seed);

        let is_open = |site: &&usize| {
            !self.passed.contains(&(phase, **site)) && visits.hits(SiteUse::Walk, phase, **site) == 0
        };
        let mut holds = |site: usize| {
            let stride = match self.program.sites.sites[site].kind {
                _ if !self.aims.is_empty() => return self.aims.contains(&site),
                Kind::File if phase == NodePhase::Starting => 1,
                Kind::File if is_own(&self.program, site) => self.file_stride,
                Kind::File => FILE_STRIDE,
                _ => match self.stride {
                    Some(stride) => stride,
                    None => return false,
                },
            };
            let is_known = visits.of_all_runs(SiteUse::Walk, phase, site) > 0;
            rng.one_in(if is_known { stride * KNOWN_STRIDE } else { stride })
        };
        self.candidates.iter().filter(is_open).partition(|site| !holds(**site))
    }

    /// What a start runs too counts for a catch-up only afterwards. That can be over before the node is seen to serve.
    fn postpone_shared(&mut self, watched: &mut Vec<usize>, holding: &mut Vec<usize>) {
        let visits = self.program.visits.lock();
        let is_of_start = |site: &usize| visits.has_run(NodePhase::Starting, *site);
        self.shared = Some(holding.extract_if(.., |site| is_of_start(site)).collect());

        self.landmarks = self.functions.iter().copied().filter(|site| !is_of_start(site)).collect();
        holding.iter().for_each(|site| _ = self.landmarks.remove(site));
        watched.retain(|site| !is_of_start(site) && !self.landmarks.contains(site));
        holding.extend(&self.landmarks);
    }

    /// From then on threads pass the landmarks.
    async fn arm_shared(&mut self) -> Result<(), String> {
        let Some(shared) = self.shared.take() else { return Ok(()) };
        self.watch.arm(self.landmarks.iter().copied().collect(), shared).await.map(drop)
    }

    fn note_kill(&mut self, phase: NodePhase, site: usize) {
        self.watch.disarm();
        self.is_interrupted = true;
        self.program.visits.lock().note_hit(SiteUse::Walk, phase, site);

        if self.program.sites.sites[site].kind != Kind::File {
            self.stride = self.stride.map(|stride| (2 * stride).min(self.candidates.len()));
        }
    }

    /// To be called when the node has got through alive. Returns whether the next recovery has more sites armed.
    fn shorten_stride(&mut self) -> bool {
        let before = self.stride;
        self.stride = Some(before.map_or(FIRST_STRIDE, |stride| stride.div_ceil(2)));
        self.passed.clear();
        self.stride != before
    }
}
