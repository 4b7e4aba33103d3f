//! The selection of a replica and of a response, for a client of the native protocol.

use crate::native::frame::{InvalidFrame, take_answer};
use alloc::vec::Vec;
use seedfast_core::client::Response;
use seedfast_core::{Buffer, NodeId, SessionId};

/// A connection to one replica of a cluster at a time. `P` is an address, and `S` an open stream.
#[derive(Debug)]
pub struct Way<P, S> {
    places: Vec<(NodeId, P)>,
    /// The index of the selected replica in `places`.
    at: usize,
    stream: Option<(S, Vec<u8>)>,
}

impl<P, S> Way<P, S> {
    /// Selects the replica with index `first`, without connecting.
    ///
    /// # Panics
    /// If there is no such place.
    pub fn new(places: Vec<(NodeId, P)>, first: usize) -> Self {
        assert!(first < places.len(), "a client must know a replica");
        Way { places, at: first, stream: None }
    }

    /// Returns the address of the selected replica.
    pub fn place(&self) -> &P {
        &self.places[self.at].1
    }

    /// Opens a stream unless one is open.
    ///
    /// # Errors
    /// Those of `open`.
    pub fn open<E>(&mut self, open: impl FnOnce(&P) -> Result<S, E>) -> Result<(), E> {
        if self.stream.is_none() {
            self.stream = Some((open(&self.places[self.at].1)?, Vec::new()));
        }
        Ok(())
    }

    /// The stream, if it is open, and the bytes received on it.
    pub fn stream(&mut self) -> Option<(&mut S, &mut Vec<u8>)> {
        self.stream.as_mut().map(|(stream, came)| (stream, came))
    }

    /// Selects `node`, or the next replica if `node` is not in the list.
    pub fn turn_to(&mut self, node: Option<NodeId>) {
        let known = node.and_then(|node| self.places.iter().position(|(known, _)| *known == node));
        if known != Some(self.at) {
            self.stream = None;
            self.at = known.unwrap_or((self.at + 1) % self.places.len());
        }
    }
}

/// Takes the response to a request from the received bytes, and discards the responses before it. Without a session,
/// only the sequence number is compared.
///
/// # Errors
/// A frame is invalid, so the stream has to be closed.
pub fn take_answer_to(
    came: &mut Vec<u8>,
    session: SessionId,
    sequence: u64,
) -> Result<Option<Buffer>, InvalidFrame> {
    while let Some(answer) = take_answer(came)? {
        let response = Response::decode(&answer).map_err(|_| InvalidFrame)?;
        if response.sequence == sequence && (session == SessionId::NONE || response.session == session) {
            return Ok(Some(answer));
        }
    }
    Ok(None)
}
