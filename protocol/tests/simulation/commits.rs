//! The ready judges of a replicated log, on a primary that commits what all nodes have stored.

use crate::steps::panic_of;
use crate::{violation_of, violations, warnings};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{NoClients, ReplicatedLog};
use serde::{Deserialize, Serialize};

const PRIMARY: NodeId = NodeId(0);

#[derive(Clone, Copy, PartialEq)]
enum MirrorBug {
    None,
    /// The primary counts only itself.
    CommitsAlone,
    /// A node restarts with an empty log.
    LosesLog,
    /// So it does, and the primary then appends nothing, so that no later commit contradicts the lost ones.
    LosesLogSilently,
    /// The primary commits an entry that no node has.
    CommitsAhead,
    NeverCommits,
}

#[derive(Debug, Serialize, Deserialize)]
enum MirrorMessage {
    Entries { entries: Vec<u64>, commit: usize },
    Stored(usize),
}

struct Mirror {
    bug: MirrorBug,
    log: TypedLog<u64>,
    /// The durable entries.
    entries: Vec<u64>,
    commit: usize,
    stored: [usize; 3],
    is_first_incarnation: bool,
}

impl Mirror {
    fn is_idle(&self) -> bool {
        self.log.is_ready() && self.log.durable() == self.log.appended()
    }
}

impl TypedProcess for Mirror {
    type Message = MirrorMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.is_first_incarnation = start.incarnation.0 == 1;
        self.log.open(start, DeviceId(0), cx.out);
        if cx.node == PRIMARY {
            self.timer(TimerId(0), cx);
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        if !event.is_recovery || !matches!(self.bug, MirrorBug::LosesLog | MirrorBug::LosesLogSilently) {
            self.entries.extend(event.records);
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.set_timer(id, Duration::from_millis(100));
        if self.is_idle() && (self.is_first_incarnation || self.bug != MirrorBug::LosesLogSilently) {
            self.stored[0] = self.entries.len();
            cx.broadcast(&MirrorMessage::Entries { entries: self.entries.clone(), commit: self.commit });
            _ = self.log.append(cx.random.next());
        }
    }

    fn receive(&mut self, from: NodeId, message: MirrorMessage, cx: &mut Context<'_, Self>) {
        match message {
            MirrorMessage::Entries { entries, commit } if self.is_idle() => {
                self.commit = self.commit.max(commit.min(self.entries.len()));
                cx.send(from, &MirrorMessage::Stored(self.entries.len()));
                entries.iter().skip(self.entries.len()).for_each(|entry| _ = self.log.append(*entry));
            }
            MirrorMessage::Entries { .. } => {}
            MirrorMessage::Stored(_) if self.bug == MirrorBug::NeverCommits => {}
            MirrorMessage::Stored(length) => {
                self.stored[usize::from(from.0)] = length;
                let counted = if self.bug == MirrorBug::CommitsAlone { 1 } else { 3 };
                self.commit = self.commit.max(*self.stored[..counted].iter().min().unwrap());
                self.commit += usize::from(self.bug == MirrorBug::CommitsAhead);
            }
        }
    }
}

impl ReplicatedLog for Mirror {
    type Entry = u64;

    fn commit_index(&self) -> Option<u64> {
        self.log.is_ready().then_some(self.commit as u64)
    }

    fn entry(&self, index: u64) -> Option<u64> {
        self.entries.get(index as usize - 1).copied().filter(|_| index > self.snapshot_index())
    }

    /// Every fourth commit hides the entries up to it, at once.
    fn snapshot_index(&self) -> u64 {
        self.commit as u64 / 4 * 4
    }
}

fn mirrors(bug: MirrorBug) -> Protocol<NoClients<Mirror>> {
    let mirror = move |_: &NodeConfig| Mirror {
        bug,
        log: TypedLog::default(),
        entries: Vec::new(),
        commit: 0,
        stored: [0; 3],
        is_first_incarnation: true,
    };
    Protocol::without_clients("mirrors", 3, mirror).commits_survive::<Mirror>()
}

#[test]
fn a_correct_log_with_snapshots_holds() {
    let correct = mirrors(MirrorBug::None).electable_hold_commits(|_, _: &Mirror, _| true);
    assert_eq!(violations(&correct, 100).next(), None);
}

#[test]
fn a_commit_is_remembered_across_restarts() {
    let what = violation_of(&mirrors(MirrorBug::LosesLog), "commits survive restarts");
    assert!(what.contains(" at index ") && what.contains("was committed"), "{what}");
}

#[test]
fn a_commit_that_no_node_has_at_the_end_is_lost() {
    let message = panic_of(|| {
        mirrors(MirrorBug::LosesLogSilently).directed().run(|cluster| {
            cluster.run_for(Duration::from_secs(1));
            (0..3).for_each(|node| cluster.crash(node));
        })
    });
    assert!(message.contains("were committed, but no node has them all"), "{message}");
}

#[test]
fn only_an_electable_node_needs_all_commits() {
    let eager = || mirrors(MirrorBug::CommitsAlone);
    let fixed_primary = eager().electable_hold_commits(|node, _: &Mirror, _| node == PRIMARY);
    assert_eq!(violations(&fixed_primary, 20).next(), None);

    let with_failover = eager().electable_hold_commits(|_, _: &Mirror, _| true);
    let what = violation_of(&with_failover, "electable nodes hold all commits");
    assert!(what.contains("could be elected, but lacks the committed entry at index "), "{what}");
}

#[test]
fn a_commit_index_beyond_the_log_is_reported() {
    let protocol = mirrors(MirrorBug::CommitsAhead).faults(&[]);
    let what = violation_of(&protocol, "commits survive restarts");
    assert!(what.contains("but neither an entry nor a snapshot at index "), "{what}");
}

#[test]
fn a_judge_that_saw_no_commit_or_no_electable_node_is_doubtful() {
    let correct = || mirrors(MirrorBug::None).faults(&[]);
    assert!(warnings(&correct().electable_hold_commits(|node, _: &Mirror, _| node == PRIMARY), 3).is_empty());
    assert_eq!(warnings(&correct().electable_hold_commits(|_, _: &Mirror, _| false), 3), ["no-electable"]);
    assert_eq!(warnings(&mirrors(MirrorBug::NeverCommits).faults(&[]), 3), ["no-commits"]);
}
