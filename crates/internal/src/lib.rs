//! Code that several crates of shakedown need and that belongs to none of them.
//!
//! This crate has no stable API, and the public APIs of `history` and `checker` contain none of its types.
//! Code that only one crate needs stays in that crate.

pub mod cluster;
pub mod crash;
pub mod digest;
pub mod duration;
pub mod executables;
pub mod exit_status;
pub mod faults;
pub mod files;
pub mod lists;
pub mod output;
pub mod pem;
pub mod shell;
pub mod situations;
pub mod skip;
pub mod spelling;
pub mod text;

/// For `skip_serializing_if` of a count.
pub fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}
