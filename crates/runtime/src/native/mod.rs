//! Requests and responses on a client's stream. Both are opaque bytes, so this connects clients to any process.

pub(crate) mod connections;
pub mod frame;
pub(crate) mod passwords;
pub(crate) mod serve;
