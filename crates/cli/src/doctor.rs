//! `shakedown doctor`: which targets and faults work on this machine, and how to enable the others.

use std::process::Command;

use anyhow::Context;
use harness::exit::{self, usage};
use harness::plan::{self, AccessArguments, Arguments, Options, Plan, target_of_file, typed};
use harness::{files, print};
use machine::doctor::{Probe, Purpose};
use nemesis::{Event, Kind, Nemesis};
use targets::{Diagnosis, Executable, Target};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Targets and faults, as in `doctor etcd clock`: tests only what they need, and shows the faults that `run` would
    /// apply and leave out. The exit code is 5 if such a run could not be valid [default: everything]
    #[arg(value_name = "TARGET|FAULT")]
    names: Vec<String>,
    #[command(flatten)]
    access: AccessArguments,
    /// Options of that run, as in `doctor redis -- --setting everysec`
    #[arg(last = true, requires = "names", value_name = "OPTION")]
    options: Vec<String>,
}

impl Args {
    /// A mistake in them is shown with the plan, after the findings about the machine.
    fn run_options(&self) -> anyhow::Result<Arguments> {
        let access = Arguments::from(Options { access: self.access.clone(), ..Options::default() });
        access.and(&Arguments::parse_options(&self.options)?)
    }

    fn run_of(&self, target: &str) -> anyhow::Result<Arguments> {
        Ok(Arguments { target: Some(target.to_owned()), dry_run: true, ..self.run_options()? })
    }

    fn plan(&self, target: &str, faults: &[Nemesis]) -> anyhow::Result<Plan> {
        let mut run = Arguments::of_faults(faults).and(&self.run_of(target)?)?;

        let has_options = self.run_options()? != Arguments::default();
        if !has_options && faults.iter().any(|fault| fault.kind().needs_switch()) {
            run.options.net = Some("switch".parse().expect("invariant: it is a network"));
        }
        run.plan()
    }
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let is_named = !args.names.is_empty();
    let (mut targets, mut kinds) = (if is_named { Vec::new() } else { targets::all() }, Vec::new());
    let mut target_names = Vec::new();
    let mut faults = Vec::new();
    for name in &args.names {
        match target_of_file(name).transpose().map_err(usage)?.or_else(|| targets::find(name)) {
            Some(target) => {
                targets.push(target);
                target_names.push(name);
            }
            None => {
                kinds.push(Kind::find(name).ok_or_else(|| unknown(name))?);
                // Without its script or its other build, a name only asks for the mechanisms.
                faults.extend(name.parse().ok().filter(|fault: &Nemesis| fault.kind() != Kind::Upgrade));
            }
        }
    }
    let has_image = |target: &dyn Target| matches!(target.provider().executable(), Executable::Image(_));
    let has_images = args.run_options().is_ok_and(|run| run.options.image.is_some())
        || targets
            .iter()
            .any(|target| has_image(&**target) || target.parts().iter().any(|(_, part)| has_image(*part)));
    let aims_at_code = faults.iter().filter_map(Nemesis::trigger).any(|trigger| trigger.event == Event::Code);
    let is_needed = |probe: &Probe| {
        probe.purpose == Purpose::EveryRun
            || aims_at_code && probe.purpose == Purpose::Sites
            || has_images && probe.purpose == Purpose::Images
            || kinds.iter().any(|kind| kind.needs_mechanism(probe.purpose))
    };
    let own = files::this_executable()?;
    let guardian = || {
        let mut guardian = Command::new(&own);
        guardian.arg("guardian");
        guardian
    };
    let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
    let probes = runtime.block_on(machine::shortage::watch(machine::doctor::examine(&guardian)))?;
    let mut is_available = true;
    let mut mechanisms = Section::begin("mechanisms");
    for probe in probes.iter().filter(|probe| !is_named || is_needed(probe)) {
        match probe.available {
            true => mechanisms.works(probe.mechanism),
            false => fails(probe.mechanism, &format!("{} ({})", probe.detail, used_for(probe)), probe.remedy),
        }
        is_available &= probe.available;
    }
    mechanisms.end();

