//! A brute-force oracle for isolation models: it tries every order of the transactions of a small history.
//!
//! The definitions are the axiomatic ones of Cerone, Bernardi and Gotsman ("A Framework for Transactional Consistency Models
//! with Atomic Visibility", CONCUR 2015): there is a total order of the transactions, and each transaction sees a set of earlier
//! ones and reads the latest version among them. The models differ in the transactions that must be visible:
//!
//! | model | visible transactions |
//! |---|---|
//! | read atomic | those that the transaction reads from |
//! | causal | also those that are visible to these |
//! | snapshot isolation | a prefix of the order that contains all earlier writers of the keys that it writes |
//! | serializable | all earlier ones |
//!
//! Strong session models add the earlier transactions of the session; strong (strict) models add all that were acknowledged
//! before the call. These conditions are monotone, so it is enough to test the least closed set. The weaker models have no atomic
//! visibility. They are Adya's ("Weak Consistency", 1999): read committed is PL-2, read uncommitted PL-1, with the order as a
//! witness that there is no cycle.
//!
//! A transaction of unknown outcome either committed or not; the oracle tries both. A version of a list contains everything up to
//! the last element that its transaction appended.

use std::collections::BTreeMap;

/// An operation of a transaction on one key.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    /// Appends an element or writes a value; each is unique in the history.
    Write(u64),
    /// Reads these elements; of a register at most one.
    Read(Vec<u64>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Transaction {
    pub process: u32,
    pub call: u64,
    pub ret: u64,
    /// `None` when the outcome is unknown.
    pub committed: Option<bool>,
    pub steps: Vec<(u8, Step)>,
}

impl Transaction {
    /// The steps with a known result. Reads of a transaction of unknown outcome have none.
    fn known(&self) -> impl Iterator<Item = &(u8, Step)> {
        self.steps.iter().filter(|(_, step)| self.committed.is_some() || matches!(step, Step::Write(_)))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Datatype {
    Lists,
    Registers,
}

/// The transactions that must be visible to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visibility {
    /// Those that it reads from.
    Sources,
    /// Those that it depends on, directly or not.
    Causes,
    Snapshot,
    Everything,
}

/// The order that must agree with the order of the transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequiredOrder {
    Nothing,
    Sessions,
    Time,
}

/// The models with atomic visibility, and their conditions.
const ATOMIC: [(&str, Visibility, RequiredOrder); 8] = [
    ("read-atomic", Visibility::Sources, RequiredOrder::Nothing),
    ("causal", Visibility::Causes, RequiredOrder::Sessions),
    ("snapshot-isolation", Visibility::Snapshot, RequiredOrder::Nothing),
    ("strong-session-snapshot-isolation", Visibility::Snapshot, RequiredOrder::Sessions),
    ("strong-snapshot-isolation", Visibility::Snapshot, RequiredOrder::Time),
    ("serializable", Visibility::Everything, RequiredOrder::Nothing),
    ("strong-session-serializable", Visibility::Everything, RequiredOrder::Sessions),
    ("strict-serializable", Visibility::Everything, RequiredOrder::Time),
];

/// The names of all models, weaker ones first where they can be compared.
pub(crate) fn models() -> Vec<&'static str> {
    ["read-uncommitted", "read-committed"].into_iter().chain(ATOMIC.map(|(name, ..)| name)).collect()
}

/// The models that allow a history.
pub(crate) fn allowed(datatype: Datatype, history: &[Transaction]) -> Vec<&'static str> {
    let unknown: Vec<usize> = (0..history.len()).filter(|at| history[*at].committed.is_none()).collect();
    let mut allowed = vec![false; models().len()];
    for happened in 0..1_u32 << unknown.len() {
        let is_committed = |at: &usize| match unknown.iter().position(|unknown| unknown == at) {
            Some(bit) => happened >> bit & 1 == 1,
            None => history[*at].committed == Some(true),
        };
        let committed: Vec<usize> = (0..history.len()).filter(is_committed).collect();
        // For registers read uncommitted allows everything. All other models order a transaction after those that it reads from.
        let is_register = datatype == Datatype::Registers;
        allowed[0] |= is_register;
        let may_follow =
            |order: &[usize], next: usize| !is_register || !reads_from_later(history, order, next);
        orders(&mut Vec::new(), &committed, &may_follow, &mut |order| {
            let order = Order::new(datatype, history, order);
            allowed.iter_mut().zip(order.allowed()).for_each(|(allowed, here)| *allowed |= here);
            allowed.iter().all(|allowed| *allowed)
        });
    }
    models().into_iter().zip(allowed).filter(|(_, allowed)| *allowed).map(|(name, _)| name).collect()
}

/// Whether a transaction reads a write of one that is not before it in the order.
fn reads_from_later(history: &[Transaction], before: &[usize], reader: usize) -> bool {
    let is_later = |at: &usize| *at != reader && !before.contains(at);
    let mut later = (0..history.len()).filter(is_later).flat_map(|at| &history[at].steps);
    let reads = |key: u8, value: u64| {
        let is_read =
            |(of, step): &(u8, Step)| *of == key && matches!(step, Step::Read(read) if read == &[value]);
        history[reader].known().any(is_read)
    };
    later.any(|(key, step)| matches!(step, Step::Write(value) if reads(*key, *value)))
}

