//! The reads of lists and sets that each node owes.
//!
//! No later write repairs these, but a snapshot may do so before the final reads. A read returns all elements, so it is owed
//! only for what was written as a fault hit.

use std::collections::VecDeque;

use crate::{Completion, Request, Step};

/// How many lists and sets are owed at most, and how many of the last written ones an interruption adds.
const MOST_OWED: usize = 8;
const LAST_WRITTEN: usize = 3;
/// Beyond this element a set is too large to be read after each fault.
const LARGEST_SET: i64 = 20_000;

/// Each list or set is known by its read.
#[derive(Debug, Default)]
pub(super) struct Collections {
    last_written: VecDeque<Request>,
    interrupted: VecDeque<Request>,
    owed: Vec<VecDeque<Request>>,
}

impl Collections {
    pub(super) fn new(nodes: usize) -> Self {
        Self { owed: vec![VecDeque::new(); nodes], ..Self::default() }
    }

    pub(super) fn written(&mut self, write: &Request, completion: &Completion) {
        let reads = match write {
            Request::Add { element: ..=LARGEST_SET } => vec![Request::ReadAll],
            Request::Add { .. } => {
                self.last_written.retain(|read| *read != Request::ReadAll);
                return self.interrupted.retain(|read| *read != Request::ReadAll);
            }
            Request::Transaction { steps, .. } => {
                let appends = steps.iter().filter(|step| matches!(step, Step::Append { .. }));
                appends.map(|append| Request::read_together(&[append.key().to_owned()])).collect()
            }
            _ => return,
        };

        for read in reads {
            match completion {
                Completion::Ok(_) => push(&mut self.last_written, read, LAST_WRITTEN),
                Completion::Info(_) => self.add_debt(&read),
                Completion::Fail(_) => {}
            }
        }
    }

    /// A node has stopped serving.
    pub(super) fn interrupted(&mut self) {
        for read in std::mem::take(&mut self.last_written) {
            self.add_debt(&read);
        }
    }

    fn add_debt(&mut self, read: &Request) {
        for reads in self.owed.iter_mut().chain([&mut self.interrupted]) {
            push(reads, read.clone(), MOST_OWED);
        }
    }

    pub(super) fn renew(&mut self, node: usize) {
        self.owed[node].clone_from(&self.interrupted);
    }

    pub(super) fn take(&mut self, node: usize) -> Option<Request> {
        self.owed[node].pop_front()
    }
}

/// Makes a read the first of at most so many different ones.
fn push(reads: &mut VecDeque<Request>, read: Request, most: usize) {
    reads.retain(|other| *other != read);
    reads.push_front(read);
    reads.truncate(most);
}
