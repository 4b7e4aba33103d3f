//! Formats a campaign's findings as GitHub shows them beside a commit: workflow commands, one on each line.
//!
//! A runner executes every line that begins with `::`, so external text (an invariant's description, a path) is escaped
//! as GitHub's documentation requires. It cannot end a line early.

use crate::base::secrets;
use crate::base::text::{abbreviated, count};
use crate::report::conclusion::Conclusion;
use seedfast_harness::inert;

/// A runner shows this number of errors for a step and discards the others.
const MOST: usize = 10;

/// Whether this process runs in a step of GitHub Actions.
pub(crate) fn is_github_step() -> bool {
    std::env::var("GITHUB_ACTIONS").is_ok_and(|value| value == "true")
}

/// Returns the lines; the text is empty if nothing broke and nothing is missing or doubtful.
pub(crate) fn lines(conclusion: &Conclusion, missing: &[String]) -> String {
    let (findings, hint, noun) = (&conclusion.findings, conclusion.hint(), conclusion.noun());
    let mut found: Vec<(String, String)> = Vec::new();
    for (scenario, tally) in &findings.scenarios {
        let Some(first) = findings.mismatches.iter().find(|one| one.scenario == *scenario) else { continue };
        found.push((
            format!("{scenario}: two runs of one {noun} differed"),
            format!(
                "{}; {}\nreproduce it: {}",
                count(tally.rerun_mismatches, noun),
                first.between,
                hint.check(scenario, first.seed)
            ),
        ));
    }
    if let Some(stuck) = &findings.stuck {
        let scenario = stuck.scenario.name();
        let line = hint.command(scenario, stuck.seed);
        found.push((format!("{scenario}: {noun} {} does not end", stuck.seed), format!("replay it: {line}")));
    }
    for (tried, failure) in conclusion.failed_regressions() {
        found.push((
            format!("{}: {} broke in {}", tried.scenario, failure.kind, tried.file),
            abbreviated(&failure.what),
        ));
    }
    for ((scenario, kind), signature) in findings.new_kinds() {
        let shown = &signature.examples[0];
        let path = conclusion.saved.get(&shown.bundle.key());
        let bundle = path.map_or_else(String::new, |path| format!("\nits bundle: {}", path.display()));
        found.push((
            format!("{scenario}: {kind} broke in {}", count(signature.seeds, noun)),
            format!(
                "{}\nreplay it: {}{bundle}",
                abbreviated(&shown.what),
                hint.command(scenario, shown.seed)
            ),
        ));
    }
    for (scenario, refused) in &conclusion.refusals.0 {
        let first = &refused.examples[0];
        found.push((
            format!("{scenario}: {} could not be run", count(refused.seeds, noun)),
            format!("{}\nreplay it: {}", first.why, hint.command(scenario, first.seed)),
        ));
    }
    for what in missing {
        found.push(("a part of the campaign is missing".to_owned(), what.clone()));
    }
    let interrupted =
        conclusion.interrupted().map(|text| ("interrupted".to_owned(), format!("INTERRUPTED {text}")));
    let most = MOST - interrupted.iter().len();
    if found.len() > most {
        let more = found.len() + 1 - most;
        found.truncate(most - 1);
        found.push((
            format!("and {more} more kinds of failure"),
            "the log of this step shows them".to_owned(),
        ));
    }
    found.extend(interrupted);
    // The runner copies the decoded message into the log, and other readers of the log have commands of their own.
    let mut text: String = found
        .iter()
        .map(|(title, message)| command("error", &inert::text(title), &inert::text(message)))
        .collect();
    for warning in conclusion.warnings().iter().take(MOST) {
        let level = if warning.counts { "error" } else { "warning" };
        let title = format!("{}: the pass is doubtful", warning.scenario);
        text += &command(level, &inert::text(&title), &inert::text(&warning.sentence()));
    }
    for item in super::review::items(conclusion).iter().filter(|item| item.counts).take(MOST) {
        let title = format!("{}: an item to review", item.scenario);
        text += &command("error", &inert::text(&title), &inert::text(item.headline()));
    }
    text
}

fn command(level: &str, title: &str, message: &str) -> String {
    format!("::{level} title={}::{}\n", property(title), data(message))
}

/// Escapes the text after the second `::`.
fn data(text: &str) -> String {
    secrets::mask(text).replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a value in the comma-separated list before the second `::`.
fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a line as a runner does, and returns the command, the command's title, and its message.
    fn parsed(line: &str) -> Option<(String, String, String)> {
        let (head, message) = line.strip_prefix("::")?.split_once("::")?;
        let (command, properties) = head.split_once(' ')?;
        let title = properties.split(',').find_map(|pair| pair.strip_prefix("title="))?;
        let plain = |text: &str| text.replace("%0D", "\r").replace("%0A", "\n");
        let title = plain(title).replace("%3A", ":").replace("%2C", ",").replace("%25", "%");
        Some((command.to_owned(), title, plain(message).replace("%25", "%")))
    }

    #[test]
    fn escaped_text_stays_on_one_line_and_decodes_unchanged() {
        for hostile in
            ["a\n::stop-commands::x", "50 %0A, file=/etc/passwd::error", "\r\n::error::", "::", "100%"]
        {
            let line = command("error", hostile, hostile);
            assert_eq!(line.matches(['\n', '\r']).count(), 1, "{line:?}");
            let (command, title, message) = parsed(line.trim_end()).expect("it is a command");
            assert_eq!((command.as_str(), title.as_str(), message.as_str()), ("error", hostile, hostile));
        }
    }
}
