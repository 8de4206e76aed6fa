//! Checks that the links and images of Markdown pages lead to existing files and anchors.
//!
//! Links to other sites are not followed, so the check needs no network.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use pulldown_cmark::{Event, LinkType, Options, Parser, Tag, TagEnd};

/// Returns a complaint for each broken link of these pages.
pub(crate) fn broken(root: &Path, pages: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let mut complaints = Vec::new();

    // The links of a page are relative to its original, not to a symbolic link that a crate includes.
    for page in pages.iter().filter(|page| !page.is_symlink()) {
        let shown = page.strip_prefix(root).unwrap_or(page).display();

        for (line, link) in local_links(&crate::files::read(page)?) {
            if let Some(problem) = problem(root, page, &link)? {
                complaints.push(format!("{shown}:{line}: broken link `{link}`: {problem}"));
            }
        }
    }

    Ok(complaints)
}

fn problem(root: &Path, page: &Path, link: &str) -> anyhow::Result<Option<&'static str>> {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let path = percent_decode_str(path).decode_utf8_lossy();
    let anchor = percent_decode_str(anchor).decode_utf8_lossy();

    let file = match path.strip_prefix('/') {
        Some(path) => root.join(path),
        None if path.is_empty() => page.to_owned(),
        None => page.with_file_name(&*path),
    };
    if !file.exists() {
        return Ok(Some("no such file"));
    }

    // In other files an anchor is a line number, which the viewer defines.
    if anchor.is_empty() || file.extension().is_none_or(|extension| extension != "md") {
        return Ok(None);
    }

    let is_defined = anchors(&crate::files::read(&file)?).contains(&*anchor);
    Ok((!is_defined).then_some("no such heading or anchor"))
}

/// The destinations inside the repository, each with its line number.
fn local_links(markdown: &str) -> Vec<(usize, String)> {
    let mut links = Vec::new();

    for (event, range) in Parser::new_ext(markdown, Options::ENABLE_TABLES).into_offset_iter() {
        let link = match event {
            Event::Start(Tag::Link { link_type: LinkType::Email, .. }) => continue,
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => dest_url,
            _ => continue,
        };

        if !link.contains("://") && !link.starts_with("mailto:") {
            let line = markdown[..range.start].matches('\n').count() + 1;
            links.push((line, link.into_string()));
        }
    }

    links
}

/// The anchors of all headings, and those written as `<a id="…">`.
fn anchors(markdown: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut heading = String::new();

    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                anchors.insert(heading_anchor(&heading, &anchors));
            }
            Event::Html(html) | Event::InlineHtml(html) => {
                let ids = html.split(" id=\"").skip(1).filter_map(|rest| rest.split_once('"'));
                anchors.extend(ids.map(|(id, _)| id.to_owned()));
            }
            _ => {}
        }
    }

    anchors
}

/// GitHub's rule: lower case, hyphens for spaces, no other punctuation, and a number for a repeated heading.
fn heading_anchor(heading: &str, taken: &BTreeSet<String>) -> String {
    let mut base = heading.to_lowercase().replace(' ', "-");
    base.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');

    let mut anchor = base.clone();
    let mut repeats = 0;
    while taken.contains(&anchor) {
        repeats += 1;
        anchor = format!("{base}-{repeats}");
    }

    anchor
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const OTHER_PAGE: &str = "\
# A node's `--disk strict`
## Limits
## Limits
A <a id=\"stale-read\"></a>stale read.
```
# comment
```
";

    fn complaints(markdown: &str) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        let page = root.path().join("docs/page.md");

        fs::create_dir(root.path().join("docs")).unwrap();
        fs::write(root.path().join("other.md"), OTHER_PAGE).unwrap();
        fs::write(root.path().join("docs/a b.rs"), "").unwrap();
        fs::write(&page, markdown).unwrap();

        broken(root.path(), &[page]).unwrap()
    }

    #[test]
    fn working_links_and_code_are_accepted() {
        let page = "\
# Top
[a](#top) [b](../other.md#a-nodes---disk-strict) [c](../other.md#limits-1) [d](/other.md#stale-read)
[e](a%20b.rs#L1) [f](../docs) [g](https://example.org/x.md#y) <me@example.org> `[h](missing.md)`
";

        assert_eq!(complaints(page), Vec::<String>::new());
    }

    #[test]
    fn missing_files_and_anchors_are_reported_with_their_line() {
        let page = "\
[two
lines](other.md) ![image](missing.svg)

| [a](#limits) | [b](../other.md#comment) | [c][reference] |
|---|---|---|

[reference]: ../other.md#limits-2
";

        let expected = [
            "docs/page.md:1: broken link `other.md`: no such file",
            "docs/page.md:2: broken link `missing.svg`: no such file",
            "docs/page.md:4: broken link `#limits`: no such heading or anchor",
            "docs/page.md:4: broken link `../other.md#comment`: no such heading or anchor",
            "docs/page.md:4: broken link `../other.md#limits-2`: no such heading or anchor",
        ];
        assert_eq!(complaints(page), expected);
    }
}
