//! Finds requests of unknown outcome and expired leases that filled the gaps between known changes.
//!
//! A depth-first search goes over the revisions in order, and compares all answers with the store. It has choices only at gaps. Each
//! request fills one gap at most, and none that was created before the request began.
//!
//! The search can also start at a revision at which the state of the store is unknown. This is a relaxation, so a short window that
//! is impossible proves a violation, however many gaps precede it.

use super::request::{Action, Lease, Revision};
use super::store::{Executed, Mismatch, Problem, Store};
use super::timeline::{Priority, Timeline};
use crate::meter::{Limit, Meter, Poller};

/// With more keys than this on leases without recorded ids, not all combinations of expired keys are tried.
const COMBINED_KEYS: usize = 8;

/// What is known at the beginning of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// The store is empty, at revision 1.
    Empty,
    /// The store may have any state at this revision.
    Any(Revision),
    /// The same, and the answers at this revision are left out.
    After(Revision),
}

impl Start {
    pub(super) fn revision(self) -> Revision {
        match self {
            Self::Empty => 1,
            Self::Any(revision) | Self::After(revision) => revision,
        }
    }
}

/// The furthest revision that a search reached, and the answer that was contradicted there.
#[derive(Clone, Copy)]
pub(super) struct DeadEnd<'a> {
    pub reached: Revision,
    pub mismatch: Mismatch<'a>,
    /// Whether all choices were tried.
    pub is_proven: bool,
}

/// `None` if all answers are explained.
pub(super) type Outcome<'a> = Result<Option<DeadEnd<'a>>, Limit>;

/// What created a revision whose request is not known.
enum Maker<'a> {
    /// The answered revocation of a lease, which may have had keys.
    Revoked(usize),
    /// A request of a group, and whether its conditions matched.
    Unknown(usize, bool),
    Expired(Lease, Vec<&'a str>),
}

struct Choice<'a> {
    gap: Revision,
    /// The changes of the store before the choice.
    mark: usize,
    /// The group whose request fills the gap.
    group: Option<usize>,
    /// The makers that were not tried, the best one last.
    options: Vec<Maker<'a>>,
}

pub(super) struct Search<'t, 'a> {
    timeline: &'t Timeline<'a>,
    start: Start,
    store: Store<'a>,
    /// The number of requests of each group that fill a gap.
    used: Vec<usize>,
    choices: Vec<Choice<'a>>,
    is_exhaustive: bool,
    ignores_later_answers: bool,
}

impl<'t, 'a> Search<'t, 'a> {
    pub(super) fn new(timeline: &'t Timeline<'a>, start: Start) -> Self {
        let store = Store::new((start != Start::Empty).then(|| start.revision()));
        let (used, choices) = (vec![0; timeline.groups.len()], Vec::new());
        Self { timeline, start, store, used, choices, is_exhaustive: true, ignores_later_answers: false }
    }

    /// Makes choices that a later answer contradicts, to find that answer.
    pub(super) fn ignoring_later_answers(self) -> Self {
        Self { ignores_later_answers: true, ..self }
    }

