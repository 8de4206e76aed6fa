//! What a workload needs before its checks mean anything. The crate `judge` measures a run against it.

/// The minimum coverage of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Requirements {
    /// Functions and micro-operations with the number of required `ok` completions, which also applies within
    /// fault windows.
    pub functions: Vec<(&'static str, u64)>,
    /// The functions that read.
    pub readers: Vec<&'static str>,
    /// The functions that write.
    pub writers: Vec<&'static str>,
    /// The number of overlapping pairs of a read and a write of the same key within fault windows.
    pub overlaps: u64,
    /// Whether every node must have answered a final read.
    pub final_reads: bool,
    /// Whether the state of all nodes must have been compared.
    pub replicas: bool,
}
