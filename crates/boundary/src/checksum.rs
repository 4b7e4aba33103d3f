//! XXH3-64, the checksum of all frames and records. With the cargo feature `simd`, long inputs are hashed with
//! vector instructions that are selected at run time. The results are the same.

use crate::codec::long;
use twox_hash::XxHash3_64;

/// The first words of XXH3's default secret, and two of its primes.
const SECRET: [[u64; 2]; 4] = [
    [0xbe4b_a423_396c_feb8, 0x1cad_21f7_2c81_017c],
    [0xdb97_9083_e96d_d4de, 0x1f67_b3b7_a4a4_4072],
    [0x78e5_c0cc_4ee6_79cb, 0x2172_ffcc_7dd0_5a82],
    [0x8e24_43f7_7446_08b8, 0x4c26_3a81_e690_35e0],
];
const PRIMES: [u64; 2] = [0x9e37_79b1_85eb_ca87, 0x1656_6791_9e37_79f9];

/// Returns the checksum of `bytes`.
///
/// Most frames have 17 to 64 bytes. Their case of the algorithm is written out here, because the library's general code
/// is not inlined and loads the secret from memory.
#[inline(always)]
pub fn xxh3_64(bytes: &[u8]) -> u64 {
    let length = bytes.len();
    let words = |at| [long(bytes, at), long(bytes, at + 8)];
    match length {
        17..=32 => of_pairs(length, [words(0), words(length - 16)]),
        33..=64 => of_pairs(length, [words(0), words(length - 16), words(16), words(length - 32)]),
        _ => of_any_length(bytes),
    }
}

/// Returns the checksum of 17 to 64 bytes from pairs of their words: the first pair and the last one, and above 32 bytes
/// also the second and the second to last.
#[inline(always)]
fn of_pairs<const N: usize>(length: usize, pairs: [[u64; 2]; N]) -> u64 {
    let mut hash = (length as u64).wrapping_mul(PRIMES[0]);
    for (words, secret) in pairs.iter().zip(&SECRET) {
        let product = u128::from(words[0] ^ secret[0]) * u128::from(words[1] ^ secret[1]);
        hash = hash.wrapping_add(product as u64 ^ (product >> 64) as u64);
    }
    hash = (hash ^ hash >> 37).wrapping_mul(PRIMES[1]);
    hash ^ hash >> 32
}

#[inline(never)]
fn of_any_length(bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot(bytes)
}

/// Returns the checksum of `bytes` under `seed`.
pub fn xxh3_64_with_seed(bytes: &[u8], seed: u64) -> u64 {
    XxHash3_64::oneshot_with_seed(seed, bytes)
}

#[cfg(test)]
mod tests {
    use crate::random::mix;
    use xxhash_rust::xxh3;

    #[test]
    fn checksums_equal_those_of_another_implementation() {
        let bytes: [u8; 2200] = core::array::from_fn(|index| mix(index as u64 + 1) as u8);
        for bytes in (0..bytes.len() - 7).map(|length| &bytes[length % 7..][..length]) {
            assert_eq!(super::xxh3_64(bytes), xxh3::xxh3_64(bytes), "{} bytes", bytes.len());
            assert_eq!(super::xxh3_64_with_seed(bytes, 77), xxh3::xxh3_64_with_seed(bytes, 77));
        }
    }
}
