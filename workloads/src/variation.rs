//! The ways in which the data and the clients of a run can differ from small numbers, few keys and an even mix.

/// One way to vary a load. A run can have several.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::Display,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Variation {
    /// Values from empty to hundreds of KiB, and outside ASCII.
    Values,
    /// Keys that are long, outside ASCII, or prefixes of each other.
    KeyNames,
    /// Up to tens of thousands of keys, some of them written only once.
    ManyKeys,
    /// One key that gets most operations.
    HotKey,
    /// Clients that only read or only write.
    SplitClients,
    /// Silence, and bursts on one key.
    Bursts,
}

impl std::str::FromStr for Variation {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}
