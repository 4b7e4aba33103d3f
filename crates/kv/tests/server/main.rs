//! The server as a client sees it: bytes in and bytes out, over an in-memory stream, with a single store in place of
//! the replicas.

mod fuzz;
mod harness;
mod http;
mod keyspace;
mod limits;
mod order;
mod transactions;
mod transcripts;
mod watch;
