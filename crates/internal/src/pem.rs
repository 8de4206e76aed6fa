//! Finds private keys in users' files, so that runs do not store them.
//!
//! A key may be embedded in YAML or JSON, with indented or escaped lines. A PEM parser would miss it there.

/// The encoded private keys in a text, between their PEM markers.
pub fn private_keys(text: &str) -> impl Iterator<Item = &str> {
    text.split("-----BEGIN ").skip(1).filter_map(|block| {
        let (label, rest) = block.split_once("-----")?;
        let (encoded, _) = rest.split_once("-----END")?;
        label.ends_with("PRIVATE KEY").then_some(encoded)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_any_type_are_found_among_other_blocks() {
        let blocks =
            [("CERTIFICATE", "a"), ("EC PRIVATE KEY", "b"), ("PUBLIC KEY", "c"), ("PRIVATE KEY", "d")];
        let lines =
            blocks.map(|(label, data)| format!("x: -----BEGIN {label}-----{data}-----END {label}-----"));

        assert_eq!(Vec::from_iter(private_keys(&lines.join("\n"))), ["b", "d"]);
    }
}
