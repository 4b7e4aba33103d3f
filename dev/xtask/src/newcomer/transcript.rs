//! Compares the output that a page shows with that of another machine, where other versions of the programs give
//! other seeds, faults and times.

/// The first or last line of an output of which a page shows only a part.
const OMISSION: &str = "...";
/// A part of each line that names the build, which a page leaves out.
const OF_THE_BUILD: &str = ", contracts o";
/// Parts of the lines whose wording or presence depends on the seeds that failed, or on the speed of the machine.
const OF_THE_SEED: [&str; 10] = [
    "  minimal reproduction: ",
    " injected",
    "it also failed in",
    "what the programs did (",
    "  soonest ",
    "  shrunk ",
    "  shifted ",
    "The share ",
    "DECIDED  ",
    "FIXED  ",
];

/// Splits a block into its commands, each without its prompt and with the output that is shown for it.
pub(super) fn commands(block: &str) -> impl Iterator<Item = (&str, &str)> {
    block.trim_start_matches("$ ").split("\n$ ").map(|step| step.split_once('\n').unwrap_or((step, "")))
}

/// Returns the exit code that belongs to the verdict in the last line.
pub(super) fn exit_code(shown: &str) -> i32 {
    i32::from(shown.lines().next_back().is_some_and(|line| line.starts_with("BROKEN")))
}

/// Returns the part of `printed` that takes the place of `shown` in the page.
pub(super) fn excerpt(shown: &str, printed: &str) -> String {
    let mut lines = Vec::from_iter(printed.trim_end().lines().map(str::trim_end));
    lines.retain(|line| !line.contains(OF_THE_BUILD));
    if shown.starts_with(OMISSION) {
        lines.drain(..lines.len().saturating_sub(shown.lines().count() - 1));
        lines.insert(0, OMISSION);
    } else if shown.trim_end().ends_with(OMISSION) {
        lines.truncate(shown.lines().count() - 1);
        lines.push(OMISSION);
    }
    lines.join("\n").trim_start_matches('\n').to_owned() + "\n"
}

/// Returns the first phrase or line that `printed` lacks. Lines must be in order, but their numbers may differ.
///
/// The rows below a heading are events of one run, so only `phrases` say what they have to contain.
pub(super) fn first_missing<'a>(shown: &'a str, phrases: &[&'a str], printed: &str) -> Option<&'a str> {
    let is_compared = |line: &&str| {
        let is_row = line.starts_with("   ") || line.starts_with("  >");
        !line.is_empty()
            && *line != OMISSION
            && !is_row
            && !OF_THE_SEED.iter().any(|part| line.contains(part))
    };
    let mut rest = printed.lines().map(words);
    let line = shown.lines().filter(is_compared).find(|line| !rest.any(|other| other == words(line)));
    line.or(phrases.iter().copied().find(|phrase| !printed.contains(phrase)))
}

/// Returns the words of a line without numbers, and without the units and plurals that follow from them.
fn words(line: &str) -> Vec<&str> {
    let singular = line.split(|c: char| !c.is_alphabetic()).map(|word| word.trim_end_matches('s'));
    singular.filter(|word| !["", "µ", "m", "min"].contains(word)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOWN: &str = "  ran  20 seeds in 1.5 s with 2 jobs\n    0.1 s  db-0 is paused\n\nHELD  20 seeds\n";

    #[test]
    fn numbers_and_events_may_differ_but_words_and_their_order_may_not() {
        let printed =
            "a build\n  ran  20 seeds in 900 ms with 1 job\n    0.7 s  db-0 is slow\nHELD  20 seeds\n";
        assert_eq!(first_missing(SHOWN, &["db-0"], printed), None);
        assert_eq!(first_missing(SHOWN, &["paused"], printed), Some("paused"));
        let with_warning = format!("{}; 1 warning", printed.trim_end());
        let reversed = Vec::from_iter(printed.lines().rev()).join("\n");
        for other in [with_warning, reversed] {
            assert_eq!(first_missing(SHOWN, &[], &other), Some("HELD  20 seeds"));
        }
    }

    #[test]
    fn an_update_keeps_an_omission_and_leaves_out_the_build() {
        assert_eq!(excerpt("...\nHELD\n", SHOWN), "...\nHELD  20 seeds\n");
        assert_eq!(excerpt("a\n...\n", "b\nc\n"), "b\n...\n");
        assert_eq!(excerpt("HELD\n", &format!("seedfast 1, contracts on\n\n{SHOWN}")), SHOWN);
    }
}
