//! The protocol trace: one JSON object for each step, in the world's total order. A specification can be checked
//! against it.
//!
//! Every line has `e` (what), `t` (true time in nanoseconds), `g` (group), `n` (node) and `i` (incarnation); the first
//! line, `config`, has no node. A ballot `b` is an integer, round times 256 plus node; a slot `s` is an integer; a
//! value `v` and a digest `d` are 16 hex digits, the value's XXH3-64.
//!
//! `cargo xtask traces` checks these lines against a TLA+ specification (`dev/spec/README.md`).
//!
//! Integers fit into 31 bits, except `t`, which needs up to 53, the `r` of `durable` in an old cluster, and ballots
//! after a stray message has raised them. The order of the lines is the order of the steps, whatever `t` says. A
//! command is `[session, number]`; the export numbers both from 1, in the order in which they first appear. Session 0
//! stands for requests for a new session: they occur in batches and in `propose`, but never in `apply`, because they
//! are not commands of the state machine.
//!
//! | e | further fields | when |
//! |---|---|---|
//! | config | `voters` as `[nodes]` | once, first: the nodes that vote; a quorum is a majority of them |
//! | start, crash | none | an incarnation begins; it ends |
//! | restart | `b` promised, `s` (below it a snapshot stands in for votes), `acc` as `[[slot, ballot, value], ...]` | recovery is done; `acc` may hold votes that were never replied to |
//! | prepare | `b`, `s` (report votes from here on) | phase 1a leaves |
//! | promise | `b`, `s` (the prepare's, or the first slot that is not trimmed if that is higher), `acc` every vote at or above `s`, `volatile` as `[slots]` of the votes in `acc` under `b` itself | phase 1b is sent; a node's own when it is durable. A vote that was sent in `acc` is still there after every restart, unless its slot is in `volatile` |
//! | leader, step-down | `b` | a quorum promised; the office ended |
//! | propose | `b`, `s`, `v`, `q` an array of the nodes whose promises were counted, `c` as `[[session, sequence], ...]` | phase 2a is decided upon |
//! | accept | `b`, `s`, `v` | phase 2b leaves; a node's own when it is durable; a retransmitted reply repeats it |
//! | remote-vote | `b`, `s`, `v`, `of` | the leader counts a durable one-sided write as the vote of node `of`. That node's `restart` lacks the vote until it has read its region, but its promises have it |
//! | decide | `s`, `v` | this node knows the slot decided |
//! | apply | `s`, `v`, `w` the wall-clock time passed to the state machine, in nanoseconds, as text, `d` digest after it, `c` commands that took effect | the slot is applied |
//! | ask | `b`, `s` (everything below has to be applied), `r` the round of heartbeats that is to confirm it | a linearizable read reaches the leader of `b`; the round begins later |
//! | read | `b`, `s`, `r` as in its `ask` (`s` is higher if the read waited for a newer timestamp), `q` an array of the nodes that confirmed round `r` or a later one, the leader included | a linearizable read is served |
//! | refused | `from`, `why` (1 damage, 2 version, 3 cluster, 4 group, 6 sender, 7 kind, 8 implausible) | a frame is refused |
//! | halt | `cause` (1 the device failed, 2 durable data is missing, 3 the device belongs to another node, 4 it is full), `why` | the process stops itself |
//! | snapshot | `s`, `d` digest of the state in it: that of the `apply` of slot `s` - 1 | a snapshot of what is below `s` is durable, and so is the reference to it |
//! | install | `s`, `d` digest of the restored state | state machine and sessions were replaced by those of the durable snapshot of what is below `s`: after a restart, or after a transfer |
//! | trim | `s` | what the node knew of the slots below is forgotten; its durable snapshot stands in for it |
//! | durable | `r` | the records of the journal up to this number are durable; a checker of the protocol can skip it |
//! | amnesiac | none | the node lost its promises and votes, and is only a learner; in each of its incarnations, before `restart` |
//! | stop-sign | `v`, and the fields of `configure` | before the `propose` of a value that ends the configuration |
//! | configure | `epoch`, `s` its first slot, `voters`, `members` (with the learner) | the node enters a configuration after the first, or has restarted in it |
//! | truncated | none | the events passed 64 MiB and end here |
//!
//! While a promise is being written, its node may already vote under the same ballot, and `volatile` lists those slots.
//! Losing such a vote is safe, because it only reports the leader's own proposal back to it, and counts only with its
//! `accept`.
//!
//! A read is linearizable if `q` is a quorum, none of its members had promised a higher ballot before the `ask`, and
//! `s` is above every slot that was applied before the `ask`. With `r` = 0 the leader held a lease, and `q` has no
//! meaning. Reads at followers have no event; in a history, one that was allowed to be stale and was so is a `fail`
//! with the cause `stale-read`.

