//! `run.json`: the plan of a run, and what else is known of it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use history::{RunInfo, UpgradeInfo};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use targets::Promise;
use workloads::Feature;

use crate::judge::EvidenceRecord;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, about, build_digest, quoted_path};
use crate::store::system_files::SystemFiles;
use crate::store::{OpenRun, Record, write_json};
use crate::{digest, files};

const VERSION_LIMIT: Duration = Duration::from_secs(5);

/// Identifies the tested build, and creates the directory of a run with its record.
pub(super) async fn begin(
    plan: &Plan,
    binaries: &Binaries,
    store: &Path,
) -> anyhow::Result<(OpenRun, Record)> {
    let suite = files::this_executable()?;
    let suite_digest = digest::of_file(&suite)?;
    let digest_of =
        |file: &Path| if file == suite { Ok(suite_digest.clone()) } else { digest::of_file(file) };
    let target_digest = digest_of(&binaries.tested)?;
    let upgrade_digest = binaries.upgrade.as_deref().map(digest_of).transpose()?.unwrap_or_default();
    let files = SystemFiles::of(&*plan.target)?;
    let named = build_digest::of_target(&*plan.target)?;
    let files_digest = named.clone().or(files.as_ref().map(SystemFiles::digest)).unwrap_or_default();
    let plan_id = plan.id(&[&target_digest, &suite_digest, &upgrade_digest, &files_digest])?;
    let open = OpenRun::create(store, &plan_id)?;
    files.as_ref().map(|files| files.keep(&open.paths.dir)).transpose()?;
    let (version, place) = (version(plan, &binaries.target).await, store.join(&open.run_id));
    let build = if files.is_some() { named.as_deref() } else { Some(&*target_digest) };
    let build = build.zip(version.as_deref()).map(|(build, version)| digest::of_texts([build, version]));
    let upgrade = |file: &Path| UpgradeInfo { binary: file.display().to_string(), digest: upgrade_digest };
    let facts = json!({
        "run_id": open.run_id,
        "plan_id": plan_id,
        "target_version": version.as_deref().map_or(RunInfo::UNKNOWN_VERSION, shown_version),
        "target_binary": binaries.tested.display().to_string(),
        "target_digest": target_digest,
        "build_digest": build,
        "suite_digest": suite_digest,
        "upgrade": binaries.upgrade.as_deref().map(upgrade),
        "repro": repro(plan, &place),
        "report": about::place(&place.join("report.html")),
    });
    let record = record(plan, facts, files)?;
    write_json(&open.paths.run(), &record)?;
    Ok((open, record))
}

/// The record of a run that starts now. The `facts` are what its plan does not say.
fn record(plan: &Plan, facts: Value, files: Option<SystemFiles>) -> anyhow::Result<Record> {
    let derived = json!({
        "schema": 1,
        "claim": plan.claim(),
        // The time in which the target notices a failed leader.
        "election_timeout_ms": plan.target.election_timeout().as_millis(),
        // What the target promises, and where it says so.
        "promise": promise(plan),
        // Whether the executable of a system is not the one that its file names.
        "has_binary": files.is_some() && plan.binary.is_some(),
        // The values of the placeholders `{value.NAME}`, with those of the setting.
        "values": plan.target.configuration().values(),
        // What all keys of the run begin with, in a cluster that ran already.
        "key_prefix": plan.target.key_prefix(),
        "needs_failover": plan.target.properties().needs_failover && plan.nodes.len() > 1,
        // Functions of the workload that the target does not offer.
        "unused_functions": plan.workload.unused(&plan.target.strict_features()),
        "evidence": EvidenceRecord::of(plan),
        "own_workload": plan.own_workload(),
        "about": about::with(&plan.labels.about),
        "campaign": plan.labels.campaign,
        "suite_version": env!("CARGO_PKG_VERSION"),
        "started_wall_ms": history::Clock::start().wall_origin_ms(),
        "environment": environment(),
    });
    let parts = [serde_json::to_value(plan)?, facts, serde_json::to_value(files)?, derived];
    let fields = parts.iter().filter_map(Value::as_object).flat_map(Map::clone);
    let mut fields: Value = fields.filter(|(_, value)| !value.is_null()).collect();
    fields["nodes"] = json!(plan.node_ids());
    let mut record = Record::deserialize(&fields).context("cannot create run.json")?;
    // An option that was not given has no entry.
    record.more.retain(|_, value| ![json!([]), json!({}), json!(false)].contains(value));
    Ok(record)
}

