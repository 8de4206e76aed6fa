//! The samples of varied data that a client of the user got back changed.

use checker::symptom::Symptom;
use history::Caveat;

use crate::{Evidence, Seen, Sign};

pub(crate) fn all(evidence: &Evidence<'_>) -> Vec<Seen> {
    let seen = |caveat: &Caveat| {
        let Caveat::ChangedSample { sample, detail } = caveat else { return None };
        let symptom = Symptom { name: sample.clone(), ..Symptom::of_kind("changed-sample") };
        Some(Seen::new(Sign::ChangedSample, "samples", symptom, detail.clone()))
    };
    evidence.caveats.iter().filter_map(seen).collect()
}
