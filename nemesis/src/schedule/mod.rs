//! Plans which faults happen when and for how long: a pure function of the seed.
//!
//! Faults come in rounds of steps in random order. Each round has every requested kind once, so that every kind occurs
//! early and often. Durations are drawn log-uniformly from [1, 6) election timeouts, gaps uniformly from [0.3, 1.5). A
//! round also has compositions of overlapping faults, because most bugs of replication need more than one fault:
//!
//! * *stale minority*: a minority is paused or cut off, and the leader dies shortly before the minority returns, so that
//!   nodes with old logs take part in the election (Raft, section 5.4.1);
//! * *uncommitted tail*: a leader is cut off with requests that it cannot commit, its successor dies as soon as it leads,
//!   and the old leader meets the next one with a diverging log (Raft, figures 7 and 8);
//! * *idle successor*, with `idle`: the same while no client reaches a node, and then all nodes restart. Under load the successors write
//!   over the whole tail within milliseconds, which repairs what a node did wrong with it;
//! * *lost appends*, with `black-hole` as well: a leader is cut off, and the first message that it gets from its successor is
//!   not the first that was sent;
//! * *long lease*, with `clock`: the clock of a leader is set back as it is cut off, so that it outlasts its successor's election;
//! * *kill during a fault*: the leader dies while another fault slows or changes the cluster, so that the election, the
//!   first entries of the new leader and its first reads take place under that fault;
//! * if no fault kills nodes: two kinds at the same time.
//!
//! With many kinds, later rounds repeat the first four, which would otherwise be rare. The rounds of a system with roles
//! are in `visits`.
//!
//! Guarantees: at least one whole round, shortened if necessary; no fault at the beginning and at the end of the load.
//! Selectors are resolved when the fault starts. With `timing` a user chooses other intervals, fault-free times and the
//! effect on the quorum; nothing is shortened then.

mod aims;
mod resolved;
#[cfg(test)]
mod role_tests;
mod room;
#[cfg(test)]
mod tests;
mod timing;
mod visits;

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Nanos, Roles, ScheduledFault};

use crate::clock::wrong_clock::BACK;
use crate::faults::description::Removes;
use crate::faults::scenario::{Script, Scripts};
use crate::network::partition::ALL_CLIENTS;
use crate::quorum::{majority, minority};
use crate::rng::SeededRng;
use crate::{Event, Kind, Nemesis};

pub use aims::Offers;
pub use resolved::resolved;
pub(crate) use timing::length;
pub use timing::{Interval, Quiet, Quorum, Timing};
pub(crate) use visits::Visit;

/// The fault-free time at the beginning, or a tenth of a short run.
const QUIET_HEAD: Duration = Duration::from_secs(1);
/// The fault-free time at the end, or three election timeouts, or a quarter of a short run.
const QUIET_TAIL: Duration = Duration::from_millis(1500);
const QUIET_TAIL_UNITS: u32 = 3;
/// The shortest and the longest fault.
const DURATION_UNITS: (f64, f64) = (1.0, 6.0);
/// The same for each node of a rolling restart.
const RESTART_UNITS: (f64, f64) = (2.0, 4.0);
/// The same for a fault that waits for a line or a rare event.
const WATCH_UNITS: (f64, f64) = (8.0, 16.0);
/// Another fault starts in this first part of that time, because it may cause what the first one waits for.
const WATCHED_SHARE: f64 = 0.3;
/// The nodes whose lines it waits for; `any` means the first node that prints the line.
const WATCHED: &[&str] = &["any", "any", "one", "leader"];
/// The nodes whose power fails when a write is acknowledged. A write that some nodes still know is rarely lost.
const UNPROMISED: &[&str] = &["majority", "all", "all", "all"];
/// Selectors of the node that an event comes from, and of the one that it goes to.
pub(crate) const SOURCE: &str = "source";
pub(crate) const DESTINATION: &str = "destination";
/// The shortest and the longest gap after a fault.
const GAP_UNITS: (f64, f64) = (0.3, 1.5);
/// The additional gap after a fault that waited for an event: clients go on, so that they can see what it did.
const GAP_AFTER_EVENT_UNITS: (f64, f64) = (3.0, 5.0);
/// One in so many events is held without a fault. What goes wrong then is caused by the wait.
const FAULTS_PER_CONTROL: usize = 20;
/// The shortest and the longest first fault of a composition: long enough for an election meanwhile.
const COMPOSED_UNITS: (f64, f64) = (2.5, 6.0);
/// The time between the death of the leader and the return of a *stale minority*.
const DEAD_BEFORE_HEAL_UNITS: (f64, f64) = (0.3, 1.5);
/// The time between the cut of an *uncommitted tail* and the kill of the successor. An early kill comes before the
/// successor acknowledges anything; a late one leaves it some writes that the old leader has not seen.
const SUCCESSOR_UNITS: (f64, f64) = (0.1, 2.0);
/// The time in which the leader of an *idle successor* collects its tail: too short for an election.
const TAIL_UNITS: f64 = 0.5;
/// The time between the death of its successor and its return, and the time for which the successor is down.
const DEAD_SUCCESSOR_UNITS: (f64, f64) = (0.5, 2.0);
/// The time between the return of that leader and the restart of all nodes: an election, and the repair of its log.
const REPAIR_UNITS: (f64, f64) = (2.5, 3.5);
/// The time between the step of the clock of a *long lease* and its cut: the lease must not have ended before the step.
const CLOCK_LEAD_UNITS: f64 = 0.25;
/// For so many kinds a round after the first one has every composition with a node that returns once.
const KINDS_PER_COMPOSITION: usize = 4;
/// The maximum number of faults: enough for a day of a system with an election timeout of 200 ms.
const FAULTS_LIMIT: usize = 200_000;

