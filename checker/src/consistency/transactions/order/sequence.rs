//! A sequence of transactions that satisfies all known relations, and is updated as relations are added.
//!
//! It uses dynamic topological sorting after Marchetti-Spaccamela, Nanni and Rohnert, *Maintaining a
//! Topological Order under Edge Insertions* (1996): a new relation that contradicts the sequence moves one
//! transaction, with all that must follow it, behind the other one. Only the part between the two is visited.
//! Removing a relation leaves the sequence unchanged.
//!
//! Under snapshot isolation a transaction has two places, those of its snapshot and of its commit. Otherwise it
//! has one.

use super::{Facts, Model};
use crate::cycles::{Dependencies, Dependency, Order, Step, Timeline};

/// No relation, or no transaction.
pub(super) const NONE: u32 = u32::MAX;

/// In the order of invocations, a read rarely comes more than so many transactions before its write.
const NEAR: u64 = 64;

/// The state of an event after the last search.
#[derive(Debug, Clone, Copy, Default)]
struct Mark {
    /// The search that reached it.
    search: u32,
    /// The previous event, and the added relation between them; [`NONE`] for relations that were known before.
    from: u32,
    by: u32,
    /// The search after which it was moved.
    moved: u32,
}

#[derive(Debug, Clone, Copy)]
struct Relation {
    /// The later event. A removed relation leads to its own source.
    later: u32,
    /// The previous relation that was added to the same event.
    older: u32,
}

/// Events are snapshots and commits, or whole transactions.
pub(super) struct Sequence<'a> {
    order: Order,
    /// 1 when a transaction has two events, otherwise 0.
    shift: u32,
    timeline: &'a Timeline<'a>,
    /// The reads between transactions, and the order of processes.
    known: &'a Dependencies<'a>,
    events: Vec<u32>,
    places: Vec<u32>,
    marks: Vec<Mark>,
    pub(super) searches: u32,
    /// The events that the last search reached, in the order of the sequence.
    reached: Vec<u32>,
    relations: Vec<Relation>,
    /// For every event the last relation that was added to it.
    latest: Vec<u32>,
    skips_added: bool,
    /// The number of visited events that the search has not counted yet.
    pub(super) steps: u64,
}

impl<'a> Sequence<'a> {
    pub(super) fn bytes_per_transaction(model: Model) -> usize {
        (size_of::<Mark>() + 4 * size_of::<u32>()) << model.shift()
    }

    /// Starts with the order of invocations, unless that says nothing.
    pub(super) fn new(model: Model, facts: &'a Facts) -> Self {
        let (shift, timeline) = (model.shift(), &facts.log.timeline);
        let events = timeline.len() << shift;

        let first = first_order(model.order, &facts.known, timeline.len());
        let order = Vec::from_iter(first.into_iter().flat_map(|one| one << shift..(one + 1) << shift));
        let mut places = vec![0; events];
        (0..).zip(&order).for_each(|(place, event)| places[*event as usize] = place);
        Self {
            order: model.order,
            shift,
            timeline,
            known: &facts.known,
            events: order,
            places,
            marks: vec![Mark::default(); events],
            searches: 0,
            reached: Vec::new(),
            relations: Vec::new(),
            latest: vec![NONE; events],
            skips_added: false,
            steps: 0,
        }
    }

    /// The event at which a transaction reads.
    pub(super) fn snapshot(&self, transaction: u32) -> u32 {
        transaction << self.shift
    }

    /// The event at which the writes of a transaction become visible.
    pub(super) fn commit(&self, transaction: u32) -> u32 {
        self.snapshot(transaction) + self.shift
    }

    pub(super) fn transaction(&self, event: u32) -> u32 {
        event >> self.shift
    }

    pub(super) fn place(&self, event: u32) -> u32 {
        self.places[event as usize]
    }

    /// The search after which an event was last moved.
    pub(super) fn moved(&self, event: u32) -> u32 {
        self.marks[event as usize].moved
    }

    /// Moves events so that `first` comes before `second`. When that is impossible nothing changes, and the
    /// error contains the added relations that contradict it.
    pub(super) fn put(&mut self, [first, second]: [u32; 2]) -> Result<(), Vec<u32>> {
        let (low, high) = (self.place(second), self.place(first));
        if high < low {
            return Ok(());
        }
        if self.reaches(second, first) {
            return Err(self.path(first));
        }
        let mut free = low as usize;
        for place in low..=high {
            let event = self.events[place as usize];
            if self.marks[event as usize].search != self.searches {
                self.settle(event, &mut free);
            }
        }
        for at in 0..self.reached.len() {
            self.marks[self.reached[at] as usize].moved = self.searches;
            self.settle(self.reached[at], &mut free);
        }
        Ok(())
    }

    fn settle(&mut self, event: u32, free: &mut usize) {
        self.events[*free] = event;
        self.places[event as usize] = *free as u32;
        *free += 1;
    }

    /// Adds a relation that the sequence already satisfies, and returns its number.
    pub(super) fn keep(&mut self, [first, second]: [u32; 2]) -> u32 {
        let number = self.relations.len() as u32;
        let latest = &mut self.latest[first as usize];
        self.relations.push(Relation { later: second, older: *latest });
        *latest = number;
        number
    }

