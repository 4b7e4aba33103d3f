//! The owner's end of a one-sided connection: it accepts one peer for each grant, and reports the writes that wake it.

use super::{CompletionWatch, OneSidedInputs};
use crate::machine::Machine;
use crate::sys_nvm::Mapping;
use crate::sys_rdma::{QueuePair, RdmaEvent, RdmaId};
use crate::sys_region::{RegisteredRange, RemoteAddress};
use crate::sys_verbs::WorkCompletion;
use seedfast_boundary::codec::{Malformed, Reader, Write};
use seedfast_boundary::storage::Range;
use seedfast_boundary::{Input, NodeId};
use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::Poll;

/// Begins the request for a one-sided connection. The number of the region follows.
pub(super) const PROTOCOL: &[u8] = b"seedfast region 1";
/// Number of writes that can wake this process before it has run.
const RECEIVES: usize = 256;

/// What the owner sends when it accepts the connection.
#[derive(Clone, Copy)]
pub(super) struct GrantTerms {
    pub(super) address: RemoteAddress,
    pub(super) length: u32,
    /// Whether a write is durable once the card has passed it on to memory.
    pub(super) is_persistent: bool,
}

impl GrantTerms {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.u64(self.address.start);
        bytes.u32(self.address.key);
        bytes.u32(self.length);
        bytes.u8(self.is_persistent.into());
        bytes
    }

    /// Decodes the terms. The connection manager pads them with zeros.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let address = RemoteAddress { start: fields.u64()?, key: fields.u32()? };
        Ok(GrantTerms { address, length: fields.u32()?, is_persistent: fields.u8()? == 1 })
    }
}

/// A range of memory that one peer may write to. Dropping it is the revocation.
pub(crate) struct OpenGrant {
    pub(crate) to: NodeId,
    pub(crate) memory: Rc<RefCell<Mapping>>,
    pub(crate) range: Range,
    pub(crate) is_persistent: bool,
    pub(crate) inputs: Rc<OneSidedInputs>,
    pub(crate) connection: GrantConnection,
}

/// The one connection that a grant ever has.
pub(crate) enum GrantConnection {
    Awaited,
    Open { pair: Rc<QueuePair>, _registration: RegisteredRange },
    Ended,
}

impl GrantConnection {
    fn uses(&self, used: &Rc<QueuePair>) -> bool {
        matches!(self, GrantConnection::Open { pair, .. } if Rc::ptr_eq(pair, used))
    }
}

impl Drop for GrantConnection {
    fn drop(&mut self) {
        // The card loses its access right after this, when the registration is dropped. The event of the disconnection
        // ends the task, which frees the queue pair.
        if let GrantConnection::Open { pair, .. } = self {
            pair.disconnect();
        }
    }
}

/// Accepts a request if it names a grant that has no connection yet. Otherwise it is rejected.
pub(super) fn accept(machine: &Rc<Machine>, id: RdmaId, request: &[u8]) -> io::Result<()> {
    let region = request.first_chunk().map(|bytes| u32::from_le_bytes(*bytes));
    let mut grants = machine.grants.borrow_mut();
    let named = region.and_then(|region| Some((region, grants.get_mut(&region)?)));
    let (region, grant) = named
        .filter(|(_, grant)| matches!(grant.connection, GrantConnection::Awaited))
        .ok_or(io::ErrorKind::NotFound)?;
    let pair = Rc::new(QueuePair::new(id, 1, RECEIVES, 1)?);
    let mut watch = CompletionWatch::new(machine, &pair)?;
    let registered = RegisteredRange::new(&pair, grant.memory.clone(), grant.range, true)?;
    let post_receive = |pair: &QueuePair| pair.post_request(0, pair.buffer(0, 0), None);
    (0..RECEIVES).try_for_each(|_| post_receive(&pair))?;
    let length = grant.range.length as u32;
    let terms = GrantTerms { address: registered.address(), length, is_persistent: grant.is_persistent };
    pair.open(false, &terms.encode(), super::READS)?;
    grant.connection = GrantConnection::Open { pair: pair.clone(), _registration: registered };
    let (from, inputs, host) = (grant.to, grant.inputs.clone(), machine.clone());
    drop(grants);
    machine.spawn(Box::pin(poll_fn(move |cx| {
        let mut is_over = !watch.poll(&pair, cx, |event| matches!(event, RdmaEvent::Established(_)));
        let mut completions = [WorkCompletion::default(); RECEIVES];
        let polled = pair.poll(&mut completions);
        is_over |= polled.is_err();
        for completion in &completions[..polled.unwrap_or(0)] {
            is_over |= completion.status != 0 || post_receive(&pair).is_err();
            if !is_over {
                watch.saw_completion();
                host.rdma.borrow_mut().region_wakeups += 1;
                let at = u32::from_le_bytes(completion.immediate).into();
                inputs.push(Input::Landed {
                    from,
                    region,
                    range: Range { at, length: completion.length.into() },
                });
            }
        }
        if !is_over {
            return Poll::Pending;
        }
        // Both ends have to disconnect (`rdma_disconnect(3)`), and a device cannot be removed while it has ids.
        if let Some(grant) = host.grants.borrow_mut().get_mut(&region)
            && grant.connection.uses(&pair)
        {
            grant.connection = GrantConnection::Ended;
        }
        Poll::Ready(())
    })));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_decoded_with_padding_and_refused_if_cut_short() {
        let terms = GrantTerms {
            address: RemoteAddress { start: 1 << 40, key: 7 },
            length: 4096,
            is_persistent: true,
        };
        let decoded =
            GrantTerms::decode(&[terms.encode(), vec![0; 100]].concat()).expect("they are complete");
        assert_eq!((decoded.address.start, decoded.address.key, decoded.length), (1 << 40, 7, 4096));
        assert!(decoded.is_persistent && GrantTerms::decode(&terms.encode()[..16]).is_err());
    }
}
