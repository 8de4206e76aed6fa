//! The terms that all layers share. Nothing here knows a kind of fault.
//!
//! | module | |
//! |---|---|
//! | `cluster` | what this crate needs to know of a running system |
//! | `aim` | the nodes, roles and links that a fault names |
//! | `quorum` | counts majorities |
//! | `timing` | the timing options of a user |
//! | `skip`, `lists` | why a fault was not tried, and lists of names for such messages |

pub(crate) mod aim;
pub(crate) mod cluster;
pub(crate) mod lists;
pub(crate) mod quorum;
pub(crate) mod skip;
pub(crate) mod timing;
