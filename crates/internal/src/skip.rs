//! How tests say that this machine cannot run them.
//!
//! Rust's test harness has no way to skip a test at run time, and hides what a passing test prints. It captures only
//! the printing macros, so these lines are written to the standard error itself.

use std::io::Write;

/// Says that the current test is skipped, and why.
pub fn report(reason: &str) {
    let thread = std::thread::current();
    let line = format!("skipped {}: {reason}\n", thread.name().unwrap_or("a test"));
    let _closed = std::io::stderr().write_all(line.as_bytes());
}

/// Returns `found`, and reports what is missing otherwise.
///
/// # Panics
///
/// If it is missing and `SHAKEDOWN_REQUIRE_TARGETS` is 1, as in continuous integration.
pub fn is_available(found: bool, missing: &str) -> bool {
    if !found {
        let is_required = std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_some_and(|value| value == "1");
        assert!(!is_required, "{missing}, and SHAKEDOWN_REQUIRE_TARGETS=1");
        report(missing);
    }
    found
}
