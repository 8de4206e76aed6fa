//! The format of a verdict, and what the checks share to make their findings. The crate `judge` decides on runs.

pub(crate) mod check_name;
pub(crate) mod evidence;
pub mod expect;
#[doc(hidden)]
pub mod order;
pub(crate) mod requirements;
pub(crate) mod sighting;
pub mod verdict;