    pub(super) fn remove(&mut self, relation: u32, first: u32) {
        self.relations[relation as usize].later = first;
    }

    /// The same as [`Self::reaches`], but only through reads and processes.
    pub(super) fn causes(&mut self, from: u32, to: u32) -> bool {
        self.skips_added = true;
        let causes = self.reaches(from, to);
        self.skips_added = false;
        causes
    }

    /// Whether an event must follow another one.
    pub(super) fn reaches(&mut self, from: u32, to: u32) -> bool {
        let (low, high) = (self.place(from), self.place(to));
        if high < low {
            return false;
        }
        self.searches += 1;
        self.reached.clear();
        self.mark(from, NONE, NONE);
        // The first transaction that was invoked after one of the reached transactions had been acknowledged.
        let (mut next_in_time, mut acknowledged) = (NONE, NONE);
        self.steps += u64::from(high - low) + 1;
        for place in low..=high {
            let event = self.events[place as usize];
            let transaction = self.transaction(event);
            if transaction >= next_in_time && event == self.snapshot(transaction) {
                self.mark(event, acknowledged, NONE);
            }
            if self.marks[event as usize].search != self.searches {
                continue;
            }
            self.reached.push(event);
            self.follow(event);
            let next = self.timeline.next_in_time[transaction as usize];
            if self.order == Order::Realtime && event == self.commit(transaction) && next < next_in_time {
                (next_in_time, acknowledged) = (next, event);
            }
        }
        self.marks[to as usize].search == self.searches
    }

    /// Marks the direct successors of an event, except those by real time.
    fn follow(&mut self, event: u32) {
        let transaction = self.transaction(event);
        if event != self.commit(transaction) {
            self.mark(self.commit(transaction), event, NONE);
        } else {
            let known = self.known;
            for reader in known.arrows(transaction) {
                self.mark(self.snapshot(reader.node()), event, NONE);
            }
            let next = known.next_of_process(transaction).filter(|_| self.order != Order::Data);
            if let Some(next) = next {
                self.mark(self.snapshot(next), event, NONE);
            }
        }
        let mut added = if self.skips_added { NONE } else { self.latest[event as usize] };
        while added != NONE {
            let Relation { later, older } = self.relations[added as usize];
            self.mark(later, event, added);
            added = older;
        }
    }

    fn mark(&mut self, event: u32, from: u32, by: u32) {
        let mark = &mut self.marks[event as usize];
        if mark.search != self.searches {
            *mark = Mark { search: self.searches, from, by, ..*mark };
        }
    }

    /// The path to an event that the last search reached, from its end.
    fn trail(&self, event: u32) -> impl Iterator<Item = (Mark, u32)> {
        let marked = |event: u32| (event != NONE).then(|| (self.marks[event as usize], event));
        std::iter::successors(marked(event), move |(mark, _)| marked(mark.from))
    }

    /// The added relations on that path.
    pub(super) fn path(&self, event: u32) -> Vec<u32> {
        self.trail(event).map(|(mark, _)| mark.by).filter(|by| *by != NONE).collect()
    }

    /// The rest of that path: transactions, and why each comes before the next one.
    pub(super) fn steps_to(&self, event: u32) -> Vec<(Step, u32)> {
        let known = self.trail(event).filter(|(mark, _)| mark.by == NONE && mark.from != NONE);
        let pairs = known.map(|(mark, event)| (self.transaction(mark.from), self.transaction(event)));
        pairs.filter(|(from, to)| from != to).map(|(from, to)| ((from, self.why(from, to)), to)).collect()
    }

    fn why(&self, one: u32, other: u32) -> Dependency {
        if self.known.arrows(one).iter().any(|arrow| arrow.node() == other) {
            Dependency::Wr
        } else if self.known.next_of_process(one) == Some(other) {
            Dependency::Process
        } else {
            Dependency::Realtime
        }
    }
}

/// The transactions in an order that keeps the order of each process, and needs few corrections.
///
/// A file without times may list one process after the other, so that each correction would move a large part of it. Then the transactions
/// come in waves: each has those whose sources and whose predecessor in the process are in earlier ones (Kahn, 1962).
fn first_order(order: Order, known: &Dependencies<'_>, transactions: usize) -> Vec<u32> {
    let all = 0..transactions as u32;
    let readers = |writer: u32| known.arrows(writer).iter().map(|reader| reader.node());
    let backwards =
        all.clone().flat_map(|writer| readers(writer).map(move |reader| writer.saturating_sub(reader)));
    if order == Order::Realtime || backwards.map(u64::from).sum::<u64>() <= NEAR * transactions as u64 {
        return all.collect();
    }

    let later = |one: u32| readers(one).chain(known.next_of_process(one));
    let mut waits = vec![0_u32; transactions];
    all.clone().flat_map(later).for_each(|one| waits[one as usize] += 1);

    let mut waves = Vec::from_iter(all.clone().filter(|one| waits[*one as usize] == 0));
    let mut done = 0;
    while let Some(&one) = waves.get(done) {
        done += 1;
        for next in later(one) {
            waits[next as usize] -= 1;
            waves.extend((waits[next as usize] == 0).then_some(next));
        }
    }

    // These are in a cycle, or behind one.
    waves.extend(all.filter(|one| waits[*one as usize] > 0));
    waves
}
