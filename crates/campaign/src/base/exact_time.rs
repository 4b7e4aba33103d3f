//! Formats times without a loss, for command lines, scripts and bundles.

/// The units, from the largest, each with its number of decimal places.
pub(crate) const TIME_UNITS: [(&str, usize); 4] = [("s", 9), ("ms", 6), ("us", 3), ("ns", 0)];

/// The smallest unit in which a time is written.
#[derive(Clone, Copy)]
pub enum TimeUnit {
    /// As in `0.0000015s`.
    Seconds = 0,
    /// As in `0.0015ms`.
    Millis = 1,
    /// As in `1.5us` and `15ns`.
    Nanos = 3,
}

/// Formats nanoseconds in the largest unit that fits, or else in the `smallest`.
pub fn exact_down_to(smallest: TimeUnit, nanos: i128) -> String {
    let units = &TIME_UNITS[..=smallest as usize];
    let length = nanos.unsigned_abs();
    let fitting = units.iter().find(|(_, places)| length == 0 || length >= 10_u128.pow(*places as u32));
    let (unit, places) = *fitting.unwrap_or(&units[smallest as usize]);
    let scale = 10_u128.pow(places as u32);
    let sign = if nanos < 0 { "-" } else { "" };
    let number = format!("{}.{:0places$}", length / scale, length % scale);
    format!("{sign}{}{unit}", number.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_lines_scripts_and_bundles_keep_their_units() {
        for (nanos, expected) in [
            (0, ["0s", "0s", "0s"]),
            (10, ["0.00000001s", "0.00001ms", "10ns"]),
            (-1_500, ["-0.0000015s", "-0.0015ms", "-1.5us"]),
            (100_000_000, ["0.1s", "100ms", "100ms"]),
            (600_000_000_000, ["600s", "600s", "600s"]),
        ] {
            let units = [TimeUnit::Seconds, TimeUnit::Millis, TimeUnit::Nanos];
            assert_eq!(units.map(|smallest| exact_down_to(smallest, nanos)), expected);
        }
    }
}
