//! The date on which a run begins.

use crate::Cluster;
use crate::kernel::settings::RunCalendar;
use seedfast_sim::{Fault, Schedule, WALL_EPOCH};
use std::time::UNIX_EPOCH;

/// The beginning of the year 2200 in seconds. Later dates leave too little room in 64 bits of nanoseconds.
const LATEST: u64 = 7_258_118_400;

impl Cluster {
    /// Sets the wall clocks at the beginning of a run, in UTC: `"2027-03-01"` or `"2027-03-01T23:59:55Z"`. The default is
    /// 2026-01-01.
    pub fn date(mut self, date: impl Into<String>) -> Self {
        self.times.date = Some(date.into());
        self.changed()
    }

    pub(crate) fn calendar(&self, schedule: &Schedule) -> Result<RunCalendar, String> {
        let start = self.times.date.as_deref().map_or(Ok(WALL_EPOCH), parse)?;
        let has_steps = schedule.has_fault(&|fault| matches!(fault, Fault::Step { .. }))
            || schedule.clocks.iter().any(|clock| clock.wall_offset != 0);
        Ok(RunCalendar { offset: start - WALL_EPOCH, has_steps })
    }
}

/// Returns the nanoseconds from 1970 to a date.
pub(crate) fn parse(date: &str) -> Result<i64, String> {
    let midnight = if date.contains(':') { "" } else { "T00:00:00" };
    let time = humantime::parse_rfc3339_weak(&format!("{}{midnight}", date.trim())).ok();
    let since =
        time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).filter(|since| since.as_secs() < LATEST);
    since.map(|since| since.as_nanos() as i64).ok_or_else(|| {
        format!("`{date}` is not a date from 1970 to 2199 in UTC: write it like 2027-03-01 or 2027-03-01T23:59:55Z")
    })
}
