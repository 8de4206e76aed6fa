//! Configurations visited so far, by state. A new configuration that a visited one dominates adds nothing.

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::bits::Bits;
use super::numbers::State;
use super::window::{Configuration, Masks, Window};

/// The end of a list of nodes.
const END: u32 = u32::MAX;

/// Sets of configurations, by moment and state.
#[derive(Default)]
pub(super) struct Antichain<B> {
    heads: FxHashMap<(u32, State), u32>,
    nodes: Vec<Node<B>>,
    /// Comparisons since the last call of [`Self::take_compared`].
    compared: u64,
}

/// This many comparisons cost as much as one step of a search.
const COMPARISONS_PER_STEP: u64 = 8;

struct Node<B> {
    masks: Masks<B>,
    next: u32,
}

impl<B: Bits> Antichain<B> {
    /// With room for this many configurations, unless that is much.
    pub(super) fn with_capacity(configurations: usize) -> Self {
        let capacity = configurations.min(KEPT_CAPACITY);
        let heads = FxHashMap::with_capacity_and_hasher(capacity, FxBuildHasher);
        Self { heads, nodes: Vec::with_capacity(capacity), compared: 0 }
    }

    /// Remembers a configuration at the moment of the window; `false` when a visited one dominates it.
    pub(super) fn insert(&mut self, window: &Window<'_, B>, configuration: &Configuration<B>) -> bool {
        let Configuration { state, masks } = configuration;
        let moment = u32::try_from(window.at).expect("invariant: fewer than 2^32 events in a history");
        let head = self.heads.entry((moment, *state)).or_insert(END);
        let mut at = *head;
        while at != END {
            let node = &self.nodes[at as usize];
            self.compared += 1;
            if window.dominates(&node.masks, masks) {
                return false;
            }
            at = node.next;
        }
        let new =
            u32::try_from(self.nodes.len()).expect("invariant: the memory budget ends before 2^32 nodes");
        self.nodes.push(Node { masks: masks.clone(), next: *head });
        *head = new;
        true
    }

    /// The number of steps that the comparisons since the last call were worth.
    pub(super) fn take_compared(&mut self) -> u64 {
        let steps = self.compared / COMPARISONS_PER_STEP;
        self.compared %= COMPARISONS_PER_STEP;
        steps
    }

    /// Removes everything; keeps the allocation unless clearing it would cost more than a new one.
    pub(super) fn clear(&mut self) {
        if self.heads.capacity() > KEPT_CAPACITY {
            self.heads = FxHashMap::default();
        }
        self.heads.clear();
        self.nodes.clear();
    }

    /// The size after `more` further insertions, in bytes, at the peak of a reallocation.
    pub(super) fn projected_bytes(&self, more: usize, heap_bytes: usize) -> u64 {
        let heads = projected_bytes::<(u32, State, u32)>(self.heads.len(), self.heads.capacity(), more);
        let nodes = projected_bytes::<Node<B>>(self.nodes.len(), self.nodes.capacity(), more);
        heads + nodes + (2 * heap_bytes * (self.nodes.len() + more)) as u64
    }
}

/// Clearing a table costs its capacity; a table that was large once must not make every later step slow.
pub(super) const KEPT_CAPACITY: usize = 1024;

/// The bytes of a growing collection after `more` insertions: while it grows, the old and the doubled new allocation
/// exist together.
pub(super) fn projected_bytes<T>(len: usize, capacity: usize, more: usize) -> u64 {
    let needed = len + more;
    let elements = if needed <= capacity { capacity } else { capacity + needed.max(2 * capacity) };
    (elements * size_of::<T>()) as u64
}
