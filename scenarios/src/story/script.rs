//! Stories as text files: commands, each followed by its output.
//!
//! ```text
//! # A line of explanation
//! cluster 3
//! until leader 0
//! propose x to 0
//! advance 100ms
//! answers
//!   x from n0: done
//! ```
//! An indented line is output. [`run`] returns the whole text with the current output. A test compares both texts, or
//! rewrites the file if `SEEDFAST_REWRITE` is set.
//!
//! | command | what happens |
//! |---|---|
//! | `cluster N`, `cluster N seed S` | starts N new replicas; always first. The seed draws what a power loss leaves |
//! | `cluster N snapshots K` | the same; a snapshot is taken every K slots |
//! | `cluster N leases` | the same; leaders serve reads under leases |
//! | `advance 500ms` | advances simulated time |
//! | `until leader N`, `until leader` | runs until N, or any node, is the leader |
//! | `until N applied WORD` | runs until N has applied the word |
//! | `until N STEP`, for example `until 1 accepts slot 3` | runs until N takes that step, as `events` describes it |
//! | `propose WORD to N`, `retry WORD to N`, `read from N` | a client sends a request to N |
//! | `propose WORD to N knowing WORD` | ... and acknowledges all responses up to that of the second word |
//! | `propose WORD to N as stranger` | ... in a session that was never opened |
//! | `open 1024 at N` | opens that number of further sessions |
//! | `answers` | shows the responses that clients received since the last time |
//! | `cut 0 \| 1 2`, `mend` | begins and ends a partition |
//! | `sever 0 -> 1 for 500ms` | messages in one direction are lost; `c0` is the client of node 0 |
//! | `clog 0 -> 1 for 500ms` | messages in one direction are held back and delivered later |
//! | `flap 0 -> 1 every 100ms for 2s` | one direction alternates between cut and connected, 100 ms each |
//! | `starve KIND for 500ms`, `starve KIND to N for 500ms` | all messages of one kind are lost |
//! | `crash N`, `crash N power` | the process of N crashes now, or N loses power |
//! | `crash N power after K` | the same in the next turn with more than K outputs, after K of them |
//! | `lose N` | N loses its power and its device, which is replaced by another one |
//! | `restart N`, `pause N for 500ms`, `heal` | |
//! | `slow N by 10ms` | every turn of N takes that long |
//! | `disk N by 50ms for 1s` | each write and each sync of N takes that long |
//! | `step N by -5s`, `freeze N for 1s`, `drift N by 200000000` | changes clocks (drift in parts per billion) |
//! | `operator N transfer 2`, `operator N drain`, `operator N remove 1` | sends an operator's command to N |
//! | `show` | shows the role, the promise and the applied words of every node |
//! | `events`, `events WORD...` | shows the protocol's steps since the last time that contain all the words |
//! | `forget` | discards the responses and events so far, so that they are not shown |
//! | `reached PROBE` | fails unless the core's probe of that name was reached |
//!
//! `scenarios/stories/` has one such file for each hazard of the protocol. The first line must be a comment. A cluster
//! has 1 to 7 replicas, and a time is a whole number with `us`, `ms` or `s`.
//!
//! `operator N` takes `snapshot`, `transfer [M]`, `drain`, `undrain`, `priority P`, `upgrade [force]`, `add M ADDRESS`,
//! `replace OLD NEW ADDRESS` or `remove M`. `crash N` takes `process` wherever it takes `power`.
//!
//! # Rewriting the output
//!
//! ```text
//! SEEDFAST_REWRITE=1 cargo test -p seedfast-scenarios --test simulated stories
//! ```
//!
//! This writes the current output into each file, so review the difference before you commit it. A broken invariant, a
//! timeout or an invalid command still fails the test.

use super::{FOR_EVER, Story, StorySettings};
use seedfast_core::Duration;
use seedfast_core::client::Status;
use seedfast_core::paxos::MemberChange;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Disk, Fault, Loss, Target};
use std::fmt::Write as _;

/// The reason why a script cannot be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptError {
    /// The line number, counted from 1.
    pub line: usize,
    /// What is wrong with the line.
    pub what: String,
}

