//! Repeats each function under each fault until its result is certain, and prints that.

use strum::VariantArray;

use super::Tested;
use super::fault::{Fault, Function, Shown, Testbed};
use super::output::{Bug, Output};
use crate::cluster::node_client::Exchange;

/// The attempts of a function under each fault. A bug must appear in two of them.
const ATTEMPTS: usize = 4;

/// A function whose result under a fault is still open.
struct Open {
    function: Function,
    attempts: usize,
    /// The bugs that it has shown once.
    suspected: Vec<Bug>,
}

enum Outcome {
    Correct(Exchange),
    Bug(Bug, Exchange, String),
    Untested(String),
}

impl Open {
    /// The outcome, unless another attempt is needed.
    fn add(&mut self, shown: Shown, found: &[Bug]) -> Option<Outcome> {
        self.attempts += 1;
        let reason = match shown {
            Shown::Correct(exchange) if self.suspected.is_empty() => return Some(Outcome::Correct(exchange)),
            Shown::Bug(bug, exchange, seen) if found.contains(&bug) || self.suspected.contains(&bug) => {
                return Some(Outcome::Bug(bug, exchange, seen));
            }
            Shown::Bug(bug, ..) => {
                self.suspected.push(bug);
                None
            }
            Shown::Correct(_) => None,
            Shown::Nothing(why) => Some(why.to_string()),
        };

        let once = self.suspected.last().map(|bug| format!("the client {}, but not again", bug.summary));
        once.or(reason).filter(|_| self.attempts == ATTEMPTS).map(Outcome::Untested)
    }
}

pub(super) async fn test_all(mut testbed: Testbed<'_>, output: &Output<'_>) -> anyhow::Result<Tested> {
    testbed.counts_effects = testbed.can_count_effects().await?;
    if !testbed.counts_effects {
        let reason =
            "a value that was overwritten came back without any fault, or the nodes did not agree on it";
        output.line("Not tested", &format!("whether the client sends a write twice: {reason}"));
    }

    let mut found = Vec::new();
    let mut untested = usize::from(!testbed.counts_effects);
    let mut has_result = false;
    for &fault in Fault::VARIANTS {
        let outcomes = outcomes(&mut testbed, fault, &found).await?;
        let is_untested = |(_, outcome): &(&str, Outcome)| matches!(outcome, Outcome::Untested(_));
        untested += usize::from(outcomes.iter().any(is_untested));
        has_result |= !outcomes.iter().all(is_untested);
        print(fault, &outcomes, &mut found, output);
    }
    Ok(if has_result { Tested::AllBut(untested) } else { Tested::None })
}

async fn outcomes(
    testbed: &mut Testbed<'_>,
    fault: Fault,
    found: &[Bug],
) -> anyhow::Result<Vec<(&'static str, Outcome)>> {
    let open = |function| Open { function, attempts: 0, suspected: Vec::new() };
    let mut open = Vec::from_iter(testbed.functions(fault).into_iter().map(open));

    let mut outcomes = Vec::new();
    while !open.is_empty() {
        let functions = Vec::from_iter(open.iter().map(|open| open.function));
        for (function, shown) in testbed.call_under(fault, &functions).await? {
            let position = open.iter().position(|open| open.function == function);
            let position = position.expect("invariant: only open functions are called");

            if let Some(outcome) = open[position].add(shown, found) {
                open.remove(position);
                outcomes.push((function.name, outcome));
            }
        }
    }
    Ok(outcomes)
}

/// Adds new bugs to those that were `found`.
fn print(fault: Fault, outcomes: &[(&str, Outcome)], found: &mut Vec<Bug>, output: &Output<'_>) {
    let word = fault.name();
    let correct = outcomes.iter().filter_map(|(function, outcome)| match outcome {
        Outcome::Correct(exchange) => Some((*function, exchange)),
        _ => None,
    });
    output.answers(word, &Vec::from_iter(correct));

    for (function, outcome) in outcomes {
        match outcome {
            Outcome::Correct(_) => {}
            Outcome::Untested(reason) => {
                output.line(word, &format!("not tested with `{function}`: {reason}"))
            }
            Outcome::Bug(bug, ..) if found.contains(bug) => {
                output.line(word, &format!("the same BUG in `{function}`: the client {}", bug.summary));
            }
            Outcome::Bug(bug, exchange, seen) => {
                output.bug(word, *bug, exchange, seen);
                found.push(*bug);
            }
        }
    }
}