    /// Goes to a revision, and gives up after `patience` contradictions without progress.
    pub(super) fn run(mut self, to: Revision, patience: usize, meter: &Meter) -> Outcome<'a> {
        meter.check_time()?;
        let (mut revision, mut poller) = (self.start.revision(), Poller::new(meter));
        let mut result = if let Start::After(_) = self.start { Ok(()) } else { self.compare(revision, None) };
        let (mut furthest, mut failures) = (None::<DeadEnd>, 0);
        loop {
            poller.spend(1000)?;
            let Err(mismatch) = result else {
                if revision >= to {
                    return Ok(None);
                }
                revision += 1;
                result = self.create(revision);
                continue;
            };
            failures += 1;
            if furthest.is_none_or(|end| end.reached < revision) {
                (furthest, failures) = (Some(DeadEnd { reached: revision, mismatch, is_proven: false }), 0);
            }
            if failures > patience {
                return Ok(furthest);
            }
            match self.choose() {
                Some(next) => (revision, result) = next,
                None => return Ok(furthest.map(|end| DeadEnd { is_proven: self.is_exhaustive, ..end })),
            }
        }
    }

    /// Creates the next revision, by the request that was answered with it or by the best choice.
    fn create(&mut self, revision: Revision) -> Result<(), Mismatch<'a>> {
        let timeline = self.timeline;
        let events = timeline.at(revision);
        if let Some(event) = events.first().filter(|event| !event.is_other) {
            let request = &timeline.requests[event.request];
            let matched = request.answer.as_ref().is_none_or(|answer| answer.matched);
            self.store.execute(request, matched, revision)?;
            return self.compare(revision, Some(event.request));
        }
        let mark = self.store.mark();
        let options = self.makers(revision);
        if options.is_empty() {
            return Err(timeline.unmade(revision));
        }
        self.choices.push(Choice { gap: revision, mark, group: None, options });
        self.choose().map_or(Ok(()), |(_, result)| result)
    }

    /// Replaces the last choice that has another option.
    fn choose(&mut self) -> Option<(Revision, Result<(), Mismatch<'a>>)> {
        loop {
            let choice = self.choices.last_mut()?;
            let gap = choice.gap;
            self.store.undo(choice.mark);
            if let Some(group) = choice.group.take() {
                self.used[group] -= 1;
            }
            let Some(maker) = choice.options.pop() else {
                self.choices.pop();
                continue;
            };
            if let Maker::Unknown(group, _) = maker {
                choice.group = Some(group);
                self.used[group] += 1;
            }
            let answered = if let Maker::Revoked(request) = maker { Some(request) } else { None };
            let result = self.apply(&maker, gap).and_then(|_| self.compare(gap, answered));
            return Some((gap, result));
        }
    }

    /// Compares the answers at a revision with the store, except that of the request that created it.
    fn compare(&mut self, revision: Revision, maker: Option<usize>) -> Result<(), Mismatch<'a>> {
        let timeline = self.timeline;
        for event in
            timeline.at(revision).iter().filter(|event| event.is_other && Some(event.request) != maker)
        {
            let request = &timeline.requests[event.request];
            let Some(answer) = &request.answer else { continue };
            let mismatch = |problem| Mismatch { at: request.at, revision, problem };
            if let (Action::Range(scope, _), [reply]) = (&request.action, &answer.replies[..]) {
                if answer.revision < revision {
                    return Err(mismatch(Problem::Future));
                }
                self.store.reply(*scope, reply).map_err(mismatch)?;
            } else if self.store.execute(request, answer.matched, revision + 1)? == Some(true) {
                return Err(mismatch(Problem::Revoked));
            }
        }
        Ok(())
    }

    /// Everything that can have created a revision, the best one last.
    fn makers(&mut self, gap: Revision) -> Vec<Maker<'a>> {
        let (timeline, deadline) = (self.timeline, self.timeline.deadline(gap));
        let mut makers = Vec::new();
        for event in timeline.at(gap).iter().filter(|event| event.begin <= deadline) {
            if let Action::Revoke(_) = timeline.requests[event.request].action {
                makers.push(Maker::Revoked(event.request));
            }
        }
        for group in timeline.candidates(gap) {
            let next = timeline.groups[*group].begins.get(self.used[*group]);
            if next.is_some_and(|begin| *begin <= deadline) {
                makers.push(Maker::Unknown(*group, true));
                let request = &timeline.requests[timeline.groups[*group].request];
                let is_conditional =
                    matches!(&request.action, Action::Txn(conditions, _) if !conditions.is_empty());
                makers.extend(is_conditional.then_some(Maker::Unknown(*group, false)));
            }
        }
        for (_, lease) in timeline.expiries.iter().take_while(|(earliest, _)| *earliest <= deadline) {
            self.expired(*lease, gap, &mut makers);
        }
        let mut rated: Vec<(Priority, Maker<'a>)> =
            makers.into_iter().filter_map(|maker| Some((self.rate(&maker, gap)?, maker))).collect();
        rated.sort_by_key(|(urgency, _)| std::cmp::Reverse(*urgency));
        rated.into_iter().map(|(_, maker)| maker).collect()
    }

    /// Adds the expiry of a lease. Leases without a recorded id may have any of their keys.
    fn expired(&mut self, lease: Lease, gap: Revision, makers: &mut Vec<Maker<'a>>) {
        let mut keys = if lease == Lease::Unknown { Vec::new() } else { self.store.attached(lease) };
        if lease != Lease::Unnamed {
            makers.push(Maker::Expired(lease, keys));
            return;
        }
        keys.retain(|key| self.rate(&Maker::Expired(lease, vec![key]), gap).is_some());
        if keys.len() > COMBINED_KEYS {
            self.is_exhaustive = false;
            makers.push(Maker::Expired(lease, keys.clone()));
            makers.extend(keys.into_iter().map(|key| Maker::Expired(lease, vec![key])));
            return;
        }
        for chosen in 0..1_usize << keys.len() {
            let chosen = keys.iter().enumerate().filter(|(index, _)| chosen >> index & 1 == 1);
            makers.push(Maker::Expired(lease, chosen.map(|(_, key)| *key).collect()));
        }
    }

    /// How urgent it is to use a maker; `None` if it cannot have created the revision.
    fn rate(&mut self, maker: &Maker<'a>, gap: Revision) -> Option<Priority> {
        let mark = self.store.mark();
        let changed = self.apply(maker, gap);
        let mut urgency = Some((0, 0));
        let mut keys = Vec::new();
        for (key, [before, after]) in self.store.changed_since(mark) {
            keys.push(key);
            let of_key = self.timeline.keys.get(key).and_then(|facts| facts.urgency(gap, before, after));
            let of_key = of_key.or(self.ignores_later_answers.then_some((u8::MAX, 0)));
            urgency = urgency.zip(of_key).map(|(one, other)| one.max(other));
        }
        self.store.undo(mark);
        let is_possible = changed.is_ok_and(|changed| changed != Some(false));
        urgency.filter(|_| is_possible && self.timeline.explains_reads(gap, &keys))
    }

    fn apply(&mut self, maker: &Maker<'a>, gap: Revision) -> Executed<'a> {
        let timeline = self.timeline;
        match maker {
            Maker::Revoked(request) => self.store.execute(&timeline.requests[*request], true, gap),
            Maker::Unknown(group, matched) => {
                let request = &timeline.requests[timeline.groups[*group].request];
                self.store.execute(request, *matched, gap)
            }
            Maker::Expired(lease, keys) => Ok(self.store.expire(*lease, keys, gap)),
        }
    }
}