impl std::fmt::Display for ScriptError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}: {}", self.line, self.what)
    }
}

impl std::error::Error for ScriptError {}

/// Runs the story in `text` and returns the text with the current output.
///
/// # Errors
/// The first line that is not a valid command.
///
/// # Panics
/// If an oracle finds a violation, or the story waits too long for a condition.
pub fn run(text: &str) -> Result<String, ScriptError> {
    let mut result = String::new();
    let mut story: Option<Story> = None;
    for (index, line) in text.lines().enumerate() {
        if line.starts_with("  ") {
            continue;
        }
        result.push_str(line);
        result.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let at = |what: String| ScriptError { line: index + 1, what };
        let words: Vec<&str> = line.split_whitespace().collect();
        if let ["cluster", nodes, ref rest @ ..] = words[..] {
            let nodes = number(nodes).map_err(at)?;
            let (seed, slots) = match *rest {
                [] | ["leases"] => (1, None),
                ["seed", seed] => (number(seed).map_err(at)?, None),
                ["snapshots", slots] => (1, Some(number(slots).map_err(at)?)),
                _ => {
                    let what = "write `cluster N`, `cluster N leases`, `cluster N seed S` or `cluster N snapshots SLOTS`";
                    return Err(at(what.into()));
                }
            };
            if slots == Some(0) {
                return Err(at("there must be at least one slot between snapshots".into()));
            }
            if !(1..=7).contains(&nodes) {
                return Err(at(format!("a story has 1 to 7 nodes, not {nodes}")));
            }
            let settings = StorySettings { snapshot_slots: slots, leases: rest == ["leases"] };
            story = Some(Story::with_settings(nodes, seed, settings));
            continue;
        }
        let story = story.as_mut().ok_or_else(|| at("the first command must be `cluster N`".into()))?;
        for output in command(story, &words).map_err(at)? {
            let _ = writeln!(result, "  {output}");
        }
    }
    Ok(result)
}

fn number<T: std::str::FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number in range"))
}

fn node(story: &Story, word: &str) -> Result<u8, String> {
    let node = number(word)?;
    if node < story.nodes() { Ok(node) } else { Err(format!("there is no node {node}")) }
}

/// Parses a node or, with the prefix `c`, the client of that node.
fn endpoint(story: &Story, word: &str) -> Result<u8, String> {
    match word.strip_prefix('c') {
        Some(client) => Ok(node(story, client)? + story.nodes()),
        None => node(story, word),
    }
}

fn time(word: &str) -> Result<Duration, String> {
    let nanos = humantime::parse_duration(word).ok().and_then(|time| time.as_nanos().try_into().ok());
    nanos.map(Duration::from_nanos).ok_or_else(|| format!("`{word}` is not a time: write 500ms, 2s or 80us"))
}

fn signed(word: &str) -> Result<i64, String> {
    match word.strip_prefix('-') {
        Some(rest) => Ok(-(time(rest)?.as_nanos() as i64)),
        None => Ok(time(word)?.as_nanos() as i64),
    }
}

fn message(word: &str) -> Result<u8, String> {
    let found = kind::ALL.iter().find(|(_, name)| *name == word);
    found.map(|(kind, _)| kind.0).ok_or_else(|| format!("there is no message called `{word}`"))
}

fn loss(word: &str) -> Result<Loss, String> {
    match word {
        "power" => Ok(Loss::Power),
        "process" => Ok(Loss::Process),
        _ => Err(format!("a crash loses `process` or `power`, not `{word}`")),
    }
}

