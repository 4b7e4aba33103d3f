//! The canary that gives a client an earlier response.
//!
//! It is the first response of its kind, and it also replaces the final ones. A model that permits stale reads would accept
//! a more recent one.

use super::ProtocolClients;
use seedfast_boundary::Buffer;
use seedfast_sim::ClientOutbox;
use seedfast_typed::{TypedService, decode, encode, first_variant, nested_variants};

/// The variants of a request and of its response. Even a weak judge would reject a response of another variant.
#[derive(Clone, Copy, PartialEq)]
struct ResponseKind {
    request: Option<u32>,
    response: Option<u32>,
}

#[derive(Default)]
pub(super) struct EarlierResponses {
    /// They are encoded, because a response need not be `Clone`.
    first: Vec<(ResponseKind, Buffer)>,
    pub(super) has_replaced: bool,
}

impl<S: TypedService> ProtocolClients<S> {
    /// Replaces the response of a request that has completed, in a run with this canary.
    pub(super) fn sabotage_response(&mut self, index: usize, out: &mut dyn ClientOutbox) {
        let issued = &mut self.issued[index];
        let (Some(earlier), Some(response)) = (&mut self.earlier_responses, &mut issued.response) else {
            return;
        };
        let kind =
            ResponseKind { request: nested_variants(&*issued.request), response: first_variant(response) };
        let own = encode(response, out.buffer());
        let fitting = earlier.first.iter().filter(|(other, _)| *other == kind).find_map(|(_, bytes)| {
            let first = decode::<S::Response>(bytes).ok()?;
            self.source.may_get(issued.client, &first).then(|| (first, **bytes != *own))
        });
        match fitting {
            Some((first, differs)) => {
                earlier.has_replaced |= differs;
                *response = first;
            }
            None if self.source.may_get(issued.client, response) => earlier.first.push((kind, own)),
            None => {}
        }
    }
}
