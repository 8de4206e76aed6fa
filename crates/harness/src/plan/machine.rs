//! The mechanisms of faults that containers and hardened systems forbid. Each is tried once per process, because a
//! campaign makes hundreds of plans.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::Context;
use machine::{doctor, shortage};
use parking_lot::Mutex;

use crate::files;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mechanism {
    Switch,
    Disks,
    Clocks,
}

impl Mechanism {
    pub(super) fn works(self) -> anyhow::Result<bool> {
        static KNOWN: Mutex<BTreeMap<Mechanism, bool>> = Mutex::new(BTreeMap::new());

        // The program of unit tests has no guardian; they plan for a machine that has everything.
        if cfg!(test) {
            return Ok(true);
        }
        if let Some(works) = KNOWN.lock().get(&self) {
            return Ok(*works);
        }

        let probe = match self {
            Self::Switch => doctor::switch(guardian()?),
            Self::Disks => doctor::disks(guardian()?),
            Self::Clocks => doctor::clocks(guardian()?),
        };
        let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
        let works = runtime.block_on(shortage::watch(probe))?.is_ok();
        KNOWN.lock().insert(self, works);
        Ok(works)
    }

    /// Short enough for the first sentence of a verdict. `shakedown doctor` has the error itself.
    pub(super) fn cause(self) -> &'static str {
        match self {
            Self::Switch => "this machine does not allow network namespaces",
            Self::Disks => "this machine cannot mount simulated disks with FUSE",
            Self::Clocks if !cfg!(target_arch = "x86_64") => "clock faults work only on x86-64",
            Self::Clocks => "this machine cannot change the clock of a process",
        }
    }

    pub(super) fn fix(self) -> &'static str {
        match self {
            Self::Switch => "allow user namespaces as `shakedown doctor packet` explains",
            Self::Disks => "allow /dev/fuse and mounts as `shakedown doctor power` explains",
            Self::Clocks if !cfg!(target_arch = "x86_64") => "test them on such a machine",
            Self::Clocks => "allow ptrace as `shakedown doctor clock` explains",
        }
    }
}

/// The command that starts a guardian.
pub(crate) fn guardian() -> anyhow::Result<Command> {
    let mut guardian = Command::new(files::this_executable()?);
    guardian.arg("guardian");
    Ok(guardian)
}
