//! Without faults: a short watch and one that stays open deliver exactly the changes after a read.

use serde_json::{Value, json};
use workloads::{Completion, Feature, Request};

use super::output::{Bug, Output};
use crate::cluster::node_client::{Exchange, NodeClient};

const KEY: &str = "w1";

/// The exchange that has shown a bug, and what was expected of it.
type Mistake = Box<(&'static str, Exchange, String)>;

pub(super) async fn call_all(offered: &[Feature], tested: &mut NodeClient, output: &Output<'_>) {
    if !offered.contains(&Feature::Watches) {
        return;
    }

    let Err(mistake) = watch(offered, tested, output).await else { return };
    let (function, exchange, expected) = *mistake;
    match &exchange.problem {
        Some(problem) => output.bug(function, Bug::PROTOCOL, &exchange, problem),
        // It may have met an election, and its changes are then unknown.
        None if matches!(exchange.completion, Completion::Info(_)) => {
            output.line("watch", &format!("not tested: a `{function}` had an unknown outcome"));
        }
        None => output.bug(function, Bug::FUNCTION, &exchange, &format!("expected: {expected}")),
    }
}

async fn watch(offered: &[Feature], tested: &mut NodeClient, output: &Output<'_>) -> Result<(), Mistake> {
    let key = || KEY.to_owned();
    let put = |value| Request::Put { key: key(), value };

    let first = change(tested, &put(1)).await?;
    let is_first = |read: &Value| read[1] == 1 && read[0].as_i64() >= first.as_i64();
    let expected = "1, with the revision of its write or a later one";
    let (read, _) = until(tested, &Request::Scan { key: key() }, is_first, expected).await?;
    let after = read[0].as_i64().expect("invariant: revisions are numbers");

    let open = |after| Request::TakeChanges { key: key(), after };
    until(tested, &open(after), |changes| *changes == json!([]), "no change").await?;

    let mut made = vec![json!([change(tested, &put(2)).await?, 2])];
    if offered.contains(&Feature::Deletes) {
        made.push(json!([change(tested, &Request::Remove { key: key() }).await?, null]));
    }
    made.push(json!([change(tested, &put(3)).await?, 3]));

    // The open watch comes first, because a client may keep only one for each key.
    let mut last = after;
    let mut rest = &made[..];
    while !rest.is_empty() {
        let is_next = |changes: &Value| count_of(rest, changes, last).is_some_and(|count| count > 0);
        let (changes, _) = until(tested, &open(last), is_next, &shown(rest)).await?;

        let count = changes.as_array().map_or(0, Vec::len);
        last = changes[count - 1][0].as_i64().unwrap_or(last);
        rest = &rest[count..];
    }

    let is_whole = |changes: &Value| count_of(&made, changes, after) == Some(made.len());
    let short = Request::Watch { key: key(), after, is_final: true };
    output.exchange("watch", &until(tested, &short, is_whole, &shown(&made)).await?.1);
    Ok(())
}

/// Returns the revision, or `null` if the system does not tell it.
async fn change(tested: &mut NodeClient, request: &Request) -> Result<Value, Mistake> {
    let had_effect = |exchange: &Exchange| !matches!(exchange.completion, Completion::Fail(_));
    let exchange = tested.repeat(request, &had_effect).await;
    match &exchange.completion {
        Completion::Ok(revision) if *revision != false => Ok(revision.clone()),
        _ => Err(Box::new((request.function(), exchange, "success, with its revision".to_owned()))),
    }
}

/// Repeats a request without an effect while it fails, or has nothing yet.
async fn until(
    tested: &mut NodeClient,
    request: &Request,
    fits: impl Fn(&Value) -> bool,
    expected: &str,
) -> Result<(Value, Exchange), Mistake> {
    let is_last = |exchange: &Exchange| match &exchange.completion {
        Completion::Ok(result) => fits(result) || request.function() == "watch" && *result != json!([]),
        _ => exchange.problem.is_some(),
    };

    let exchange = tested.repeat(request, &is_last).await;
    match &exchange.completion {
        Completion::Ok(result) if fits(result) => Ok((result.clone(), exchange)),
        _ => Err(Box::new((request.function(), exchange, expected.to_owned()))),
    }
}

/// The number of delivered changes, if they are the first of those that were made, with growing revisions.
fn count_of(made: &[Value], delivered: &Value, after: i64) -> Option<usize> {
    let delivered = delivered.as_array()?;
    let is_same =
        |(made, got): (&Value, &Value)| made[1] == got[1] && (made[0].is_null() || made[0] == got[0]);
    let revisions = std::iter::once(Some(after)).chain(delivered.iter().map(|change| change[0].as_i64()));

    let fits = delivered.len() <= made.len() && made.iter().zip(delivered).all(is_same);
    (fits && revisions.is_sorted_by(|one, next| one < next)).then_some(delivered.len())
}

fn shown(made: &[Value]) -> String {
    format!("the changes {}, and no earlier one", Value::from(made))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_fit_in_their_order_and_with_their_revisions() {
        let made = [json!([5, 2]), json!([null, 3])];
        let count = |delivered| count_of(&made, &delivered, 4);

        assert_eq!([count(json!([[5, 2]])), count(json!([[5, 2], [9, 3]]))], [Some(1), Some(2)]);
        for wrong in [json!([[4, 1], [5, 2]]), json!([[6, 2]]), json!([[9, 3]]), json!([[5, 2], [5, 3]])] {
            assert_eq!(count(wrong), None);
        }
    }
}