fn command(story: &mut Story, words: &[&str]) -> Result<Vec<String>, String> {
    match *words {
        ["advance", span] => story.advance(time(span)?),
        ["until", "leader"] => return Ok(vec![format!("n{}", story.until_some_leader())]),
        ["until", "leader", who] => story.until_leader(node(story, who)?),
        ["until", who, "applied", word] => {
            let who = node(story, who)?;
            story.until(&format!("n{who} to apply {word}"), |story| {
                story.applied(who).iter().any(|w| w == word)
            });
        }
        ["until", who, ref step @ ..] if !step.is_empty() => {
            story.until_step(node(story, who)?, &step.join(" "))
        }
        ["propose", word, "to", who, "knowing", known] => {
            story.propose_acknowledging(word, known, node(story, who)?)
        }
        ["propose", word, "to", who, "as", "stranger"] => {
            story.propose_in_unknown_session(word, node(story, who)?)
        }
        ["open", count, "at", who] => {
            let who = node(story, who)?;
            story.open_sessions(number(count)?, who);
        }
        ["propose", word, "to", who] => story.propose(word, node(story, who)?),
        ["retry", word, "to", who] => story.retry(word, node(story, who)?),
        ["read", "from", who] => story.read(node(story, who)?),
        ["forget"] => {
            story.answers();
            story.events();
        }
        ["answers"] => return Ok(answers(story)),
        ["mend"] => story.mend(),
        ["cut", ..] => cut(story, &words[1..])?,
        ["sever", from, "->", to, "for", span] => {
            let (from, to, lasts) = (endpoint(story, from)?, endpoint(story, to)?, time(span)?.as_nanos());
            story.inject(Fault::Sever { from, to, lasts });
        }
        ["clog", from, "->", to, "for", span] => {
            let (from, to, lasts) = (endpoint(story, from)?, endpoint(story, to)?, time(span)?.as_nanos());
            story.inject(Fault::Clog { from, to, lasts });
        }
        ["flap", from, "->", to, "every", period, "for", span] => {
            let (from, to) = (endpoint(story, from)?, endpoint(story, to)?);
            let (period, lasts) = (time(period)?.as_nanos(), time(span)?.as_nanos());
            story.inject(Fault::Flap { from, to, period, lasts });
        }
        ["starve", kind, "for", span] => {
            let (message, lasts) = (message(kind)?, time(span)?.as_nanos());
            story.inject(Fault::Starve { message, to: None, lasts });
        }
        ["starve", kind, "to", who, "for", span] => {
            let (message, lasts) = (message(kind)?, time(span)?.as_nanos());
            let to = Some(node(story, who)?);
            story.inject(Fault::Starve { message, to, lasts });
        }
        ["crash", who] => story.crash(node(story, who)?, Loss::Process),
        ["crash", who, what] => story.crash(node(story, who)?, loss(what)?),
        ["crash", who, what, "after", outputs] => {
            story.crash_after(node(story, who)?, loss(what)?, number(outputs)?)
        }
        ["lose", who] => story.lose(node(story, who)?),
        ["restart", who] => story.restart(node(story, who)?),
        ["pause", who, "for", span] => {
            let target = Target::Node(node(story, who)?);
            story.inject(Fault::Pause { target, lasts: time(span)?.as_nanos(), sampled: false });
        }
        ["slow", who, "by", turn] => {
            let target = Target::Node(node(story, who)?);
            story.inject(Fault::Slow { target, turn: time(turn)?.as_nanos(), lasts: FOR_EVER });
        }
        ["disk", who, "by", latency, "for", span] => {
            let (target, latency) = (Target::Node(node(story, who)?), time(latency)?.as_nanos());
            let disk = Disk {
                write_min: latency,
                write_max: latency,
                sync_min: latency,
                sync_max: latency,
                ..Disk::default()
            };
            story.inject(Fault::DiskDegrade { target, disk, lasts: time(span)?.as_nanos() });
        }
        ["step", who, "by", span] => {
            let target = Target::Node(node(story, who)?);
            story.inject(Fault::Step { target, by: signed(span)? });
        }
        ["freeze", who, "for", span] => {
            let target = Target::Node(node(story, who)?);
            story.inject(Fault::Freeze { target, lasts: time(span)?.as_nanos() });
        }
        ["operator", who, ref command @ ..] => {
            let (target, command) = (Target::Node(node(story, who)?), command.join(" "));
            if Control::parse(command.as_bytes()).is_none()
                && MemberChange::parse(command.as_bytes()).is_none()
            {
                return Err(format!("`{command}` is not an operator's command"));
            }
            story.inject(Fault::Control { target, command });
        }
        ["drift", who, "by", rate] => {
            let target = Target::Node(node(story, who)?);
            story.inject(Fault::Drift { target, drift: number(rate)? });
        }
        ["heal"] => story.heal(),
        ["show"] => return Ok(show(story)),
        ["events", ref filter @ ..] => return Ok(events(story, filter)),
        ["reached", ref probe @ ..] => {
            let probe = probe.join(" ");
            if !story.reached(&probe) {
                return Err(format!(
                    "the probe `{probe}` was not reached: the story does not test the intended case"
                ));
            }
        }
        _ => return Err(format!("`{}` is not a command of stories", words.join(" "))),
    }
    Ok(Vec::new())
}