/// Visits the orders that begin with `taken` and in which each transaction `may_follow` those before it, until `is_enough` returns
/// true.
fn orders(
    taken: &mut Vec<usize>,
    left: &[usize],
    may_follow: &impl Fn(&[usize], usize) -> bool,
    is_enough: &mut impl FnMut(&[usize]) -> bool,
) -> bool {
    if left.is_empty() {
        return is_enough(taken);
    }
    (0..left.len()).any(|at| {
        if !may_follow(taken, left[at]) {
            return false;
        }
        let mut rest = left.to_vec();
        taken.push(rest.remove(at));
        let is_done = orders(taken, &rest, may_follow, is_enough);
        taken.pop();
        is_done
    })
}

/// A total order of the committed transactions, which are identified by their place in it.
struct Order<'a> {
    datatype: Datatype,
    transactions: Vec<&'a Transaction>,
    /// The writes of each key, oldest first: the transaction and the value.
    versions: BTreeMap<u8, Vec<(usize, u64)>>,
}

/// A read of another transaction's write, or of the initial state: the key and the writer.
type Source = (u8, Option<usize>);

impl<'a> Order<'a> {
    fn new(datatype: Datatype, history: &'a [Transaction], order: &[usize]) -> Self {
        let transactions: Vec<&Transaction> = order.iter().map(|at| &history[*at]).collect();
        let mut versions: BTreeMap<u8, Vec<(usize, u64)>> = BTreeMap::new();
        for (place, transaction) in transactions.iter().enumerate() {
            for (key, step) in &transaction.steps {
                if let Step::Write(element) = step {
                    versions.entry(*key).or_default().push((place, *element));
                }
            }
        }
        Self { datatype, transactions, versions }
    }

    /// Whether this order explains the history, by model.
    fn allowed(&self) -> Vec<bool> {
        let mut allowed = vec![self.is_read_uncommitted(), self.is_read_committed()];
        let sources: Option<Vec<Vec<Source>>> =
            (0..self.transactions.len()).map(|place| self.sources(place)).collect();
        allowed.extend(ATOMIC.map(|(_, visibility, respects)| {
            sources.as_ref().is_some_and(|sources| self.is_atomic(sources, visibility, respects))
        }));
        allowed
    }

    fn versions(&self, key: u8) -> &[(usize, u64)] {
        self.versions.get(&key).map_or(&[], Vec::as_slice)
    }

    /// The value of a key after its first `writes` writes.
    fn state(&self, key: u8, writes: usize) -> Vec<u64> {
        let elements: Vec<u64> = self.versions(key)[..writes].iter().map(|(_, element)| *element).collect();
        match self.datatype {
            Datatype::Lists => elements,
            Datatype::Registers => elements.last().copied().into_iter().collect(),
        }
    }

    /// The writer of the last element, and the number of writes up to it; `None` without a write.
    fn latest(&self, key: u8, read: &[u64]) -> Option<(usize, usize)> {
        let last = read.last()?;
        let at = self.versions(key).iter().position(|(_, element)| element == last)?;
        Some((self.versions(key)[at].0, at + 1))
    }

    /// Whether the last of the first `writes` writes is the final one of its transaction.
    fn is_final(&self, key: u8, writes: usize) -> bool {
        let writer = |at: usize| self.versions(key).get(at).map(|(writer, _)| *writer);
        writer(writes) != writer(writes - 1)
    }

    /// The sources of a transaction's reads; `None` when a read is impossible in this order, or contradicts an earlier read or
    /// write of the same transaction.
    fn sources(&self, place: usize) -> Option<Vec<Source>> {
        let mut sources = Vec::new();
        let mut known: BTreeMap<u8, Vec<u64>> = BTreeMap::new();
        let mut written: BTreeMap<u8, usize> = BTreeMap::new();
        for (key, step) in self.transactions[place].known() {
            match step {
                Step::Write(element) => {
                    let place_of = |(_, other): &(usize, u64)| other == element;
                    written.insert(*key, self.versions(*key).iter().position(place_of)? + 1);
                    if let Some(known) = known.get_mut(key) {
                        known.retain(|_| self.datatype == Datatype::Lists);
                        known.push(*element);
                    }
                }
                Step::Read(read) => {
                    let is_repeated = known.get(key).is_none_or(|known| known == read);
                    let is_own = written.get(key).is_none_or(|writes| self.state(*key, *writes) == *read);
                    if !is_repeated || !is_own {
                        return None;
                    }
                    if !known.contains_key(key) && !written.contains_key(key) {
                        sources.push((*key, self.source(*key, read)?));
                    }
                    known.insert(*key, read.clone());
                }
            }
        }
        Some(sources)
    }

