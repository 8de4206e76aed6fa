//! Finds reads of a set that contain correct elements in an impossible order.

use history::Nanos;

use super::ledger::{Element, Ledger, Position, Read};
use crate::Anomaly;
use crate::meter::{Limit, Meter};

/// The position of elements that no read returned.
const NEVER: usize = usize::MAX;

/// The first anomaly of several elements, when every single element is correct.
///
/// * `long-fork`: each of two reads contains an element that the other lacks, so neither can come first;
/// * `causal-reverse`: a read contains an element, and lacks one that was known before the add of the first was
///   invoked.
///
/// There are no others. Without a long fork every read is contained in the next larger one. Let the reads take
/// effect in that order, each element directly before the smallest read that contains it, and elements with the
/// same position in the order of their invocations. This explains every read. It also keeps real time: two
/// reads, or a read and an add, in the wrong order would mean a stale or unexpected element, and two adds a
/// causal reverse. The tests compare this with an exhaustive search.
pub(super) fn anomaly_of_order(ledger: &Ledger<'_>, meter: &mut Meter) -> Result<Option<Anomaly>, Limit> {
    let elements = ledger.elements.values.len();
    let per_element = size_of::<usize>() + 2 * size_of::<(Nanos, usize)>();
    ledger.check(size_of_val(&*ledger.reads) + elements * per_element, meter)?;

    let mut reads = ledger.reads.clone();
    reads.sort_by_key(|read| (read.values.len(), read.at));

    let mut places = vec![NEVER; elements];
    let mut smaller: &[_] = &[];
    for (place, read) in reads.iter().enumerate() {
        meter.check_time()?;

        let mut known = 0;
        for value in read.values {
            let first = &mut places[ledger.element_of(*value)];
            if *first == NEVER {
                *first = place;
            } else {
                known += 1;
            }
        }

        // All earlier reads are contained in `smaller`, so `known` counts the elements shared with it.
        if known < smaller.len() {
            return Ok(ledger.explain_long_fork(&reads[place - 1], read));
        }
        smaller = read.values;
    }

    Ok(causal_reverse(ledger, &places, &reads))
}

/// Processes elements by the invocation of their adds, and keeps the known element that was first read last.
fn causal_reverse(ledger: &Ledger<'_>, places: &[usize], reads: &[Read<'_>]) -> Option<Anomaly> {
    let in_order = |time: fn(&Element) -> Option<(Nanos, Position)>| {
        let mut times: Vec<(Nanos, usize)> = Vec::with_capacity(ledger.elements.values.len());
        let elements = ledger.elements.values.iter().enumerate();
        times.extend(elements.filter_map(|(at, element)| Some((time(element)?.0, at))));
        times.sort_unstable();
        times
    };

    let mut known = in_order(|element| element.known).into_iter().peekable();
    let mut latest: Option<usize> = None;
    for (invoked, later) in in_order(|element| element.added) {
        while let Some((_, element)) = known.next_if(|(time, _)| *time < invoked) {
            latest = latest.filter(|latest| places[*latest] >= places[element]).or(Some(element));
        }
        if let Some(earlier) = latest.filter(|earlier| places[*earlier] > places[later]) {
            return ledger.explain_causal_reverse(reads[places[later]].at, earlier, later);
        }
    }
    None
}
