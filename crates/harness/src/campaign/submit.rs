//! Gives the shards of a campaign to a job scheduler: an array of Slurm, or an indexed job of Kubernetes.
//!
//! Both start `campaign run PLAN --shard auto` in every shard, with a directory of its own below that of the campaign. A shard that
//! is started again goes on there, so the scheduler may repeat tasks as it likes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use internal::shell::quoted_path;
use serde_json::{Value, json};

use super::directory::{self, PLAN, SHARD};
use super::plan::CampaignPlan;
use crate::exit::{self, usage};
use crate::files;
use crate::own_files::{self, Kind};

/// The exit codes of a shard that has done its work, or never will. Kubernetes does not start it again.
const FINAL_CODES: [u8; 4] = [exit::VIOLATION, exit::USAGE, exit::UNKNOWN, exit::INFRASTRUCTURE];
/// How often Kubernetes starts a shard again that was evicted or killed.
const RESTARTS: u32 = 3;
/// What a shard gets beyond its budget: for pulling its image, and for the runs that heal and report when the budget ends.
const MARGIN: Duration = Duration::from_mins(10);
/// The option for the number of shards.
const ARRAY: &str = "#SBATCH --array=1-";
/// Where the pods of Kubernetes have the directory of the campaign.
const MOUNT: &str = "/campaign";

/// What every shard runs.
#[derive(Debug)]
pub struct Job {
    pub plan: CampaignPlan,
    pub shards: u32,
    /// Runs at once in a shard, and processors for it.
    pub jobs: usize,
}

impl Job {
    /// Submits an array of tasks, and the task that merges their results. With `wait` it returns when the latter has ended.
    ///
    /// Only the results say how the campaign ended: `sbatch --wait` exits with 0 if the task was cancelled before it began, and
    /// with 1 if it was killed.
    pub fn submit_to_slurm(&self, folder: &Path, wait: bool) -> anyhow::Result<()> {
        directory::claim(folder)?;
        self.plan.write(&folder.join(PLAN))?;
        let folder = folder.canonicalize().with_context(|| format!("cannot open {}", folder.display()))?;
        let own = files::this_executable()?;
        self.check_earlier_shards(&folder)?;
        own_files::write(&folder.join("array.sh"), &self.array(&own, &folder), Kind::JobScript)?;
        own_files::write(&folder.join("merge.sh"), &merge(&own, &folder), Kind::JobScript)?;
        let array = sbatch(&[], &folder.join("array.sh"))?;
        let mut options = vec![format!("--dependency=afterany:{array}")];
        options.extend(wait.then(|| "--wait".to_owned()));
        println!("{:>12} {} shards as job {array}, then the merge", "Submitted", self.shards);
        sbatch(&options, &folder.join("merge.sh"))?;
        Ok(())
    }

    /// With another number of shards each would have other runs, and runs that had ended would be repeated.
    fn check_earlier_shards(&self, folder: &Path) -> anyhow::Result<()> {
        let earlier = fs::read_to_string(folder.join("array.sh")).unwrap_or_default();
        let earlier = earlier.lines().find_map(|line| line.strip_prefix(ARRAY));
        let Some(shards) = earlier.filter(|shards| *shards != self.shards.to_string()) else { return Ok(()) };
        let advice = "use that number, or another directory with --out";
        Err(usage(format!("{} was submitted with --shards {shards}; {advice}", folder.display())))
    }

    /// The time after which the scheduler ends a shard; `None` if the plan has no budget.
    fn time_limit(&self) -> Option<Duration> {
        self.plan.header.budget().map(|budget| budget.saturating_add(MARGIN))
    }

    /// The script of the array. `sbatch` reads its options from the comments.
    fn array(&self, own: &Path, folder: &Path) -> String {
        let (plan, shard) = (quoted_path(&folder.join(PLAN)), quoted_path(&folder.join(SHARD)));
        let minutes = self.time_limit().map(|limit| limit.as_secs().div_ceil(60));
        let time = minutes.map(|minutes| format!("#SBATCH --time={minutes}\n")).unwrap_or_default();
        format!(
            "#!/bin/sh\n#SBATCH --job-name=shakedown\n{ARRAY}{}\n#SBATCH --cpus-per-task={}\n#SBATCH --requeue\n\
             #SBATCH --open-mode=append\n#SBATCH --output=shard-%a.log\n{time}\
             exec {} campaign run {plan} --shard auto --jobs {} --out {shard}\"$SLURM_ARRAY_TASK_ID\"\n",
            self.shards,
            self.jobs,
            quoted_path(own),
            self.jobs
        )
    }

