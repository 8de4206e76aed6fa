//! The error of an operation that the workload gave up.

/// Stored histories have this tag. Only the reason after it is a message.
const TAG: &str = "declined: ";

/// Why a workload gave up an operation, although the system responded to every request. Such a failure does
/// not count against availability.
///
/// It writes and reads the `error` of an [`Operation`](crate::Operation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{TAG}{_0}")]
pub struct Declined<'a>(pub &'a str);

impl<'a> Declined<'a> {
    /// Reads a recorded error; `None` if it is of another kind.
    pub fn parse(error: &'a str) -> Option<Self> {
        error.strip_prefix(TAG).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_the_tag_of_stored_histories() {
        assert_eq!(Declined("not held").to_string(), "declined: not held");
        assert_eq!(Declined::parse("declined: not held"), Some(Declined("not held")));
        assert_eq!(Declined::parse("503: declined: not held"), None);
    }
}
