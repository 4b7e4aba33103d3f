//! Connections of clients to a replica, with TLS and a password if it requires them.

mod resp;

#[doc(hidden)]
pub use resp::RespConnection;
#[doc(inline)]
pub use seedfast_node::access::{Access, BlockingStream, LONGEST_PASSWORD};
#[doc(hidden)]
pub use seedfast_node::access::{
    client_of, provider, read_authorities, read_certificates, read_passwords, trusting,
};