    /// The manifest of an indexed job. `claim` is a volume that has `plan.jsonl`.
    pub fn manifest(&self, image: &str, claim: &str) -> Value {
        let shard = format!("{MOUNT}/shard-$(JOB_COMPLETION_INDEX)");
        let command = [
            "shakedown",
            "campaign",
            "run",
            &format!("{MOUNT}/plan.jsonl"),
            &format!("--shard=auto/{}", self.shards),
            &format!("--jobs={}", self.jobs),
            &format!("--out={shard}"),
        ];
        let mut manifest = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": { "name": format!("shakedown-{}", self.plan.header.id) },
            "spec": {
                "completionMode": "Indexed",
                "completions": self.shards,
                "parallelism": self.shards,
                "backoffLimitPerIndex": RESTARTS,
                // The first rule that matches decides. An evicted shard gets SIGTERM, and exits with one of the final codes.
                "podFailurePolicy": { "rules": [
                    { "action": "Count", "onPodConditions": [{ "type": "DisruptionTarget", "status": "True" }] },
                    { "action": "FailIndex", "onExitCodes": { "operator": "In", "values": FINAL_CODES } },
                ] },
                "template": { "spec": {
                    "restartPolicy": "Never",
                    "containers": [{
                        "name": "shakedown",
                        "image": image,
                        "command": command,
                        "resources": { "requests": { "cpu": self.jobs.to_string() } },
                        "volumeMounts": [{ "name": "campaign", "mountPath": MOUNT }],
                    }],
                    "volumes": [{ "name": "campaign", "persistentVolumeClaim": { "claimName": claim } }],
                } },
            },
        });

        // A limit of the whole job would also count the time in which pods wait for a machine.
        if let Some(limit) = self.time_limit() {
            manifest["spec"]["template"]["spec"]["activeDeadlineSeconds"] = limit.as_secs().into();
        }
        manifest
    }
}

/// The script that merges what there is. Runs of a shard without a directory count as not run.
fn merge(own: &Path, folder: &Path) -> String {
    format!(
        "#!/bin/sh\n#SBATCH --job-name=shakedown-merge\n#SBATCH --open-mode=append\n#SBATCH --output=merge.log\n\
         exec {} campaign merge {}\n",
        quoted_path(own),
        quoted_path(folder)
    )
}

/// Submits a script, which runs in its own folder. Returns the number of the job.
fn sbatch(options: &[String], script: &Path) -> anyhow::Result<String> {
    let folder = script.parent().map(PathBuf::from).unwrap_or_default();
    let mut sbatch = Command::new("sbatch");
    sbatch.arg("--parsable").arg("--chdir").arg(&folder).args(options).arg(script).stdin(Stdio::null());
    let output = sbatch.output().map_err(|error| {
        usage(format!("cannot start sbatch: {error}; submit on a machine that has the client of Slurm"))
    })?;
    // `NUMBER` or `NUMBER;CLUSTER`.
    let printed = String::from_utf8_lossy(&output.stdout);
    let number = printed.trim().split(';').next().unwrap_or_default().to_owned();
    if number.is_empty() {
        bail!("sbatch {}: {}", script.display(), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::plan::tests::inputs;

    fn job() -> Job {
        Job { plan: CampaignPlan::new(&inputs(1, &[(2, 1)], &[])), shards: 8, jobs: 2 }
    }

    #[test]
    fn scripts_are_accepted_by_a_shell_with_any_path() {
        let (own, folder) = (Path::new("/opt/a b/shakedown"), Path::new("/it's $HOME"));
        for script in [job().array(own, folder), merge(own, folder)] {
            let parsed = Command::new("sh").args(["-n", "-c", &script]).status().unwrap();
            assert!(parsed.success(), "{script}");
            assert!(script.contains("'/opt/a b/shakedown' campaign"), "{script}");
        }
    }

    #[test]
    fn time_limits_follow_from_the_budget() {
        let script = |job: &Job| job.array(Path::new("/s"), Path::new("/c"));
        let deadline =
            |job: &Job| job.manifest("", "")["spec"]["template"]["spec"]["activeDeadlineSeconds"].as_u64();

        let mut job = job();
        assert!(!script(&job).contains("--time"));
        assert_eq!(deadline(&job), None);

        job.plan.header.budget_ms = Some(90_000);
        assert!(script(&job).contains("\n#SBATCH --time=12\nexec "), "{}", script(&job));
        assert_eq!(deadline(&job), Some(690));
    }

    #[test]
    fn campaign_keeps_its_number_of_shards() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("array.sh"), job().array(Path::new("/s"), folder.path())).unwrap();
        job().check_earlier_shards(folder.path()).unwrap();
        let other = Job { shards: 4, ..job() };
        assert!(other.check_earlier_shards(folder.path()).unwrap_err().to_string().contains("--shards 8"));
    }

    #[test]
    fn eviction_decides_before_the_exit_code() {
        let manifest = job().manifest("", "");
        let first = &manifest["spec"]["podFailurePolicy"]["rules"][0];
        assert_eq!(first["onPodConditions"][0]["type"], "DisruptionTarget");
        assert_eq!(first["action"], "Count");
    }

    #[test]
    fn manifest_starts_every_shard_with_its_own_directory() {
        let manifest = job().manifest("registry/shakedown:1", "nightly");
        assert_eq!(manifest["spec"]["completions"], 8);
        let command = &manifest["spec"]["template"]["spec"]["containers"][0]["command"];
        let words: Vec<&str> = command.as_array().unwrap().iter().filter_map(Value::as_str).collect();
        assert!(words.contains(&"--shard=auto/8"), "{words:?}");
        assert!(words.contains(&"--out=/campaign/shard-$(JOB_COMPLETION_INDEX)"), "{words:?}");
    }
}
