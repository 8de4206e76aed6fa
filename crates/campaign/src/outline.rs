//! Recognizes a symptom of which the record has only an [outline](Symptom::outline), and not the whole name.
//!
//! The first night that shows such a symptom gives the record its name, so the bug keeps its id and its dates. An outline never
//! makes a failure known: it decides only to which bug a symptom belongs.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use checker::assertions::{FAILED, KIND_CHARS, covers};
use internal::lists::Order;

use super::past::Past;
use super::plan::PlanHeader;
use super::symptom::{RunSymptom, Symptom};
use judge::build::{Build, Change};

/// Whether the symptoms are equal, whether their titles are, how many words they share, and how many they do not.
type Likeness = (bool, bool, usize, Reverse<usize>);

/// Whether a recorded symptom is this one, or an outline of it.
pub(super) fn may_be(recorded: &Symptom, symptom: &Symptom) -> bool {
    likeness(recorded, symptom).is_some()
}

fn likeness(recorded: &Symptom, symptom: &Symptom) -> Option<Likeness> {
    if recorded == symptom {
        return Some((true, true, 0, Reverse(0)));
    }
    if recorded.outline.is_empty() {
        return None;
    }

    let own: &str = match symptom.kind.split_once(':') {
        _ if recorded.kind == symptom.kind => &symptom.name,
        Some((FAILED, message)) if message.contains('#') && covers(FAILED, &recorded.kind) => {
            beginning(without_hash(message))
        }
        _ => return None,
    };

    // An outline can have more words, such as the value of a key. That of a name can also lack some, such as the file of a test.
    let fits = |outline: &&String| {
        has_words_of(outline, own) && words(own).next().is_some()
            || recorded.kind == symptom.kind && has_words_of(own, outline)
    };
    let measured = |outline: &String| {
        let [outline, own] = [outline.as_str(), own].map(|text| BTreeSet::from_iter(words(text)));
        let shared = outline.intersection(&own).count();
        let others = outline.symmetric_difference(&own).count();
        (false, recorded.title == symptom.title, shared, Reverse(others))
    };
    recorded.outline.iter().filter(fits).map(measured).max()
}

/// Each symptom of a night meets each of its bugs here, so this allocates nothing.
fn has_words_of(text: &str, other: &str) -> bool {
    words(other).rev().all(|word| text.contains(word) && words(text).any(|own| own == word))
}

/// The kind of an assertion has its message, with `#` for keys and ids. A long one is cut, and with the ids it was cut earlier.
fn beginning(message: &str) -> &str {
    let first_half = message.get(..KIND_CHARS / 2).filter(|_| message.len() >= KIND_CHARS);
    first_half.map_or(message, |half| half.trim_end_matches(char::is_alphabetic))
}

/// Single letters are left out, because they are the rests of units and of names such as `n1`.
fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic()).filter(|word| word.len() > 1)
}

/// The kind of an assertion ends with a hash if its message is long or has punctuation.
pub(super) fn without_hash(kind: &str) -> &str {
    let is_hash = |(_, end): &(&str, &str)| end.len() == 8 && end.chars().all(|c| c.is_ascii_hexdigit());
    kind.rsplit_once('-').filter(is_hash).map_or(kind, |(rest, _)| rest)
}

/// An outline in the record that fits a symptom of the night.
struct Fit<'a> {
    likeness: Likeness,
    /// The positions of the bug, and of the outline among its symptoms.
    place: (usize, usize),
    found: &'a RunSymptom<'a>,
    /// Whether the symptom belongs to that bug even if another one fits the outline better.
    is_certain: bool,
}

impl Past {
    /// Replaces each outline by the symptom that fits it best. `self` has the parts of its bugs apart.
    pub(super) fn fill_outlines(&mut self, plan: &PlanHeader, found: &[RunSymptom<'_>]) {
        let mut fits = self.fits(plan, found);
        if fits.is_empty() {
            return;
        }
        fits.order_by_key(|fit| Reverse(fit.likeness));

        let mut filled = BTreeSet::new();
        for Fit { place, found, .. } in &fits {
            let recorded = &self.bugs[place.0].symptoms[place.1];
            let is_free = *recorded == found.symptom || !self.bugs.iter().any(|bug| bug.has(found));
            if is_free && filled.insert(*place) {
                self.bugs[place.0].symptoms[place.1].clone_from(&found.symptom);
            }
        }
        for Fit { place, found, .. } in fits.iter().filter(|fit| fit.is_certain) {
            if !self.bugs.iter().any(|bug| bug.has(found)) {
                self.bugs[place.0].symptoms.push(found.symptom.clone());
            }
        }

        // Several outlines of a bug can be of one symptom. The others would seem to be gone.
        let is_spare = |Fit { place, found, .. }: &&Fit<'_>| {
            let id = &self.bugs[place.0].id;
            !filled.contains(place) && self.bugs.iter().any(|part| part.id == *id && part.has(found))
        };
        let spare = BTreeSet::from_iter(fits.iter().filter(is_spare).map(|fit| fit.place));
        for (bug, symptom) in spare.into_iter().rev() {
            self.bugs[bug].symptoms.remove(symptom);
        }

        self.bugs.retain(|bug| !bug.symptoms.is_empty());
        for bug in &mut self.bugs {
            *bug = bug.with_symptoms(bug.symptoms.clone());
        }
    }

    fn fits<'a>(&self, plan: &PlanHeader, found: &'a [RunSymptom<'a>]) -> Vec<Fit<'a>> {
        let mut seen = BTreeSet::new();
        let distinct =
            Vec::from_iter(found.iter().filter(|one| seen.insert((&one.cell().target, &one.symptom))));

        let mut all = Vec::new();
        for (number, bug) in self.bugs.iter().enumerate() {
            let has_build = |build: Build| bug.build.change_of_build(&build) == Change::Nothing;

            for (at, recorded) in bug.symptoms.iter().enumerate().filter(|(_, one)| !one.outline.is_empty()) {
                let is_blank = recorded.outline.contains(&String::new());
                let is_whole_kind = recorded.name.is_empty() && is_blank;

                // A status alone fits every crash. So only one where the bug has appeared takes its place.
                let is_status = is_blank && !is_whole_kind && recorded.kind == "crash";
                let is_in_place = |symptom: &Symptom| {
                    let mut own = found.iter().filter(|one| one.symptom == *symptom);
                    own.any(|one| one.cell().name == bug.cell || bug.is_repeated_by(&one.row.planned))
                };

                for &found in distinct.iter().filter(|one| one.cell().target == bug.target) {
                    let Some(likeness) = likeness(recorded, &found.symptom) else { continue };
                    if is_status && *recorded != found.symptom && !is_in_place(&found.symptom) {
                        continue;
                    }

                    let is_of_build = !is_status && found.row.build(plan.commit()).is_some_and(has_build);
                    let is_certain = is_whole_kind || is_of_build;
                    all.push(Fit { likeness, place: (number, at), found, is_certain });
                }
            }
        }
        all
    }
}
