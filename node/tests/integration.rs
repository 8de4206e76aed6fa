//! The tests of the server from outside. The model checker is a program of its own, because it has to be optimized.

mod cluster;
mod core;
