//! The end of `check --follow`.

use checker::RunOutcome;
use internal::text::count;
use judge::Decision;

use super::CheckReport;
use crate::judge::follow::{Follow, Followed};
use crate::judge::truncation_remark;

impl Follow<'_, CheckReport> {
    /// The verdict of the incremental check, or of a final check of the whole file if the former left something out or the latter
    /// has a better explanation.
    pub fn conclude(&self, followed: Followed<CheckReport>) -> anyhow::Result<CheckReport> {
        if let Some(checked) = followed.violation {
            return Ok(checked);
        }
        let Some(stream) = &followed.stream else {
            return self.check_at_the_end("this model has no incremental check");
        };
        let finding = stream.observations().qualify(stream.finding());
        let verdict = Decision::of_counted(followed.header.as_ref(), stream.counts(), vec![finding]);
        if verdict.outcome == RunOutcome::Violation {
            // The check of the whole file has better explanations, and detects lines that are out of order.
            if let Ok(checked) = (self.full_check)()
                && (checked.verdict.outcome == RunOutcome::Violation || !followed.is_run())
            {
                return Ok(checked);
            }
        } else if let Some((keys, why)) = stream.standing().lost {
            let keys = count(keys, "key");
            return self.check_at_the_end(&format!("{keys} could not be checked incrementally ({why})"));
        }
        let remarks = truncation_remark(self.path, followed.truncation.as_ref());
        Ok(CheckReport {
            run: None,
            reason: Some(verdict.parts()),
            verdict: verdict.render(),
            depends: None,
            assumed_initial: Vec::new(),
            remarks,
            how_checked: None,
        })
    }

    fn check_at_the_end(&self, why: &str) -> anyhow::Result<CheckReport> {
        let mut checked = (self.full_check)()?;
        checked.remarks.push(format!("{why}, so the whole file was checked at the end"));
        Ok(checked)
    }
}
