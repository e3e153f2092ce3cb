//! Finds the links and anchors of a Markdown page, as GitHub renders it.
//!
//! Fenced code and code spans have no links. Indented code is read as text, because it looks like a nested list item.

use std::collections::BTreeSet;
use std::ops::Range;

/// A link, an image, a reference definition, or the `href` or `src` of an HTML element.
pub(crate) struct Link<'page> {
    pub(crate) target: &'page str,
    /// Counted from 1.
    pub(crate) line: usize,
    /// Present for `[text](target)` only. The other forms cannot be replaced by their text.
    pub(crate) markup: Option<Markup>,
}

/// The byte positions of what surrounds a link's text.
pub(crate) struct Markup {
    /// The `[`.
    pub(crate) opening: Range<usize>,
    /// The `](target)`.
    pub(crate) closing: Range<usize>,
}

/// What a relative link points to.
pub(crate) struct Destination<'page> {
    /// Relative to the root of the repository. It starts with `..` if the link leaves the repository.
    pub(crate) path: String,
    pub(crate) anchor: Option<&'page str>,
}

impl<'page> Link<'page> {
    /// Resolves the link from the page with this path. Returns `None` for a URL.
    pub(crate) fn destination(&self, page_path: &str) -> Option<Destination<'page>> {
        if self.target.contains("://") || self.target.starts_with("mailto:") {
            return None;
        }

        let (file, anchor) = match self.target.split_once('#') {
            Some((file, anchor)) => (file, Some(anchor)),
            None => (self.target, None),
        };

        let mut parts = Vec::from_iter(page_path.split('/'));
        if !file.is_empty() {
            parts.pop();
        }
        for part in file.split('/').filter(|part| !matches!(*part, "" | ".")) {
            if part == ".." && parts.last().is_some_and(|last| *last != "..") {
                parts.pop();
            } else {
                parts.push(part);
            }
        }

        let path = parts.join("/");
        Some(Destination { path, anchor })
    }
}

/// Returns the links of a page, by line.
pub(crate) fn links(page: &str) -> Vec<Link<'_>> {
    let prose = without_code_spans(&without_fenced_code(page));

    let mut found = inline_links(&prose);
    let others = [
        definitions(&prose),
        attributes(&prose, "href"),
        attributes(&prose, "src"),
    ];
    found.extend(others.into_iter().flatten().map(|target| (target, None)));
    found.sort_by_key(|(target, _)| target.start);

    let link = |(target, markup): (Range<usize>, _)| Link {
        line: page[..target.start].matches('\n').count() + 1,
        target: &page[target],
        markup,
    };
    found.into_iter().map(link).collect()
}

