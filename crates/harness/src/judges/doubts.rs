//! What a judge of lines examined, and the mistakes that let it pass without checking anything.

use super::run::RuleState;
use super::selector::LineMatcher;
use super::{LineRule, LineSelector, LogLine, LogRule};
use seedfast_sim::KernelNotice;
use seedfast_sim::evidence::{Doubt, Evidence, SubjectEvidence, WarningKind};

/// Parts of a marker that is meant for the simulator's own lines.
const NOTICE_SIGNS: [&str; 3] = ["seedfast", "exited with", "killed by"];
/// The names that loggers give to the time of a line.
const TIME_FIELDS: [&str; 4] = ["time", "ts", "timestamp", "@timestamp"];
pub(crate) const COMPARE: &str = "compare its text with the lines that `replay --verbose --kind log` shows";

/// Where the lines come from, which decides the remedy for their absence.
#[derive(Clone, Copy)]
pub(crate) enum LineOrigin {
    Programs,
    Processes,
}

pub(super) fn report(
    rule: &LogRule,
    state: &RuleState,
    lines: &[LogLine],
    origin: LineOrigin,
    evidence: &mut SubjectEvidence,
) {
    let LogRule::Lines(rule) = rule else {
        expect_output(lines.iter().filter(|line| is_output(line)).count(), origin, evidence);
        // A single marker may be meant to match nothing. Of several that are compared, none is.
        let markers = state.markers.lock();
        if markers.len() > 1 {
            let absent = markers.iter().find(|(_, is_found)| !is_found).map(|(marker, _)| marker.as_str());
            evidence.expect(WarningKind::NoMatch, absent.is_none(), || {
                Doubt::new(format!("its marker {:?} matched no line", absent.unwrap_or_default()), COMPARE)
            });
        }
        return;
    };
    let selector = rule.selector();
    if let LineRule::Never(_) = **rule {
        return report_never(selector, lines, origin, evidence);
    }
    evidence.count("lines matched", state.matched);
    evidence.expect(WarningKind::NoMatch, state.matched > 0, || no_match(selector, lines));
    if let LineRule::Recovers(..) = **rule {
        evidence.count("recoveries", state.recoveries).expect(
            WarningKind::NoQuiet,
            state.recoveries > 0,
            || {
                Doubt::new(
                    "no quiet stretch between faults was long enough for it",
                    "raise `faults_for`, or lower `within`",
                )
            },
        );
    }
    if let Some(line) = state.without_number {
        let doubt = Doubt::new(
            "skipped a line that has no number",
            "select the number with a `pattern` or a `field`",
        );
        evidence.warn(WarningKind::NotANumber, doubt.with_example(&lines[line].text));
    } else if let Some(line) = overlong_key(rule, state) {
        let what = "its key includes a time or further fields, so that equal keys look different";
        let doubt = Doubt::new(what, "select the key with a `pattern` or a `field`");
        evidence.warn(WarningKind::LongKey, doubt.with_example(&lines[line].text));
    } else if let LineRule::Has(first, second) = &**rule
        && state.matched > 0
    {
        let has_compared = !state.first.values().all(|line| is_own_counterpart(first, second, &lines[*line]));
        evidence.expect(WarningKind::NoComparison, has_compared, || {
            Doubt::new("each line was its own match", "give `has` a string that the lines of `every` lack")
        });
    } else if state.matched > 0 && matches!(**rule, LineRule::Agree(_) | LineRule::NeverDecreases(_)) {
        evidence.count("comparisons", state.compared).expect(
            WarningKind::NoComparison,
            state.compared > 0,
            || {
                Doubt::new(
                    "never had two lines to compare",
                    "check that a key occurs more than once in a run",
                )
            },
        );
    }
}

/// Whether both selectors take the same part of a line as its key.
fn is_own_counterpart(first: &LineSelector, second: &LineSelector, line: &LogLine) -> bool {
    let key = |selector: &LineSelector| selector.select(line).map(|selected| selected.key);
    matches!((&first.matcher, &second.matcher), (LineMatcher::Text(..), LineMatcher::Text(..)))
        && first.key_fields == second.key_fields
        && key(first) == key(second)
}

/// Whether a line shows what a program did. That it started and ended shows nothing.
fn is_output(line: &LogLine) -> bool {
    matches!(KernelNotice::decode(&line.text), None | Some(KernelNotice::Http(_)))
}

fn expect_output(lines: usize, origin: LineOrigin, evidence: &mut SubjectEvidence) {
    evidence.count("lines", lines as u64).expect(WarningKind::NoOutput, lines > 0, || match origin {
        LineOrigin::Programs => Doubt::new(
            "the programs that it watches printed nothing",
            "let them log to standard output or standard error, and flush each line",
        ),
        LineOrigin::Processes => Doubt::new(
            "the nodes that it watches logged nothing",
            "log with `cx.log`, also when all is well; judges do not get the lines of `tracing` or `log`",
        ),
    });
}

fn marker(selector: &LineSelector) -> Option<&str> {
    match &selector.matcher {
        LineMatcher::Text(text, _) => Some(text),
        LineMatcher::Pattern(pattern) => Some(pattern.as_str()),
        LineMatcher::Function(_) => None,
    }
}

fn is_for_notices(marker: &str) -> bool {
    NOTICE_SIGNS.iter().any(|sign| marker.contains(sign))
}