#[derive(Debug, Clone, PartialEq)]
pub struct Setting {
    pub seed: u64,
    /// The duration of the load.
    pub time_limit: Duration,
    pub election_timeout: Duration,
    /// The number of nodes of the main role.
    pub nodes: usize,
    pub roles: Roles,
    /// For each role with a name.
    pub offers: BTreeMap<String, Offers>,
    /// Whether the system reports its leader. Otherwise no fault chooses nodes by their role.
    pub has_leader: bool,
    /// Whether a partition may separate a node from its clients.
    pub cuts_clients: bool,
    pub timing: Timing,
    pub scripts: Scripts,
}

/// Plans the faults of a load.
///
/// Kinds that need more nodes than the cluster has do not occur. The order of `nemeses` has no effect.
pub fn plan(nemeses: &[Nemesis], setting: &Setting) -> Vec<ScheduledFault> {
    plan_before(nemeses, setting, setting.time_limit)
}

/// The same, with faults that are over by `end`.
pub fn plan_before(nemeses: &[Nemesis], setting: &Setting, end: Duration) -> Vec<ScheduledFault> {
    let Setting { time_limit, election_timeout, .. } = *setting;
    let mut possible: Vec<Nemesis> =
        nemeses.iter().filter(|nemesis| setting.allows(nemesis)).cloned().collect();
    possible.sort();
    possible.dedup();
    if possible.is_empty() {
        return Vec::new();
    }
    let head = QUIET_HEAD.min(time_limit / 10).as_secs_f64();
    let tail = QUIET_TAIL.max(election_timeout * QUIET_TAIL_UNITS).min(time_limit / 4).as_secs_f64();
    let window = time_limit.as_secs_f64() - head - tail;
    let mut draft = Draft {
        rng: SeededRng::new(setting.seed),
        election_timeout: election_timeout.as_secs_f64(),
        setting: setting.clone(),
        visit: None,
        is_brief: false,
        next_link: 0,
        last_end: f64::MIN_POSITIVE,
        controls_due: 0,
        steps: 0,
        time: 0.0,
        faults: Vec::new(),
    };
    let fitting = draft.round(&possible, setting, window);
    let timing = setting.timing;
    let is_free = timing.interval.is_none() && timing.quiet.is_none();
    let mut shrink = if is_free { fitting } else { 1.0 };

    let room = end.as_secs_f64() - head;
    if is_free && room < window {
        shrink = draft.fit_into(room, fitting);
    }
    let window = window.min(room);
    while draft.time < window && draft.faults.len() < FAULTS_LIMIT {
        draft.round(&possible, setting, window);
    }
    if let Some(quiet) = timing.quiet {
        draft.keep_quiet(quiet, head);
    }
    draft.finish(head, window, shrink)
}

impl Setting {
    /// Whether the cluster is large enough for this kind, and the quorum option allows it.
    pub fn allows(&self, nemesis: &Nemesis) -> bool {
        if !self.roles.is_uniform() && visits::visits(nemesis) {
            return self.has_place_for(nemesis);
        }

        // A scenario has no selectors.
        let Some(script) = self.scripts.get(nemesis) else { return !self.selectors(nemesis).is_empty() };
        self.allows_script(script)
    }

