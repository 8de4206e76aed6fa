//! Compares verdicts with independent oracles, and checks long histories.

mod levels;
mod long;
mod oracle;
mod play;
mod stale;
