//! Checks that the Markdown files refer only to files and headings that exist.

use crate::root;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The endings by which a path in back quotes is recognised as a file of this repository.
const EXTENSIONS: [&str; 12] =
    ["rs", "md", "toml", "tla", "json", "patch", "story", "yaml", "sbatch", "service", "js", "png"];

/// Returns the files below `directory`, without hidden directories and what builds and campaigns leave.
fn walk(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory of the tree can be listed").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if !entry.path().is_dir() {
            files.push(entry.path());
        } else if (!name.starts_with('.') || name == ".github")
            && !["target", "seedfast-failures", "node_modules", "installed"].contains(&&*name)
        {
            files.extend(walk(&entry.path()));
        }
    }
    files
}

/// Returns the text of a page without its fenced blocks.
fn prose(page: &Path) -> String {
    let mut fenced = false;
    let text = fs::read_to_string(page).expect("a page is UTF-8");
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        fenced ^= is_fence;
        !fenced && !is_fence
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the anchors that GitHub gives to the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in prose(page).lines().filter(|line| line.starts_with('#')) {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let plain: String = title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect();
        let mut anchor = plain.clone();
        for repeat in 1.. {
            if anchors.insert(anchor) {
                break;
            }
            anchor = format!("{plain}-{repeat}");
        }
    }
    anchors
}

/// Returns the targets of the links and images in `prose` that are not URLs.
fn links(prose: &str) -> Vec<&str> {
    let targets = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://")).collect()
}

/// Returns the texts in back quotes that have a slash and a known extension, except absolute paths and patterns.
fn paths(prose: &str) -> Vec<&str> {
    let is_path = |text: &&str| {
        text.contains('/')
            && !text.starts_with('/')
            && text.rsplit_once('.').is_some_and(|(_, extension)| EXTENSIONS.contains(&extension))
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
            // Capitals begin a placeholder, as in `DIR/campaign.json`.
            && !text.starts_with(|c: char| c.is_ascii_uppercase())
    };
    prose.split('`').skip(1).step_by(2).filter(is_path).collect()
}

/// Returns each reference that `extract` finds in a page and that `exists` rejects, with the name of its page.
fn dangling(extract: fn(&str) -> Vec<&str>, exists: impl Fn(&Path, &str) -> bool) -> String {
    let (mut checked, mut report) = (0, String::new());
    for page in walk(root()).iter().filter(|file| file.extension().is_some_and(|end| end == "md")) {
        for reference in extract(&prose(page)) {
            checked += 1;
            if !exists(page, reference) {
                report += &format!("\n{}: {reference}", page.strip_prefix(root()).unwrap_or(page).display());
            }
        }
    }
    assert!(checked > 0, "no page has such a reference");
    report
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let report = dangling(links, |page, link| {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
        target.exists() && (anchor.is_empty() || anchors(&target).contains(anchor))
    });
    assert!(report.is_empty(), "correct these links:{report}");
}

#[test]
fn the_summary_lists_every_page_of_the_manual() {
    let docs = root().join("docs");
    let summary = prose(&docs.join("SUMMARY.md"));
    let mut listed =
        BTreeSet::from_iter(links(&summary).iter().chain(&["SUMMARY.md"]).map(|link| docs.join(link)));
    // The internals are for contributors, so the map of the code lists them instead.
    let architecture = prose(&root().join("ARCHITECTURE.md"));
    let internals = links(&architecture).into_iter().filter(|link| link.starts_with("docs/internals/"));
    listed.extend(internals.map(|link| root().join(link)));
    let mut missing = walk(&docs);
    missing.retain(|file| file.extension().is_some_and(|end| end == "md") && !listed.contains(file));
    assert!(
        missing.is_empty(),
        "add these pages to docs/SUMMARY.md, or internals to ARCHITECTURE.md: {missing:?}"
    );
}

#[test]
fn every_quoted_path_exists() {
    let files = walk(root());
    let report = dangling(paths, |_, path| {
        let first = path.split('/').next().unwrap_or(path);
        // A path that does not begin in the root is relative to a folder that the text around it names.
        first == "target"
            || root().join(path).exists()
            || !root().join(first).exists() && files.iter().any(|file| file.ends_with(path))
    });
    assert!(report.is_empty(), "correct these paths, or name a foreign file by its URL:{report}");
}
