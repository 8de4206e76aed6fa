//! The single faults, what they have in common, and their registry.
//!
//! | module | |
//! |---|---|
//! | `fault`, `description` | the life cycle of a fault, and what is known of it before a run |
//! | `process`, `network`, `disk`, `clock`, `members` | the faults, by the mechanism that they use |
//! | `command`, `custom`, `effects` | the faults that run a user's commands |
//! | `trigger` | lets a fault wait for an event, which is held until the fault is active |
//! | `registry` | lists the kinds |
//! | `nemesis`, `size` | a fault as a user requests it |
//! | `selection`, `hits`, `recovery` | chooses nodes, counts what faults have hit, and heals everything at the end |
//!
//! To add a fault, write a file like `process/pause.rs` beside its mechanism, with its [`description::Description`] (name,
//! help, needs, selectors, effect on the quorum) and its implementation of [`fault::Fault`]. Then declare the module and
//! add a line to the registry. The command line, the schedules, the runner and `doctor` read everything else from
//! the description. Verdicts and reports read its [properties](registry::Kind::properties), which each run stores.

pub(crate) mod clock;
pub(crate) mod command;
mod custom;
pub(crate) mod description;
pub(crate) mod disk;
pub(crate) mod effects;
pub(crate) mod fault;
pub(crate) mod hits;
pub(crate) mod members;
pub(crate) mod nemesis;
pub(crate) mod network;
pub(crate) mod process;
pub(crate) mod recovery;
pub(crate) mod registry;
pub(crate) mod selection;
pub(crate) mod size;
pub(crate) mod trigger;