    pub(crate) fn allows_script(&self, script: &Script) -> bool {
        let is_borne = match script.depends_on_names(&self.roles) {
            true => self.timing.quorum != Quorum::Never || script.leaves_service(&self.roles, &[]),
            false => self.bears(script.harms(self.nodes)),
        };
        self.nodes >= script.nodes_needed && is_borne
    }

    fn selectors(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        nemesis.aim().map_or_else(|| self.unaimed_selectors(nemesis), |aim| self.selectors_at(nemesis, aim))
    }

    /// The selectors of a kind that fit the cluster and the quorum option.
    fn unaimed_selectors(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        let kind = nemesis.kind();
        let takes = |selector: &&str| self.nodes - removed(kind, selector, self.nodes) < majority(self.nodes);
        let mut usual = kind.description().selectors.to_vec();
        usual.retain(|selector| self.nodes >= (kind.description().min_nodes)(selector));
        usual.retain(|selector| self.has_leader || !names_a_role(selector));
        usual.retain(|selector| self.cuts_clients || !selector.starts_with("clients"));
        let needs_links = nemesis.trigger().is_some_and(|trigger| trigger.event.needs_links());
        let has_event = nemesis.trigger().is_some() || !kind.needs_event();
        if usual.is_empty() || !has_event || needs_links && self.nodes < 2 {
            return Vec::new();
        }
        let all = match selectors_at_event(nemesis) {
            Some(all) if self.timing.quorum != Quorum::Never || !all.iter().all(takes) => all.to_vec(),
            _ => usual,
        };
        match self.timing.quorum {
            Quorum::AtMost => all,
            Quorum::Never => all.into_iter().filter(|selector| !takes(selector)).collect(),
            Quorum::Break if stops_chosen(kind) => vec!["majority", "all"],
            Quorum::Break if all.iter().any(takes) => all.into_iter().filter(takes).collect(),
            Quorum::Break => all,
        }
    }

    /// Whether the quorum option allows this number of removed nodes.
    fn bears(&self, gone: usize) -> bool {
        self.timing.quorum != Quorum::Never || gone <= minority(self.nodes)
    }
}

/// The selectors of a fault that waits for an event; `None` if they are those of its kind.
fn selectors_at_event(nemesis: &Nemesis) -> Option<&'static [&'static str]> {
    match (nemesis.kind(), nemesis.trigger()?.event) {
        (Kind::Power, Event::Acked) => Some(UNPROMISED),
        (Kind::Hold, _) | (_, Event::Acked) => None,
        (Kind::Power, _) => Some(&[SOURCE]),
        _ => Some(&[SOURCE, SOURCE, DESTINATION]),
    }
}

/// Whether a selector depends on which node leads.
fn names_a_role(selector: &str) -> bool {
    selector.contains("leader") || selector.contains("follower")
}

/// Whether the chosen nodes do nothing while it is active.
fn stops_chosen(kind: Kind) -> bool {
    matches!(kind.description().removes, Removes::Chosen)
}

/// The number of nodes that a selector separates from the others.
fn removed(kind: Kind, selector: &str, nodes: usize) -> usize {
    kind.description().removes.count(selector, nodes)
}

/// A fault with times in seconds from the end of the fault-free beginning.
struct Drafted {
    /// The number of its step.
    step: usize,
    at: f64,
    duration: f64,
    nemesis: Nemesis,
    selector: String,
    seed: u64,
}

struct Draft {
    rng: SeededRng,
    election_timeout: f64,
    /// That of the visited role, if there is one.
    setting: Setting,
    visit: Option<Visit>,
    /// Whether the visited place has no elections that a fault has to outlast.
    is_brief: bool,
    /// The number of the next busy link to visit.
    next_link: usize,
    /// The latest end of a fault so far.
    last_end: f64,
    /// The number of steps, and the start of the next one.
    steps: usize,
    time: f64,
    /// The controls that were drawn, and are not planned yet.
    controls_due: usize,
    faults: Vec<Drafted>,
}