/// Returns the anchors of a page's headings. The second "Limits" gets `limits-1`.
pub(crate) fn anchors(page: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in without_fenced_code(page).lines() {
        let Some(title) = line
            .strip_prefix('#')
            .and_then(|rest| rest.trim_start_matches('#').strip_prefix(' '))
        else {
            continue;
        };

        let slug = slug(title.trim());
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !found.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
    found
}

/// GitHub lowers the case, drops punctuation other than `-` and `_`, and turns each space into `-`.
fn slug(title: &str) -> String {
    let mut text = title.to_owned();
    for (_, markup) in inline_links(title).into_iter().rev() {
        if let Some(markup) = markup {
            text.replace_range(markup.closing, "");
        }
    }

    text.to_lowercase().replace(' ', "-").replace(
        |letter: char| !letter.is_alphanumeric() && !matches!(letter, '-' | '_'),
        "",
    )
}

/// Returns the position of the target of each `[text](target "title")` and `![text](target)`.
fn inline_links(prose: &str) -> Vec<(Range<usize>, Option<Markup>)> {
    let mut found = Vec::new();
    let mut open_brackets = Vec::new();
    for (position, bracket) in prose.match_indices(['[', ']']) {
        if bracket == "[" {
            open_brackets.push(position);
            continue;
        }

        let Some(opening) = open_brackets.pop() else {
            continue;
        };
        let Some((inside, _)) = prose[position..]
            .strip_prefix("](")
            .and_then(|rest| rest.split_once(')'))
        else {
            continue;
        };

        let start = position + "](".len();
        let length = inside.find(char::is_whitespace).unwrap_or(inside.len());
        let is_image = prose[..opening].ends_with('!');
        let markup = Markup {
            opening: opening..opening + 1,
            closing: position..start + inside.len() + 1,
        };
        found.push((start..start + length, (!is_image).then_some(markup)));
    }
    found
}

/// Returns the position of the target of each line `[label]: target`. `[^label]:` starts a footnote.
fn definitions(prose: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut line_start = 0;
    for line in prose.split_inclusive('\n') {
        if let Some((label, rest)) = line.strip_prefix('[').and_then(|rest| rest.split_once("]: "))
            && !label.starts_with('^')
            && !label.contains(']')
        {
            let start = line_start + line.len() - rest.len();
            found.push(start..start + rest.find(char::is_whitespace).unwrap_or(rest.len()));
        }
        line_start += line.len();
    }
    found
}

/// Returns the position of the value of each HTML attribute with this name.
fn attributes(prose: &str, name: &str) -> Vec<Range<usize>> {
    let value = |(position, prefix): (usize, &str)| {
        let start = position + prefix.len();
        Some(start..start + prose[start..].find('"')?)
    };
    prose.match_indices(&format!(" {name}=\"")).filter_map(value).collect()
}

/// Replaces fenced code by blanks. Byte positions and line numbers stay the same.
fn without_fenced_code(page: &str) -> String {
    let mut text = String::new();
    let mut open_fence = None;
    for line in page.split_inclusive('\n') {
        let fence = fence_of(line);
        if open_fence.is_some() || fence.is_some() {
            text += &blanks(line);
        } else {
            text += line;
        }

        match open_fence {
            None => open_fence = fence,
            Some(open) if fence.is_some_and(|fence| fence.starts_with(open) && fence == line.trim()) => {
                open_fence = None
            }
            Some(_) => {}
        }
    }
    text
}

fn fence_of(line: &str) -> Option<&str> {
    let line = line.trim_start();
    ['`', '~']
        .into_iter()
        .map(|mark| leading(line, mark))
        .find(|run| run.len() >= 3)
}

/// Replaces code spans by blanks. A span ends at the next run of as many backticks in its paragraph.
fn without_code_spans(page: &str) -> String {
    let mut text = String::new();
    for paragraph in page.split_inclusive("\n\n") {
        let mut rest = paragraph;
        while let Some(start) = rest.find('`') {
            let ticks = leading(&rest[start..], '`');
            let inside = start + ticks.len();
            let end = inside + rest[inside..].find(ticks).map_or(0, |length| length + ticks.len());

            text += &rest[..start];
            text += &blanks(&rest[start..end]);
            rest = &rest[end..];
        }
        text += rest;
    }
    text
}

/// Returns the run of `mark` at the start of the text.
fn leading(text: &str, mark: char) -> &str {
    &text[..text.len() - text.trim_start_matches(mark).len()]
}

fn blanks(text: &str) -> String {
    text.bytes()
        .map(|byte| if byte == b'\n' { '\n' } else { ' ' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn targets(page: &str) -> Vec<(usize, &str)> {
        links(page).iter().map(|link| (link.line, link.target)).collect()
    }

    #[test]
    fn every_form_of_link_is_found_with_its_line() {
        let page =
            "[a `b`\nc](one.md \"Title\") and [![d](two.png)](three.md#e)\n\n[f]: four.md\n<img src=\"five.png\">\n";
        let expected = [
            (2, "one.md"),
            (2, "two.png"),
            (2, "three.md#e"),
            (4, "four.md"),
            (5, "five.png"),
        ];
        assert_eq!(targets(page), expected);
    }

    #[test]
    fn code_and_footnotes_have_no_links() {
        let page =
            "`é[0](x)` ``a ` [1](y)``\n\n````md\n```\n[2](z)\n````\n[^1]: Note\n\nOne ` alone\n\n[b](after.md) `c`\n";
        assert_eq!(targets(page), [(11, "after.md")]);
    }

    #[test]
    fn anchors_follow_the_rules_of_github() {
        let page = "# TLS, SASL & `acks=all`\n## Limits\n```sh\n# comment\n```\n### Limits\n#hash\n## [Größe](a.md) of a_b-c 0.3\n";
        let expected = ["größe-of-a_b-c-03", "limits", "limits-1", "tls-sasl--acksall"];
        assert_eq!(Vec::from_iter(anchors(page)), expected);
    }

    #[test]
    fn a_link_is_resolved_from_the_folder_of_its_page() {
        for (target, expected) in [
            ("c.md#d", Some(("a/b/c.md", Some("d")))),
            ("#d", Some(("a/b/page.md", Some("d")))),
            ("./../c/", Some(("a/c", None))),
            ("../../../../c.md", Some(("../../c.md", None))),
            ("https://example.com/c.md", None),
        ] {
            let page = format!("[text]({target})");
            let destination = links(&page)[0].destination("a/b/page.md");
            let found = destination.as_ref().map(|found| (found.path.as_str(), found.anchor));
            assert_eq!(found, expected, "{target}");
        }
    }
}