pub(super) fn report_silent(
    name: &str,
    selector: &LineSelector,
    servers: &[&str],
    lines: &[LogLine],
    evidence: &mut Evidence,
) {
    // A function does not show which programs it watches.
    if !selector.programs.is_empty()
        || marker(selector).is_none_or(is_for_notices)
        || !lines.iter().any(is_output)
    {
        return;
    }
    for server in servers {
        let has_printed = lines.iter().any(|line| line.program() == *server && is_output(line));
        evidence.of(&format!("{name}, in {server}")).expect(WarningKind::NoOutput, has_printed, || {
            Doubt::new(
                "this server printed nothing",
                "let it log to standard output and flush each line, or name other programs with `in`",
            )
        });
    }
}

fn report_never(
    selector: &LineSelector,
    lines: &[LogLine],
    origin: LineOrigin,
    evidence: &mut SubjectEvidence,
) {
    let marker = marker(selector).unwrap_or_default();
    let reads_notices = is_for_notices(marker);
    let mut watched =
        lines.iter().filter(|line| selector.watches(line) && (reads_notices || is_output(line)));
    expect_output(watched.clone().count(), origin, evidence);
    // The capitals of a single word such as `ERROR` are deliberate.
    let tries_cases = marker.trim().contains(' ') || !marker.contains(char::is_uppercase);
    if let Some((remedy, line)) = watched.find_map(|line| Some((slip(selector, line, tries_cases)?, line))) {
        evidence.warn(
            WarningKind::NearMatch,
            Doubt::new("nearly matched a line", remedy).with_example(&line.text),
        );
    }
}

/// Returns the correction with which the text of a selector would match a line that it does not match.
fn slip(selector: &LineSelector, line: &LogLine, tries_cases: bool) -> Option<&'static str> {
    let LineMatcher::Text(text, pattern) = &selector.matcher else { return None };
    let mut parts = line.text.as_bytes().windows(text.len().max(1));
    let compact = |json: &str| json.replace("\": ", "\":");
    let remedy = if pattern.as_ref().is_some_and(|pattern| pattern.is_match(&line.text)) {
        "a string is literal, so write { pattern = '..' } for a regular expression"
    } else if tries_cases && parts.any(|part| part.eq_ignore_ascii_case(text.as_bytes())) {
        "correct the upper and lower case of its text, or state it exactly with { pattern = '..' }"
    } else if text.contains("\":") && compact(&line.text).contains(&compact(text)) {
        "write the space after each colon as the line has it"
    } else {
        return None;
    };
    (!line.contains(text)).then_some(remedy)
}

fn no_match(selector: &LineSelector, lines: &[LogLine]) -> Doubt {
    let doubt = |remedy: &str| Doubt::new("matched no line", remedy);
    let word = match &selector.matcher {
        LineMatcher::Function(_) => return doubt(COMPARE),
        LineMatcher::Pattern(_) => None,
        LineMatcher::Text(text, _) => {
            text.split(|letter: char| !letter.is_alphabetic()).max_by_key(|word| word.len())
        }
    };
    let output = || lines.iter().filter(|line| is_output(line));
    let explained = output().find_map(|line| {
        let remedy = match selector.matcher.find(line) {
            Some(_) if selector.watches(line) => "name fields that its lines have",
            Some(_) => &format!("{} prints such lines, so correct `in`", line.name),
            None => slip(selector, line, true)?,
        };
        Some(doubt(remedy).with_example(&line.text))
    });
    explained.unwrap_or_else(|| match word.and_then(|word| output().find(|line| line.contains(word))) {
        Some(similar) => doubt(COMPARE).with_example(&similar.text),
        None => doubt(COMPARE),
    })
}

/// Returns a line whose key, as the rest of that line, seems to have more than was meant.
fn overlong_key(rule: &LineRule, state: &RuleState) -> Option<usize> {
    let (LineRule::Unique(selector) | LineRule::Agree(selector)) = rule else { return None };
    if matches!(selector.matcher, LineMatcher::Pattern(_)) || !selector.key_fields.is_empty() {
        return None;
    }
    let mut previous = None;
    state.first.iter().find_map(|((scope, key), line)| {
        let (head, tail) = key.split_once([' ', '\t', ','])?;
        let mut words =
            tail.split([' ', '\t', ',']).map(|word| word.trim_matches(['"', '(', ')', '[', ']', '{', '}']));
        // The keys are sorted, so those that differ only in their tails are adjacent.
        let is_repeated = previous.replace((scope, head)) == Some((scope, head));
        let is_overlong = words.any(|word| match word.split_once("\":").or(word.split_once('=')) {
            // A key that begins with the name of a field is meant to have several.
            Some((name, _)) => TIME_FIELDS.contains(&name) || (is_repeated && !head.contains(['=', '{'])),
            None => is_repeated && is_time(word) && !is_time(head),
        });
        is_overlong.then_some(*line)
    })
}

/// Whether a word looks like a date, a time of day, a time since 1970 or a duration.
fn is_time(word: &str) -> bool {
    let digits = word.bytes().take_while(u8::is_ascii_digit).count();
    let unit = word.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    match (digits, &word.as_bytes()[digits..]) {
        (0, _) => false,
        (2, [b':', _, _, b':', ..]) | (4, [b'-', _, _, b'-', ..]) => true,
        (10 | 13 | 16 | 19, _) => word.starts_with('1'),
        _ => matches!(unit, "s" | "ms" | "us" | "µs" | "ns"),
    }
}
