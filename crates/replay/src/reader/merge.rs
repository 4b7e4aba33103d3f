//! Merges the turns of all nodes by time, except that an arrival waits for its send, whatever their clocks read.

use super::links::RecordedLinks;
use super::{RecordedTurn, clocks};
use seedfast_campaign::user_error::UserError;
use std::collections::VecDeque;

/// The [size](RecordedTurn::size) of the turns that are read ahead, because later arrivals decide on the sends of earlier
/// ones. The oldest half is returned before more are read.
const LOOK_AHEAD: usize = 32 << 20;

/// Returns the next turn of a node.
type TurnSource<'a> = Box<dyn FnMut(usize) -> Result<Option<RecordedTurn>, UserError> + 'a>;

pub(crate) struct MergedTurns<'a> {
    source: TurnSource<'a>,
    /// The next turn of each node.
    next: Vec<Option<RecordedTurn>>,
    /// When the latest recording of each node began.
    began: Vec<i128>,
    links: RecordedLinks,
    next_id: u64,
    /// The turns that are merged but not returned, each with its size, and the sum of those.
    ahead: VecDeque<(RecordedTurn, usize)>,
    size: usize,
}

impl<'a> MergedTurns<'a> {
    pub(super) fn new(nodes: usize, source: TurnSource<'a>) -> Result<Self, UserError> {
        let mut merged = MergedTurns {
            source,
            next: (0..nodes).map(|_| None).collect(),
            began: vec![0; nodes],
            links: RecordedLinks::default(),
            next_id: 1,
            ahead: VecDeque::new(),
            size: 0,
        };
        (0..nodes).try_for_each(|node| merged.advance(node, 0))?;
        Ok(merged)
    }

    /// Returns the next turn, with the ids of its messages.
    pub(crate) fn next_turn(&mut self) -> Result<Option<RecordedTurn>, UserError> {
        if self.size < LOOK_AHEAD / 2 && self.next.iter().any(Option::is_some) {
            while self.size < LOOK_AHEAD
                && let Some(node) = self.next_node()
            {
                self.merge(node)?;
            }
            let turns = self.ahead.iter_mut().rev();
            self.links.keep_in_order(turns.filter_map(|(turn, _)| Some((turn.arrival?, &mut turn.received))));
        }
        let Some((mut turn, size)) = self.ahead.pop_front() else { return Ok(None) };
        self.size -= size;
        turn.received =
            turn.received.filter(|id| turn.arrival.is_some_and(|message| self.links.take(message, *id)));
        Ok(Some(turn))
    }

    /// Reads the next turn of a node, which is no earlier than `earliest`.
    fn advance(&mut self, node: usize, earliest: i128) -> Result<(), UserError> {
        self.next[node] = (self.source)(node)?;
        if let Some(turn) = &mut self.next[node] {
            turn.at = turn.at.max(earliest);
            self.began[node] = turn.began;
        }
        Ok(())
    }

    /// Returns the sender of the message that a turn receives, and the latest time of that send.
    fn deadline(&self, turn: &RecordedTurn) -> Option<(usize, i128)> {
        let message = turn.arrival?;
        let sender = usize::from(message.from.0);
        Some((sender, self.links.deadline(message, turn.at, *self.began.get(sender)?)))
    }

    /// Returns the node whose next turn may still send what that of `node` receives.
    fn awaited(&self, node: usize) -> Option<usize> {
        let (sender, deadline) = self.deadline(self.next[node].as_ref()?)?;
        (self.next[sender].as_ref()?.at <= deadline).then_some(sender)
    }

    /// Returns the node with the earliest turn, or the one for which that waits.
    fn next_node(&self) -> Option<usize> {
        let times = self.next.iter().enumerate().filter_map(|(node, turn)| Some((turn.as_ref()?.at, node)));
        let (_, mut node) = times.min()?;
        let mut waiting = Vec::new();
        while let Some(sender) = self.awaited(node) {
            waiting.push(node);
            // Of nodes that wait for each other, one that has a send for its arrival needs no other.
            if let Some(first) = waiting.iter().position(|waiting| *waiting == sender) {
                let rank = |node: &usize| {
                    let turn = self.next[*node].as_ref()?;
                    Some((!self.links.has_send(turn.arrival?), turn.at))
                };
                return waiting.drain(first..).min_by_key(rank);
            }
            node = sender;
        }
        Some(node)
    }

    fn merge(&mut self, node: usize) -> Result<(), UserError> {
        let mut turn = self.next[node].take().expect("only a node with a turn is chosen");
        if let Some((message, (_, deadline))) = turn.arrival.zip(self.deadline(&turn))
            && let Some((id, sent)) = self.links.arrive(message, deadline)
        {
            turn.received = Some(id);
            // As with a Lamport clock, the order of the times is a causal one too.
            turn.at = turn.at.max(sent + 1);
        }
        turn.first_id = self.next_id;
        self.next_id += turn.message_count();
        for (message, id) in clocks::sent(turn.node, &turn.turn).zip(turn.first_id..) {
            self.links.send(message, id, turn.at);
        }
        let earliest = turn.at + 1;
        let size = turn.size();
        self.size += size;
        self.ahead.push_back((turn, size));
        self.advance(node, earliest)
    }
}
