//! Explains the anomalies of a set: one per kind, with the operations that prove one case, and the names of
//! the other elements.

use history::{Nanos, Outcome, ValueId};
use rustc_hash::FxHashSet;

use super::ledger::{Element, Ledger, Position, Read};
use crate::checks::inspection::Proof;
use crate::linearizable::object::function;
use crate::text::{Text, capitalized, grouped, joined, quoted_error};
use crate::verdicts::order::TimeSpan;
use crate::{Affected, Anomaly, Extent, ExtentUnit};

/// The maximum number of elements that are listed in one line.
const MAX_NAMED: usize = 20;

type Named<'a> = (ValueId, &'a Element);

/// What can be wrong with a single element.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Lost,
    Stale,
    Duplicated,
    Unexpected,
}

impl Kind {
    const BY_SEVERITY: [Self; 4] = [Self::Lost, Self::Stale, Self::Duplicated, Self::Unexpected];

    fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Stale => "stale",
            Self::Duplicated => "duplicated",
            Self::Unexpected => "unexpected",
        }
    }

    fn affects(self, element: &Element) -> bool {
        match self {
            Self::Lost => element.gone.is_some(),
            Self::Stale => element.missing.is_some() && element.gone.is_none(),
            Self::Duplicated => element.duplicated.is_some(),
            Self::Unexpected => element.unexpected.is_some(),
        }
    }

    /// The proof for an affected element, without the sentence that says what is wrong.
    fn proof(self, text: Text, name: ValueId, element: &Element) -> Proof {
        let proof = match self {
            Self::Lost => lost(text, name, element),
            Self::Stale => stale(text, name, element),
            Self::Duplicated => duplicated(text, element),
            Self::Unexpected => unexpected(text, element),
        };
        proof.expect("invariant: the element has this anomaly")
    }
}

