//! `shakedown planned-run`: one run of a campaign. It ends with the process that started it.

use rustix::process::{Signal, getppid, set_parent_process_death_signal};

use super::run;
use crate::exit;
use crate::plan::arguments::Arguments;

/// The words before the arguments of the run: `shakedown planned-run --parent PID`.
const COMMAND_WORDS: usize = 4;

#[derive(Debug, clap::Args)]
#[group(id = "planned-run")]
pub(super) struct Args {
    /// The process id of what has started the run
    #[arg(long)]
    parent: i32,
    #[command(flatten)]
    run: Arguments,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have ended before the signal was asked for.
    if getppid().map(|pid| pid.as_raw_nonzero().get()) != Some(args.parent) {
        return Ok(exit::INTERRUPTED);
    }
    run::after(COMMAND_WORDS, args.run)
}
