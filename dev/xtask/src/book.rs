//! `cargo xtask book`: builds the manual with mdBook, and checks every link of the result.
//!
//! Pages link to examples and sources, but mdBook knows only `docs/`. So it gets a copy, to which all that the pages
//! link to is added under `repository/`. The book then needs neither a checkout nor a network. Pages that the summary
//! does not list, such as the internals, form an appendix.

use crate::{TaskResult, ci, executables, failed, shell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const MDBOOK_VERSION: &str = "0.5.2";
const SUMMARY: &str = "docs/SUMMARY.md";

pub(crate) fn run() -> TaskResult {
    build(&mdbook()?)
}

pub(crate) fn in_ci() -> TaskResult {
    match mdbook() {
        Ok(program) => build(&program),
        Err(why) => {
            ci::leave_out(format!("the book: {why}"));
            Ok(())
        }
    }
}

/// Returns the `mdbook` of the `PATH`, or else installs a prebuilt one.
fn mdbook() -> TaskResult<PathBuf> {
    if shell::text(shell::command("mdbook").arg("--version")).is_ok() {
        return Ok("mdbook".into());
    }
    let prefix = shell::target().join("tools/mdbook");
    executables::conda_package("mdbook", MDBOOK_VERSION, &prefix)?;
    Ok(prefix.join("bin/mdbook"))
}

fn build(mdbook: &Path) -> TaskResult {
    let copy = crate::newcomer::empty_directory("book")?;
    shell::copy(&shell::root().join("docs/book.toml"), &copy.path().join("book.toml"))?;
    let pages = copy_sources(&copy.path().join("docs"))?;
    let book = shell::target().join("book");
    let output = shell::output(shell::command(mdbook).arg("build").arg(copy.path()).arg("-d").arg(&book))?;
    let log = String::from_utf8_lossy(&output.stderr);
    // mdBook only warns of text that it drops, such as `Vec<T>` outside of back quotes.
    if !output.status.success() || log.contains("WARN") {
        return failed(format!("mdBook objects to the pages:\n{log}"));
    }
    let links = check_links(&book, &pages)?;
    println!("{}: {links} links lead to their file and heading", shell::name(&book.join("index.html")));
    Ok(())
}

/// Copies all that can be reached from the summary, and returns the HTML files that the book will have.
fn copy_sources(directory: &Path) -> TaskResult<Vec<String>> {
    let mut queue = vec![SUMMARY.to_owned(), "docs/book.css".to_owned()];
    let contents = shell::read(&shell::root().join(SUMMARY))?;
    let mut seen = BTreeSet::new();
    let mut appendix = BTreeSet::new();
    let mut pages = vec!["index.html".to_owned()];
    while let Some(path) = queue.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        let source = shell::root().join(&path);
        let place = place_in_book(&path);
        let mut follow = |target: String| {
            // The summary is no page of the book, but stands beside each.
            let link = if target == SUMMARY { "index.html".to_owned() } else { place_in_book(&target) };
            queue.push(target);
            "../".repeat(place.matches('/').count()) + &link
        };
        if place.ends_with(".md") {
            let text = with_links(&shell::read(&source)?, |link| follow(resolve(&path, link)));
            shell::write(&directory.join(&place), text)?;
            if path != SUMMARY && !contents.contains(&format!("]({place})")) {
                appendix.insert(format!("- [{}]({place})\n", path.trim_end_matches("/README.md")));
            }
        } else if place.ends_with(".html") {
            let body =
                if source.is_dir() { listing(&path, follow)? } else { escaped(&shell::read(&source)?) };
            let head = "<!DOCTYPE html><meta charset=utf-8><meta name=color-scheme content='light dark'>";
            let page = format!("{head}<title>{path}</title><h1>{path}</h1><pre>{body}</pre>");
            shell::write(&directory.join(&place), page)?;
        } else {
            shell::copy(&source, &directory.join(&place))?;
            continue;
        }
        if path != SUMMARY {
            pages.push(as_html(&place));
        }
    }
    let summary = directory.join(place_in_book(SUMMARY));
    let chapters = shell::read(&summary)? + "\n# From the repository\n\n" + &String::from_iter(appendix);
    shell::write(&summary, chapters)?;
    Ok(pages)
}

