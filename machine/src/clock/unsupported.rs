//! Stands in for `following` on processors without a stub. No process gets simulated clocks there.

use std::path::PathBuf;

use rustix::process::Pid;

use super::ClockFile;
use super::trace::Stop;

pub(crate) enum Following {}

impl Following {
    pub(crate) fn new(_file: ClockFile, _inner_path: Option<PathBuf>, _log: PathBuf) -> Result<Self, String> {
        Err("clocks can be changed on x86-64 only".to_owned())
    }

    pub(crate) fn start(&mut self, _pid: Pid) -> Result<(), String> {
        match *self {}
    }

    pub(crate) fn knows(&self, _task: Pid) -> bool {
        match *self {}
    }

    pub(crate) fn adopts(&mut self, _task: Pid) -> bool {
        match *self {}
    }

    pub(crate) fn stopped(&mut self, _task: Pid, _stop: Stop) {
        match *self {}
    }

    pub(crate) fn ended(&mut self, _task: Pid) {
        match *self {}
    }

    pub(crate) fn has_deadlines(&self) -> bool {
        match *self {}
    }

    pub(crate) fn catch_up(&mut self) {
        match *self {}
    }
}
