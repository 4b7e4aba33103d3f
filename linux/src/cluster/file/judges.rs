//! The table `[judges]`: the judges of [`Judged`], with a marker in the place of each closure.

use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use seedfast_campaign::names::kept;
use seedfast_harness::judges::{Judged, LogLine, RunLog};

const EXAMPLE: &str = "{ never = \"ERROR\" }";
const KEYS: [&str; 10] =
    ["never", "unique", "agree", "at_end", "eventually", "within", "every", "has", "follows", "in"];

/// Selects the lines that contain a text.
#[derive(Clone, Copy)]
struct LineMarker {
    text: &'static str,
    /// The program whose lines count, if not all do.
    program: Option<&'static str>,
}

impl LineMarker {
    /// Returns the rest of a line that is selected.
    fn key(self, line: &LogLine) -> Option<&str> {
        let program = line.name.rsplit_once('-').map(|(program, _)| program);
        line.after(self.text).filter(|_| self.program.is_none() || self.program == program).map(str::trim)
    }

    fn is_among(self, lines: &[LogLine]) -> bool {
        lines.iter().any(|line| self.key(line).is_some())
    }

    /// Whether the key of the last line, if it has one, was that of an `earlier` line.
    fn follows(self, earlier: LineMarker, log: &RunLog) -> bool {
        let Some((last, before)) = log.lines().split_last() else { return true };
        self.key(last).is_none_or(|key| before.iter().rev().any(|line| earlier.key(line) == Some(key)))
    }
}

pub(super) fn add(cluster: Cluster, judge: TomlEntry<'_>) -> ParseResult<Cluster> {
    let mut fields = judge.fields(EXAMPLE, &KEYS)?;
    fields.retain(|field| field.key != "in");
    fields.sort_by_key(|field| KEYS.iter().position(|key| *key == field.key));
    let programs = Vec::from_iter(cluster.programs.iter().map(|program| (program.name, program.name)));
    let program = judge.get("in").map(|program| program.choice(&programs)).transpose()?;
    let malformed = || {
        judge.needs(
            "one rule: never, unique, agree, at_end, eventually with within, or every with has or follows",
        )
    };
    let marker = LineMarker { text: kept(fields.first().ok_or_else(malformed)?.text()?), program };
    let second = || fields[1].text().map(|text| LineMarker { text: kept(text), program: None });
    let name = kept(judge.key);
    Ok(match Vec::from_iter(fields.iter().map(|field| field.key))[..] {
        ["never"] => cluster.never(name, move |line| marker.key(line).is_some()),
        ["unique"] => cluster.unique(name, move |line| marker.key(line)),
        ["agree"] => cluster.agree(name, move |line| marker.key(line)),
        ["at_end"] => cluster.at_end(name, move |log| marker.is_among(log.lines())),
        ["eventually", "within"] => cluster
            .eventually(name, move |log| marker.is_among(log.since_heal()))
            .within(fields[1].duration()?),
        ["every", "has"] => {
            let counterpart = second()?;
            cluster.matched(name, move |line| marker.key(line), move |line| counterpart.key(line))
        }
        ["every", "follows"] => {
            let earlier = second()?;
            cluster.always(name, move |log| marker.follows(earlier, log))
        }
        _ => return Err(malformed()),
    })
}
