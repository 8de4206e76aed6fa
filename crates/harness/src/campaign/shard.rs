//! Which runs of a plan a machine does: `3/8` is the third of eight, and every eighth run from the third on.

use std::str::FromStr;

use campaign::PlannedRun;

/// The part of a plan that one machine runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{number}/{of}")]
pub struct Shard {
    /// From 1.
    pub number: u32,
    pub of: u32,
}

impl Shard {
    pub const MOST: u32 = 1000;

    pub fn has(self, run: &PlannedRun) -> bool {
        // Every n-th run of an exploration could be of the same kind.
        let position = run.step.as_ref().and_then(|step| step.position_by_kind).unwrap_or(run.run - 1);

        // Speed can be compared only on one machine.
        let position = if super::baseline::measures_speed(run) { 0 } else { position };
        position % self.of == self.number - 1
    }

    /// The shard that a job scheduler assigned to this process. Kubernetes does not say how many there are.
    fn assigned(of: Option<u32>, variable: impl Fn(&str) -> Option<u32>) -> Result<Self, String> {
        let slurm = || {
            let (id, least) = (variable("SLURM_ARRAY_TASK_ID")?, variable("SLURM_ARRAY_TASK_MIN")?);
            let step = variable("SLURM_ARRAY_TASK_STEP").unwrap_or(1).max(1);
            Some(((id.checked_sub(least)? / step).checked_add(1)?, variable("SLURM_ARRAY_TASK_COUNT")))
        };
        let kubernetes = || Some((variable("JOB_COMPLETION_INDEX")?.checked_add(1)?, None));
        let gitlab = || Some((variable("CI_NODE_INDEX")?, variable("CI_NODE_TOTAL")));
        let (number, all) = slurm().or_else(kubernetes).or_else(gitlab).ok_or(
            "found no array of Slurm (SLURM_ARRAY_TASK_ID), no indexed job of Kubernetes (JOB_COMPLETION_INDEX) and no \
             `parallel` of GitLab (CI_NODE_INDEX); write the number, such as 3/8",
        )?;
        let of = of.or(all).ok_or("the number of shards is unknown; write it, such as auto/8")?;
        Self::checked(number, of)
    }

    fn checked(number: u32, of: u32) -> Result<Self, String> {
        if of > Self::MOST {
            return Err(format!("there can be at most {} shards, not {of}", Self::MOST));
        }
        if (1..=of).contains(&number) {
            return Ok(Self { number, of });
        }
        Err(format!("there is no shard {number} of {of}; they are numbered from 1"))
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let variable = |name: &str| std::env::var(name).ok()?.parse().ok();
        let wrong = || format!("`{text}` is not a shard; write 3/8, auto/8 or auto");
        let number = |text: &str| text.parse::<u32>().map_err(|_| wrong());
        match text.split_once('/') {
            None if text == "auto" => Self::assigned(None, variable),
            Some(("auto", of)) => Self::assigned(Some(number(of)?), variable),
            Some((shard, of)) => Self::checked(number(shard)?, number(of)?),
            None => Err(wrong()),
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn assigned(of: Option<u32>, variables: &[(&str, u32)]) -> Result<String, String> {
        let variable =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
        Shard::assigned(of, variable).map(|shard| shard.to_string())
    }

    #[test]
    fn job_schedulers_count_from_zero_or_one() {
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", 4),
            ("SLURM_ARRAY_TASK_MIN", 0),
            ("SLURM_ARRAY_TASK_STEP", 2),
            ("SLURM_ARRAY_TASK_COUNT", 5),
        ];
        assert_eq!(assigned(None, &slurm), Ok("3/5".into()));
        assert_eq!(assigned(Some(8), &[("JOB_COMPLETION_INDEX", 0)]), Ok("1/8".into()));
        expect!["the number of shards is unknown; write it, such as auto/8"]
            .assert_eq(&assigned(None, &[("JOB_COMPLETION_INDEX", 0)]).unwrap_err());
        assert_eq!(assigned(None, &[("CI_NODE_INDEX", 4), ("CI_NODE_TOTAL", 4)]), Ok("4/4".into()));
        expect!["found no array of Slurm (SLURM_ARRAY_TASK_ID), no indexed job of Kubernetes (JOB_COMPLETION_INDEX) and no `parallel` of GitLab (CI_NODE_INDEX); write the number, such as 3/8"].assert_eq(&assigned(None, &[]).unwrap_err());
    }

    #[test]
    fn shards_are_numbered_from_one() {
        assert_eq!("3/8".parse(), Ok(Shard { number: 3, of: 8 }));
    }
}
