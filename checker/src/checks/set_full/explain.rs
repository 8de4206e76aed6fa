//! Explains anomalies of sets: one per kind, with the operations that prove one case, and the names of
//! the others.

use history::{Nanos, Outcome, ValueId};

use super::ledger::{Element, Ledger, Position};
use super::order;
use crate::checks::inspection::Proof;
use crate::linearizable::object::function;
use crate::meter::{Limit, Meter};
use crate::text::{Text, capitalized, grouped, joined};
use crate::{Affected, Anomaly};

/// The maximum number of elements that are listed in one line.
const MAX_NAMED: usize = 20;

/// The name and the data of an element.
type Named<'a> = (ValueId, &'a Element);

/// The proof for an element, without the sentence that says what is wrong; `None` if it has no anomaly of this kind.
type Prove = fn(Text, ValueId, &Element) -> Option<Proof>;

impl Ledger<'_> {
    /// All anomalies, the most severe first.
    pub(super) fn anomalies(&self, meter: &mut Meter) -> Result<Vec<Anomaly>, Limit> {
        let affected = |is_affected: fn(&Element) -> bool| -> Vec<Named> {
            let all = self.elements.keys.iter().copied().zip(&self.elements.values);
            all.filter(|(_, element)| is_affected(element)).collect()
        };
        let kinds: [(_, _, Prove); 4] = [
            ("lost", affected(|element| element.gone.is_some()), lost),
            ("stale", affected(|element| element.missing.is_some() && element.gone.is_none()), stale),
            ("duplicated", affected(|element| element.duplicated.is_some()), duplicated),
            ("unexpected", affected(|element| element.unexpected.is_some()), unexpected),
        ];
        let found =
            Vec::from_iter(kinds.iter().filter_map(|(kind, all, prove)| self.of_kind(kind, all, *prove)));
        Ok(if found.is_empty() { Vec::from_iter(order::find(self, meter)?) } else { found })
    }

    fn of_kind(&self, kind: &str, all: &[Named], prove: Prove) -> Option<Anomaly> {
        let is_ok_add =
            |at| self.operations.outcome(at) == Outcome::Ok && function(self.operations, at) == "add";
        let is_acknowledged = |by: Option<(Nanos, Position)>| by.is_some_and(|(_, at)| is_ok_add(at));
        // The best example of a missing element is known by its acknowledgement, or else was acknowledged after a read.
        let doubt = |(_, element): &&Named| [element.known, element.added].map(|by| !is_acknowledged(by));
        let is_missing = matches!(kind, "lost" | "stale");
        let &(name, element) = if is_missing { all.iter().min_by_key(doubt)? } else { all.first()? };
        let are_acknowledged =
            kind == "lost" && all.iter().all(|(_, element)| is_acknowledged(element.known));
        let what = if are_acknowledged { "acknowledged element" } else { "element" };
        let [is, was, it] = if all.len() == 1 { ["is", "was", "it"] } else { ["are", "were", "they"] };
        let wrong = match kind {
            "stale" => format!("{was} missing for a while"),
            "unexpected" => format!("{was} read although {it} {was} not there"),
            _ => format!("{is} {kind}"),
        };
        let which = if name == all[0].0 { "the first of them" } else { "among them" };
        Some(self.anomaly(kind, all, &|text| {
            let damage = match all.len() {
                1 => format!("{what} {} {wrong}", text.show(name)),
                number => format!("{} {what}s {wrong}, {which} {}", grouped(number as u64), text.show(name)),
            };
            let mut proof = prove(text, name, element).expect("invariant: the element has this anomaly");
            proof.explanation = format!("{damage}. {}", capitalized(&proof.explanation));
            proof
        }))
    }

    /// Two reads, each with the number of an element that the other lacks.
    pub(super) fn long_fork(&self, reads: [(Position, usize); 2]) -> Option<Anomaly> {
        let [(one, first), (other, second)] = reads;
        let both @ [(first, _), (second, _)] = [first, second].map(|id| self.element(id));
        let operations = [both[0].1.added?.1, both[1].1.added?.1, one, other];
        Some(self.anomaly("long-fork", &both, &|text| {
            let saw = |at, has, lacks| {
                format!("{} saw {} but not {}", text.who(at), text.show(has), text.show(lacks))
            };
            let reads = format!("{}, and {}", saw(one, first, second), saw(other, second, first));
            Proof::by(&operations, format!("two reads saw two adds in opposite orders: {reads}"))
                .showing(text, one, &[first], &[second])
                .showing(text, other, &[second], &[first])
        }))
    }

    /// The read contains the element with the number `later`, and lacks `earlier`.
    pub(super) fn causal_reverse(&self, read: Position, earlier: usize, later: usize) -> Option<Anomaly> {
        let [earlier, later] = [earlier, later].map(|id| self.element(id));
        let (known, add) = (earlier.1.known?.1, later.1.added?.1);
        Some(self.anomaly("causal-reverse", &[earlier, later], &|text| {
            let (old, new) = (text.show(earlier.0), text.show(later.0));
            let saw = format!("{} saw {new} but not the earlier {old}", text.who(read));
            let began = format!("before {} began to add {new} at {}", text.who(add), text.began(add));
            let sentence = format!("{saw}. {}, {began}", was_known(text, &old, known));
            Proof::by(&[known, add, read], sentence).showing(text, read, &[later.0], &[earlier.0])
        }))
    }

    fn element(&self, id: usize) -> Named<'_> {
        (self.elements.keys[id], &self.elements.values[id])
    }

    fn anomaly(&self, kind: &str, affected: &[Named], proof: &dyn Fn(Text) -> Proof) -> Anomaly {
        let text = Text::about(self.operations);
        let named = joined(affected.iter().take(MAX_NAMED).map(|(name, _)| text.show(*name)), ", ");
        let more = affected.len().saturating_sub(MAX_NAMED);
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        let known = affected.iter().filter_map(|(_, element)| element.known.map(|(known, _)| known));
        let proof = Proof::of(text, proof);
        let key = self.operations.key(proof.operations[0]);
        Anomaly {
            details: vec![format!("{kind}: {named}{more}")],
            affected: (affected.len() > 1).then(|| Affected::at(known.collect())),
            ..proof.of_key(key).anomaly(text, kind)
        }
    }
}

