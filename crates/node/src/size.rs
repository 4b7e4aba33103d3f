//! Human-readable sizes: `64MiB`, `1GiB`, or a number of bytes.

use seedfast_boundary::parse_size;

/// Parses a size and returns the number of bytes.
///
/// # Errors
/// `text` is not a size.
pub fn parse(text: &str) -> Result<u64, String> {
    parse_size(text).ok_or_else(|| {
        format!(
            "{text:?} is not a valid size: write a whole number of bytes, KiB, MiB, GiB or TiB, such as 64MiB"
        )
    })
}

/// Returns `bytes` in the largest unit that divides them.
pub fn print(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes > 0 && bytes.trailing_zeros() >= *shift) {
        Some((shift, unit)) => format!("{}{unit}", bytes >> shift),
        None => format!("{bytes} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_and_formatted_and_invalid_ones_are_named() {
        assert_eq!(parse("1GiB"), Ok(1 << 30));
        assert_eq!(parse("1536"), Ok(1536));
        assert_eq!(print(1 << 30), "1GiB");
        assert_eq!(print(1536 << 10), "1536KiB");
        assert_eq!(print(1001), "1001 bytes");
        for wrong in ["", "GiB", "-1", "99999999TiB", "1.5GiB"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
