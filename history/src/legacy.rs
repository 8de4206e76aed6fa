//! Translates what earlier versions stored only as a sentence. Not part of the public API.
//!
//! The sentences here are frozen copies. They do not follow the current messages, and no code that writes a
//! message uses them.

pub(crate) mod fault_scopes;
mod full_disk;

pub use full_disk::full_disk;
