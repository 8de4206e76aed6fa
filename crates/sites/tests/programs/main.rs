//! Compiles the small servers of `sources`, and looks at their sites.

#![cfg(target_arch = "x86_64")]

mod built;
mod damage;
mod files;
mod languages;
