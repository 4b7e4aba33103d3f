//! Feeds damaged copies of the tests' inputs to the decoders.

use seedfast_harness::sampler::{Draw, Draws};

/// Number of random mutations of each input, unless `SEEDFAST_WIRE_MUTATIONS` names another.
const MUTATIONS: u64 = 200;
/// Bytes that are limits of numbers, or open something in one of the syntaxes.
const SPECIAL: &[u8] = b"\0\x01\x02\x08\x7f\x80\xc3\xfb\xfe\xff9-'\"\\$?*/%\r\n";

fn mutate(bytes: &mut Vec<u8>, draw: &mut Draw) {
    let [at, other] = [(); 2].map(|()| draw.between(0, bytes.len() as u64) as usize);
    let length = draw.one_of(&[1, 1, 1, 2, 4, 8, 40]);
    let part = |start: usize| start..bytes.len().min(start + length);
    let replaced = part(at);
    let (replaced, new) = match draw.between(0, 5) {
        0 => (replaced, Vec::new()),
        1 => (at..at, bytes[part(other)].repeat(draw.one_of(&[1, 1, 20]))),
        2 => (replaced, bytes[part(other)].to_vec()),
        3 => (replaced.clone(), vec![draw.one_of(SPECIAL); replaced.len()]),
        _ => (replaced.clone(), replaced.map(|at| bytes[at] ^ 1 << draw.between(0, 7)).collect()),
    };
    bytes.splice(replaced, new);
}

/// Decodes the input cut and damaged at every byte, and then with seeded mutations. Each result must be one line.
pub(super) fn fuzz(input: &[u8], decode: impl Fn(&[u8]) -> String) {
    let check = |bytes: &[u8]| {
        let text = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| decode(bytes)));
        assert!(
            text.is_ok_and(|text| !text.contains(char::is_control)),
            "the input is {}",
            bytes.escape_ascii()
        );
    };
    for at in 0..input.len() {
        check(&input[..at]);
        for byte in [0, b'9', 0xfe, 0xff] {
            check(&[&input[..at], &[byte], &input[at + 1..]].concat());
        }
    }
    let mutations =
        std::env::var("SEEDFAST_WIRE_MUTATIONS").map_or(MUTATIONS, |text| text.parse().expect("a number"));
    let mut draw = Draws::new("wire", input.len() as u64).of("mutations");
    for _ in 0..mutations {
        let mut bytes = input.to_vec();
        (0..draw.between(1, 4)).for_each(|_| mutate(&mut bytes, &mut draw));
        check(&bytes);
    }
}
