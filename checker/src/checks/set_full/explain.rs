//! Explains anomalies of sets: one per kind, with the operations that prove the first case, and the names of
//! the others.

use history::{Operations, Outcome, ValueId};

use super::ledger::{Element, Ledger, Position};
use super::order::Disorder;
use crate::checks::inspection::Proof;
use crate::linearizable::object::function;
use crate::text::{Text, capitalized, grouped};
use crate::{Affected, Anomaly};

/// The maximum number of elements that are listed in one line.
const MAX_NAMED: usize = 20;

/// All anomalies of one set, the most severe first.
pub(super) fn anomalies(operations: &Operations, ledger: &Ledger<'_>) -> Vec<Anomaly> {
    let explainer = Explainer { text: Text::about(operations), ledger };
    [explainer.lost(), explainer.stale(), explainer.duplicated(), explainer.unexpected()]
        .into_iter()
        .flatten()
        .collect()
}

/// The anomaly of a set whose single elements are all correct.
pub(super) fn disorder(operations: &Operations, ledger: &Ledger<'_>, disorder: Disorder) -> Option<Anomaly> {
    let explainer = Explainer { text: Text::about(operations), ledger };
    match disorder {
        Disorder::LongFork(sides) => explainer.long_fork(sides),
        Disorder::CausalReverse { read, earlier, later } => explainer.causal_reverse(read, earlier, later),
    }
}

struct Explainer<'a> {
    text: Text<'a>,
    ledger: &'a Ledger<'a>,
}

/// The elements with an anomaly of one kind: their names and data.
type Elements<'a> = Vec<(ValueId, &'a Element)>;

