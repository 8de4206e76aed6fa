//! What `campaign retest` looks for: the worst symptom among those that are new about a bug.
//!
//! A search for the whole bug would blame the first commit that has any of its symptoms, however old.

use std::cmp::Reverse;

use super::age::SymptomAge;
use super::bug::Bug;
use super::plan::PlannedRun;
use super::rate::Rate;
use super::repeats::Standing;
use super::summary::Summary;
use super::symptom::Symptom;

/// One symptom of a bug, and the run that shows it.
#[derive(Debug, Clone)]
pub struct Sought {
    /// The record of that symptom alone.
    pub record: Bug,
    pub run: PlannedRun,
    /// How often that run has shown it on builds that have it.
    pub rate: Rate,
}

impl Summary {
    /// `None` if the campaign has not recorded a run of the bug.
    pub fn sought(&self, bug: &Bug) -> Option<Sought> {
        let symptoms =
            bug.parts().iter().flat_map(|part| part.symptoms.iter().map(move |symptom| (part, symptom)));
        let (part, symptom) =
            symptoms.filter(|(part, _)| part.run.is_some()).min_by_key(|(part, symptom)| {
                let standing = self.age_of(&bug.target, symptom).map(|age| age.repeats.standing);
                let is_known = part.run.iter().any(|run| self.plan.tolerates(&run.cell, symptom));

                let by_baseline = (
                    standing != Some(Standing::Regression),
                    part.state.is_some(),
                    standing == Some(Standing::Old),
                );
                (by_baseline, is_known, Reverse(part.since), symptom.rank(), Reverse(part.failed))
            })?;
        let record = part.with_symptoms(vec![symptom.clone()]);

        // The smallest run may show the symptom on the baseline too, so a regression needs the run of its proof.
        let proof = self.age_of(&bug.target, symptom).filter(|age| age.repeats.is_regression());
        let proven = proof.and_then(|age| {
            let row = self.runs.iter().find(|row| row.planned.run == age.run)?;
            Some((row, age.repeats.here))
        });

        Some(match proven {
            Some((row, rate)) => {
                let build = row.build(self.plan.commit()).unwrap_or_default();
                Sought { record: Bug { build, ..record }, run: row.repeated(), rate }
            }
            None => Sought { record, run: part.run.clone()?, rate: part.rate() },
        })
    }

    /// The comparison of a symptom that says the most, among those of all cells.
    pub fn age_of(&self, target: &str, symptom: &Symptom) -> Option<&SymptomAge> {
        let all = self.comparison.iter().flat_map(|comparison| &comparison.symptoms);
        all.filter(|age| age.is_about(target, symptom)).min_by_key(|age| age.rank())
    }
}
