//! The meaning of the names of anomalies, from the manual. A report is read where the manual is not at hand, so it contains them.

use checker::verdict::anchor;

/// The page that explains every name: a row has the name behind an anchor, and the meaning behind it or in the last column.
const MANUAL: &str = include_str!("verdicts.md");

pub(crate) fn meaning(name: &str) -> Option<String> {
    let mark = format!("<a id=\"{}\"></a>", anchor(name));
    let row = MANUAL.lines().find(|line| line.starts_with('|') && line.contains(&mark))?;
    let cells: Vec<&str> = row.trim_matches('|').split(" | ").collect();
    let (column, cell) = cells.iter().enumerate().find(|(_, cell)| cell.contains(&mark))?;
    let meaning = if column == 0 { cells.last()? } else { cell.split_once(&mark)?.1.split_once(": ")?.1 };

    // The manual begins some meanings with a check, whose name may differ from that of the run's workload.
    let without_check = meaning.strip_prefix('`').and_then(|rest| Some(rest.split_once("`: ")?.1));
    Some(plain(without_check.unwrap_or(meaning).trim()) + ".")
}

/// Markdown without code marks, and with the texts of links in their place.
fn plain(markdown: &str) -> String {
    let mut out = String::new();
    let mut rest = markdown;
    while let Some((before, link)) = rest.split_once('[') {
        out += before;
        let Some((text, after)) = link.split_once("](") else { return out + "[" + link };
        out += text;
        rest = after.split_once(')').map_or("", |(_, rest)| rest);
    }
    (out + rest).replace('`', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_meanings_of_the_manual() {
        for (name, part) in [
            ("lost write", "an acknowledged write is gone"),
            ("write skew", "transactions succeeded that exclude each other"),
            ("wrong total", "money appeared"),
            ("read skew", "a transaction missed a write"),
            ("own write missed", "the session guarantee of this name"),
        ] {
            let meaning = meaning(name).unwrap_or_default();
            assert!(meaning.starts_with(part), "{name}: {meaning}");
        }
        assert_eq!(meaning("<script>"), None);
    }
}
