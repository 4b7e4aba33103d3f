//! Breaks the lines of a help. clap's feature for that would add `rustix` to the build, to ask for the terminal's width.

const COLUMNS: usize = 80;
/// The beginning of a list that stays on one line, because scripts read it.
const VALUES: &str = "[possible values: ";

/// Breaks each long line between words, and continues it in the column of its description.
pub(crate) fn fitted(help: &str) -> String {
    let mut text = String::new();
    for line in help.lines().map(str::trim_end) {
        let mut column = line.rfind("  ").map_or(0, |gap| gap + 2);
        if line.starts_with("Usage: ") {
            column = "Usage: ".len();
        }
        let (head, description) = line.split_at(column);
        let (prose, values) = description.split_at(description.find(VALUES).unwrap_or(description.len()));
        let mut row = head.to_owned();
        for word in prose.split(' ').chain([values]).filter(|word| !word.is_empty()) {
            let width = word.chars().count();
            if row.chars().count() + width > COLUMNS {
                text.extend([row.trim_end(), "\n"]);
                row = " ".repeat(column.min(COLUMNS.saturating_sub(width)));
            }
            row.extend([word, " "]);
        }
        text.extend([row.trim_end(), "\n"]);
    }
    text
}
