//! What a verdict says about commands that failed after a heal, or gave up in the long outage.
//!
//! Such a failure can be wrong data, which only its message shows. So even a valid verdict quotes it.

use checker::commands::{first_failure, last_message};
use history::Operation;
use internal::lists::Order;
use internal::text::count;
use judge::incident::{Doubt, Standing};
use workloads::commands::end::{Cause, Circumstance, End, status};
use workloads::commands::results::quoted;
use workloads::commands::{Commands, Source};

/// The different messages in one remark.
const MOST_QUOTES: usize = 3;

/// Sentences after a space, which follow those on the failure itself.
pub(super) fn about(end: &End, standing: Standing, commands: &Commands) -> String {
    if let (Standing::Doubt(Doubt::Leftovers), Some(time)) = (standing, end.interruption) {
        return format!(
            " It has kept failing since an execution was interrupted at {time}, so the cause can be damage, or what that execution \
             has left behind. Let the test clean up at its start or use new names, and check for lasting damage in `final` of a \
             description."
        );
    }

    let Some(Circumstance { cause, detail }) = &end.circumstance else { return String::new() };
    match standing {
        Standing::Doubt(Doubt::NoAnswer) => format!(
            " That status means that it could not tell, but no execution has passed since {detail}, and the recovery deadline had \
             passed. The system may hang; if it only needs longer, raise `start_timeout`."
        ),
        Standing::Doubt(Doubt::StaleConnection) => format!(
            " It runs only once, and {detail}: the last restart had broken it. If it has retried after that error, believe \
             its message. Otherwise let it retry, or let the pool test its connections."
        ),
        Standing::Doubt(doubt) => unexplained(*cause, detail, doubt, commands),
        Standing::Excused(_) if !detail.is_empty() => format!(" It is excused: {detail}."),
        Standing::Excused(_) | Standing::Violation => String::new(),
    }
}

/// `detail` is an error on its path that explains nothing, if there was one.
fn unexplained(cause: Cause, detail: &str, doubt: Doubt, commands: &Commands) -> String {
    let when = if cause == Cause::Fault { "it got answers after the heal" } else { "no fault was active" };
    let mut text = match doubt {
        Doubt::NotRepeated => format!(
            " It passed when it was repeated, but {when}, and no probe or connection explains the failure."
        ),
        _ => format!(" No probe or connection explains the failure, and {when}."),
    };
    if !detail.is_empty() {
        text += &format!(
            " During it {detail}, but that link answered later. If a pool was stale, let it test its connections."
        );
    }

    let state = if cause == Cause::Election { "not ready, as in an election" } else { "not ready" };
    let status = match commands.source {
        Source::Shell(_) => "add `--inconclusive 75`",
        Source::Keys(_) | Source::Template { .. } => "give the workload `inconclusive = [75]`",
    };
    format!(
        "{text} If the system was only {state}, give its description a probe, such as `ready = \"http://{{ip}}:{{port}}/health\"`; or let \
         the test exit with 75 when it cannot tell, and {status}."
    )
}

/// The failures with an excuse of this kind.
#[derive(Default)]
pub(super) struct Quotes {
    after_heal: Vec<Quote>,
    in_outage: Vec<Quote>,
}

/// The executions whose messages differ only in their numbers.
struct Quote {
    shape: String,
    first: String,
    times: usize,
}

impl Quotes {
    pub(super) fn add(&mut self, execution: &Operation, circumstance: &Circumstance, standing: Standing) {
        if !standing.is_excused() || circumstance.detail.is_empty() {
            return;
        }

        let output =
            execution.error.as_deref().and_then(|error| error.split_once('\n')).unwrap_or_default().1;
        let message = first_failure(output).or_else(|| last_message(output.lines()).map(str::to_owned));
        let message = message.unwrap_or_else(|| status(execution).unwrap_or_default().to_owned());
        let shape = message.replace(|letter: char| letter.is_ascii_digit(), "");

        let quotes =
            if circumstance.cause == Cause::LongOutage { &mut self.in_outage } else { &mut self.after_heal };
        match quotes.iter_mut().find(|quote| quote.shape == shape) {
            Some(quote) => quote.times += 1,
            None => {
                let end = execution.ret.unwrap_or(execution.call);
                let first = format!("{} at {end} ({})", quoted(&message), circumstance.detail);
                quotes.push(Quote { shape, first, times: 1 });
            }
        }
    }

    pub(super) fn remarks(self) -> Vec<String> {
        let all = [(self.after_heal, "after a heal"), (self.in_outage, "in the long outage")];
        all.into_iter()
            .filter(|(quotes, _)| !quotes.is_empty())
            .map(|(quotes, when)| remark(quotes, when))
            .collect()
    }
}

fn remark(mut quotes: Vec<Quote>, when: &str) -> String {
    let failures = count(quotes.iter().map(|quote| quote.times).sum(), "failure");

    // A rare message is the likeliest to be more than an error of a connection.
    quotes.order_by_key(|quote| quote.times);
    let shown = Vec::from_iter(quotes.iter().take(MOST_QUOTES).map(|quote| quote.first.as_str())).join("; ");
    let rest = if quotes.len() > MOST_QUOTES { "; the report has the others" } else { "" };
    format!("Excused {when}, {failures}: {shown}{rest}.")
}