/// A part of a round.
#[derive(Clone)]
enum Step {
    Single(Nemesis),
    StaleMinority(Kind, &'static str),
    UncommittedTail(&'static str),
    IdleSuccessor,
    LostAppends,
    LongLease,
    KillDuringFault(Nemesis),
    Both(Nemesis, Nemesis),
}

impl Draft {
    /// Adds a round in random order. Returns the factor for its times with which it fits into a window.
    fn round(&mut self, nemeses: &[Nemesis], whole: &Setting, window: f64) -> f64 {
        if !whole.roles.is_uniform() {
            return self.round_of_roles(nemeses, whole, window);
        }

        let steps = self.steps_of(nemeses);
        self.rng.shuffled(&steps).into_iter().for_each(|step| self.lay_out(step));
        (window / self.last_end).min(1.0)
    }

    fn selectors(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        match &self.visit {
            Some(visit) => self.setting.selectors_of_visit(nemesis, visit),
            None => self.setting.selectors(nemesis),
        }
    }

    /// Every kind once, and the possible compositions.
    fn steps_of(&mut self, nemeses: &[Nemesis]) -> Vec<Step> {
        let (watches, others): (Vec<&Nemesis>, Vec<&Nemesis>) =
            nemeses.iter().partition(|nemesis| nemesis.waits_long());
        let mut steps: Vec<Step> = others.iter().copied().cloned().map(Step::Single).collect();
        for watch in watches {
            // Another fault may cause the line or the event.
            steps.push(match self.rng.pick(&others).copied() {
                Some(other) => Step::Both(watch.clone(), other.clone()),
                None => Step::Single(watch.clone()),
            });
        }
        let has = |kind: Kind| nemeses.contains(&kind.into()) && self.setting.nodes > 2;
        if has(Kind::Clock) && has(Kind::Partition) && self.setting.has_leader {
            steps.push(Step::LongLease);
        }
        if has(Kind::Kill) {
            if self.setting.has_leader {
                let weakens = |nemesis: &&&Nemesis| !self.weakening(nemesis).is_empty();
                steps.extend(others.iter().filter(weakens).copied().cloned().map(Step::KillDuringFault));
            }
            let bears_both = self.setting.bears(minority(self.setting.nodes) + 1);
            let paused = Step::StaleMinority(Kind::Pause, "minority");
            let mut behind = Vec::from_iter((bears_both && has(Kind::Pause)).then_some(paused));
            if has(Kind::Partition) && self.setting.has_leader {
                let cut_off = Step::StaleMinority(Kind::Partition, "follower-minority");
                behind.extend(bears_both.then_some(cut_off));
                behind.extend(self.setting.bears(2).then_some(Step::UncommittedTail("strand-leader")));
                behind.extend(bears_both.then_some(Step::UncommittedTail("leader-minority")));
                if has(Kind::Idle) {
                    steps.retain(|step| !matches!(step, Step::Single(single) if single.kind() == Kind::Idle));
                    behind.push(Step::IdleSuccessor);
                    behind.extend(has(Kind::BlackHole).then_some(Step::LostAppends));
                }
            }
            let times = if self.steps == 0 { 1 } else { (others.len() / KINDS_PER_COMPOSITION).max(1) };
            steps.extend(std::iter::repeat_n(behind, times).flatten());
        } else if let [first, second, ..] = &self.rng.shuffled(nemeses)[..] {
            // The only node cannot be stopped twice.
            let collide =
                self.setting.nodes == 1 && stops_chosen(first.kind()) && stops_chosen(second.kind());
            steps.extend((!collide).then(|| Step::Both(first.clone(), second.clone())));
        }
        steps
    }

    /// Adds the faults of a step, and the gap after it.
    fn lay_out(&mut self, step: Step) {
        let begin = self.time;
        let at_event =
            matches!(&step, Step::Single(first) | Step::Both(first, _) if first.trigger().is_some());
        let after = if at_event { self.seconds(GAP_AFTER_EVENT_UNITS) } else { 0.0 };
        let keeps_processes = |kind: Kind| kind == Kind::Pause || kind.affects_links();
        let gap = match &step {
            Step::Single(fault) if self.is_brief && keeps_processes(fault.kind()) => visits::VISIT_GAP_UNITS,
            _ => GAP_UNITS,
        };

        let end = match step {
            Step::Single(kind) => self.single(begin, kind),
            Step::StaleMinority(kind, selector) => self.stale_minority(begin, kind, selector),
            Step::UncommittedTail(selector) => self.uncommitted_tail(begin, selector),
            Step::IdleSuccessor => self.idle_successor(begin),
            Step::LostAppends => self.add(begin, COMPOSED_UNITS, Kind::BlackHole.into(), "isolate-leader"),
            Step::LongLease => self.long_lease(begin),
            Step::KillDuringFault(fault) => self.kill_during_fault(begin, fault),
            Step::Both(first, second) => self.both(begin, first, second),
        };
        self.steps += 1;
        self.time = match self.setting.timing.interval {
            Some(interval) => begin + interval.draw(&mut self.rng),
            None => end + after + self.seconds(gap),
        };
    }

    fn single(&mut self, at: f64, nemesis: Nemesis) -> f64 {
        if let Some(script) = self.setting.scripts.get(&nemesis) {
            let (units, selector) = (script.units(self.setting.election_timeout), script.one_line());
            return self.add(at, (units, units), nemesis, &selector);
        }
        if nemesis.waits_for_a_line() {
            let mut watched = WATCHED.to_vec();
            let has_leader = self.setting.has_leader && nemesis.aim().is_none();
            watched.retain(|node| has_leader || !names_a_role(node));
            let selector = self.pick(&watched);
            return self.add(at, WATCH_UNITS, nemesis, selector);
        }
        let is_control = nemesis.trigger().is_some() && self.is_control(&nemesis);
        let nemesis = if is_control { nemesis.control() } else { nemesis };
        let selector = self.pick(&self.selectors(&nemesis));
        let role = nemesis.aim().and_then(|aim| aim.role(&self.setting.roles));
        let nodes = role.map_or(self.setting.nodes, |role| role.nodes.len()) as f64;
        let units = match nemesis.kind() {
            _ if nemesis.waits_long() => WATCH_UNITS,
            Kind::RollingRestart | Kind::Upgrade => (nodes * RESTART_UNITS.0, nodes * RESTART_UNITS.1),
            kind if self.is_brief || kind == Kind::LostReply => visits::VISIT_UNITS,
            _ => DURATION_UNITS,
        };
        self.add(at, units, nemesis, selector)
    }

    /// Whether a fault at an event is replaced by a control. The first of its kind is not, because a short run has no other: the
    /// control then takes the place of the next one.
    fn is_control(&mut self, nemesis: &Nemesis) -> bool {
        self.controls_due += usize::from(self.rng.one_in(FAULTS_PER_CONTROL));
        let is_control = self.controls_due > 0 && self.faults.iter().any(|fault| fault.nemesis == *nemesis);
        self.controls_due -= usize::from(is_control);
        is_control
    }

    fn stale_minority(&mut self, begin: f64, laggard: Kind, selector: &'static str) -> f64 {
        let back = self.add(begin, COMPOSED_UNITS, laggard.into(), selector);
        let dead = self.seconds(DEAD_BEFORE_HEAL_UNITS);
        let killed = if self.setting.has_leader { "working-leader" } else { "one" };
        back.max(self.add(back - dead, DURATION_UNITS, Kind::Kill.into(), killed))
    }

    fn uncommitted_tail(&mut self, begin: f64, selector: &'static str) -> f64 {
        let healed = self.add(begin, COMPOSED_UNITS, Kind::Partition.into(), selector);
        let delay = self.seconds(SUCCESSOR_UNITS);
        healed.max(self.add(begin + delay, DURATION_UNITS, Kind::Kill.into(), "working-leader"))
    }

    fn idle_successor(&mut self, begin: f64) -> f64 {
        let (unit, once) = (self.election_timeout, |units| (units, units));
        let selector = self.pick(&["strand-leader", "leader-minority"]);
        let healed = self.add(begin, once(COMPOSED_UNITS.0), Kind::Partition.into(), selector);
        let restart = healed + self.seconds(REPAIR_UNITS);
        let idle = begin + TAIL_UNITS * unit;
        self.add(idle, once((restart - idle) / unit + DURATION_UNITS.0), Kind::Idle.into(), ALL_CLIENTS);
        let (before, down) = DEAD_SUCCESSOR_UNITS;
        self.add(healed - before * unit, once(down), Kind::Kill.into(), "working-leader");
        self.add(restart, once(DURATION_UNITS.0), Kind::Kill.into(), "all")
    }

    fn long_lease(&mut self, begin: f64) -> f64 {
        let set_right = self.add(begin, COMPOSED_UNITS, Kind::Clock.into(), &format!("{BACK} leader"));
        let cut = begin + CLOCK_LEAD_UNITS * self.election_timeout;
        let units = (set_right - cut) / self.election_timeout;
        self.add(cut, (units, units), Kind::Partition.into(), "isolate-leader")
    }

    fn kill_during_fault(&mut self, begin: f64, fault: Nemesis) -> f64 {
        let selector = self.pick(&self.weakening(&fault));
        let over = self.add(begin, COMPOSED_UNITS, fault, selector);
        let at = self.rng.even(begin, over);
        over.max(self.add(at, DURATION_UNITS, Kind::Kill.into(), "working-leader"))
    }

    fn both(&mut self, begin: f64, first: Nemesis, second: Nemesis) -> f64 {
        let is_watched = first.waits_long();
        let end = self.single(begin, first);
        // The rest of the time is left for the line or the event to come.
        let latest = if is_watched { begin + (end - begin) * WATCHED_SHARE } else { end };
        let at = self.rng.even(begin, latest);
        end.max(self.single(at, second))
    }

    /// The selectors of a kind that slows or changes the cluster and leaves it a majority without the leader.
    fn weakening(&self, nemesis: &Nemesis) -> Vec<&'static str> {
        let kind = nemesis.kind();
        let is_other = stops_chosen(kind)
            || kind.takes_argument()
            || matches!(kind, Kind::Partition | Kind::BlackHole | Kind::RollingRestart | Kind::Upgrade);
        let mut selectors = if is_other { Vec::new() } else { self.selectors(nemesis) };
        let nodes = self.setting.nodes;
        selectors.retain(|selector| removed(kind, selector, nodes) < minority(nodes));
        selectors
    }

    fn pick(&mut self, selectors: &[&'static str]) -> &'static str {
        self.rng.pick(selectors).expect("invariant: kinds without selectors are not planned")
    }

    /// A time in a range of election timeouts.
    fn seconds(&mut self, (low, high): (f64, f64)) -> f64 {
        self.rng.even(low, high) * self.election_timeout
    }

    /// Adds a fault and returns its end.
    fn add(&mut self, at: f64, units: (f64, f64), nemesis: Nemesis, selector: &str) -> f64 {
        let duration = self.rng.log_even(units.0, units.1) * self.election_timeout;
        let seed = self.rng.seed();
        let selector =
            self.visit.as_ref().map_or_else(|| selector.to_owned(), |visit| visit.appended_to(selector));
        self.last_end = self.last_end.max(at + duration);
        self.faults.push(Drafted { step: self.steps, at, duration, nemesis, selector, seed });
        at + duration
    }

    /// Moves every step that overlaps a fault-free time, and all later steps, to the next period. Steps that are longer
    /// than the rest of a period are shortened. The first period begins with the load, `head` before the first step.
    fn keep_quiet(&mut self, quiet: Quiet, head: f64) {
        let (active, period) = ((quiet.period - quiet.quiet).as_secs_f64(), quiet.period.as_secs_f64());
        let mut late = 0.0;
        for step in self.faults.chunk_by_mut(|one, next| one.step == next.step) {
            let begin = step.iter().map(|fault| fault.at).fold(f64::MAX, f64::min);
            let end = step.iter().map(|fault| fault.at + fault.duration).fold(begin, f64::max);
            let scale = (active / (end - begin)).min(1.0);
            let (length, mut at) = ((end - begin) * scale, head + begin + late);
            if at % period + length > active * (1.0 + f64::EPSILON) {
                // A rounding error must not move it before its period.
                at = (at / period).floor() * period + period + 1e-9;
            }
            at -= head;
            late = at - begin;
            for fault in step {
                fault.at = at + (fault.at - begin) * scale;
                fault.duration *= scale;
            }
        }
    }

    /// The steps that fit into the window, with all times multiplied by `shrink`.
    fn finish(self, head: f64, window: f64, shrink: f64) -> Vec<ScheduledFault> {
        let fits = |fault: &Drafted| (fault.at + fault.duration) * shrink <= window + f64::EPSILON * window;
        let steps = self.faults.chunk_by(|one, next| one.step == next.step);
        let faults = steps.filter(|step| step.iter().all(fits)).flatten().map(|fault| ScheduledFault {
            at: milliseconds(head + fault.at * shrink),
            duration: milliseconds(fault.duration * shrink),
            kind: fault.nemesis.to_string(),
            selector: fault.selector.clone(),
            seed: fault.seed,
        });
        in_order(faults.collect())
    }
}

fn in_order(mut faults: Vec<ScheduledFault>) -> Vec<ScheduledFault> {
    faults.sort_by_key(|fault| fault.at);
    faults
}

/// Whole milliseconds, so that rounding errors of floating point never show in a schedule.
fn milliseconds(seconds: f64) -> Nanos {
    Nanos::from_millis((seconds * 1e3) as u64)
}
