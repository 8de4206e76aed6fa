//! The tests of the checkers through their public API.

mod drawing;
mod files;
mod isolation;