/// What the target promises. That is about stored data, and does not imply what a lease run checks.
fn promise(plan: &Plan) -> Option<Promise> {
    let mut promise = plan.target.promise(plan.isolation())?;
    if plan.workload.needs().contains(&Feature::Leases) {
        promise.text = format!(
            "{}. The workload also assumes that a lease lasts for its time to live after each acknowledged \
             grant or renewal, and does not come back after its end.",
            promise.text.trim_end().trim_end_matches('.')
        );
    }
    Some(promise)
}

/// The command that repeats the run in a directory: `run` if the seed gives the same schedule, else `rerun`.
fn repro(plan: &Plan, run: &Path) -> String {
    let is_seeded = plan.clone().with_schedule().is_ok_and(|planned| planned.schedule == plan.schedule);

    // `run` would name only the faults that are left, and so could be valid.
    let lacks_faults = plan.left_out.iter().any(|missing| missing.required);
    if is_seeded && !lacks_faults { plan.repro() } else { format!("shakedown rerun {}", quoted_path(run)) }
}

/// What the target prints about its version: nothing if it fails, and `None` if it does not end in time.
async fn version(plan: &Plan, executable: &Path) -> Option<String> {
    let Some(command) = plan.target.version_command(executable) else {
        return Some(format!("shakedown {}", env!("CARGO_PKG_VERSION")));
    };
    let Some((program, arguments)) = command.split_first() else {
        return Some(RunInfo::UNKNOWN_VERSION.to_owned());
    };
    let mut program = tokio::process::Command::new(program);
    program.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    // The executable may be another program, which never answers.
    let output = tokio::time::timeout(VERSION_LIMIT, program.output()).await.ok()?.ok()?;
    // Java prints its version as an error.
    let printed = if output.status.success() { [output.stdout, output.stderr].concat() } else { Vec::new() };
    Some(String::from_utf8_lossy(&printed).into_owned())
}

/// The first line without the words before a colon: `etcd Version: 3.4.23`.
fn shown_version(printed: &str) -> &str {
    let line = printed.lines().next().unwrap_or(RunInfo::UNKNOWN_VERSION);
    line.rsplit(": ").next().unwrap_or(line).trim()
}

/// A description of the machine: kernel, processors, memory and system, as far as they can be read.
pub(crate) fn environment() -> BTreeMap<String, String> {
    let field = |path: &str, name: &str| {
        let text = fs::read_to_string(path).ok()?;
        let value = text.lines().find_map(|line| line.strip_prefix(name))?;
        Some(value.trim_matches([':', '=', ' ', '\t', '"']).to_owned())
    };
    let all = [
        ("kernel", field("/proc/sys/kernel/osrelease", "")),
        ("processor", field("/proc/cpuinfo", "model name")),
        ("processors", std::thread::available_parallelism().ok().map(|n| n.to_string())),
        ("memory", field("/proc/meminfo", "MemTotal")),
        ("system", field("/etc/os-release", "PRETTY_NAME")),
        ("load_average", field("/proc/loadavg", "")),
        ("uid", Some(rustix::process::getuid().as_raw().to_string())),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys are those of schema 1, in its order.
    #[test]
    fn record_is_read_back_as_the_same_plan() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run.json");
        let mut plan = crate::shrink::tests::plan();
        plan.options.quiet = Some("1500ms/10s".parse().unwrap());
        plan.options.keys = vec!["k1".to_owned()];
        let facts = json!({
            "run_id": "plan-1", "plan_id": "plan", "repro": plan.repro(), "suite_digest": "digest",
            "target_version": "shakedown 1", "target_binary": "/bin/shakedown", "target_digest": "digest",
        });
        let written = serde_json::to_string(&record(&plan, facts, None).unwrap()).unwrap();
        for part in [
            r#"{"schema":1,"run_id":"plan-1","plan_id":"plan","target":"raft","#,
            r#""workload":"register","claim":"linearizable","read_consistency":"linearizable","nemesis":["kill","pause","partition","idle","black-hole","power@acked"],"nodes":["n1","n2","n3","n4","n5"],"seed":1,"#,
            r#""promise":{"text":"Requests are linearizable"#,
            r#""time_limit_ms":20000,"extend_ms":0,"keys":["k1"],"quiet":"1500ms/10s","expect":"valid","#,
        ] {
            assert!(written.contains(part), "{part} is not in {written}");
        }
        fs::write(&path, written).unwrap();
        assert_eq!(Plan::of_run(&path).unwrap(), plan);
    }
}
