//! `shakedown run` and `shakedown crashes`: the command line becomes a plan; the plan is run.

use harness::plan::{self, Arguments, Binaries, Plan, events};
use harness::{Progress, exit, perform};
use history::MissingFault;
use internal::situations::{PREFIX, is_case};
use internal::text::count;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};

pub(super) fn main(args: &Arguments) -> anyhow::Result<u8> {
    let merged = args.merged()?;
    let out = merged.out().to_owned();
    let is_dry = merged.is_dry_run();
    let progress = Progress::new().verbose(merged.is_verbose());

    let plan = merged.plan()?;
    if is_dry { dry_run(&plan) } else { Ok(perform::perform(plan, &out, progress)?.code) }
}

pub(super) fn crashes(mut args: Arguments) -> anyhow::Result<u8> {
    args.sweep.crashes = true;
    main(&args)
}

/// One run of a campaign, which ends with the process that started it.
pub(super) fn planned(parent: i32, args: &Arguments) -> anyhow::Result<u8> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have ended before the signal was asked for.
    if getppid().map(|pid| pid.as_raw_nonzero().get()) != Some(parent) {
        return Ok(exit::INTERRUPTED);
    }
    main(args)
}

/// Says what a run would do, and which events its faults could wait for. Nothing is started.
fn dry_run(plan: &Plan) -> anyhow::Result<u8> {
    let binaries = Binaries::find(plan)?;
    plan::check_missing(plan)?;
    let line = |word: &str, text: &str| println!("{word:>12} {text}");
    let nodes = count(plan.nodes.len(), "node");
    let seconds = plan.time_limit().as_secs_f64();
    let cluster = format!("{} ({}) with {nodes}", plan.target.name(), binaries.tested.display());
    let load =
        format!("{} and the workload {}", count(plan.concurrency as usize, "client"), plan.workload.name());
    line("Would run", &format!("{cluster}, {load} for {seconds} s"));
    if plan.sweep.is_none() {
        line("Time", &plan.ends());
    }
    for warning in plan.warnings().into_iter().chain(binaries.upgrade_notes()) {
        line("Warning", &warning);
    }
    for (word, note) in plan.required_fault_notes() {
        line(word, &note);
    }
    for note in plan.target.configuration().notes() {
        line("note:", note);
    }
    for role in plan.roles().all().iter().filter(|role| !role.name.is_empty()) {
        line("Role", &role_summary(role, &binaries));
    }
    for job in plan.target.jobs() {
        line("Job", &job_summary(&job, &binaries));
    }
    for (position, requirement) in plan.requirements().iter().enumerate() {
        line(if position == 0 { "Valid if" } else { "and" }, &requirement.to_string());
    }
    if plan.sweep.is_some() {
        let roles = plan.roles();
        let operations = roles.all().iter().flat_map(|role| plan.target.control_of(&role.name).operations());
        let operations = operations.collect::<Vec<_>>().join(", ");
        line("Maintenance", if operations.is_empty() { "none; see [operations]" } else { &operations });
        line("Crashes", &format!("up to {}", plan.strongest_crash().description()));
        line("Command", &plan.repro());
        return Ok(exit::VALID);
    }
    line("Faults", &faults(plan));
    if let Some(note) = plan.pacing_note(None) {
        line("Length", &note);
    }
    for case in plan.schedule.iter().filter(|fault| is_case(&fault.kind)) {
        line("Scenario", &format!("{}: {}", case.kind.trim_start_matches(PREFIX), case.selector));
    }
    if plan.has_cases() && plan.min_cases() > 0 {
        let cases = count(plan.min_cases(), "generated scenario");
        let limit = plan.extension().as_secs_f64();
        line("Extension", &format!("at most {limit} s, to complete {cases} (--extend, --min-cases)"));
    }
    for group in MissingFault::grouped(&plan.left_out) {
        line("Left out", &group);
    }
    if let Some(load) = plan::load_on_addresses(plan) {
        line("Load", &load);
    } else {
        let (seen, unseen): (Vec<_>, Vec<_>) =
            events(plan)?.into_iter().partition(|(_, obstacle)| obstacle.is_none());
        let names: Vec<&str> = seen.iter().map(|(event, _)| event.name()).collect();
        line("Events", &format!("{} (for faults such as `kill@acked`)", names.join(", ")));
        for (event, obstacle) in unseen {
            line("Not seen", &format!("{event}: {}", obstacle.unwrap_or_default()));
        }
    }
    line("Command", &plan.repro());
    Ok(exit::VALID)
}

/// What was written or inferred about a role.
fn role_summary(role: &history::Role, binaries: &Binaries) -> String {
    let size = role.nodes.len();
    let program = binaries.of_nodes[&role.nodes[0]].display();

    let mut facts = vec![format!("{} of {program}, {} must be up", count(size, "node"), role.quorum(size))];
    facts.extend(role.serves_clients.then(|| "serves clients".to_owned()));
    facts.push(if role.keeps_data { "keeps data" } else { "has no disk" }.to_owned());
    let spared = if role.has_spared_links { "is spared" } else { "only holds commands" };
    facts.extend(role.is_spared.then(|| spared.to_owned()));
    for (relation, others) in [("starts after", &role.after), ("needs", &role.needs)] {
        facts.extend((!others.is_empty()).then(|| format!("{relation} {}", others.join(", "))));
    }
    format!("{}: {}", role.name, facts.join("; "))
}

fn job_summary(job: &targets::Node, binaries: &Binaries) -> String {
    let awaited: Vec<String> = job.first_start.awaits.iter().map(ToString::to_string).collect();
    let when =
        if awaited.is_empty() { "at the start".to_owned() } else { format!("when {}", awaited.join(", ")) };
    format!("{}: {} runs once, {when}", job.id, binaries.of_nodes[&job.id].display())
}

/// `8 kill, 19 pause@acked, 1 hold@acked`: the faults of the forecast.
fn faults(plan: &Plan) -> String {
    let mut counts: Vec<(String, usize)> = plan.nemesis.iter().map(|named| (named.to_string(), 0)).collect();
    for fault in plan.schedule.iter().filter(|fault| !is_case(&fault.kind)) {
        match counts.iter_mut().find(|(kind, _)| *kind == fault.kind) {
            Some((_, count)) => *count += 1,
            None => counts.push((fault.kind.clone(), 1)),
        }
    }
    counts.retain(|(kind, _)| !plan.rotated_out.contains(kind));
    let counted: Vec<String> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    if counted.is_empty() { "none".to_owned() } else { counted.join(", ") }
}
