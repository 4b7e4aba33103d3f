//! Collects how processes describe their states, so that a report can name the turns that changed them.

use seedfast_boundary::Process;

/// Maximum number of bytes that are kept of a description.
const MAX_LENGTH: usize = 1_000;
/// Maximum number of bytes that processes format in one run. A description may contain a whole log.
const MAX_FORMATTED: usize = 128 << 20;

/// A turn after which a process describes its state differently.
#[derive(Clone, Debug)]
pub struct StateChange {
    /// The index of the turn's event in the trace.
    pub event: u64,
    /// The node of the process.
    pub node: u8,
    /// The new description.
    pub state: String,
}

#[derive(Default)]
pub(crate) struct StateLog {
    pub(crate) changes: Vec<StateChange>,
    /// The place of each node's latest change.
    latest: Vec<Option<usize>>,
    formatted: usize,
}

impl StateLog {
    pub(super) fn add_turn(&mut self, event: u64, node: u8, process: &dyn Process) {
        if self.formatted > MAX_FORMATTED {
            // The changes so far would be taken for the last ones.
            return self.changes.clear();
        }
        // A campaign does not ask for the state, so a panic here must not change the run.
        let Ok(Some(state)) = crate::panics::catch(|| process.describe_state()) else { return };
        self.formatted += state.len();
        let state = &state[..state.floor_char_boundary(MAX_LENGTH)];
        let place = usize::from(node);
        self.latest.resize(self.latest.len().max(place + 1), None);
        if self.latest[place].is_none_or(|latest| self.changes[latest].state != state) {
            self.latest[place] = Some(self.changes.len());
            self.changes.push(StateChange { event, node, state: state.to_owned() });
        }
    }
}
