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

/// Renews a block that quotes `command` and some lines of its output, from the `present` output. Returns `None` for the
/// block of another command.
///
/// Each line is replaced by the next one with the same words. Rows of a story have no such counterpart, so they become
/// the beginning of the present [`story`].
pub(super) fn requote(quoted: &str, command: &str, present: &str, phrases: &[&str]) -> Option<String> {
    let mut lines = quoted.lines().peekable();
    lines.next().filter(|first| words(first) == words(command))?;
    let mut renewed = vec![command];
    let mut rest = present.lines();
    while let Some(line) = lines.next() {
        if is_of_story(line) {
            while lines.next_if(|next| is_of_story(next)).is_some() {}
            renewed.extend(story(present, phrases));
        } else {
            let counterpart = || rest.find(|other| words(other) == words(line));
            renewed.push((line.trim() != OMISSION).then(counterpart).flatten().unwrap_or(line));
        }
    }
    Some(renewed.join("\n") + "\n")
}

/// Whether a line is a row of a story, which begins with a time such as `0.505 s`.
fn is_of_story(line: &str) -> bool {
    let time = line.trim_start_matches([' ', '.']).split_once(" s  ");
    time.is_some_and(|(seconds, _)| seconds.parse::<f64>().is_ok())
}

/// Returns the rows of the story in `output`, up to the last one with the last of the `phrases`.
fn story<'a>(output: &'a str, phrases: &[&str]) -> Vec<&'a str> {
    let mut rows = Vec::from_iter(output.lines().filter(|line| is_of_story(line)));
    if let Some(last) = phrases.last().and_then(|phrase| rows.iter().rposition(|row| row.contains(phrase))) {
        rows.truncate(last + 1);
    }
    rows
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
    fn a_quotation_gets_the_present_numbers_and_story() {
        let quoted =
            "$ run a-0\n...\nBROKEN  seed 0\n  ...\n  0.1 s  one\n  0.2 s  two\n  ...\n  bundle a-0\n";
        let present = "ran\nBROKEN  seed 7\n  0.3 s  GET\n  ..  0.4 s  SET\n  0.5 s  exit\n  bundle a-7\n";
        let renewed =
            "$ run a-7\n...\nBROKEN  seed 7\n  ...\n  0.3 s  GET\n  ..  0.4 s  SET\n  ...\n  bundle a-7\n";
        assert_eq!(requote(quoted, "$ run a-7", present, &["GET", "SET"]).as_deref(), Some(renewed));
        assert_eq!(requote(quoted, "$ fixed a-7", present, &[]), None);
    }

    #[test]
    fn an_update_keeps_an_omission_and_leaves_out_the_build() {
        assert_eq!(excerpt("...\nHELD\n", SHOWN), "...\nHELD  20 seeds\n");
        assert_eq!(excerpt("a\n...\n", "b\nc\n"), "b\n...\n");
        assert_eq!(excerpt("HELD\n", &format!("seedfast 1, contracts on\n\n{SHOWN}")), SHOWN);
    }
}
