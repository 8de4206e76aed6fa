//! Small random histories that are nearly serializable: transactions take effect in some order, and a read returns the current
//! value or one of another time.
//!
//! With [`history`] a final transaction reads all keys. With [`initialized`] a first transaction writes all registers; the
//! checker has to infer the order of their versions.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::axioms::{Datatype, Step, Transaction};

const SESSIONS: u32 = 3;
/// The oracle tries every order, so its time grows with the factorial of this number.
const TRANSACTIONS_LIMIT: usize = 5;
/// The earliest time of a call.
const START: u64 = 2;

/// The place of a transaction in the order in which they take effect: the priority, then the index in the history.
type Rank = (u8, usize);

/// The random choices for a transaction.
#[derive(Debug, Clone)]
pub(crate) struct Draw {
    pause: u64,
    length: u64,
    /// Whether it is committed, if that is known, and whether its writes take effect.
    ending: (Option<bool>, bool),
    priority: u8,
    /// The key, whether the step is a write, and the version that a read returns.
    steps: Vec<(u8, bool, Version)>,
}

/// The version that a read returns.
#[derive(Debug, Clone, Copy)]
enum Version {
    /// The current one, or the one that its transaction read before.
    Current,
    /// The one after this percentage of all writes of the key.
    Percent(usize),
}

/// Random choices for the transactions of each session.
pub(crate) fn draws(keys: u8) -> impl Strategy<Value = Vec<Vec<Draw>>> {
    let version = prop_oneof![
        4 => Just(Version::Current),
        1 => Just(Version::Percent(0)),
        1 => (0..=100_usize).prop_map(Version::Percent),
    ];
    let steps = proptest::collection::vec((0..keys, any::<bool>(), version), 1..4);
    let ending = prop_oneof![
        16 => Just((Some(true), true)),
        2 => Just((Some(false), false)),
        1 => Just((Some(false), true)),
        1 => Just((None, true)),
        1 => Just((None, false)),
    ];
    let draw = (0..4_u64, 1..8_u64, ending, any::<u8>(), steps)
        .prop_map(|(pause, length, ending, priority, steps)| Draw { pause, length, ending, priority, steps });
    proptest::collection::vec(proptest::collection::vec(draw, 0..4), SESSIONS as usize)
}

/// A history in the order of its invocations, with at most [`TRANSACTIONS_LIMIT`] random transactions. An additional last one
/// reads all keys, which shows every version of a list.
pub(crate) fn history(datatype: Datatype, draws: &[Vec<Draw>]) -> Vec<Transaction> {
    let all = scheduled(draws);
    let finals = final_lists(&all);
    let mut history = filled(datatype, all, &finals);
    let call = history.iter().map(|transaction| transaction.ret + 1).max().unwrap_or(0);
    let read = |(key, list): (&u8, &Vec<(Rank, u64)>)| {
        (*key, Step::Read(output(datatype, list.iter().map(|(_, element)| *element).collect())))
    };
    let steps = finals.iter().map(read).collect();
    history.push(Transaction { process: SESSIONS, call, ret: call + 1, committed: Some(true), steps });
    history
}

/// A history whose first transaction writes all registers.
pub(crate) fn initialized(keys: u8, draws: &[Vec<Draw>]) -> Vec<Transaction> {
    let all = scheduled(draws);
    let mut finals = final_lists(&all);
    let first = |key: u8| u64::from(key) + 1;
    (0..keys).for_each(|key| finals.entry(key).or_default().insert(0, (Rank::default(), first(key))));
    let steps = (0..keys).map(|key| (key, Step::Write(first(key)))).collect();
    let first = Transaction { process: SESSIONS, call: 0, ret: START - 1, committed: Some(true), steps };
    std::iter::once(first).chain(filled(Datatype::Registers, all, &finals)).collect()
}

fn filled(datatype: Datatype, all: Vec<(Transaction, &Draw)>, finals: &Lists) -> Vec<Transaction> {
    let fill = |(at, (transaction, draw)): (usize, (Transaction, &Draw))| Transaction {
        steps: steps(datatype, at, draw, finals),
        ..transaction
    };
    all.into_iter().enumerate().map(fill).collect()
}

/// The history without its last transaction.
pub(crate) fn without_last(mut history: Vec<Transaction>) -> Vec<Transaction> {
    history.pop();
    history
}

/// Transactions without their steps, in the order of their invocations.
fn scheduled(draws: &[Vec<Draw>]) -> Vec<(Transaction, &Draw)> {
    let mut all = Vec::new();
    for (process, session) in (0..).zip(draws) {
        let mut now = START;
        for draw in session {
            let (committed, _) = draw.ending;
            let call = now + draw.pause;
            now = call + draw.length;
            all.push((Transaction { process, call, ret: now, committed, steps: Vec::new() }, draw));
            if committed.is_none() {
                break;
            }
        }
    }
    all.sort_by_key(|(transaction, _)| (transaction.call, transaction.process));
    all.truncate(TRANSACTIONS_LIMIT);
    all
}

/// The value of a write: its digits are the transaction and the step.
fn element(at: usize, step: usize) -> u64 {
    (10 * (at + 1) + step + 1) as u64
}

/// The effective writes of each key, with the ranks of their transactions.
type Lists = BTreeMap<u8, Vec<(Rank, u64)>>;

fn final_lists(all: &[(Transaction, &Draw)]) -> Lists {
    let mut ranks: Vec<Rank> = all.iter().enumerate().map(|(at, (_, draw))| (draw.priority, at)).collect();
    ranks.sort_unstable();
    let mut lists: Lists = BTreeMap::new();
    for rank @ (_, at) in ranks {
        let draw = all[at].1;
        let (_, has_effect) = draw.ending;
        for (step, (key, is_write, _)) in draw.steps.iter().enumerate() {
            let list = lists.entry(*key).or_default();
            if *is_write && has_effect {
                list.push((rank, element(at, step)));
            }
        }
    }
    lists
}

fn steps(datatype: Datatype, at: usize, draw: &Draw, finals: &Lists) -> Vec<(u8, Step)> {
    let mut known: BTreeMap<u8, Vec<u64>> = BTreeMap::new();
    let mut steps = Vec::new();
    for (step, (key, is_write, version)) in draw.steps.iter().enumerate() {
        let list = &finals[key];
        let is_earlier = |(rank, _): &&(Rank, u64)| *rank < (draw.priority, at);
        let known = known
            .entry(*key)
            .or_insert_with(|| list.iter().take_while(is_earlier).map(|(_, element)| *element).collect());
        if *is_write {
            // A read of a later version may already contain it.
            if !known.contains(&element(at, step)) {
                known.push(element(at, step));
            }
            steps.push((*key, Step::Write(element(at, step))));
            continue;
        }
        if let Version::Percent(percent) = version {
            *known = list[..list.len() * percent / 100].iter().map(|(_, element)| *element).collect();
        }
        steps.push((*key, Step::Read(output(datatype, known.clone()))));
    }
    steps
}

/// The output of a read after these writes.
fn output(datatype: Datatype, mut list: Vec<u64>) -> Vec<u64> {
    if datatype == Datatype::Registers {
        list.drain(..list.len().saturating_sub(1));
    }
    list
}
