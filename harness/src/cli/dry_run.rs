//! `shakedown run --dry-run`: says what a run would do, and which events its faults could wait for. Nothing is started.

use std::collections::BTreeMap;

use nemesis::Nemesis;

use crate::exit;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, addresses, events};

/// Prints the plan.
pub(super) fn print(plan: &Plan) -> anyhow::Result<u8> {
    let binaries = Binaries::find(plan)?;
    let line = |word: &str, text: &str| println!("{word:>12} {text}");
    let (nodes, seconds) = (plan.nodes, plan.time_limit().as_secs_f64());
    line(
        "Would run",
        &format!(
            "{} ({}) with {nodes} node{}, {} clients and the workload {} for {seconds} s",
            plan.target.name(),
            binaries.tested().display(),
            if nodes == 1 { "" } else { "s" },
            plan.concurrency,
            plan.workload.name(),
        ),
    );
    line("Faults", &faults(plan));
    if let Some(load) = addresses::load(plan) {
        line("Load", &load);
        line("Command", &plan.repro());
        return Ok(exit::VALID);
    }
    let (seen, unseen): (Vec<_>, Vec<_>) =
        events(plan)?.into_iter().partition(|(_, obstacle)| obstacle.is_none());
    let names: Vec<&str> = seen.iter().map(|(event, _)| event.name()).collect();
    line("Events", &format!("{} (for faults such as `kill@acked`)", names.join(", ")));
    for (event, obstacle) in unseen {
        line("Not seen", &format!("{event}: {}", obstacle.unwrap_or_default()));
    }
    line("Command", &plan.repro());
    Ok(exit::VALID)
}

/// `19: 8 kill, 4 pause, 7 partition`.
fn faults(plan: &Plan) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for fault in &plan.schedule {
        *counts.entry(&fault.kind).or_default() += 1;
    }
    let of_kind = |nemesis: &Nemesis| {
        let name = nemesis.to_string();
        format!("{} {name}", counts.get(name.as_str()).unwrap_or(&0))
    };
    let counted: Vec<String> = plan.nemesis.iter().map(of_kind).collect();
    if counted.is_empty() { "none".to_owned() } else { counted.join(", ") }
}
