//! PostgreSQL's dates and times, which count from the start of the year 2000, as it prints them by default.

use crate::wire::sql::clock;

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Formats a day of the Gregorian calendar, with `time` before its era.
fn calendar(days: i64, time: &str) -> String {
    const DAYS_PER_400_YEARS: i64 = 146_097;
    let leap_day = |year: i64| i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0));
    let mut year = 2000 + 400 * days.div_euclid(DAYS_PER_400_YEARS);
    let mut day = days.rem_euclid(DAYS_PER_400_YEARS);
    while day >= 365 + leap_day(year) {
        day -= 365 + leap_day(year);
        year += 1;
    }
    let lengths = [31, 28 + leap_day(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let mut month = 0;
    while day >= lengths[month] {
        day -= lengths[month];
        month += 1;
    }
    let (year, era) = if year > 0 { (year, "") } else { (1 - year, " BC") };
    format!("{year:04}-{:02}-{:02}{time}{era}", month + 1, day + 1)
}

pub(super) fn date(days: i32) -> String {
    match days {
        i32::MIN => "-infinity".into(),
        i32::MAX => "infinity".into(),
        _ => calendar(days.into(), ""),
    }
}

pub(super) fn timestamp(micros: i64, zone: &str) -> String {
    match micros {
        i64::MIN => "-infinity".into(),
        i64::MAX => "infinity".into(),
        _ => {
            let time = clock(micros.rem_euclid(MICROS_PER_DAY) as u128);
            calendar(micros.div_euclid(MICROS_PER_DAY), &format!(" {time}{zone}"))
        }
    }
}

pub(super) fn time_of_day(micros: i64) -> Option<String> {
    (0..=MICROS_PER_DAY).contains(&micros).then(|| clock(micros as u128))
}

pub(super) fn zone(seconds_west: i64) -> String {
    let offset = clock(u128::from(seconds_west.unsigned_abs()) * 1_000_000);
    format!("{}{}", if seconds_west > 0 { '-' } else { '+' }, offset.trim_end_matches(":00"))
}

pub(super) fn interval(micros: i64, days: i32, months: i32) -> String {
    if let (i64::MIN, i32::MIN, i32::MIN) | (i64::MAX, i32::MAX, i32::MAX) = (micros, days, months) {
        return date(days);
    }
    let mut parts = Vec::<String>::new();
    let sign = |is_negative, earlier: &[String]| match earlier.last() {
        _ if is_negative => "-",
        Some(last) if last.starts_with('-') => "+",
        _ => "",
    };
    for (number, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if number != 0 {
            let plural = if number == 1 { "" } else { "s" };
            parts.push(format!("{}{} {unit}{plural}", sign(number < 0, &parts), number.unsigned_abs()));
        }
    }
    if micros != 0 || parts.is_empty() {
        parts.push(format!("{}{}", sign(micros < 0, &parts), clock(micros.unsigned_abs().into())));
    }
    parts.join(" ")
}
