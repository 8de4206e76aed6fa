//! Runs each command of a workload once, without faults.

use std::sync::Arc;

use machine::EventSink;
use workloads::commands::end::Outcome;

use super::output::Output;
use crate::cluster::RunCluster;
use crate::exit;
use crate::load::commands::{CommandLoad, Execution};
use crate::load::stop::Stop;
use crate::plan::{Plan, typed_with_setting};
use crate::recorder::MemoryRecorder;

/// Returns the exit code.
pub(super) async fn test(
    plan: &Plan,
    cluster: &Arc<RunCluster>,
    (sink, recorder): (&EventSink, &MemoryRecorder),
    output: &Output<'_>,
) -> anyhow::Result<u8> {
    let load = CommandLoad::new(plan, None, cluster, (&recorder.recorder, sink), &Stop::default())?;
    let load = load.expect("invariant: the plan has commands");
    cluster.ready().await?;

    let show = |execution: &Execution| {
        let Execution { command, status, outcome, advice, .. } = execution;
        let lines = if *outcome == Outcome::Success { String::new() } else { execution.last_lines() };
        output.line("Ran", format!("`{command}`: {status}\n{lines}").trim_end());
        advice.iter().for_each(|advice| output.line("note:", advice));
    };
    if !load.each_once(show).await? {
        output.line("Found", "a command that does not succeed without faults");
        return Ok(exit::VIOLATION);
    }

    let workload = format!(" --workload {}", plan.workload.name());
    let workload =
        if plan.options.commands.test.is_some() { plan.options.commands.command_line() } else { workload };
    output.line("Passed", "these commands succeed without faults, and use the nodes");
    output.line("Next", &format!("shakedown run {}{workload}", typed_with_setting(&*plan.target)));
    Ok(exit::VALID)
}
