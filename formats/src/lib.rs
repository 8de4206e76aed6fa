//! What shakedown stores beside a history: the files of a [`campaign`] and of a [`crash_test`], the entries of `run.json` that
//! reports show, and which failures are [`known`]. The harness writes them; the judge and `reports` read them.
//!
//! **Invariants.** The names of fields and variants are released. A format gets a new number whenever a reader would have to guess,
//! and only [`run::stored`] and its counterpart for campaigns know the ones before. This crate judges no run and renders nothing; it
//! only adds up the verdicts of a campaign. Histories, events and the rest of `run.json` are in `history`.

pub mod campaign;
pub mod crash_test;
pub mod failure;
pub mod hits;
pub mod known;
pub mod origin;
pub mod run;
pub mod scenarios;
pub mod text;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReadError(String);
