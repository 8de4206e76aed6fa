//! Tests of the protocol core without clocks, threads or sockets.
//!
//! `scenarios` replays written scenarios step by step. `rules` gives single inputs to one node.
//! Random faults on whole clusters are in `tests/model/simulation`.

mod describe;
mod host;
mod rules;
mod safety;
mod scenarios;
mod world;
