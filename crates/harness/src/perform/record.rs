//! Begins `run.json`: adds the tested build and the machine to what the plan says.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use history::{Caveat, Clock, RunInfo, UpgradeInfo};
use internal::shell::quoted_path;

use crate::plan::ScheduleKind;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, about, build_digest, upgrade, version};
use crate::store::system_files::SystemFiles;
use crate::store::{OpenRun, Record};
use crate::{digest, files};

/// Identifies the tested build, and creates the directory of a run with its record.
pub(super) async fn begin(
    plan: &Plan,
    binaries: &Binaries,
    store: &Path,
) -> anyhow::Result<(OpenRun, Record)> {
    let suite = files::this_executable()?;
    let suite_digest = digest::of_file(&suite)?;
    let target_digest =
        if binaries.tested == suite { suite_digest.clone() } else { binaries.tested_digest()? };
    let other =
        binaries.upgrade.as_ref().map(|both| if plan.upgrade_to.is_some() { &both.new } else { &both.old });
    let upgrade_digest = other.map(|build| build.binaries.tested_digest()).transpose()?.unwrap_or_default();

    let files = build_digest::system_files(&*plan.target)?;
    let named = binaries.described_digest(&*plan.target)?;
    let files_digest = named.clone().or(files.as_ref().map(SystemFiles::digest)).unwrap_or_default();

    // The executable of a described system may be only its interpreter.
    let build = if files.is_some() { named } else { Some(target_digest.clone()) };

    let plan_id = plan.id(&[&target_digest, &suite_digest, &upgrade_digest, &files_digest])?;
    let open = OpenRun::create(store, &plan_id)?;
    let final_dir = store.join(&open.run_id);

    let mut record = plan.to_record();
    record.origin.roles = plan.roles();
    record.origin.seed_version = plan.seed_version();
    let note = binaries.upgrade.as_ref().and_then(|builds| builds.note());
    record.caveats.extend(note.map(|detail| Caveat::Remark { detail }));
    if let Some(files) = files {
        files.keep(&open.paths.dir)?;
        record.set_files(files);
    }

    let version = match binaries.image_version() {
        Some(version) => Some(version),
        None => version::printed(&*plan.target, &binaries.target).await,
    };
    if let (Some(build), Some(version)) = (build.as_deref(), version.as_deref()) {
        record.origin.build_digest = Some(digest::of_texts([build, version]));

        // A file that the system does not load may be unreadable, or gone.
        let wider = binaries.wider_digest(&*plan.target).ok().flatten();
        record.origin.wider_digest = wider.map(|wider| digest::of_texts([wider.as_str(), version]));
    }
    record.origin.report = Some(about::place(&final_dir.join("report.html")));

    record.origin.needs = Some(super::needs::of(plan, binaries, &suite, &record));
    record.origin.short_repro = is_repeated_by_run(plan).then(|| short_repro(plan));

    let upgrade = |named: &Path| UpgradeInfo {
        binary: upgrade::anchored(named).display().to_string(),
        digest: upgrade_digest,
    };
    record.info = RunInfo {
        run_id: open.run_id.clone(),
        plan_id,
        target_version: version::shown(version.as_deref().unwrap_or_default()),
        target_binary: binaries.tested.display().to_string(),
        target_digest,
        upgrade: plan.upgrade_to.as_deref().map(upgrade),
        suite_digest,
        suite_version: env!("CARGO_PKG_VERSION").to_owned(),
        started_wall_ms: Clock::start().wall_origin_ms(),
        repro: repro(plan, &final_dir),
        environment: environment(),
        ..record.info
    };

    record.write(&open.paths)?;
    Ok((open, record))
}

/// The command that repeats the run in a directory.
fn repro(plan: &Plan, run: &Path) -> String {
    if is_repeated_by_run(plan) { plan.repro() } else { format!("shakedown rerun {}", quoted_path(run)) }
}

/// The planner probes the machine with a runtime of its own, which cannot start on a thread of the run's.
fn short_repro(plan: &Plan) -> String {
    let planned = std::thread::scope(|scope| scope.spawn(|| plan.short_repro()).join());
    planned.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Whether `run` gives the same steps with the same seed. Otherwise it takes `rerun`.
fn is_repeated_by_run(plan: &Plan) -> bool {
    let is_seeded =
        plan.sweep.is_some() || plan.schedule_kind != ScheduleKind::Listed || plan.nemesis.is_empty();

    // `run` would name only the faults that are left, and so could be valid.
    let lacks_faults = plan.left_out.iter().any(|missing| missing.required);

    // Other runs have decided which sites come first.
    let follows_others =
        plan.labels.campaign.as_ref().is_some_and(|link| link.site_hits.len() + link.site_aims.len() > 0);
    is_seeded && !lacks_faults && !follows_others
}

/// A description of the machine: kernel, processors, memory and system, as far as they can be read.
pub fn environment() -> BTreeMap<String, String> {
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