fn cut(story: &mut Story, words: &[&str]) -> Result<(), String> {
    let group = |words: &[&str]| words.iter().map(|word| node(story, word)).collect();
    let groups: Vec<Vec<u8>> = words.split(|word| *word == "|").map(group).collect::<Result<_, String>>()?;
    let groups: Vec<&[u8]> = groups.iter().map(Vec::as_slice).collect();
    story.cut(&groups);
    Ok(())
}

fn answers(story: &mut Story) -> Vec<String> {
    let lines = story.answers().into_iter().map(|answer| {
        let what = answer.word.as_deref().unwrap_or("read");
        let status = match answer.status {
            Status::Done if answer.word.is_none() => format!("[{}]", answer.list.join(" ")),
            Status::Done => "done".into(),
            Status::NotLeader => match answer.leader {
                Some(leader) => format!("not the leader, try {leader}"),
                None => "not the leader".into(),
            },
            Status::Overloaded => "overloaded".into(),
            Status::SessionUnknown => "session unknown".into(),
            Status::Malformed => "malformed".into(),
            Status::Stale => "stale".into(),
            Status::Unsupported => "unsupported".into(),
            Status::InDoubt => "in doubt".into(),
        };
        format!("{what} from n{}: {status}", answer.node)
    });
    let lines: Vec<String> = lines.collect();
    if lines.is_empty() { vec!["none".into()] } else { lines }
}

fn show(story: &Story) -> Vec<String> {
    (0..story.nodes())
        .map(|node| {
            if !story.is_up(node) {
                return format!("n{node} down");
            }
            let role = match story.leads(node) {
                Some(ballot) => format!("leads {ballot}"),
                None => "follows".into(),
            };
            let words = story.applied(node).join(" ");
            let line = format!(
                "n{node} {role:<10} promised {:<5} applied: {words}",
                story.promised(node).to_string()
            );
            line.trim_end().to_owned()
        })
        .collect()
}

fn events(story: &mut Story, filter: &[&str]) -> Vec<String> {
    let events = story.events().into_iter().map(|event| {
        let millis = event.at.as_nanos() / 1_000_000;
        format!("{millis:>5}ms n{} {}", event.node, event.what)
    });
    let kept: Vec<String> = events.filter(|line| filter.iter().all(|word| line.contains(word))).collect();
    if kept.is_empty() { vec!["none".into()] } else { kept }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_invalid_line() {
        let error = |text: &str| run(text).expect_err("the script is invalid").to_string();
        assert_eq!(error("show\n"), "line 1: the first command must be `cluster N`");
        assert_eq!(error("cluster 9\n"), "line 1: a story has 1 to 7 nodes, not 9");
        assert_eq!(error("cluster 3\n\ndance\n"), "line 3: `dance` is not a command of stories");
        assert_eq!(error("cluster 3\ncrash 5\n"), "line 2: there is no node 5");
        assert_eq!(error("cluster 3\nadvance 5\n"), "line 2: `5` is not a time: write 500ms, 2s or 80us");
        assert!(error("cluster 1\nreached the moon\n").contains("was not reached"));
    }

    #[test]
    fn stale_output_is_replaced_by_the_current_one() {
        let result =
            run("# one\ncluster 1\nuntil leader 0\npropose x to 0\nadvance 50ms\nanswers\n  stale output\n");
        assert_eq!(
            result.as_deref(),
            Ok(
                "# one\ncluster 1\nuntil leader 0\npropose x to 0\nadvance 50ms\nanswers\n  x from n0: done\n"
            )
        );
    }
}
