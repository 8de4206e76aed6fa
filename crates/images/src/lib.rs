//! Container images and Compose files, read without an engine and without root: `docs/images.md`.
//!
//! A [`Cache`] turns a [`Source`] into an [`Image`]: a folder with the files of all layers. A [`Service`] says how to run one.
//!
//! This crate starts no node, and has no registry client.

mod account;
mod archive;
mod cache;
pub mod compose;
mod compression;
mod config;
mod digest;
mod engine;
mod entry;
mod error;
mod health;
mod image;
mod limits;
mod manifest;
mod paths;
mod service;
mod source;
mod unpack;

pub use self::account::Account;
pub use self::cache::Cache;
pub use self::compression::{Compression, decompressed};
pub use self::entry::Entry;
pub use self::error::ImageError;
pub use self::health::{HealthCheck, HealthSettings};
pub use self::image::{Config, Image};
pub use self::service::{Condition, Hook, Mount, MountSource, Restart, Service, real_path};
pub use self::source::Source;
