//! XXH3-64 of bytes that are mostly zero.
//!
//! Traces record this hash of every read, so another function would make stored runs differ. Most of a journal
//! was never written, and the library has no way to skip them. A block of zeros adds the same value to the accumulator
//! wherever it lies, so its bytes need not be loaded. The steps and their names are those of the xxHash specification.

use std::array;
use std::ops::Range;
use twox_hash::XxHash3_64;
use twox_hash::xxhash3_64::SecretBuffer;

const STRIPE: usize = 64;
const BLOCK: usize = 16 * STRIPE;

const PRIME32: [u64; 3] = [0x9e37_79b1, 0x85eb_ca77, 0xc2b2_ae3d];
const PRIME64: [u64; 5] = [
    0x9e37_79b1_85eb_ca87,
    0xc2b2_ae3d_27d4_eb4f,
    0x1656_67b1_9e37_79f9,
    0x85eb_ca77_c2b2_ae63,
    0x27d4_eb2f_1656_67c5,
];

type Lanes = [u64; 8];

/// Returns the hash of `bytes`, which are zero outside `parts`.
pub(super) fn sparse_hash(bytes: &[u8], parts: &[Range<usize>]) -> u64 {
    // The library is about four times as fast on bytes that have to be read, and hashes short inputs in other ways.
    if bytes.len() < BLOCK || parts.iter().map(Range::len).sum::<usize>() > bytes.len() / 4 {
        return XxHash3_64::oneshot(bytes);
    }
    let mut is_written = vec![false; bytes.len().div_ceil(BLOCK)];
    for part in parts {
        is_written[part.start / BLOCK..part.end.div_ceil(BLOCK)].fill(true);
    }
    let secret = SecretBuffer::default().into_secret();
    let (blank, scramble_key) =
        (sum_of_stripes(&[0; BLOCK], secret), lanes(&secret[secret.len() - STRIPE..]));
    let ([p1, p2, p3], [q1, q2, q3, q4, q5]) = (PRIME32, PRIME64);
    let mut accumulator = [p3, q1, q2, q3, q4, p2, q5, p1];

    // The last block is not scrambled, even if it is whole.
    let (blocks, rest) = bytes[..bytes.len() - 1].as_chunks::<BLOCK>();
    for (block, is_written) in blocks.iter().zip(is_written) {
        let sum = add(accumulator, if is_written { sum_of_stripes(block, secret) } else { blank });
        accumulator =
            array::from_fn(|lane| (sum[lane] ^ (sum[lane] >> 47) ^ scramble_key[lane]).wrapping_mul(p1));
    }
    accumulator = add(accumulator, sum_of_stripes(rest, secret));
    let last_stripe = sum_of_stripes(&bytes[bytes.len() - STRIPE..], &secret[secret.len() - STRIPE - 7..]);
    merge(add(accumulator, last_stripe), lanes(&secret[11..]), bytes.len() as u64)
}

#[inline(always)]
fn lanes(bytes: &[u8]) -> Lanes {
    let (words, _) = bytes[..STRIPE].as_chunks();
    array::from_fn(|lane| u64::from_le_bytes(words[lane]))
}

#[inline(always)]
fn add(mut left: Lanes, right: Lanes) -> Lanes {
    for lane in 0..8 {
        left[lane] = left[lane].wrapping_add(right[lane]);
    }
    left
}

/// Returns what the whole stripes of a block add to the accumulator.
fn sum_of_stripes(block: &[u8], secret: &[u8]) -> Lanes {
    let (mut words, mut products) = ([0; 8], [0; 8]);
    for (stripe, key) in block.as_chunks::<STRIPE>().0.iter().zip(secret.windows(STRIPE).step_by(8)) {
        // Without LTO, the closures of `array::from_fn` would not be inlined here.
        for lane in 0..8 {
            let data = u64::from_le_bytes(stripe.as_chunks().0[lane]);
            let keyed = data ^ u64::from_le_bytes(key.as_chunks().0[lane]);
            words[lane] = data.wrapping_add(words[lane]);
            products[lane] = (keyed & 0xffff_ffff).wrapping_mul(keyed >> 32).wrapping_add(products[lane]);
        }
    }
    add(products, array::from_fn(|lane| words[lane ^ 1]))
}

/// Folds the accumulator into the hash of `length` bytes.
fn merge(accumulator: Lanes, key: Lanes, length: u64) -> u64 {
    let keyed = |lane: usize| u128::from(accumulator[lane] ^ key[lane]);
    let mut hash = length.wrapping_mul(PRIME64[0]);
    for lane in [0, 2, 4, 6] {
        let product = keyed(lane) * keyed(lane + 1);
        hash = hash.wrapping_add(product as u64 ^ (product >> 64) as u64);
    }
    hash = (hash ^ (hash >> 37)).wrapping_mul(0x1656_6791_9e37_79f9);
    hash ^ (hash >> 32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::mix;

    #[test]
    fn the_hash_equals_that_of_the_library() {
        let lengths = [0, 240, 1023, 1024, 1025, 1088, 1089, 2048, 65_537, 70_000, 512 << 10];
        for (length, seed) in lengths.into_iter().flat_map(|length| (0..20).map(move |seed| (length, seed))) {
            let draw = |index: usize, bound: usize| mix((1_000 * seed + index) as u64) as usize % (bound + 1);
            // Parts may overlap and come in any order, as writes in flight do. Some end with the bytes.
            let part = |index| {
                let end = if seed % 3 == index { length } else { draw(2 * index, length) };
                end.saturating_sub(draw(2 * index + 1, length / 12))..end
            };
            let parts: Vec<_> = (0..seed % 5).map(part).collect();
            let mut bytes = vec![0; length];
            parts.iter().cloned().flatten().for_each(|at| bytes[at] = mix(at as u64) as u8);
            assert_eq!(sparse_hash(&bytes, &parts), XxHash3_64::oneshot(&bytes), "{length} bytes, {parts:?}");
        }
    }
}