impl Ledger<'_> {
    /// The anomalies of single elements, the most severe first.
    pub(super) fn anomalies_of_elements(&self) -> Vec<Anomaly> {
        Kind::BY_SEVERITY.into_iter().filter_map(|kind| self.of_kind(kind)).collect()
    }

    fn of_kind(&self, kind: Kind) -> Option<Anomaly> {
        let elements = self.elements.keys.iter().copied().zip(&self.elements.values);
        let all: Vec<Named> = elements.filter(|(_, element)| kind.affects(element)).collect();
        let (name, element) = match kind {
            Kind::Lost | Kind::Stale => self.clearest_missing(&all)?,
            Kind::Duplicated | Kind::Unexpected => *all.first()?,
        };

        let are_acknowledged =
            kind == Kind::Lost && all.iter().all(|(_, element)| self.is_acknowledged(element.known));
        let what = if are_acknowledged { "acknowledged element" } else { "element" };
        let [is, was, it] = if all.len() == 1 { ["is", "was", "it"] } else { ["are", "were", "they"] };
        let wrong = match kind {
            Kind::Stale => format!("{was} missing for a while"),
            Kind::Unexpected => format!("{was} read although {it} {was} not there"),
            Kind::Lost | Kind::Duplicated => format!("{is} {}", kind.name()),
        };
        let which = if name == all[0].0 { "the first of them" } else { "among them" };

        Some(self.anomaly(kind.name(), &all, &|text| {
            let damage = match all.len() {
                1 => format!("{what} {} {wrong}", text.show(name)),
                number => format!("{} {what}s {wrong}, {which} {}", grouped(number as u64), text.show(name)),
            };
            let mut proof = kind.proof(text, name, element);
            proof.explanation = format!("{damage}. {}", capitalized(&proof.explanation));
            proof
        }))
    }

    /// The best example of a missing element is known by its acknowledgement, or else was acknowledged after
    /// a read. Among those it has the shortest proof in time.
    fn clearest_missing<'a>(&self, missing: &[Named<'a>]) -> Option<Named<'a>> {
        let doubt = |element: &Element| [element.known, element.added].map(|by| !self.is_acknowledged(by));
        let seconds = |element: &Element| {
            let missed = self.operations.call(element.gone.or(element.missing)?);
            TimeSpan::around([element.known?.0, missed]).map(TimeSpan::seconds)
        };
        missing.iter().copied().min_by_key(|(_, element)| (doubt(element), seconds(element)))
    }

    /// Whether an operation is an add that succeeded.
    fn is_acknowledged(&self, operation: Option<(Nanos, Position)>) -> bool {
        let Some((_, at)) = operation else { return false };
        self.operations.outcome(at) == Outcome::Ok && function(self.operations, at) == "add"
    }

    /// Each of the reads has an element that the other lacks.
    pub(super) fn explain_long_fork(&self, one: &Read<'_>, other: &Read<'_>) -> Option<Anomaly> {
        let only_in = |has: &Read<'_>, lacks: &Read<'_>| {
            let lacks: FxHashSet<_> = lacks.values.iter().collect();
            let value = has.values.iter().find(|value| !lacks.contains(value))?;
            Some(self.element(self.element_of(*value)))
        };
        let both @ [(first, _), (second, _)] = [only_in(one, other)?, only_in(other, one)?];
        let operations = [both[0].1.added?.1, both[1].1.added?.1, one.at, other.at];

        Some(self.anomaly("long-fork", &both, &|text| {
            let saw = |at, has, lacks| {
                format!("{} saw {} but not {}", text.who(at), text.show(has), text.show(lacks))
            };
            let reads = format!("{}, and {}", saw(one.at, first, second), saw(other.at, second, first));
            Proof::by(&operations, format!("two reads saw two adds in opposite orders: {reads}"))
                .showing(text, one.at, &[first], &[second])
                .showing(text, other.at, &[second], &[first])
        }))
    }

    /// The read contains the element with the number `later`, and lacks `earlier`.
    pub(super) fn explain_causal_reverse(
        &self,
        read: Position,
        earlier: usize,
        later: usize,
    ) -> Option<Anomaly> {
        let earlier = self.element(earlier);
        let later = self.element(later);
        let known = earlier.1.known?.1;
        let add = later.1.added?.1;

        Some(self.anomaly("causal-reverse", &[earlier, later], &|text| {
            let old = text.show(earlier.0);
            let new = text.show(later.0);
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
            extent: Some(Extent::of_part(affected.len(), ExtentUnit::Writes)),
            ..proof.of_key(key).anomaly(text, kind)
        }
    }
}

fn lost(text: Text, name: ValueId, element: &Element) -> Option<Proof> {
    let gone = element.gone?;
    let (_, known) = element.known?;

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
    let missing = element.missing?;
    let (_, seen) = element.last_seen?;
    let (_, known) = element.known?;

    let back = format!("{} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    let proof = Proof::by(&[known, seen, missing], format!("{}. {back}", missed(text, name, known, missing)));
    Some(proof.showing(text, missing, &[], &[name]).showing(text, seen, &[name], &[]))
}

fn duplicated(text: Text, element: &Element) -> Option<Proof> {
    let (at, times) = element.duplicated?;
    Some(Proof::by(&[at], format!("{} read it {times} times in one set at {}", text.who(at), text.ended(at))))
}

fn unexpected(text: Text, element: &Element) -> Option<Proof> {
    let (_, seen) = element.unexpected?;
    let added = element.added.map(|(_, add)| add);
    let reason = match (added, element.failed) {
        (Some(add), _) => format!("{} began to add it only at {}", text.who(add), text.began(add)),
        (None, Some(add)) => {
            let error = quoted_error(&text.operations.get(add));
            format!("the add by {} at {} had failed{error}", text.who(add), text.began(add))
        }
        (None, None) => "no operation ever added it".to_owned(),
    };

    let sentence = format!("{reason}. {} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    Some(Proof::by(&[added.or(element.failed).as_slice(), &[seen]].concat(), sentence))
}

/// The operation that shows that an element was in the set.
fn was_known(text: Text, element: &str, known: Position) -> String {
    let who = text.who(known);
    let end = text.ended(known);
    match text.operations.get(known).f == "add" {
        true => format!("The add of {element} by {who} was acknowledged at {end}"),
        false => format!("{} had read {element} at {end}", capitalized(&who)),
    }
}

/// A read that lacks an element which was there before.
fn missed(text: Text, element: ValueId, known: Position, read: Position) -> String {
    let known = was_known(text, &text.show(element), known);
    let who = text.who(read);
    let begin = text.began(read);
    let kind = if text.operations.is_final(read) { "final read" } else { "read" };
    format!("{known}, but the {kind} that {who} began at {begin} lacks it")
}
