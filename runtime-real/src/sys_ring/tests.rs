//! The end of a runtime while a device does not respond.

use super::{RequestSlot, RingCompletion, RingRequest, SubmittedRequest};
use crate::Options;
use crate::machine::{Machine, Owner};
use std::os::fd::OwnedFd;
use std::rc::Rc;

/// Owns two requests: one that the kernel never receives, in this slot, and another one, whose completion ends it.
struct Client {
    hanging: usize,
}

impl Owner for Client {
    fn completed(self: Rc<Self>, machine: &Rc<Machine>, _: RingCompletion) {
        machine.ring.borrow_mut().slots[self.hanging].entry = None;
    }
}

#[test]
fn a_request_that_hangs_does_not_delay_the_completions_of_the_others() {
    let machine = Machine::new(Options::new()).expect("a runtime");
    let (reader, _writer) = std::io::pipe().expect("a pipe");
    let pipe = Rc::new(OwnedFd::from(reader));
    let listen = || RingRequest::Listen { pipe: pipe.clone(), into: Vec::with_capacity(8) };
    let client = Rc::new(Client { hanging: machine.ring.borrow().slots.len() });
    let owner: Rc<dyn Owner> = client.clone();
    let hanging = SubmittedRequest { request: listen(), owner, tag: 0 };
    machine.ring.borrow_mut().slots.push(RequestSlot { generation: 1, entry: Some(hanging) });
    machine.submit(listen(), client, 0);
    assert!(machine.close(), "the completion was delivered only after the wait");
}