/// Lists the files of a directory as HTML, with a link to each one that is text.
fn listing(directory: &str, mut follow: impl FnMut(String) -> String) -> TaskResult<String> {
    let files = shell::text(shell::command("git").args(["ls-files", directory]))?;
    let lines = files.lines().map(|file| match shell::read(&shell::root().join(file)) {
        Ok(_) => format!("<a href=\"{}\">{file}</a>\n", as_html(&follow(file.to_owned()))),
        Err(_) => format!("{file}\n"),
    });
    Ok(lines.collect())
}

/// Returns where a file or directory of the repository lies among the sources of the book.
fn place_in_book(path: &str) -> String {
    match path.strip_prefix("docs/") {
        Some(inside) => inside.to_owned(),
        None if path.ends_with(".md") || path.ends_with(".png") => format!("repository/{path}"),
        None => format!("repository/{path}.html"),
    }
}

fn as_html(place: &str) -> String {
    place.strip_suffix(".md").map_or_else(|| place.to_owned(), |stem| format!("{stem}.html"))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// Returns the path to which a relative link in `page` leads. It begins with `..` if it leaves the tree.
fn resolve(page: &str, link: &str) -> String {
    let mut parts = Vec::from_iter(page.split('/'));
    parts.pop();
    for part in link.split('/').filter(|part| !["", "."].contains(part)) {
        if part == ".." && parts.last().is_some_and(|last| *last != "..") {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Replaces the file of each relative link that is not in a fenced block.
fn with_links(page: &str, mut replace: impl FnMut(&str) -> String) -> String {
    let mut text = String::new();
    let mut is_fenced = false;
    for mut line in page.split_inclusive('\n') {
        is_fenced ^= line.trim_start().starts_with("```");
        while let Some((before, rest)) = line.split_once("](").filter(|_| !is_fenced) {
            let (file, after) = rest.split_at(rest.find([')', '#']).unwrap_or(0));
            let file = if file.is_empty() || file.contains(':') { file.to_owned() } else { replace(file) };
            text.extend([before, "](", &file]);
            line = after;
        }
        text += line;
    }
    text
}

/// Returns the values of an attribute in all tags of a page.
fn attributes<'a>(html: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let start = format!(" {name}=\"");
    let tags = html.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    tags.filter_map(move |tag| Some(tag.split_once(&start)?.1.split_once('"')?.0))
}

/// Checks that the relative links of `pages` stay in the book and find their anchors. Returns their number.
fn check_links(book: &Path, pages: &[String]) -> TaskResult<usize> {
    let mut texts = BTreeMap::new();
    for page in pages {
        let missing = |_| failed(format!("the book lacks {page}: add its page to {SUMMARY}"));
        texts.insert(page.as_str(), shell::read(&book.join(page)).or_else(missing)?);
    }
    let mut count = 0;
    let mut broken = Vec::new();
    for (page, html) in &texts {
        for link in attributes(html, "href").chain(attributes(html, "src")).filter(|link| !link.contains(':'))
        {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.to_string() } else { resolve(page, file) };
            let is_found = match anchor {
                "" => !target.starts_with("..") && book.join(&target).is_file(),
                _ => {
                    texts.get(target.as_str()).is_some_and(|text| text.contains(&format!(" id=\"{anchor}\"")))
                }
            };
            count += 1;
            if !is_found {
                broken.push(format!("{page}: {link}"));
            }
        }
    }
    if broken.is_empty() { Ok(count) } else { failed(format!("correct these links:\n{}", broken.join("\n"))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_leave_the_manual_lead_to_copies() {
        let page = "[a](b.md#c) [d](../../e/f.rs) [g](#h) [i](https://j/#k)\n```\nl[0](m)\n```\n";
        assert_eq!(
            with_links(page, |link| place_in_book(&resolve("docs/x/y.md", link))),
            "[a](x/b.md#c) [d](repository/e/f.rs.html) [g](#h) [i](https://j/#k)\n```\nl[0](m)\n```\n"
        );
    }

    #[test]
    fn a_link_needs_its_file_and_its_anchor_inside_the_book() {
        let place = tempfile::tempdir().unwrap();
        let book = place.path().join("book");
        shell::write(&place.path().join("outside.html"), "").unwrap();
        let holds = |link: &str| {
            shell::write(&book.join("a.html"), format!("<h1 id=\"top\"><a href=\"{link}\">")).unwrap();
            check_links(&book, &["a.html".to_owned()]).is_ok()
        };
        assert_eq!(["a.html", "#top", "b/../a.html#top"].map(holds), [true; 3]);
        assert_eq!(["b.html", "#end", "../outside.html"].map(holds), [false; 3]);
    }
}