    /// The writer of the version that was read; `Some(None)` is the initial state.
    fn source(&self, key: u8, read: &[u64]) -> Option<Option<usize>> {
        if read.is_empty() {
            return Some(None);
        }
        let (writer, writes) = self.latest(key, read)?;
        (self.is_final(key, writes) && self.state(key, writes) == read).then_some(Some(writer))
    }

    /// Whether each transaction reads the latest visible version when it sees all that the model requires.
    fn is_atomic(&self, sources: &[Vec<Source>], visibility: Visibility, respects: RequiredOrder) -> bool {
        let mut seen: Vec<u32> = Vec::new();
        sources.iter().enumerate().all(|(place, sources)| {
            let required = self.must_see(place, visibility, respects);
            let required =
                sources.iter().filter_map(|(_, source)| *source).fold(required, |set, at| set | 1 << at);
            let has_later = required >> place != 0;
            let visible = match visibility {
                _ if has_later => required,
                Visibility::Sources => required,
                Visibility::Causes => {
                    (0..place).filter(|at| required >> at & 1 == 1).fold(required, |set, at| set | seen[at])
                }
                Visibility::Snapshot | Visibility::Everything => {
                    (1 << (u32::BITS - required.leading_zeros())) - 1
                }
            };
            seen.push(visible);
            !has_later && sources.iter().all(|source| self.is_latest(*source, visible))
        })
    }

    /// Whether no newer version of the key is visible.
    fn is_latest(&self, (key, source): Source, visible: u32) -> bool {
        let is_newer = |writer: usize| source.is_none_or(|source| writer > source);
        self.versions(key).iter().all(|(writer, _)| !is_newer(*writer) || visible >> writer & 1 == 0)
    }

    /// The transactions that must be visible independent of the reads, as bits. Later ones among them make the order impossible.
    fn must_see(&self, place: usize, visibility: Visibility, respects: RequiredOrder) -> u32 {
        let transaction = self.transactions[place];
        let writes = |other: &Transaction, key: u8| {
            other.steps.iter().any(|(other, step)| *other == key && matches!(step, Step::Write(_)))
        };
        let conflicts = |other: &Transaction| {
            transaction.steps.iter().any(|(key, _)| writes(transaction, *key) && writes(other, *key))
        };
        let must = |at: usize| {
            let other = self.transactions[at];
            let is_of_session = other.process == transaction.process && other.call < transaction.call;
            let is_acknowledged = other.committed.is_some() && other.ret < transaction.call;
            let is_ordered = match respects {
                RequiredOrder::Nothing => false,
                RequiredOrder::Sessions => is_of_session,
                // Equal timestamps are concurrent, except within one process.
                RequiredOrder::Time => is_of_session || is_acknowledged,
            };
            let is_required = match visibility {
                Visibility::Sources | Visibility::Causes => false,
                Visibility::Snapshot => conflicts(other),
                Visibility::Everything => true,
            };
            is_ordered || at < place && is_required
        };
        (0..self.transactions.len()).filter(|at| *at != place && must(*at)).fold(0, |set, at| set | 1 << at)
    }

    /// Whether no write dependency (ww, wr) points backwards in the order, and all versions that are read are committed and final.
    /// Each read is checked by itself: a transaction may contradict itself.
    fn is_read_committed(&self) -> bool {
        let is_right = |place: usize, written: &[u64], key: u8, read: &[u64]| {
            let Some(last) = read.last() else { return true };
            let Some((writer, writes)) = self.latest(key, read) else { return false };
            let is_visible = if writer == place {
                written.contains(last)
            } else {
                writer < place && self.is_final(key, writes)
            };
            is_visible && self.state(key, writes) == read
        };
        self.transactions.iter().enumerate().all(|(place, transaction)| {
            let mut written = Vec::new();
            transaction.known().all(|(key, step)| match step {
                Step::Write(element) => {
                    written.push(*element);
                    true
                }
                Step::Read(read) => is_right(place, &written, *key, read),
            })
        })
    }

    /// Whether no dependency between writes (ww) points backwards in the order. Only reads of lists show these. Uncommitted
    /// versions may be read. A key whose reads contradict each other is ignored.
    fn is_read_uncommitted(&self) -> bool {
        self.versions.iter().all(|(key, versions)| {
            let place_of = |element: &u64| versions.iter().position(|(_, other)| other == element);
            let steps = self.transactions.iter().flat_map(|transaction| transaction.known());
            let reads: Vec<Vec<usize>> = steps
                .filter_map(|(other, step)| match step {
                    Step::Read(read) if other == key => Some(read.iter().filter_map(place_of).collect()),
                    _ => None,
                })
                .collect();
            let pairs = || reads.iter().flat_map(|read| read.iter().zip(read.iter().skip(1)));
            let is_twice = reads.iter().any(|read| (1..read.len()).any(|at| read[..at].contains(&read[at])));
            let is_backwards = pairs().any(|(one, two)| one > two);
            let is_contradicted = pairs().any(|(one, two)| {
                let place = |read: &[usize], element| read.iter().position(|other| other == element);
                reads.iter().any(|read| place(read, two).is_some_and(|two| place(read, one) > Some(two)))
            });
            !is_twice && (!is_backwards || is_contradicted)
        })
    }
}
