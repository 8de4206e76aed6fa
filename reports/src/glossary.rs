//! What the names of anomalies mean. A report is read where the manual is not at hand, so it explains them itself.
//!
//! The texts are in [`checker::glossary`], from which the manual is generated too.

/// `None` for names that a user's check has chosen.
pub(crate) fn meaning(name: &str) -> Option<&'static str> {
    checker::glossary::anomaly(name).map(|entry| entry.meaning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_have_a_meaning() {
        assert_eq!(meaning("future read"), Some("something was read before it was written."));
        assert_eq!(meaning("<script>"), None);
    }
}
