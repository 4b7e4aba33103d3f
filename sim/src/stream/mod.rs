//! Byte streams over the world's messages, which may be lost, duplicated and reordered: a small version of TCP, on which
//! the simulated runtime and the simulated kernel build their sockets.

mod chunk;
mod pipe;
#[cfg(test)]
mod pipe_tests;

pub use chunk::{CHUNK_HEADER, StreamChunk, flag};
pub use pipe::Pipe;
