//! `run.json`: the plan of a run, and what else is known of it.

use std::collections::BTreeMap;

use anyhow::Context;
use history::{RunInfo, UpgradeInfo};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use targets::Promise;
use targets::system::System;
use workloads::own::Definition;

use super::environment;
use crate::plan::Plan;
use crate::plan::about::Origin;
use crate::store::system_files::SystemFiles;

/// The contents of `run.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    /// What all crates read.
    #[serde(flatten)]
    pub(crate) info: RunInfo,
    /// Options of the plan that only this binary reads.
    #[serde(flatten)]
    options: Map<String, Value>,
}

/// What a plan does not say.
#[derive(Debug, Serialize)]
pub(super) struct Facts {
    pub(super) run_id: String,
    pub(super) plan_id: String,
    pub(super) target_version: String,
    pub(super) target_binary: String,
    pub(super) target_digest: String,
    pub(super) upgrade: Option<UpgradeInfo>,
    /// The files of a system that is described by one.
    #[serde(flatten)]
    pub(super) files: Option<SystemFiles>,
    /// Whether the executable of such a system is not the one that its file names.
    pub(super) has_binary: bool,
    #[serde(flatten)]
    pub(super) origin: Origin,
    pub(super) suite_digest: String,
    /// The command that repeats the run.
    pub(super) repro: String,
}

/// All that a run knows of itself when it starts.
#[derive(Serialize)]
struct Start<'a> {
    schema: u32,
    #[serde(flatten)]
    plan: &'a Plan,
    #[serde(flatten)]
    facts: &'a Facts,
    claim: &'static str,
    /// The time in which the target notices a failed leader.
    election_timeout_ms: u128,
    /// What the target promises, and where it says so.
    promise: Option<Promise>,
    /// The values of the placeholders `{value.NAME}`, with those of the setting.
    values: Option<BTreeMap<String, String>>,
    /// What all keys of the run begin with, in a cluster that ran already.
    key_prefix: Option<String>,
    /// Functions of the workload that the target does not offer.
    unused_functions: Vec<&'static str>,
    /// The workload, if the description of the system defines it.
    own_workload: Option<Definition>,
    suite_version: &'static str,
    started_wall_ms: u64,
    environment: BTreeMap<String, String>,
}

impl Record {
    /// The name of the workload in the header of the history. Without the run, a workload of the user must not be taken for a built-in one.
    pub(super) fn workload(&self) -> String {
        let RunInfo { workload, target, .. } = &self.info;
        if self.options.contains_key("own_workload") {
            format!("{workload} of {target}")
        } else {
            workload.clone()
        }
    }

    /// The record of a run that starts now.
    pub(super) fn new(plan: &Plan, facts: &Facts) -> anyhow::Result<Self> {
        let start = Start {
            schema: 1,
            plan,
            facts,
            claim: plan.claim(),
            election_timeout_ms: plan.target.election_timeout().as_millis(),
            promise: plan.target.promise(plan.isolation()),
            values: plan.target.system().map(System::values).filter(|values| !values.is_empty()),
            key_prefix: plan.target.system().and_then(System::key_prefix),
            unused_functions: plan.workload.unused(&plan.target.strict_features()),
            own_workload: plan.own_workload(),
            suite_version: env!("CARGO_PKG_VERSION"),
            started_wall_ms: history::Clock::start().wall_origin_ms(),
            environment: environment::describe(),
        };
        let mut fields: Map<String, Value> = serde_json::from_value(serde_json::to_value(start)?)?;
        fields.insert("nodes".to_owned(), json!(plan.node_ids()));
        fields.retain(|_, value| !value.is_null());
        let mut record: Self = serde_json::from_value(fields.into()).context("cannot create run.json")?;
        // An option that was not given has no entry.
        record.options.retain(|_, value| ![json!([]), json!(false)].contains(value));
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The keys are those of schema 1, in its order.
    #[test]
    fn record_is_read_back_as_the_same_plan() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run.json");
        let mut plan = crate::shrink::tests::plan();
        plan.options.quiet = Some("1500ms/10s".parse().unwrap());
        plan.options.keys = vec!["k1".to_owned()];
        let text = |text: &str| text.to_owned();
        let facts = Facts {
            run_id: text("plan-1"),
            plan_id: text("plan"),
            target_version: text("shakedown 1"),
            target_binary: text("/bin/shakedown"),
            target_digest: text("digest"),
            upgrade: None,
            files: None,
            has_binary: false,
            origin: Origin::default(),
            suite_digest: text("digest"),
            repro: plan.repro(),
        };
        let written = serde_json::to_string(&Record::new(&plan, &facts).unwrap()).unwrap();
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