impl Explainer<'_> {
    fn lost(&self) -> Option<Anomaly> {
        let lost = self.affected(|element| element.gone.is_some());
        let (name, element) = self.example(&lost)?;
        let ((_, gone), (_, known)) = (element.gone?, element.known?);
        let is_written =
            |(_, element): &(ValueId, &Element)| element.known.is_some_and(|(_, at)| self.is_add(at));
        let what = if lost.iter().all(is_written) { "acknowledged element" } else { "element" };
        let anomaly = self.anomaly("lost", &lost, |text| {
            let last = match element.last_seen {
                None => ". No read ever returned it".to_owned(),
                Some((_, seen)) if seen == known => String::new(),
                Some((_, seen)) => format!(
                    ". {} was the last to read it, at {}",
                    capitalized(&text.who(seen)),
                    text.ended(seen)
                ),
            };
            let (damage, missed) =
                (damage(text, what, &lost, name, "is lost", "are lost"), missed(text, name, known, gone));
            let seen = element.last_seen.map(|(_, seen)| seen);
            let proof: Vec<Position> = [known].into_iter().chain(seen).chain([gone]).collect();
            let proof = Proof::by(&proof, format!("{damage}. {missed}, and so do all later ones{last}"));
            let proof = seen.into_iter().fold(proof, |proof, seen| proof.showing(text, seen, &[name], &[]));
            proof.showing(text, gone, &[], &[name])
        });
        Some(anomaly)
    }

    fn stale(&self) -> Option<Anomaly> {
        let stale = self.affected(|element| element.missing.is_some() && element.gone.is_none());
        let (name, element) = self.example(&stale)?;
        let ((_, missing), (_, seen), (_, known)) = (element.missing?, element.last_seen?, element.known?);
        let anomaly = self.anomaly("stale", &stale, |text| {
            let damage =
                damage(text, "element", &stale, name, "was missing for a while", "were missing for a while");
            let missed = missed(text, name, known, missing);
            let back = format!("{} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
            Proof::by(&[known, seen, missing], format!("{damage}. {missed}. {back}"))
                .showing(text, missing, &[], &[name])
                .showing(text, seen, &[name], &[])
        });
        Some(anomaly)
    }

    fn duplicated(&self) -> Option<Anomaly> {
        let duplicated = self.affected(|element| element.duplicated.is_some());
        let (name, element) = *duplicated.first()?;
        let (read, times) = element.duplicated?;
        let anomaly = self.anomaly("duplicated", &duplicated, |text| {
            let damage = damage(text, "element", &duplicated, name, "is duplicated", "are duplicated");
            let read_by = format!("{} read it {times} times in one set at", capitalized(&text.who(read)));
            Proof::by(&[read], format!("{damage}. {read_by} {}", text.ended(read)))
        });
        Some(anomaly)
    }

    fn unexpected(&self) -> Option<Anomaly> {
        let unexpected = self.affected(|element| element.unexpected.is_some());
        let (name, element) = *unexpected.first()?;
        let (_, seen) = element.unexpected?;
        let add = element.added.map(|(_, add)| add).or(element.failed);
        let anomaly = self.anomaly("unexpected", &unexpected, |text| {
            let reason = match add {
                None => "No operation ever added it".to_owned(),
                Some(add) if element.added.is_some() => {
                    format!("{} began to add it only at {}", capitalized(&text.who(add)), text.began(add))
                }
                Some(add) => format!("The add by {} at {} had failed", text.who(add), text.began(add)),
            };
            let [one, many] =
                ["was read although it was not there", "were read although they were not there"];
            let damage = damage(text, "element", &unexpected, name, one, many);
            let read = format!("{} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
            let proof: Vec<Position> = add.into_iter().chain([seen]).collect();
            Proof::by(&proof, format!("{damage}. {reason}. {read}"))
        });
        Some(anomaly)
    }

    fn long_fork(&self, [(one, first), (other, second)]: [(Position, usize); 2]) -> Option<Anomaly> {
        let [first, second] = [first, second].map(|id| self.element(id));
        let adds = [first.1.added?.1, second.1.added?.1];
        let anomaly = self.anomaly("long-fork", &vec![first, second], |text| {
            let saw = |read, has, lacks| {
                format!("{} saw {} but not {}", text.who(read), text.show(has), text.show(lacks))
            };
            let (one_saw, other_saw) = (saw(one, first.0, second.0), saw(other, second.0, first.0));
            let damage = "two reads saw two adds in opposite orders";
            Proof::by(&[adds[0], adds[1], one, other], format!("{damage}: {one_saw}, and {other_saw}"))
                .showing(text, one, &[first.0], &[second.0])
                .showing(text, other, &[second.0], &[first.0])
        });
        Some(anomaly)
    }

    fn causal_reverse(&self, read: Position, earlier: usize, later: usize) -> Option<Anomaly> {
        let [earlier, later] = [earlier, later].map(|id| self.element(id));
        let (known, add) = (earlier.1.known?.1, later.1.added?.1);
        let anomaly = self.anomaly("causal-reverse", &vec![earlier, later], |text| {
            let (old, new) = (text.show(earlier.0), text.show(later.0));
            let saw = format!("{} saw {new} but not the earlier {old}", text.who(read));
            let began = format!("before {} began to add {new} at {}", text.who(add), text.began(add));
            let sentence = format!("{saw}. {}, {began}", was_known(text, &old, known));
            Proof::by(&[known, add, read], sentence).showing(text, read, &[later.0], &[earlier.0])
        });
        Some(anomaly)
    }

    fn element(&self, id: usize) -> (ValueId, &Element) {
        (self.ledger.names[id], &self.ledger.elements[id])
    }

    /// The missing element with the most convincing proof: the first one that is known by its acknowledgement, or else
    /// one that was acknowledged after a read.
    fn example<'e>(&self, missing: &Elements<'e>) -> Option<(ValueId, &'e Element)> {
        let is_acknowledged = |(_, at)| self.is_add(at) && self.text.operations.outcome(at) == Outcome::Ok;
        let doubt =
            |element: &Element| [element.known, element.added].map(|by| !by.is_some_and(is_acknowledged));
        missing.iter().copied().min_by_key(|(_, element)| doubt(element))
    }

    fn is_add(&self, at: Position) -> bool {
        function(self.text.operations, at) == "add"
    }

    fn affected(&self, is_affected: impl Fn(&Element) -> bool) -> Elements<'_> {
        let all = self.ledger.names.iter().copied().zip(&self.ledger.elements);
        all.filter(|(_, element)| is_affected(element)).collect()
    }

    fn anomaly(&self, kind: &str, affected: &Elements<'_>, proof: impl Fn(Text) -> Proof) -> Anomaly {
        let named: Vec<String> =
            affected.iter().take(MAX_NAMED).map(|(name, _)| self.text.show(*name)).collect();
        let more = affected.len().saturating_sub(MAX_NAMED);
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        let known = affected.iter().filter_map(|(_, element)| element.known.map(|(known, _)| known));
        let proof = Proof::of(self.text, &proof);
        let key = self.text.operations.key(proof.operations[0]);
        Anomaly {
            details: vec![format!("{kind}: {}{more}", named.join(", "))],
            affected: (affected.len() > 1).then(|| Affected::at(known.collect())),
            ..proof.of_key(key).anomaly(self.text, kind)
        }
    }
}

/// `element 7 is lost`, or `3 elements are lost, the first of them 7`.
fn damage(text: Text, what: &str, all: &Elements<'_>, example: ValueId, one: &str, many: &str) -> String {
    let which = if all[0].0 == example { "the first of them" } else { "among them" };
    match all.len() {
        1 => format!("{what} {} {one}", text.show(example)),
        number => format!("{} {what}s {many}, {which} {}", grouped(number as u64), text.show(example)),
    }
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
