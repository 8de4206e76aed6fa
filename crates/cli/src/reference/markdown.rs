//! Writes Markdown. A [`Page`] takes Markdown; [`escaped`] and [`sentence`] make it from the help texts of the code.

const NOTICE: &str = "<!-- Generated from the code; do not edit. `UPDATE_EXPECT=1 cargo test --release -p cli reference` rewrites \
                      this page. -->";

pub(super) struct Page(String);

impl Page {
    pub(super) fn new(title: &str) -> Self {
        Self(format!("{NOTICE}\n\n# {title}\n"))
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    pub(super) fn heading(&mut self, level: usize, title: &str) {
        self.paragraph(&format!("{} {title}", "#".repeat(level)));
    }

    /// Adds nothing for an empty text.
    pub(super) fn paragraph(&mut self, text: &str) {
        if !text.trim().is_empty() {
            self.0 += &format!("\n{}\n", text.trim());
        }
    }

    pub(super) fn code_block(&mut self, text: &str) {
        self.paragraph(&format!("```text\n{}\n```", text.trim_end()));
    }

    pub(super) fn list(&mut self, items: impl IntoIterator<Item = String>) {
        self.paragraph(&String::from_iter(items.into_iter().map(|item| format!("* {item}\n"))));
    }

    pub(super) fn table<const N: usize>(
        &mut self,
        head: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        let mut text = row(&head.map(str::to_owned));
        text += &format!("|{}\n", "---|".repeat(N));
        text.extend(rows.into_iter().map(|cells| row(&cells)));
        self.paragraph(&text);
    }
}

/// A cell is one line, and a bar would end it even inside a code span.
fn row(cells: &[String]) -> String {
    let cell = |text: &String| Vec::from_iter(text.split_whitespace()).join(" ").replace('|', "\\|");
    format!("| {} |\n", Vec::from_iter(cells.iter().map(cell)).join(" | "))
}

/// A help text, in which only backticks are markup.
pub(super) fn escaped(text: &str) -> String {
    let escape = |(at, part): (usize, &str)| {
        let is_code = at % 2 == 1;
        if is_code {
            return part.to_owned();
        }
        part.replace('\\', "\\\\").replace('<', "\\<").replace('*', "\\*").replace("](", "]\\(")
    };
    Vec::from_iter(text.split('`').enumerate().map(escape)).join("`")
}

/// A help text with a capital letter and a full stop.
pub(super) fn sentence(text: &str) -> String {
    let mut letters = text.trim_end_matches('.').chars();
    let Some(first) = letters.next() else { return String::new() };
    escaped(&format!("{}{}.", first.to_uppercase(), letters.as_str()))
}

pub(super) fn code(text: impl std::fmt::Display) -> String {
    format!("`{text}`")
}

/// Code spans, separated by commas.
pub(super) fn codes(texts: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    Vec::from_iter(texts.into_iter().map(code)).join(", ")
}

#[test]
fn help_text_cannot_break_a_table_or_become_markup() {
    let cell = escaped("a <b> *c*\n[d](e) | `f|<g>*`");
    assert_eq!(row(&[cell]), "| a \\<b> \\*c\\* [d]\\(e) \\| `f\\|<g>*` |\n");
}