fn lost(text: Text, name: ValueId, element: &Element) -> Option<Proof> {
    let ((_, gone), (_, known)) = (element.gone?, element.known?);
    let mut sentence = format!("{}, and so do all later ones", missed(text, name, known, gone));
    let Some((_, seen)) = element.last_seen else {
        let proof = Proof::by(&[known, gone], sentence + ". No read ever returned it");
        return Some(proof.showing(text, gone, &[], &[name]));
    };
    if seen != known {
        sentence +=
            &format!(". {} was the last to read it, at {}", capitalized(&text.who(seen)), text.ended(seen));
    }
    let proof = Proof::by(&[known, seen, gone], sentence);
    Some(proof.showing(text, seen, &[name], &[]).showing(text, gone, &[], &[name]))
}

fn stale(text: Text, name: ValueId, element: &Element) -> Option<Proof> {
    let ((_, missing), (_, seen), (_, known)) = (element.missing?, element.last_seen?, element.known?);
    let back = format!("{} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    let proof = Proof::by(&[known, seen, missing], format!("{}. {back}", missed(text, name, known, missing)));
    Some(proof.showing(text, missing, &[], &[name]).showing(text, seen, &[name], &[]))
}

fn duplicated(text: Text, _: ValueId, element: &Element) -> Option<Proof> {
    let (at, times) = element.duplicated?;
    Some(Proof::by(&[at], format!("{} read it {times} times in one set at {}", text.who(at), text.ended(at))))
}

fn unexpected(text: Text, _: ValueId, element: &Element) -> Option<Proof> {
    let ((_, seen), added) = (element.unexpected?, element.added.map(|(_, add)| add));
    let reason = match (added, element.failed) {
        (Some(add), _) => format!("{} began to add it only at {}", text.who(add), text.began(add)),
        (None, Some(add)) => format!("the add by {} at {} had failed", text.who(add), text.began(add)),
        (None, None) => "no operation ever added it".to_owned(),
    };
    let sentence = format!("{reason}. {} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    Some(Proof::by(&[added.or(element.failed).as_slice(), &[seen]].concat(), sentence))
}

/// The operation that shows that an element was in the set.
fn was_known(text: Text, element: &str, known: Position) -> String {
    let (who, end) = (text.who(known), text.ended(known));
    match text.operations.get(known).f == "add" {
        true => format!("The add of {element} by {who} was acknowledged at {end}"),
        false => format!("{} had read {element} at {end}", capitalized(&who)),
    }
}

/// A read that lacks an element which was there before.
fn missed(text: Text, element: ValueId, known: Position, read: Position) -> String {
    let (known, who, begin) = (was_known(text, &text.show(element), known), text.who(read), text.began(read));
    let kind = if text.operations.is_final(read) { "final read" } else { "read" };
    format!("{known}, but the {kind} that {who} began at {begin} lacks it")
}
