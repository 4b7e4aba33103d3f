//! Parses and formats durations such as `1m30s`, `1.5s` and `200ms`.

use crate::base::exact_time::{TimeUnit, exact_down_to};
use crate::base::user_error::UserError;
use humantime::DurationError;
use std::time::Duration;

/// Parses the value of a flag and returns it in nanoseconds.
///
/// # Errors
/// If it is not a positive duration.
pub fn parse(text: &str) -> Result<u64, UserError> {
    // `--for 5M` is a mistyped `5m`, and would run for five months.
    let time = parse_duration(text).filter(|time| !time.is_zero() && !text.contains('M'));
    time.and_then(|time| time.as_nanos().try_into().ok()).ok_or_else(|| {
        UserError::new(format!(
            "`{text}` is not a duration; write a number and a unit, such as 10m, 1m30s, 1.5s or 200ms"
        ))
    })
}

/// Parses a duration in a flag or a cluster file.
pub fn parse_duration(text: &str) -> Option<Duration> {
    match humantime::parse_duration(text) {
        Err(DurationError::NumberOverflow) => rounded_down(text),
        parsed => parsed.ok(),
    }
}

/// Multiplies a decimal number by its unit. `humantime` refuses to round, even `0.333h` and the `33.333333333333336s`
/// that a script computes.
fn rounded_down(text: &str) -> Option<Duration> {
    let number = text.trim_end().trim_end_matches(char::is_alphabetic);
    let unit = humantime::parse_duration(&format!("1{}", &text[number.len()..])).ok()?;
    let (whole, fraction) = number.trim().split_once('.')?;
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let nanos = digits.checked_mul(unit.as_nanos())? / 10_u128.checked_pow(fraction.len() as u32)?;
    Some(Duration::from_nanos(nanos.try_into().ok()?))
}

/// Formats a duration in the two largest units that fit, for a summary: `2 h 13 min`, `41.3 s`, `12 ms`.
pub fn human(nanos: u128) -> String {
    let seconds = nanos / 1_000_000_000;
    let pair =
        |large: u128, name: &str, small: u128, other: &str| format!("{large} {name} {small:02} {other}");
    match seconds {
        0 => format!("{} ms", nanos / 1_000_000),
        1..=119 => format!("{seconds}.{} s", nanos / 100_000_000 % 10),
        120..=7_199 => pair(seconds / 60, "min", seconds % 60, "s"),
        7_200..=172_799 => pair(seconds / 3_600, "h", seconds / 60 % 60, "min"),
        172_800..=63_071_999 => pair(seconds / 86_400, "d", seconds / 3_600 % 24, "h"),
        _ => pair(seconds / 31_536_000, "years", seconds / 86_400 % 365, "d"),
    }
}

/// Formats a duration with about three significant digits: `1.11 s`, `582 µs`.
pub(crate) fn approximate(nanos: u64) -> String {
    let (unit, name) = match nanos {
        ..1_000 => (1.0, "ns"),
        1_000..1_000_000 => (1e3, "µs"),
        1_000_000..1_000_000_000 => (1e6, "ms"),
        1_000_000_000..120_000_000_000 => (1e9, "s"),
        _ => return human(nanos.into()),
    };
    let step = 10_u64.pow(nanos.max(100).ilog10() - 2);
    format!("{} {name}", ((nanos + step / 2) / step * step) as f64 / unit)
}

/// Formats a duration so that [`parse`] returns it exactly.
pub(crate) fn exact(time: Duration) -> String {
    exact_down_to(TimeUnit::Seconds, time.as_nanos() as i128)
}

/// Formats a time or a duration to the millisecond.
pub fn time(nanos: u64) -> String {
    format!("{}.{:03} s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn every_unit_takes_whole_numbers_and_fractions() {
        for (text, nanos) in [
            ("7ns", 7),
            ("7us", 7_000),
            ("200ms", 200_000_000),
            ("007s", 7 * SECOND),
            ("10m", 600 * SECOND),
            ("2h", 7_200 * SECOND),
            ("400d", 400 * 86_400 * SECOND),
            ("1.5s", 1_500_000_000),
            (" 0.25 h", 900 * SECOND),
            ("18446744073.709551615s", u64::MAX),
            // These are rounded down to nanoseconds, not to seconds.
            ("1.9ns", 1),
            ("0.333h", 1_198_800_000_000),
            ("0.0001d", 8_640_000_000),
            ("0.333333333m", 19_999_999_980),
            ("33.333333333333336s", 33_333_333_333),
            ("1.500000000000000000s", 1_500_000_000),
        ] {
            assert_eq!(parse(text), Ok(nanos), "{text}");
        }
    }

    #[test]
    fn units_can_be_combined_and_spelled_out() {
        for (text, seconds) in [("1m30s", 90), ("2min", 120), ("2 h 13 min", 7_980), ("1 week", 604_800)] {
            assert_eq!(parse(text), Ok(seconds * SECOND), "{text}");
        }
    }

    #[test]
    fn a_flag_needs_a_positive_number_and_an_unambiguous_unit() {
        for wrong in
            ["", "0", "10", "s", "-1s", "0s", "0.1ns", "1.s", ".5s", "1,5s", "1e9s", "5M", "99999999999999d"]
        {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_summary_has_the_two_largest_units() {
        assert_eq!(human(7_983_000_000_000), "2 h 13 min");
        assert_eq!(human(41_340_000_000), "41.3 s");
        assert_eq!(human(12_000_000), "12 ms");
    }
}