use super::step::{Commands, Votes};
use super::{By, ProtocolStep};
use seedfast_core::paxos::Ballot;
use seedfast_core::paxos::observe::{CommandSeen, MembersSeen, VoteSeen};
use seedfast_core::{GroupId, Incarnation, Instant, NodeId, PeerSet, SessionId};
use seedfast_sim::BTreeMap;
use std::fmt::Write as _;

/// Maximum size of a trace, in bytes. A longer trace is cut off and ends with a line that reports the truncation.
const MOST: usize = 64 << 20;

/// Numbers sessions, and the commands of each, in the order in which they appear: their own ids have 64 bits, which
/// many JSON readers and specification checkers do not support.
struct Names(BTreeMap<SessionId, (usize, BTreeMap<u64, usize>)>);

impl Names {
    /// Creates the table. Requests to open a session belong to no session; they get session number 0.
    fn new() -> Self {
        Names(BTreeMap::from([(SessionId::NONE, (0, BTreeMap::new()))]))
    }

    fn of(&mut self, commands: Commands<'_>) -> String {
        let mut name = |command: CommandSeen| {
            let next = self.0.len();
            let (session, numbers) = self.0.entry(command.session).or_insert((next, BTreeMap::new()));
            let next = numbers.len() + 1;
            format!("[{session},{}]", numbers.entry(command.sequence).or_insert(next))
        };
        let commands: Vec<String> = commands.iter().map(&mut name).collect();
        format!("[{}]", commands.join(","))
    }
}

/// The trace written so far.
pub struct Events {
    group: GroupId,
    lines: String,
    full: bool,
    names: Names,
}

impl Events {
    /// Creates the trace of `group`, whose voters are `voters`.
    pub fn new(group: GroupId, voters: PeerSet) -> Self {
        let lines = format!("{{\"e\":\"config\",\"t\":0,\"g\":{},\"voters\":{}}}\n", group.0, nodes(voters));
        Events { group, lines, full: false, names: Names::new() }
    }

    /// Returns the JSON lines.
    pub fn lines(&self) -> &str {
        &self.lines
    }

