//! Queues and stacks: every element is removed once, in an order that depends on the kind.

use history::ValueId;

use super::{Effect, Model, SequentialSpec};

/// The order in which elements are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A queue: first in, first out.
    Fifo,
    /// A queue without an order: any element may be removed next.
    Bag,
    /// Last in, first out.
    Stack,
}

/// A queue or a stack.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Collection {
    /// The order in which elements are removed.
    pub kind: Kind,
    /// The elements: oldest first, or ascending for [`Kind::Bag`].
    pub elements: Vec<ValueId>,
}

impl Collection {
    /// An empty collection.
    pub fn empty(kind: Kind) -> Self {
        Self { kind, elements: Vec::new() }
    }

    /// Removes an element that may be next: the observed one, if there is one.
    fn remove(&mut self, observed: Option<ValueId>) -> Option<ValueId> {
        let at = match (self.kind, observed) {
            (Kind::Bag, Some(value)) => self.elements.binary_search(&value).ok()?,
            (Kind::Fifo | Kind::Bag, _) => 0,
            (Kind::Stack, _) => self.elements.len().checked_sub(1)?,
        };
        let may_leave = *self.elements.get(at)?;
        observed.is_none_or(|value| value == may_leave).then(|| self.elements.remove(at))
    }
}

/// The input of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CollectionOp {
    /// Enqueue, or push.
    Insert(ValueId),
    /// Dequeue, or pop.
    Remove,
}

/// The output of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CollectionRet {
    /// The element was inserted.
    Inserted,
    /// The removed element.
    Removed(ValueId),
    /// The collection was empty.
    Empty,
}

impl SequentialSpec for Collection {
    type Op = CollectionOp;
    type Ret = CollectionRet;

    fn invoke(&mut self, op: &CollectionOp) -> CollectionRet {
        match *op {
            CollectionOp::Insert(value) if self.kind == Kind::Bag => {
                let at = self.elements.partition_point(|element| *element < value);
                self.elements.insert(at, value);
            }
            CollectionOp::Insert(value) => self.elements.push(value),
            CollectionOp::Remove => {
                return self.remove(None).map_or(CollectionRet::Empty, CollectionRet::Removed);
            }
        }
        CollectionRet::Inserted
    }

    fn is_valid_step(&mut self, op: &CollectionOp, ret: &CollectionRet) -> bool {
        match (op, ret) {
            (CollectionOp::Insert(_), CollectionRet::Inserted) => self.invoke(op) == *ret,
            (CollectionOp::Remove, CollectionRet::Empty) => self.elements.is_empty(),
            (CollectionOp::Remove, CollectionRet::Removed(value)) => self.remove(Some(*value)).is_some(),
            _ => false,
        }
    }
}

impl Model for Collection {
    fn effect(_op: &CollectionOp, ret: Option<&CollectionRet>) -> Effect {
        if ret == Some(&CollectionRet::Empty) { Effect::Pure } else { Effect::General }
    }
}
