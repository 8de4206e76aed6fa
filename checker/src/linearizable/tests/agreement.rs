//! The search agrees with both oracles and with the shortcuts on small valid and corrupted histories.

use history::Outcome;
use proptest::prelude::*;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

use super::registers::{Mix, check, long, small, stale_read};
use crate::linearizable::calls::calls_of;
use crate::linearizable::numbers::{Kind, Numbered, Numbers};
use crate::linearizable::object::{Object, Shortcut};
use crate::linearizable::objects::object;
use crate::linearizable::objects::register::RegisterObject;
use crate::linearizable::partition::split;
use crate::linearizable::pieces;
use crate::linearizable::search::{Answer, judge};
use crate::meter::{Meter, Poller};
use crate::model::{Register, RegisterOp};
use crate::oracle::is_linearizable;
use crate::rows::Rows;
use crate::simulation::cases;
use crate::{Budget, CheckOutcome, Spec};

/// Asks stateright's tester, with one thread per operation.
pub(super) fn stateright(history: &Rows) -> bool {
    let operations = &history.history().operations;
    let object = RegisterObject(operations);
    let mut events = Vec::new();
    for (at, operation) in history.operations.iter().enumerate() {
        let (op, ret) = object.translate(operations, at).unwrap();
        if operation.outcome == Outcome::Fail || op == RegisterOp::Read && ret.is_none() {
            continue;
        }
        events.push((operation.call, false, at, op, None));
        events.extend(operation.effective_end().map(|end| (end, true, at, op, ret)));
    }
    events.sort_by_key(|(time, is_return, at, _, _)| (*time, *is_return, *at));
    let mut tester = LinearizabilityTester::new(Register::default());
    for (_, _, at, op, ret) in events {
        // One thread per operation expresses exactly the real-time order, also when a process returns and
        // invokes at the same timestamp.
        match ret {
            None => tester.on_invoke(at, op).unwrap(),
            Some(ret) => tester.on_return(at, ret).unwrap(),
        };
    }
    tester.is_consistent()
}

/// The verdicts of the search alone, without and with simplifying the calls. A check decides most small histories without it.
pub(super) fn searched(spec: Spec, history: &Rows) -> [bool; 2] {
    let operations = &history.history().operations;
    let object = object(spec, operations).unwrap();
    let (object, mut meter) = (&*object.numbered(), Meter::start(&Budget::default()));
    [false, true].map(|is_simplified| {
        split(object, operations).unwrap().iter().all(|partition| {
            let calls = partition.calls(object, operations);
            let calls = if is_simplified { object.simplified(&calls, object.initial()) } else { calls };
            judge(object, &calls, object.initial(), u64::MAX, &mut meter) == Ok(Answer::Legal)
        })
    })
}

/// Whether the search finds an order within a horizon for every partition.
pub(super) fn is_legal_within(spec: Spec, history: &Rows, horizon: usize) -> bool {
    let operations = &history.history().operations;
    let object = object(spec, operations).unwrap();
    let object = &*object.numbered();
    let mut meter = Meter::start(&Budget::default());
    split(object, operations).unwrap().iter().all(|partition| {
        let calls = object.simplified(&partition.calls(object, operations), object.initial());
        let calls = crate::linearizable::horizon::within(&calls, horizon);
        judge(object, &calls, object.initial(), u64::MAX, &mut meter) == Ok(Answer::Legal)
    })
}

/// The results of zones, where they apply, and of the search.
fn zones_and_search(history: &Rows) -> Vec<(Option<Shortcut<Kind, ()>>, bool)> {
    let operations = &history.history().operations;
    let object = RegisterObject(operations);
    let (object, mut meter) = (Numbers::new(&object), Meter::start(&Budget::default()));
    let partitions = split(&object, operations).unwrap();
    let both = partitions.iter().map(|partition| {
        let calls = object.prepare(operations, &partition.positions, None).unwrap().calls;
        let answer = judge(&object, &calls, object.initial(), u64::MAX, &mut meter);
        let shortcut = object.prepare(operations, &partition.positions, Some(&mut Poller::new(&meter))).err();
        (shortcut, answer == Ok(Answer::Legal))
    });
    both.collect()
}

pub(super) fn is_legal_in_pieces(history: &Rows, size: usize) -> bool {
    let (operations, meter) = (&history.history().operations, Meter::start(&Budget::default()));
    let (object, all) = (RegisterObject(operations), Vec::from_iter(0..operations.len() as u32));
    let chunks = all.chunks(size).map(|chunk| calls_of(&object, operations, chunk));
    pieces::are_legal(&object, chunks, &mut Poller::new(&meter))
}

proptest! {
    #![proptest_config(cases(500, 20_000))]

    #[test]
    fn search_agrees_with_both_oracles((_, history) in small(28)) {
        prop_assume!(history.operations.len() <= 10);
        let expected = is_linearizable(Spec::Register, &history);
        prop_assert_eq!(stateright(&history), expected);
        prop_assert_eq!(check(&history).result.outcome != CheckOutcome::Violation, expected);
    }

    #[test]
    fn search_alone_agrees_with_the_oracle((_, history) in small(44)) {
        prop_assume!(history.operations.len() <= 24);
        prop_assert_eq!(searched(Spec::Register, &history), [is_linearizable(Spec::Register, &history); 2]);
    }

    #[test]
    fn shortcuts_agree_with_the_search((mix, history) in small(80)) {
        for (shortcut, legal) in zones_and_search(&history) {
            prop_assert!(shortcut.is_some() || mix != Mix::Unique);
            if let Some(shortcut) = shortcut {
                prop_assert_eq!(shortcut == Shortcut::Legal, legal);
            }
        }
    }

    #[test]
    fn pieces_agree_with_the_search((_, history) in small(80)) {
        let is_legal = zones_and_search(&history).iter().all(|(_, is_legal)| *is_legal);
        prop_assert!(is_legal || !(2..20).any(|size| is_legal_in_pieces(&history, size)));
    }
}

#[test]
fn zones_and_search_agree_on_long_histories() {
    assert!(is_legal_in_pieces(&long(Mix::UniqueCas, 2, 6000, 0, 3), 300));
    for clients in [3, 6, 12] {
        let history = long(Mix::Unique, clients, 6000, 40, 3);
        assert_eq!(zones_and_search(&history), vec![(Some(Shortcut::Legal), true)]);
        let found = zones_and_search(&stale_read(history, 0.5));
        assert!(matches!(found[..], [(Some(Shortcut::Illegal(_)), false)]), "{found:?}");
    }
}
