//! The portable back end gets only one event for all that arrives between two polls.

use seedfast_core::runtime::{Listener, Runtime, accept, read};
use seedfast_runtime_real::{IoBackend, Options, run};
use std::io::Write;
use std::net::TcpStream;

#[test]
fn connections_bytes_and_ends_that_share_one_event_are_all_delivered() {
    run(Options::new().backend(IoBackend::Portable), |runtime| async move {
        assert_eq!((runtime.backend(), runtime.fallback_reason()), (IoBackend::Portable, None));
        let mut listener = runtime.listen("127.0.0.1:0").await.expect("loopback");
        // More clients than one poll accepts have come and gone before the first poll.
        let clients = 100;
        for _ in 0..clients {
            TcpStream::connect(listener.address()).and_then(|mut to| to.write_all(b"bye")).expect("loopback");
        }
        for _ in 0..clients {
            let mut stream = accept(&mut listener).await.expect("a client");
            let mut bytes = Vec::new();
            while read(&mut stream, &mut bytes, 64).await.expect("loopback") > 0 {}
            assert_eq!(bytes, b"bye");
        }
    })
    .expect("a runtime");
}
