//! From the findings of the checks, the events of a run and its coverage to one verdict. Start reading at [`verdict`], then [`decide`].

pub(crate) mod assessment;
mod caveats;
pub(crate) mod check_name;
pub mod coverage;
pub mod decide;
pub(crate) mod decision;
pub(crate) mod evidence;
pub mod expect;
pub(crate) mod extent;
#[doc(hidden)]
pub mod incident;
mod lost_append;
pub(crate) mod order;
pub(crate) mod reason;
pub(crate) mod sighting;
pub mod verdict;
