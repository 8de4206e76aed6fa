//! The result of `shakedown crashes`.

mod sweep;

pub use self::sweep::{CrashFinding, CrashTally, Cut, Standing, Step, Sweep};
