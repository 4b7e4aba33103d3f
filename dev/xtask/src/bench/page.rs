//! Writes measured figures into the manual. The page has one table for each group of `published.txt`, and a run replaces
//! only the tables of the groups that it measured.

use super::figures::Figures;
use crate::{TaskResult, cannot, lines, shell};

const PAGE: &str = "docs/internals/benchmarks.md";
/// The marks around the tables.
const BEGIN: &str = "<!-- written by `cargo xtask bench --write-docs` -->\n";
const END: &str = "<!-- end -->";
/// What each table's heading begins with.
const HEADING: &str = "### ";

/// Figures that one command measures, and that share a table.
struct FigureGroup {
    /// The value of `--only` that measures them.
    only: &'static str,
    title: &'static str,
    /// The name, the unit and the meaning of each figure.
    rows: Vec<[&'static str; 3]>,
}

/// Parses a list in the format of `published.txt`.
fn groups(list: &'static str) -> Vec<FigureGroup> {
    let mut groups: Vec<FigureGroup> = Vec::new();
    for line in lines::meaningful(list) {
        match (&line.split('|').map(str::trim).collect::<Vec<_>>()[..], groups.last_mut()) {
            (&[only, title], _) => groups.push(FigureGroup { only, title, rows: Vec::new() }),
            (&[name, unit, meaning], Some(group)) => group.rows.push([name, unit, meaning]),
            _ => panic!("`{line}` is neither a group nor a figure of one"),
        }
    }
    groups
}

fn published() -> Vec<FigureGroup> {
    groups(include_str!("published.txt"))
}

/// Replaces the tables of the groups that `figures` belong to. `flags` follow `--only` in their commands.
pub(super) fn write(figures: &Figures, flags: &str) -> TaskResult {
    let (path, origin) = (shell::root().join(PAGE), origin()?);
    shell::write(&path, rewritten(&shell::read(&path)?, &published(), figures, flags, &origin)?)?;
    eprintln!("wrote {PAGE}");
    Ok(())
}

fn rewritten(
    page: &str,
    groups: &[FigureGroup],
    figures: &Figures,
    flags: &str,
    origin: &str,
) -> TaskResult<String> {
    let Some((before, (old, after))) =
        page.split_once(BEGIN).and_then(|(a, b)| Some((a, b.split_once(END)?)))
    else {
        return cannot(format!("{PAGE} has no place for the tables: restore `{}` and `{END}`", BEGIN.trim()));
    };
    let mut tables = String::new();
    for group in groups {
        let row = |[name, unit, meaning]: &[&str; 3]| {
            let value = format!("{} {unit}", rounded(figures.median(name)?));
            Some(format!("| {meaning} | {} | `{name}` |\n", value.trim_end()))
        };
        let (rows, title): (String, _) = (group.rows.iter().filter_map(row).collect(), group.title);
        if !rows.is_empty() {
            let command = format!("cargo xtask bench --only {} {flags}", group.only);
            tables += &format!("\n{HEADING}{title}\n\n`{command}`\n\n{origin}.\n\n");
            tables += &format!("| figure | value | name |\n|---|--:|---|\n{rows}");
        } else if let Some(kept) = old.split(HEADING).find(|table| table.lines().next() == Some(title)) {
            tables += &format!("\n{HEADING}{}\n", kept.trim_end());
        }
    }
    Ok(format!("{before}{BEGIN}{tables}\n{END}{after}"))
}

/// Formats a value with three significant digits, and with commas between thousands.
fn rounded(value: f64) -> String {
    if !value.is_normal() {
        return value.to_string();
    }
    let scientific = format!("{value:.2e}");
    let (_, exponent) = scientific.split_once('e').expect("this format has an exponent");
    let decimals = usize::try_from(2 - exponent.parse::<i32>().expect("it is a number")).unwrap_or(0);
    let mut text = format!("{:.decimals$}", scientific.parse::<f64>().expect("it is a number"));
    if decimals == 0 {
        let first = usize::from(value < 0.0) + 1;
        (first..text.len().saturating_sub(2)).rev().step_by(3).for_each(|at| text.insert(at, ','));
    }
    text
}

/// Names the version and the machine of a measurement.
pub(crate) fn origin() -> TaskResult<String> {
    Ok(format!("{}; {}", version()?, machine()))
}

/// Names the version that was measured.
fn version() -> TaskResult<String> {
    let git = |line: &str| shell::text(shell::command("git").args(line.split(' ')));
    let is_clean = git("status --porcelain --untracked-files=no -- :!*.md")?.is_empty();
    let changes = if is_clean { "" } else { " with uncommitted changes" };
    Ok(format!("Version {}{changes}", env!("CARGO_PKG_VERSION")))
}

/// Describes this machine, without anything that identifies it.
fn machine() -> String {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    describe(&read("/proc/cpuinfo"), cores, &read("/proc/sys/kernel/osrelease"))
}

fn describe(cpuinfo: &str, cores: usize, kernel: &str) -> String {
    let field = |name: &str| {
        cpuinfo.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim()))
    };
    let is_guest = field("flags").is_some_and(|flags| flags.split(' ').any(|flag| flag == "hypervisor"));
    // The suffix of a kernel's release is chosen by its builder, and may name a host.
    let version = kernel.split(|c: char| !c.is_ascii_digit() && c != '.').next().unwrap_or_default();
    format!(
        "{}, {cores} {}{}, {}",
        field("model name").unwrap_or(std::env::consts::ARCH),
        if cores == 1 { "core" } else { "cores" },
        if is_guest { " of a virtual machine" } else { "" },
        if version.is_empty() { std::env::consts::OS.into() } else { format!("Linux {version}") },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(values: &[(&str, f64)]) -> Figures {
        let mut figures = Figures::default();
        values.iter().for_each(|(name, value)| figures.add(name, *value));
        figures
    }

    #[test]
    fn a_run_replaces_the_tables_of_its_groups_and_nothing_else() {
        let groups = groups("a | A\na.x | ms | ex\na.y | | why\n# comment\nb | A too\nb.z | s | zed");
        let write =
            |page: &str, values, origin| rewritten(page, &groups, &measured(values), "--runs 3", origin);
        let page = write(&format!("top\n{BEGIN}{END}\nbottom\n"), &[("b.z", 1.0)], "First").unwrap();
        let page = write(&page, &[("a.x", 9.0), ("a.y", 9.0)], "Second").unwrap();
        let page = write(&page, &[("a.y", 2.0), ("unlisted", 3.0)], "Third").unwrap();
        let head = "| figure | value | name |\n|---|--:|---|";
        let expected = format!(
            "top\n{BEGIN}\n\
             ### A\n\n`cargo xtask bench --only a --runs 3`\n\nThird.\n\n{head}\n| why | 2.00 | `a.y` |\n\n\
             ### A too\n\n`cargo xtask bench --only b --runs 3`\n\nFirst.\n\n{head}\n| zed | 1.00 s | `b.z` |\n\n\
             {END}\nbottom\n"
        );
        assert_eq!(page, expected);
        assert!(write("a page without marks", &[], "").is_err());
    }

    #[test]
    fn values_have_three_significant_digits() {
        let values = [0.0, 0.004_567, 1.034, 99.96, 188.4, 1_804.0, 539_412.0, 12_449_000.0, -123_456.0];
        let expected = ["0", "0.00457", "1.03", "100", "188", "1,800", "539,000", "12,400,000", "-123,000"];
        assert_eq!(values.map(rounded), expected);
    }

    #[test]
    fn a_machine_is_described_without_the_suffix_of_its_kernel() {
        let cpuinfo = "model\t: 1\nmodel name\t: Chip 9\nflags\t: fpu hypervisor\n";
        assert_eq!(
            describe(cpuinfo, 2, "6.1.4-host7\n"),
            "Chip 9, 2 cores of a virtual machine, Linux 6.1.4"
        );
    }

    #[test]
    fn the_page_has_only_published_figures_and_each_once() {
        let (page, groups) = (shell::read(&shell::root().join(PAGE)).unwrap(), published());
        assert_eq!(rewritten(&page, &groups, &Figures::default(), "", "").unwrap(), page);
        let mut rows: Vec<_> = groups.iter().flat_map(|group| &group.rows).collect();
        let (_, tables) = page.split_once(BEGIN).unwrap();
        for line in tables.lines().take_while(|line| *line != END).filter(|line| line.ends_with("` |")) {
            let is_it = |[name, _, meaning]: &&[&str; 3]| {
                line.starts_with(&format!("| {meaning} |")) && line.ends_with(&format!("| `{name}` |"))
            };
            rows.remove(
                rows.iter().position(is_it).unwrap_or_else(|| panic!("not in published.txt: {line}")),
            );
        }
    }

    #[test]
    fn the_command_of_each_group_selects_a_benchmark() {
        for group in published() {
            assert!(!super::super::chosen(group.only).is_empty(), "{}", group.only);
        }
    }
}
