//! Reads the protocol's events (`scenarios/src/judging/oracles/events.rs`), and writes them as a TLA+ module. The translation changes
//! only the notation: every judgement is in `dev/spec/Trace.tla`.

use serde::Deserialize;
use std::collections::BTreeSet;
use std::fmt::{self, Display};

/// A ballot is its round times this, plus its owner.
const ROUND: u64 = 256;
/// Ballots from here on are renumbered. A stray message can raise them far beyond the 31 bits of TLC.
const HIGH_BALLOT: u64 = 1 << 30;

/// A vote in a promise or a restart: slot, ballot and value.
pub(super) type ListedVote = (u32, u64, String);

/// A line of an export. Its kind determines which fields it has.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct ExportedEvent {
    /// Its number in the file, from 1.
    #[serde(skip)]
    pub(super) line: usize,
    #[serde(rename = "e")]
    pub(super) kind: String,
    #[serde(rename = "t")]
    pub(super) time: Option<u64>,
    #[serde(rename = "n")]
    pub(super) node: Option<u32>,
    #[serde(rename = "i")]
    pub(super) incarnation: Option<u32>,
    #[serde(rename = "b")]
    pub(super) ballot: Option<u64>,
    #[serde(rename = "s")]
    pub(super) slot: Option<u32>,
    #[serde(rename = "v")]
    pub(super) value: Option<String>,
    #[serde(rename = "d")]
    pub(super) digest: Option<String>,
    #[serde(rename = "w")]
    pub(super) wall_time: Option<String>,
    #[serde(rename = "r")]
    pub(super) round: Option<u64>,
    #[serde(rename = "q")]
    pub(super) quorum: Option<Vec<u32>>,
    #[serde(rename = "c")]
    pub(super) commands: Option<Vec<(u32, u32)>>,
    #[serde(rename = "acc")]
    pub(super) votes: Option<Vec<ListedVote>>,
    #[serde(rename = "of")]
    pub(super) voter: Option<u32>,
    pub(super) epoch: Option<u32>,
    pub(super) voters: Option<Vec<u32>>,
    pub(super) members: Option<Vec<u32>>,
}

impl ExportedEvent {
    fn parse(line: &str) -> Result<Self, String> {
        let event: Self = serde_json::from_str(line)
            .map_err(|error| error.to_string().replace(" at line 1 column", " at column"))?;
        let texts = [&event.value, &event.digest, &event.wall_time].into_iter().flatten();
        let listed = event.votes.iter().flatten().map(|(_, _, value)| value);
        let is_plain = |text: &String| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if let Some(text) = texts.chain(listed).chain([&event.kind]).find(|text| !is_plain(text)) {
            return Err(format!("{text:?} is neither a name nor a number"));
        }
        Ok(event)
    }
}

/// Formats the event as a TLA+ record.
impl Display for ExportedEvent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "[e |-> \"{}\"", self.kind)?;
        let numbers = [
            ("n", self.node),
            ("i", self.incarnation),
            ("s", self.slot),
            ("of", self.voter),
            ("epoch", self.epoch),
        ];
        for (name, number) in numbers {
            field(out, name, number)?;
        }
        field(out, "b", self.ballot)?;
        field(out, "r", self.round)?;
        // The time exceeds the integers of TLC, and is only compared for equality.
        let time = self.time.map(|time| time.to_string());
        for (name, text) in [("v", &self.value), ("d", &self.digest), ("w", &self.wall_time), ("t", &time)] {
            field(out, name, text.as_ref().map(|text| format!("\"{text}\"")))?;
        }
        for (name, nodes) in [("q", &self.quorum), ("voters", &self.voters), ("members", &self.members)] {
            field(out, name, nodes.as_ref().map(set))?;
        }
        let vote = |(slot, ballot, value): &ListedVote| format!("<<{slot}, {ballot}, \"{value}\">>");
        field(out, "acc", self.votes.as_ref().map(|votes| set(votes.iter().map(vote))))?;
        let command = |(session, number): &(u32, u32)| format!("<<{session}, {number}>>");
        let commands = self.commands.as_ref().map(|commands| joined(commands.iter().map(command), ", "));
        field(out, "c", commands.map(|commands| format!("<< {commands} >>")))?;
        out.write_str("]")
    }
}

fn field(out: &mut fmt::Formatter<'_>, name: &str, value: Option<impl Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(out, ", {name} |-> {value}"))
}

