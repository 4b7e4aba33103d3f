//! A client's outbox that reports every request to the judge.

use crate::oracles::Judge;
use seedfast_core::{BufferMut, Instant};
use seedfast_sim::{ClientId, ClientOutbox, ClientOutput};

pub(super) struct Watched<'a> {
    pub(super) out: &'a mut dyn ClientOutbox,
    pub(super) judge: &'a mut Judge,
    pub(super) client: ClientId,
    pub(super) now: Instant,
}

impl ClientOutbox for Watched<'_> {
    fn buffer(&mut self) -> BufferMut {
        self.out.buffer()
    }

    fn push(&mut self, output: ClientOutput) {
        self.judge.requested(self.now, self.client, &output);
        self.out.push(output);
    }
}
