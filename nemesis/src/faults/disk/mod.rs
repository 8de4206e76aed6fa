//! Disk faults.
//!
//! The mechanism is [`machine::disk`]. `disk_fault`, `damage` and `wrong_page` are the faults, with `probes` as their
//! evidence. A power failure is a way to end a process, in `process/kill.rs`.

pub(crate) mod damage;
pub(crate) mod disk_fault;
mod probes;
pub(crate) mod wrong_page;