fn joined(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

fn set(items: impl IntoIterator<Item: Display>) -> String {
    format!("{{{}}}", joined(items, ", "))
}

/// The events of one group in one run.
#[derive(Debug, Default)]
pub(super) struct GroupEvents {
    pub(super) events: Vec<ExportedEvent>,
    /// Whether the run went on after these events.
    pub(super) is_cut: bool,
}

impl GroupEvents {
    fn high_ballots(&mut self) -> impl Iterator<Item = &mut u64> {
        let ballots = self.events.iter_mut().flat_map(|ExportedEvent { ballot, votes, .. }| {
            ballot.iter_mut().chain(votes.iter_mut().flatten().map(|(_, ballot, _)| ballot))
        });
        ballots.filter(|ballot| **ballot >= HIGH_BALLOT)
    }

    /// Closes the gaps between high ballots, and keeps their order and their owners.
    fn renumber_high_ballots(&mut self) {
        let high: BTreeSet<u64> = self.high_ballots().map(|ballot| *ballot).collect();
        for ballot in self.high_ballots() {
            *ballot = HIGH_BALLOT + high.range(..*ballot).count() as u64 * ROUND + *ballot % ROUND;
        }
    }
}

/// Returns the first `limit` events of each group in an export, or what is wrong with it.
pub(super) fn parse(text: &str, limit: usize) -> Result<Vec<GroupEvents>, String> {
    let mut groups = Vec::new();
    for (text, line) in text.trim_start_matches('\u{feff}').trim_end().lines().zip(1..) {
        let event = ExportedEvent::parse(text).map_err(|why| format!("line {line}: {why}"))?;
        if event.kind == "config" {
            groups.push(GroupEvents::default());
        }
        let group = groups.last_mut().ok_or("line 1 is no `config`")?;
        // A sixth of all lines report the progress of a journal, which is no step of the protocol.
        if event.kind == "durable" {
            continue;
        }
        group.is_cut |= event.kind == "truncated" || group.events.len() == limit;
        if !group.is_cut {
            group.events.push(ExportedEvent { line, ..event });
        }
    }
    groups.iter_mut().for_each(GroupEvents::renumber_high_ballots);
    if groups.is_empty() { Err("there are no events".into()) } else { Ok(groups) }
}

/// Returns the module that gives `dev/spec/Trace.tla` these events. `remark` becomes its comment.
pub(super) fn module(name: &str, remark: &str, events: &[ExportedEvent]) -> String {
    let voters = events.iter().flat_map(|event| event.voters.iter().flatten().copied());
    let nodes: BTreeSet<u32> = events.iter().filter_map(|event| event.node).chain(voters).collect();
    // TLC evaluates the definition that replaces a constant at each use, but `Lines` only once.
    format!(
        "---- MODULE {name} ----\n\\* {remark}\nEXTENDS Trace\nExportedNodes == {}\n\
         Lines == <<\n  {},\n  [e |-> \"end\"] >>\nExportedEvents == Lines\n====\n",
        set(nodes),
        joined(events, ",\n  ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "{\"e\":\"config\",\"voters\":[0]}\n";
    const DURABLE: &str = "{\"e\":\"durable\",\"n\":0,\"i\":1,\"r\":0}\n";
    const START: &str = "{\"e\":\"start\",\"n\":0,\"i\":1}\n";

    #[test]
    fn each_group_is_read_up_to_the_limit_and_a_cut_is_noted() {
        let text = [CONFIG, START, START, CONFIG, START, DURABLE, CONFIG, "{\"e\":\"truncated\"}"].concat();
        let groups = parse(&text, 2).unwrap();
        let shapes: Vec<_> =
            groups.iter().map(|group| (group.events[0].line, group.events.len(), group.is_cut)).collect();
        assert_eq!(shapes, [(1, 2, true), (4, 2, false), (7, 1, true)]);
    }

    #[test]
    fn high_ballots_keep_their_order_and_their_owners() {
        let (higher, high) = ((1_u64 << 50) + 1, (1_u64 << 49) + 2);
        let text = format!(r#"{CONFIG}{{"e":"restart","b":{higher},"acc":[[0,257,"a"],[1,{high},"b"]]}}"#);
        assert_eq!(
            parse(&text, 9).unwrap()[0].events[1].to_string(),
            r#"[e |-> "restart", b |-> 1073742081, acc |-> {<<0, 257, "a">>, <<1, 1073741826, "b">>}]"#
        );
    }

    #[test]
    fn what_is_no_export_is_refused_with_its_line() {
        let error = |text: &str| parse(text, 9).unwrap_err();
        assert_eq!(error("\n"), "there are no events");
        assert_eq!(error(START), "line 1 is no `config`");
        assert_eq!(error(&format!("{CONFIG}{{}}")), "line 2: missing field `e` at column 2");
        assert_eq!(error(r#"{"e":"a\"]"}"#), r#"line 1: "a\"]" is neither a name nor a number"#);
    }
}
