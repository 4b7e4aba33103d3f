//! Hashes the inputs of a run, such as executables.
//!
//! The hasher is generic, and so is compiled with its caller. In `campaign`, which is seldom optimised, it would be slow.

use std::hash::Hasher;
use std::io::{self, Read};
use twox_hash::{XxHash3_64, XxHash3_128};

/// Hashes bytes that may be more than the memory holds.
pub fn hash_in_pieces(source: &mut dyn Read) -> io::Result<u128> {
    let mut hasher = XxHash3_128::new();
    each_piece(source, |piece| hasher.write(piece))?;
    Ok(hasher.finish_128())
}

/// Returns the [checksum](seedfast_boundary::checksum::xxh3_64) of all bytes of `source`. For an executable, this takes
/// a fraction of the time in which the kernel provides the memory to read it whole.
pub fn checksum_in_pieces(source: &mut dyn Read) -> io::Result<u64> {
    let mut hasher = XxHash3_64::new();
    each_piece(source, |piece| hasher.write(piece))?;
    Ok(hasher.finish())
}

fn each_piece(source: &mut dyn Read, mut take: impl FnMut(&[u8])) -> io::Result<()> {
    let mut piece = vec![0; 64 << 10];
    loop {
        match source.read(&mut piece)? {
            0 => return Ok(()),
            length => take(&piece[..length]),
        }
    }
}

#[cfg(test)]
mod tests {
    use seedfast_boundary::checksum::xxh3_64;
    use seedfast_boundary::random::mix;

    /// Stored bundles name old programs by this checksum.
    #[test]
    fn the_checksum_of_pieces_is_that_of_the_whole() {
        let bytes: Vec<u8> = (1..200_000).map(|index| mix(index) as u8).collect();
        for length in [0, 40, 240, 241, 64 << 10, (64 << 10) + 1, bytes.len()] {
            let whole = &bytes[..length];
            assert_eq!(super::checksum_in_pieces(&mut &*whole).unwrap(), xxh3_64(whole), "{length} bytes");
        }
    }
}
