//! A state on a `TypedLog`.

use seedfast_protocol::prelude::*;
use serde::{Serialize, de::DeserializeOwned};
use std::collections::VecDeque;
use std::fmt::Debug;

/// A state that changes only by records.
pub trait Recorded: Default + Serialize + DeserializeOwned {
    type Record: Copy + Debug + Serialize + DeserializeOwned;
    fn apply(&mut self, record: Self::Record);
}

/// A state, its log, and the messages that wait for the log.
pub struct GatedState<S: Recorded, M> {
    pub state: S,
    pub is_up: bool,
    pub log: TypedLog<S::Record, S>,
    held: VecDeque<(u64, NodeId, M)>,
}

impl<S: Recorded, M> Default for GatedState<S, M> {
    fn default() -> Self {
        GatedState { state: S::default(), is_up: false, log: TypedLog::default(), held: VecDeque::new() }
    }
}

impl<S: Recorded, M> GatedState<S, M> {
    pub fn write(&mut self, record: S::Record) {
        self.state.apply(record);
        if self.log.append(record).is_err() || self.log.needs_checkpoint() {
            self.log.checkpoint(&self.state).expect("the state fits");
        }
    }

    pub fn send(&mut self, to: NodeId, message: M) {
        self.held.push_back((self.log.appended(), to, message));
    }

    /// Returns whether this input has completed the recovery.
    pub fn input<P: TypedProcess<Message = M>>(&mut self, input: &Input, cx: &mut Context<'_, P>) -> bool {
        let event = self.log.input(input, cx.out);
        while let Some((_, to, message)) = self.held.pop_front_if(|held| held.0 <= self.log.durable()) {
            cx.send(to, &message);
        }
        let Some(event) = event.filter(|event| event.is_recovery) else { return false };
        self.state = event.checkpoint.unwrap_or_default();
        event.records.into_iter().for_each(|record| self.state.apply(record));
        self.is_up = true;
        true
    }
}
