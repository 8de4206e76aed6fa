//! No code, only dependencies: with them, `cargo test -p CRATE` reuses what a build of the whole workspace compiled.
//!
//! Cargo gives a package the features that the selected crates ask for. A crate alone asks for fewer than the workspace, so Cargo
//! would compile that package again, and every crate above it. Therefore each crate has this one as a development dependency.
//! The program and the published libraries do not depend on it. `cargo xtask tidy` names the features that are missing here.
