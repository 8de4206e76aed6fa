//! Looks at the markup of pages and other outputs.

/// A page without its style sheet, and with only the title and the description of each drawing.
pub(crate) fn without_drawings(html: &str) -> String {
    let (head, rest) = html.split_once("<style>").unwrap();
    let mut parts = rest.split_once("</style>").unwrap().1.split("<svg ");
    let mut page = [head, parts.next().unwrap()].concat();
    for part in parts {
        let (drawing, after) = part.split_once("</svg>").unwrap();
        let described = drawing.find("<title").zip(drawing.find("</desc>"));
        page.extend([described.map_or("", |(start, end)| &drawing[start..end + "</desc>".len()]), after]);
    }
    page
}

/// Checks that no input is interpreted as markup.
pub(crate) fn assert_escaped(text: &str, what: &str) {
    let lower = text.to_lowercase();
    let tags = ["<script", "<img", "<link", "<iframe", "<b on"];
    for forbidden in tags.into_iter().chain(["javascript:", " onerror=alert(1)>\"", "src=\"", "@import"]) {
        let found = lower.find(forbidden);
        assert!(found.is_none(), "{what} contains {forbidden}: {:?}", found.map(|at| lower.get(at..at + 80)));
    }
    let invisible = text.chars().find(|c| (c.is_control() && !"\n\t".contains(*c)) || *c == '\u{202e}');
    assert_eq!(invisible, None, "{what} contains an invisible character");
}

/// Checks that the page loads no other files.
pub(crate) fn assert_no_request(html: &str) {
    assert!(html.contains("default-src 'none'; style-src 'unsafe-inline'; img-src data:"));
    for target in ["href=\"", "url("].into_iter().flat_map(|attribute| html.split(attribute).skip(1)) {
        assert!(target.starts_with('#') || target.starts_with("./"), "refers to another file: {target:.40}");
    }
}