    let mut servers = if targets.is_empty() { Section::default() } else { Section::begin("targets") };
    let can_hide_root = !rustix::process::geteuid().is_root()
        || probes.iter().any(Probe::hides_root)
        || machine::guardian::nobody::is_available();
    let mut installed = Vec::new();
    for (position, target) in targets.iter().enumerate() {
        // An existing cluster needs no server on this machine.
        let chosen = target_names.get(position).and_then(|name| args.run_of(name).ok()?.chosen_target().ok());
        let found = look_for(chosen.as_deref().unwrap_or(&**target), can_hide_root);
        match &found {
            Ok(place) => servers.works(&format!("{} ({place})", target.name())),
            Err(Diagnosis { problem, remedy }) => fails(target.name(), problem, remedy),
        }
        is_available &= found.is_ok();

        // There is no plan while the workload is unknown.
        if found.is_ok() && !target.properties().serves_one_workload {
            installed.extend(target_names.get(position).copied());
        }
    }
    servers.end();

    for name in installed {
        let section = Section::begin(&format!("faults of `run {name}`"));
        is_available &= show_plan(args.plan(name, &faults), section);
    }
    Ok(if is_named && !is_available { exit::INFRASTRUCTURE } else { exit::VALID })
}

/// What depends on a mechanism, with the faults that need it.
fn used_for(probe: &Probe) -> String {
    let faults = Kind::ALL.into_iter().filter(|kind| kind.needs_mechanism(probe.purpose));
    let names = Vec::from_iter(faults.map(|kind| kind.to_string()));
    format!("{}{}", probe.used_for, names.join(", "))
}

/// Shows the faults that `run` would apply and leave out. Returns whether that run could be valid.
fn show_plan(plan: anyhow::Result<Plan>, mut section: Section) -> bool {
    let plan = match plan.and_then(|plan| plan::check_missing(&plan).map(|()| plan)) {
        Ok(plan) => plan,
        Err(error) => {
            fails("the run is refused", &print::with_causes(&error), "");
            return false;
        }
    };
    for nemesis in &plan.nemesis {
        section.works(&nemesis.to_string());
    }
    for missing in &plan.left_out {
        let effect = if missing.required { "left out, so the run is at best unknown" } else { "left out" };
        fails(&missing.fault, &format!("{effect}: {}", missing.cause), &missing.fix);
    }
    if plan.nemesis.is_empty() && plan.left_out.is_empty() {
        section.works("none: the run is without faults");
    }
    section.end();
    plan.left_out.iter().all(|missing| !missing.required)
}

fn unknown(name: &str) -> anyhow::Error {
    let all = targets::all();
    let known: Vec<&str> = all.iter().map(|target| target.name()).chain(Kind::ALL.map(Kind::name)).collect();
    usage(harness::unknown_name("target or fault", name, &known, Some("faults")))
}

/// The path of a target, or why it cannot run and what to do.
fn look_for(target: &dyn Target, can_hide_root: bool) -> Result<String, Diagnosis> {
    if let Some(missing) = target.missing() {
        let remedy = format!("{}\nor shakedown install {}", missing.script(), typed(target));
        return Err(Diagnosis { problem: missing.what, remedy });
    }
    let place = target.provider().executable().diagnose(target.name())?;
    for (_, part) in target.parts() {
        part.provider().executable().diagnose(target.name())?;
    }

    let refuses_root = target.nodes(None).iter().flatten().any(|node| node.process().refuses_root);
    if refuses_root && !can_hide_root {
        return Err(Diagnosis {
            problem: "it refuses to run as root, which cannot be hidden from it without user namespaces or a change of account"
                .into(),
            remedy: "run shakedown as an ordinary user, or allow user namespaces".into(),
        });
    }
    Ok(place)
}

/// A heading, a row for each thing that fails, and one line for all that work.
#[derive(Default)]
struct Section {
    working: Vec<String>,
}

impl Section {
    fn begin(heading: &str) -> Self {
        println!("{heading}");
        Self::default()
    }

    fn works(&mut self, name: &str) {
        self.working.push(name.to_owned());
    }

    fn end(self) {
        if !self.working.is_empty() {
            let width = print::width(std::io::stdout());
            print!("{}", reports::wrapped("  yes  ", "       ", &self.working.join(", "), width));
        }
    }
}

fn fails(name: &str, detail: &str, remedy: &str) {
    println!("  no   {name:<28}  {detail}");
    for line in remedy.lines() {
        println!("       {:<28}  -> {line}", "");
    }
}
