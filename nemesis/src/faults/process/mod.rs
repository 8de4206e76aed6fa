//! Process faults, and how nodes come back after them.
//!
//! The mechanism is [`machine::process`]. `restart` makes sure that a node runs and answers again, in the order of
//! `start_order`. `grace` and `on_failure` restart nodes that exit by themselves. The other files are the faults.

pub(crate) mod grace;
pub(crate) mod kill;
pub(crate) mod limit;
pub(crate) mod on_failure;
pub(crate) mod pause;
pub(crate) mod restart;
pub(crate) mod rolling_restart;
pub(crate) mod start_order;
pub(crate) mod starve;
pub(crate) mod upgrade;
