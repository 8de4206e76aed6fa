//! The results of compare-and-sets in tables: whether they matched, or the value before or after.
//!
//! Spreadsheets and scripts write Booleans in many forms, and `0` and `1` can also be values. A meaning is possible if all results
//! have it: a value must be one that the key can have, and no register still has the expected value after a compare-and-set.

use rustc_hash::FxHashSet;

use super::cells::boolean;
use crate::import::{CasResult, key_text};
use crate::{NameId, Operations, Outcome, ValueId};

/// Converts the results to `true` and `false`. Returns the possible meanings, if they differ for an operation; the first one is
/// used unless another one is chosen.
pub(in crate::import) fn interpret(operations: &mut Operations, chosen: Option<CasResult>) -> Vec<CasResult> {
    let Some(cas) = operations.names().find("cas") else { return Vec::new() };
    let is_result = |at: &usize| operations.function(*at) == cas && !operations.output(*at).is_absent();
    let results: Vec<usize> = operations.with_outcome(Outcome::Ok).filter(is_result).collect();
    let known = known_values(operations);
    let all = [CasResult::Matched, CasResult::Old, CasResult::New];
    let of = |meaning: CasResult| {
        let matched = results.iter().map(|at| matched(operations, *at, meaning, &known));
        Some((meaning, matched.collect::<Option<_>>()?))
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
    let (values, result) = (operations.values(), operations.output(at));
    match (meaning, values.elements(operations.input(at))) {
        (CasResult::Matched, _) => values.bool(result).or_else(|| boolean(&key_text(values.get(result)?))),
        _ if values.bool(result).is_some() || !known.contains(&(operations.key(at), result)) => None,
        (CasResult::Old, &[expected, _]) => Some(result == expected),
        (CasResult::New, &[expected, new]) if result == new || result != expected => Some(result == new),
        _ => None,
    }
}

/// The values that each key can have, according to the arguments of writes and compare-and-sets and the results of reads.
fn known_values(operations: &Operations) -> FxHashSet<(NameId, ValueId)> {
    let mut known = FxHashSet::default();
    for at in 0..operations.len() {
        let values = match operations.function_name(at) {
            "cas" => operations.values().elements(operations.input(at)),
            "read" => &[operations.output(at)],
            _ => &[operations.input(at)],
        };
        known.extend(values.iter().map(|value| (operations.key(at), *value)));
    }
    known
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::import::CasResult::{Matched, New, Old};
    use crate::import::initial::tests::history;

    #[test]
    fn meaning_is_possible_only_if_the_result_can_have_it() {
        for (argument, result, chosen, expected, doubts) in [
            ([0, 1], 1, None, json!(true), &[Matched, Old, New][..]),
            ([0, 1], 1, Some(Old), json!(false), &[Matched, Old, New]),
            // The register cannot still have the expected value.
            ([2, 3], 2, Some(New), json!(true), &[]),
            ([2, 3], 3, Some(New), json!(true), &[Old, New]),
            // Both meanings lead to the same history.
            ([2, 3], 4, None, json!(false), &[]),
            // Only another key has this value.
            ([2, 3], 5, None, json!(5), &[]),
        ] {
            let rows = json!([["cas", argument, result], ["read", null, 4], ["write", 5, null, "other"]]);
            let mut operations = history(&rows).operations;
            assert_eq!(interpret(&mut operations, chosen), doubts, "{rows}");
            assert_eq!(operations.get(0).output, expected, "{rows}");
        }
    }
}
