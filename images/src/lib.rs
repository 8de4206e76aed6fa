//! Container images and Compose files, read without an engine and without root: `docs/images.md`.
//!
//! A [`Cache`] turns a [`Source`] into an [`Image`]: a folder with the files of all layers. A [`Service`] says how to run one.
//!
//! This crate starts no node, and has no registry client.

mod cache;
pub mod compose;
mod image;
mod service;
mod source;

pub use self::cache::{Cache, ImageError};
pub use self::image::{Account, Config, HealthCheck, Image};
pub use self::service::{Condition, Mount, MountSource, Service};
pub use self::source::Source;
