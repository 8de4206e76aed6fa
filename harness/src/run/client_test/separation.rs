//! Whether a client keeps to the data of its run: another run must not see what it wrote. Only a cluster that ran already is used
//! by several runs.

use workloads::{Completion, Feature};

use super::bug::Bug;
use super::object::Object;
use super::output::Output;
use super::tested::{Exchange, TestedClient};

/// The value that another run must not see.
const VALUE: i64 = 7;

/// Writes to each kind of object, and lets a client of another run read the same one; returns the number of bugs.
pub(super) async fn test(
    offered: &[Feature],
    tested: &mut TestedClient,
    other: &mut TestedClient,
    output: &Output<'_>,
) -> anyhow::Result<usize> {
    let mut bugs = 0;
    for object in Object::all_of(offered) {
        let key = object.key(VALUE);
        let written = tested.repeat(&object.write(&key, VALUE), Exchange::is_ok).await?;
        // A register may be copied late. What is taken out of a queue could not be seen by the other run.
        let seen = if object.is_taken() { None } else { Some(shown(tested, object, &key).await?) };
        let read = other.repeat(&object.read(&key), Exchange::is_ok).await?;
        let word = format!("Other {}", object.name());
        match &read.completion {
            _ if !written.is_ok() || seen == Some(false) => {
                output.line(&word, "not tested: this run does not see its own write");
            }
            Completion::Ok(answer) if object.values(answer).contains(&VALUE) => {
                bugs += 1;
                output.bug(&word, Bug::SharedData, &read, &format!("this run had written {VALUE}"));
            }
            Completion::Ok(_) => output.exchange_as(&word, &read),
            Completion::Fail(why) | Completion::Info(why) => {
                output.line(&word, &format!("not tested: {why}"))
            }
        }
    }
    Ok(bugs)
}

/// Waits until a client reads the value; returns whether it did.
async fn shown(client: &mut TestedClient, object: Object, key: &str) -> anyhow::Result<bool> {
    let has_value = |exchange: &Exchange| match &exchange.completion {
        Completion::Ok(answer) => object.values(answer).contains(&VALUE),
        _ => false,
    };
    Ok(has_value(&client.repeat(&object.read(key), has_value).await?))
}
