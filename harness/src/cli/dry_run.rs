//! `shakedown run --dry-run`: says what a run would do, and which events its faults could wait for. Nothing is started.

use history::text::count;

use crate::exit;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, addresses, events};

/// Prints the plan.
pub(super) fn print(plan: &Plan) -> anyhow::Result<u8> {
    let binaries = Binaries::find(plan)?;
    let line = |word: &str, text: &str| println!("{word:>12} {text}");
    let (nodes, seconds) = (count(plan.nodes, "node"), plan.time_limit().as_secs_f64());
    line(
        "Would run",
        &format!(
            "{} ({}) with {nodes}, {} clients and the workload {} for {seconds} s",
            plan.target.name(),
            binaries.tested().display(),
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

/// `8 kill, 19 pause@acked, 1 hold@acked`: the faults that were named, and those that the schedule adds.
fn faults(plan: &Plan) -> String {
    let mut counts: Vec<(String, usize)> = plan.nemesis.iter().map(|named| (named.to_string(), 0)).collect();
    for fault in &plan.schedule {
        match counts.iter_mut().find(|(kind, _)| *kind == fault.kind) {
            Some((_, count)) => *count += 1,
            None => counts.push((fault.kind.clone(), 1)),
        }
    }
    let counted: Vec<String> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    if counted.is_empty() { "none".to_owned() } else { counted.join(", ") }
}
