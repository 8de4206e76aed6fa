//! The results of compare-and-sets in tables: whether they matched, or the value before or after.
//!
//! Spreadsheets and scripts write Booleans in many forms, and `0` and `1` can also be values. A meaning is possible if all results
//! have it: a value must be one that the key can have, and no register still has the expected value after a compare-and-set.

use rustc_hash::FxHashSet;
use serde_json::Value;

use super::cells::boolean;
use crate::import::CasResult;
use crate::{NameId, Operations, Outcome, ValueId};

/// Converts the results to `true` and `false`. Returns the possible meanings, if they differ for an operation; the first one is
/// used unless another one is chosen.
pub(in crate::import) fn interpret(operations: &mut Operations, chosen: Option<CasResult>) -> Vec<CasResult> {
    let Some(cas) = operations.names().find("cas") else { return Vec::new() };
    let is_result = |at: &usize| {
        operations.function(*at) == cas
            && operations.outcome(*at) == Outcome::Ok
            && !operations.output(*at).is_absent()
    };
    let results: Vec<usize> = (0..operations.len()).filter(is_result).collect();
    let known = known_values(operations);
    let all = [CasResult::Matched, CasResult::Old, CasResult::New];
    let of = |meaning: CasResult| {
        let matched: Option<Vec<bool>> =
            results.iter().map(|at| matched(operations, *at, meaning, &known)).collect();
        matched.map(|matched| (meaning, matched))
    };
    let possible: Vec<(CasResult, Vec<bool>)> = all.into_iter().filter_map(of).collect();
    let meaning = possible.iter().find(|(meaning, _)| Some(*meaning) == chosen).or(possible.first());
    let Some((_, matched)) = meaning else { return Vec::new() };
    for (at, matched) in results.iter().zip(matched) {
        let result = if *matched { ValueId::TRUE } else { ValueId::FALSE };
        operations.replace_values(*at, operations.input(*at), result);
    }
    let is_ambiguous = possible.iter().any(|(_, matched)| *matched != possible[0].1);
    if is_ambiguous { possible.into_iter().map(|(meaning, _)| meaning).collect() } else { Vec::new() }
}

/// Whether a compare-and-set matched, if its result has this meaning; `None` if it cannot have it.
fn matched(
    operations: &Operations,
    at: usize,
    meaning: CasResult,
    known: &FxHashSet<(NameId, ValueId)>,
) -> Option<bool> {
    let result = operations.output(at);
    let of_values = || {
        let is_value =
            operations.values().bool(result).is_none() && known.contains(&(operations.key(at), result));
        let &[expected, new] = operations.values().list(operations.input(at)).filter(|_| is_value)? else {
            return None;
        };
        Some((result == expected, result == new))
    };
    match meaning {
        CasResult::Matched => match operations.values().get(result)? {
            Value::String(text) => boolean(&text),
            Value::Bool(matched) => Some(matched),
            other => boolean(&other.to_string()),
        },
        CasResult::Old => of_values().map(|(is_expected, _)| is_expected),
        CasResult::New => {
            of_values().filter(|(is_expected, is_new)| *is_new || !is_expected).map(|(_, is_new)| is_new)
        }
    }
}

/// The values that each key can have, according to the arguments of writes and compare-and-sets and the results of reads.
fn known_values(operations: &Operations) -> FxHashSet<(NameId, ValueId)> {
    let mut known = FxHashSet::default();
    for at in 0..operations.len() {
        let key = operations.key(at);
        let input = operations.input(at);
        match operations.names().get(operations.function(at)) {
            Some("cas") => {
                let pair = operations.values().list(input).unwrap_or_default();
                known.extend(pair.iter().map(|value| (key, *value)));
            }
            Some("read") => _ = known.insert((key, operations.output(at))),
            _ => _ = known.insert((key, input)),
        }
    }
    known
}