    /// Appends a step.
    pub fn step(&mut self, by: By, step: &ProtocolStep<'_>) {
        let (name, fields) = match *step {
            ProtocolStep::Prepare { ballot, from } => ("prepare", format!(r#""b":{},"s":{from}"#, ballot.0)),
            ProtocolStep::Promise { ballot, from, votes } => {
                let (acc, volatile) = (accepted(votes), volatile(votes, ballot));
                ("promise", format!(r#""b":{},"s":{from},"acc":{acc},"volatile":{volatile}"#, ballot.0))
            }
            ProtocolStep::Propose { ballot, slot, value, quorum, commands } => {
                let (vote, commands) =
                    (vote_fields(VoteSeen { slot, ballot, value }), self.names.of(commands));
                ("propose", format!(r#"{vote},"q":{},"c":{commands}"#, nodes(quorum)))
            }
            ProtocolStep::Accept { vote } => ("accept", vote_fields(vote)),
            ProtocolStep::RemoteVote { voter, vote, .. } => {
                ("remote-vote", format!(r#"{},"of":{}"#, vote_fields(vote), voter.0))
            }
            ProtocolStep::Decide { slot, value } => {
                ("decide", format!(r#""s":{slot},"v":"{:016x}""#, value.0))
            }
            ProtocolStep::Leader { ballot } => ("leader", format!(r#""b":{}"#, ballot.0)),
            ProtocolStep::StepDown { ballot } => ("step-down", format!(r#""b":{}"#, ballot.0)),
            ProtocolStep::Restart { promised, first, votes } => {
                ("restart", format!(r#""b":{},"s":{first},"acc":{}"#, promised.0, accepted(votes)))
            }
            ProtocolStep::Apply { slot, value, time, digest, executed } => {
                let (value, time, commands) = (value.0, time.0, self.names.of(executed));
                let state = format!(r#""w":"{time}","d":"{digest:016x}""#);
                ("apply", format!(r#""s":{slot},"v":"{value:016x}",{state},"c":{commands}"#))
            }
            ProtocolStep::Ask { index, ballot, round } => {
                ("ask", format!(r#""b":{},"s":{index},"r":{round}"#, ballot.0))
            }
            ProtocolStep::Read { index, ballot, round, quorum } => {
                ("read", format!(r#""b":{},"s":{index},"r":{round},"q":{}"#, ballot.0, nodes(quorum)))
            }
            ProtocolStep::Refused { from, why } => ("refused", format!(r#""from":{},"why":{why}"#, from.0)),
            ProtocolStep::Halt { cause, why } => {
                ("halt", format!(r#""cause":{},"why":"{}""#, cause as u8, escaped(why)))
            }
            ProtocolStep::Snapshot { slot, digest } => {
                ("snapshot", format!(r#""s":{slot},"d":"{digest:016x}""#))
            }
            ProtocolStep::Install { slot, digest } => {
                ("install", format!(r#""s":{slot},"d":"{digest:016x}""#))
            }
            ProtocolStep::Trim { below } => ("trim", format!(r#""s":{below}"#)),
            ProtocolStep::Amnesiac => return self.bare(by, "amnesiac"),
            ProtocolStep::StopSign { value, next } => {
                ("stop-sign", format!(r#""v":"{:016x}",{}"#, value.0, configuration(next)))
            }
            ProtocolStep::Configure { members } => ("configure", configuration(members)),
            ProtocolStep::Durable { last, .. } => ("durable", format!(r#""r":{last}"#)),
            // This step concerns only the node's own storage.
            ProtocolStep::RegionClosed { .. } => return,
        };
        self.line(by, name, &fields);
    }

    /// Appends the start or the crash of a node.
    pub fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        self.bare(By { at, node, incarnation }, if up { "start" } else { "crash" });
    }

    fn bare(&mut self, by: By, name: &str) {
        if !self.full {
            self.open(name, by);
            self.lines.push_str("}\n");
        }
    }

    fn open(&mut self, name: &str, by: By) {
        let _ = write!(
            self.lines,
            "{{\"e\":\"{name}\",\"t\":{},\"g\":{},\"n\":{},\"i\":{}",
            by.at.as_nanos(),
            self.group.0,
            by.node.0,
            by.incarnation.0
        );
    }

    fn line(&mut self, by: By, name: &str, fields: &str) {
        if self.full {
            return;
        }
        if self.lines.len() > MOST {
            self.full = true;
            self.lines.push_str("{\"e\":\"truncated\"}\n");
            return;
        }
        self.open(name, by);
        let _ = writeln!(self.lines, ",{fields}}}");
    }
}

fn vote_fields(VoteSeen { slot, ballot, value }: VoteSeen) -> String {
    format!(r#""b":{},"s":{slot},"v":"{:016x}""#, ballot.0, value.0)
}

fn configuration(MembersSeen { epoch, first, voters, all }: MembersSeen) -> String {
    format!("\"epoch\":{epoch},\"s\":{first},\"voters\":{},\"members\":{}", nodes(voters), nodes(all))
}

fn accepted(votes: Votes<'_>) -> String {
    let votes: Vec<String> = votes
        .iter()
        .map(|vote| format!("[{},{},\"{:016x}\"]", vote.slot, vote.ballot.0, vote.value.0))
        .collect();
    format!("[{}]", votes.join(","))
}

/// The slots of votes under the promise's own ballot. They were cast after the promise was written and before it was
/// sent, and may not be durable yet.
fn volatile(votes: Votes<'_>, ballot: Ballot) -> String {
    let slots: Vec<String> =
        votes.iter().filter(|vote| vote.ballot == ballot).map(|vote| vote.slot.to_string()).collect();
    format!("[{}]", slots.join(","))
}

fn nodes(nodes: PeerSet) -> String {
    let nodes: Vec<String> = nodes.iter().map(|node| node.0.to_string()).collect();
    format!("[{}]", nodes.join(","))
}

fn escaped(text: &str) -> String {
    text.chars()
        .flat_map(|letter| match letter {
            '"' | '\\' => vec!['\\', letter],
            letter if letter.is_control() => vec![' '],
            letter => vec![letter],
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn the_trace_matches_its_documentation() {
        let mut events = Events::new(GroupId(1), PeerSet::first(2));
        events.lifecycle(Instant::from_nanos(5), NodeId(0), Incarnation(1), true);
        let story = [
            at(0).prepare(b(1, 0), 3),
            at(1).promise(b(1, 0), &[(2, b(0, 1), 9), (3, b(1, 0), 10)]),
            at(0).propose(b(1, 0), 3, 10, &[0, 1], &[(0, 1 << 32), (1 << 63, 77), (1 << 63, 78), (4, 77)]),
            at(1).accept(3, b(1, 0), 10),
            at(1).incarnation(2).amnesiac(),
            at(1).incarnation(2).restart_from(b(1, 0), 2, &[]),
            at(1).snapshot(3, 254),
            at(1).trim(3),
            at(1).install(3, 254),
            at(1).apply(3, 10, 255, &[(4, 77), (1 << 63, 78)]),
            at(0).ask(b(1, 0), 4, 2),
            at(0).read(b(1, 0), 4, 2, &[0, 1]),
            at(1).halt("a \"bad\" disk"),
        ];
        let result = feed(&story, |by, step| {
            events.step(by, step);
            Ok(())
        });
        assert_eq!(result, Ok(()));
        let expected = r#"{"e":"config","t":0,"g":1,"voters":[0,1]}
{"e":"start","t":5,"g":1,"n":0,"i":1}
{"e":"prepare","t":0,"g":1,"n":0,"i":1,"b":256,"s":3}
{"e":"promise","t":0,"g":1,"n":1,"i":1,"b":256,"s":0,"acc":[[2,1,"0000000000000009"],[3,256,"000000000000000a"]],"volatile":[3]}
{"e":"propose","t":0,"g":1,"n":0,"i":1,"b":256,"s":3,"v":"000000000000000a","q":[0,1],"c":[[0,1],[1,1],[1,2],[2,1]]}
{"e":"accept","t":0,"g":1,"n":1,"i":1,"b":256,"s":3,"v":"000000000000000a"}
{"e":"amnesiac","t":0,"g":1,"n":1,"i":2}
{"e":"restart","t":0,"g":1,"n":1,"i":2,"b":256,"s":2,"acc":[]}
{"e":"snapshot","t":0,"g":1,"n":1,"i":1,"s":3,"d":"00000000000000fe"}
{"e":"trim","t":0,"g":1,"n":1,"i":1,"s":3}
{"e":"install","t":0,"g":1,"n":1,"i":1,"s":3,"d":"00000000000000fe"}
{"e":"apply","t":0,"g":1,"n":1,"i":1,"s":3,"v":"000000000000000a","w":"0","d":"00000000000000ff","c":[[2,1],[1,2]]}
{"e":"ask","t":0,"g":1,"n":0,"i":1,"b":256,"s":4,"r":2}
{"e":"read","t":0,"g":1,"n":0,"i":1,"b":256,"s":4,"r":2,"q":[0,1]}
{"e":"halt","t":0,"g":1,"n":1,"i":1,"cause":1,"why":"a \"bad\" disk"}
"#;
        assert_eq!(events.lines(), expected);
    }
}
