//! The servers that have exited while the commands of their nodes went on. Only their parents know the status.

use checker::symptom::Symptom;
use history::{Caveat, ServerExit};

use crate::run_health::{CRASH, show};
use crate::{Evidence, Fact, Seen, Sign, Span};

pub(crate) fn all(evidence: &Evidence<'_>) -> Vec<Seen> {
    let exits = evidence.caveats.iter().filter_map(|caveat| match caveat {
        Caveat::ServerExit(exit) => Some(exit),
        _ => None,
    });
    exits.map(seen).collect()
}

fn seen(exit: &ServerExit) -> Seen {
    let ServerExit { time, node, .. } = exit;
    let ended = format!("The process that listened for the clients of {node} ended at {}", show(*time));
    let explanation = match exit.replaced {
        Some(replaced) => format!(
            "{ended}, and another one listened at {}. Read the node's log. If its command replaces the server by design, set \
             `restart = \"always\"`.",
            show(replaced)
        ),
        None => format!(
            "{ended}, and the node's command went on without it. Read the node's log. If a script starts the server with `exec`, \
             the verdict has its exit status."
        ),
    };

    let of_fault = exit.is_tolerated.then_some(Fact::RecentFault);
    let of_policy = exit.always_restarts.then_some(Fact::RestartPolicy);
    let seen = Seen::new(Sign::HiddenExit, CRASH, Symptom::of_kind("server-exit"), explanation);
    seen.on(node).during(Span::at(*time)).with(of_fault.into_iter().chain(of_policy))
}
