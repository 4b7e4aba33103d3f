//! Parses sizes, for the flags of servers and for cluster files.

/// A single letter is binary and a letter with `B` is decimal, as for `dd`.
const UNITS: [(&[&str], u64); 9] = [
    (&["", "B"], 1),
    (&["K", "KiB"], 1 << 10),
    (&["M", "MiB"], 1 << 20),
    (&["G", "GiB"], 1 << 30),
    (&["T", "TiB"], 1 << 40),
    (&["kB"], 1_000),
    (&["MB"], 1_000_000),
    (&["GB"], 1_000_000_000),
    (&["TB"], 1_000_000_000_000),
];

/// Returns the bytes of a whole number with an optional unit, which may be in either case.
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim();
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let is_unit = |name: &&str| name.eq_ignore_ascii_case(unit.trim_start());
    let (_, factor) = UNITS.iter().find(|(names, _)| names.iter().any(is_unit))?;
    factor.checked_mul(digits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::parse_size;

    #[test]
    fn a_letter_is_binary_unless_only_b_follows() {
        for (texts, bytes) in [
            (["0", "0B", "0K", "00"], 0),
            (["1536", "1536B", "1536 b", " 1536 "], 1536),
            (["3K", "3KiB", "3 kib", "3k"], 3 << 10),
            (["16M", "16MiB", "16 MIB", "16m"], 16 << 20),
            (["2G", "2GiB", "2 GiB ", "2g"], 2 << 30),
            (["1T", "1TiB", "1tib", "1 T"], 1 << 40),
            (["3kB", "3KB", "3kb", "3 kB"], 3_000),
            (["20MB", "20mb", "20Mb", "20 MB"], 20_000_000),
            (["2GB", "2gb", "2Gb", "2 gb"], 2_000_000_000),
            (["1TB", "1tb", "1Tb", "1 TB"], 1_000_000_000_000),
        ] {
            assert_eq!(texts.map(parse_size), [Some(bytes); 4], "{texts:?}");
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for wrong in ["", "GiB", "-1", "+1", "1.5GiB", "1,024", "1 024", "1é", "1PiB", "99999999TiB"] {
            assert_eq!(parse_size(wrong), None, "{wrong}");
        }
    }
}
