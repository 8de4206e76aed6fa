//! Network faults.
//!
//! The mechanism is [`machine::links`]: proxies or a switch, which obey rules. Each fault is a file here. `affected_links` chooses
//! links and counts what happened to them, `grudges` are the shapes of partitions, and `link_probes` are the evidence.

pub(crate) mod affected_links;
pub(crate) mod grudges;
pub(crate) mod half_open;
pub(crate) mod link_fault;
pub(crate) mod link_probes;
pub(crate) mod message;
pub(crate) mod partition;
pub(crate) mod replies;
pub(crate) mod sides;
pub(crate) mod traffic;
