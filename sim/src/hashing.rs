//! Hashes the inputs of a run, such as executables.
//!
//! The hasher is generic, and so is compiled with its caller. In `campaign`, which is seldom optimised, it would be slow.

use std::io::{self, Read};
use twox_hash::XxHash3_128;

/// Hashes bytes that may be more than the memory holds.
pub fn hash_in_pieces(source: &mut dyn Read) -> io::Result<u128> {
    let mut hasher = XxHash3_128::new();
    let mut piece = vec![0; 64 << 10];
    loop {
        match source.read(&mut piece)? {
            0 => return Ok(hasher.finish_128()),
            length => hasher.write(&piece[..length]),
        }
    }
}
