//! `shakedown run`: the command line becomes a plan; the plan is run.

use std::ffi::OsString;

use super::dry_run;
use crate::plan::arguments::{Arguments, completed, parsed, plan};
use crate::run;
use crate::run::progress::Progress;

/// The words before the arguments: `shakedown run`.
const COMMAND_WORDS: usize = 2;

pub(super) fn main(args: Arguments) -> anyhow::Result<u8> {
    after(COMMAND_WORDS, args)
}

/// Runs with the arguments that follow so many words of the command line.
pub(super) fn after(words: usize, args: Arguments) -> anyhow::Result<u8> {
    let typed: Result<Vec<String>, OsString> =
        std::env::args_os().skip(words).map(OsString::into_string).collect();
    let args = match typed {
        Ok(typed) => completed(args, &typed)?,
        // A path can have any bytes; systems without a description have no options of their own.
        Err(_) => args,
    };
    start(args)
}

/// Runs with these words as arguments.
pub(super) fn line(arguments: &[String]) -> anyhow::Result<u8> {
    start(completed(parsed(arguments)?, arguments)?)
}

fn start(args: Arguments) -> anyhow::Result<u8> {
    let (out, is_dry) = (args.out.clone(), args.dry_run);
    let plan = plan(args)?;
    if is_dry { dry_run::print(&plan) } else { Ok(run::perform(plan, &out, Progress::new())?.code) }
}
