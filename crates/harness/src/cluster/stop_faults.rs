//! `ANTITHESIS_STOP_FAULTS`: a program by which a node or a command asks for a time without faults.
//!
//! It is a script that creates a file, because the commands in a container share no network with the run. The name of the file
//! begins with the seconds, and its removal is the answer. Requests that overlap merge.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use history::{Caveat, RunPaths};
use machine::links::Links;
use machine::{EventSink, FaultPeriod};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::COMMAND_TOOLS;
use crate::files;
use crate::plan::Plan;

pub(crate) const VARIABLE: &str = "ANTITHESIS_STOP_FAULTS";
const SCRIPT: &str = include_str!("stop-faults.sh");
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// No load lasts longer.
const LONGEST: Duration = Duration::from_hours(48);
/// A node waits only for this part of the limit. It may ask while it starts, and a heal waits for that start.
const NODE_DIVISOR: u32 = 3;

/// Serves the requests until it is dropped.
pub(crate) struct StopFaults {
    pub(crate) is_suspended: watch::Receiver<bool>,
    folder: PathBuf,
    _task: JoinSet<()>,
}

/// Whether the nodes and commands of a run get the program.
pub(super) fn is_offered(plan: &Plan) -> bool {
    plan.commands.is_some() || plan.assertions().is_some()
}

pub(crate) fn program(run: &RunPaths) -> PathBuf {
    run.dir.join(COMMAND_TOOLS).join("stop-faults")
}

impl StopFaults {
    /// A request is answered after `heal_limit` even if a fault is still active.
    pub(crate) fn start(
        run: &RunPaths,
        sink: &EventSink,
        links: &Links,
        heal_limit: Duration,
    ) -> anyhow::Result<Self> {
        let folder = run.dir.join(COMMAND_TOOLS);
        let requests = folder.join("requests");
        files::create_folder(&requests)?;
        // A service may run as any user.
        fs::set_permissions(&requests, Permissions::from_mode(0o777))
            .context("cannot make the folder of stop-faults writable")?;
        internal::executables::write(&program(run), SCRIPT).context("cannot write stop-faults")?;

        let (suspend, is_suspended) = watch::channel(false);
        let task = JoinSet::from_iter([serve(requests, suspend, sink.clone(), links.clone(), heal_limit)]);
        Ok(Self { is_suspended, folder, _task: task })
    }
}

impl Drop for StopFaults {
    fn drop(&mut self) {
        let _kept = fs::remove_dir_all(&self.folder);
    }
}

async fn serve(
    folder: PathBuf,
    suspend: watch::Sender<bool>,
    sink: EventSink,
    links: Links,
    heal_limit: Duration,
) {
    let mut until = None;
    loop {
        let requests = files::entries(&folder);
        suspend.send_replace(!requests.is_empty() || Some(Instant::now()) < until);

        // This also lets a fault show itself that was being injected.
        sleep(POLL_PERIOD).await;
        let Some(time) = requests.iter().map(|request| time_of(request)).max() else { continue };

        let has_node = requests.iter().any(|request| files::name(request).contains("-node-"));
        let deadline = Instant::now() + if has_node { heal_limit / NODE_DIVISOR } else { heal_limit };
        while matches!(sink.activity().period(), FaultPeriod::Active { .. }) && Instant::now() < deadline {
            sleep(POLL_PERIOD).await;
        }
        links.end_silence();

        if until.is_none() {
            let detail = format!("The faults were stopped with {VARIABLE}, first at {}.", sink.now());
            sink.caveat(Caveat::Remark { detail });
        }
        until = until.max(Some(Instant::now() + time + POLL_PERIOD));
        requests.iter().for_each(|request| _ = fs::remove_file(request));
    }
}

fn time_of(request: &Path) -> Duration {
    let seconds = files::name(request).split('-').next().and_then(|seconds| seconds.parse().ok());
    Duration::try_from_secs_f64(seconds.unwrap_or_default()).map_or(LONGEST, |time| time.min(LONGEST))
}
