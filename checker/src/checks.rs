//! Properties with a check of their own, one in each public module. [`check`] has their names, [`inspection`] their common frame.

pub mod assertions;
pub mod availability;
pub mod bank;
pub mod broadcast;
pub mod causal_reverse;
pub mod check;
pub mod commands;
pub mod delivery_order;
pub mod durability;
pub mod echo;
pub mod etcd;
pub mod insert_order;
pub mod lease;
pub mod lock;
pub mod log;
pub mod long_fork;
pub mod membership;
pub mod owned_lock;
pub mod pn_counter;
pub mod raft_trace;
pub mod set_full;
pub mod stale_reads;
pub mod total_queue;
pub mod unique_ids;
pub mod watch;
pub mod write_skew;
pub mod wrong_bytes;

mod final_reads;
pub(crate) mod inspection;
mod version_order;
mod visibility;
mod writer_index;
