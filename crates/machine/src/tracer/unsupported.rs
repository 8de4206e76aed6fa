//! Stands in for `tasks` on other processors than x86-64. No process is traced there.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Pid;

use super::trace::Stop;
use super::{ListedArming, SiteEvent};
use crate::clock::ClockFile;
use crate::procfs::Identity;

const UNSUPPORTED: &str = "processes can be traced on x86-64 only";

#[derive(Default)]
pub(crate) struct Tracer;

impl Tracer {
    pub(crate) fn with_clocks(_: ClockFile, _: Option<PathBuf>, _: PathBuf) -> Result<Self, String> {
        Err("clocks can be changed on x86-64 only".to_owned())
    }

    pub(crate) fn start(&mut self, _: Pid, _: Option<ListedArming>) -> Result<(), String> {
        Err(UNSUPPORTED.to_owned())
    }

    pub(crate) fn arm(&mut self, _: ListedArming, _: &dyn Fn() -> BTreeSet<Identity>) -> Result<(), String> {
        Err(UNSUPPORTED.to_owned())
    }

    pub(crate) fn note_filters(&mut self, _: Pid, _: u32) {}

    pub(crate) fn release(&mut self) {}

    pub(crate) fn rest_of_hold(&self) -> Option<Duration> {
        None
    }

    pub(crate) fn disarm(&mut self) {}

    pub(crate) fn is_holding(&self) -> bool {
        false
    }

    pub(crate) fn is_leaving(&self) -> bool {
        false
    }

    pub(crate) fn may_have_lost_trap(&self) -> bool {
        false
    }

    pub(crate) fn knows(&self, _: Pid) -> bool {
        false
    }

    pub(crate) fn adopts(&mut self, _: Pid) -> bool {
        false
    }

    pub(crate) fn add_child(&mut self, _: Pid, _: Option<Pid>) {}

    pub(crate) fn stopped(&mut self, _: Pid, _: Stop) {}

    pub(crate) fn ended(&mut self, _: Pid) {}

    pub(crate) fn has_deadlines(&self) -> bool {
        false
    }

    pub(crate) fn catch_up(&mut self, _: &dyn Fn() -> BTreeSet<Identity>) -> Vec<SiteEvent> {
        Vec::new()
    }
}
