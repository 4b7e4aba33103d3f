//! When a node's certificates expire. `rustls` checks their dates, but does not return them.

use super::Audience;
use seedfast_boundary::one_line;
use std::path::PathBuf;

const DAY: u64 = 86_400;
/// A certificate expires soon in this last part of its validity, but for at most [`MAX_NOTICE`] seconds. Tools that renew
/// certificates of hours or days do so earlier.
const LAST_PART: u64 = 5;
const MAX_NOTICE: u64 = 30 * DAY;

/// The dates of the certificate that expires first in one file, in seconds since 1970.
#[derive(Clone)]
pub(crate) struct CertificateDates {
    pub(crate) audience: Audience,
    pub(crate) file: PathBuf,
    pub(crate) not_before: u64,
    pub(crate) not_after: u64,
}

impl CertificateDates {
    /// Returns what an operator has to do, if the certificate has expired or will soon.
    pub(crate) fn warning(&self, now: u64) -> Option<String> {
        let notice = (self.not_after.saturating_sub(self.not_before) / LAST_PART).min(MAX_NOTICE);
        let state = match self.not_after.checked_sub(now) {
            None => "has expired, so new connections fail".to_owned(),
            Some(left) if left > notice => return None,
            Some(..DAY) => "expires within a day".to_owned(),
            Some(left) => format!("expires within {} days", left / DAY + 1),
        };
        let file = one_line(&self.file.to_string_lossy());
        Some(format!("the certificate {file} {state}: replace the file, which needs no restart"))
    }
}

/// Returns `notBefore` and `notAfter` of a certificate (RFC 5280, section 4.1).
#[cfg(feature = "tls")]
pub(super) fn validity(mut certificate: &[u8]) -> Option<(u64, u64)> {
    const VERSION_TAG: u8 = 0xa0;
    let mut signed = take_element(&mut certificate)?;
    let mut fields = take_element(&mut signed)?;
    // The version is optional. The serial number, the algorithm and the issuer follow it.
    for _ in 0..3 + usize::from(fields.first() == Some(&VERSION_TAG)) {
        take_element(&mut fields)?;
    }
    let mut dates = take_element(&mut fields)?;
    let not_before = unix_time(take_element(&mut dates)?)?;
    Some((not_before, unix_time(take_element(&mut dates)?)?))
}

/// Removes the first element of DER from `bytes`, and returns its contents.
#[cfg(feature = "tls")]
fn take_element<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = match bytes.split_off(..2)?[1] {
        short @ ..0x80 => usize::from(short),
        long => {
            let digits = bytes.split_off(..usize::from(long - 0x80))?;
            digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit))
        }
    };
    bytes.split_off(..length)
}

/// Converts `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ`. A time before 1970 becomes 0.
#[cfg(feature = "tls")]
fn unix_time(text: &[u8]) -> Option<u64> {
    let digits: u64 = str::from_utf8(text.strip_suffix(b"Z")?).ok()?.parse().ok()?;
    let [month, day, hour, minute, second] = [4, 3, 2, 1, 0].map(|place| digits / 100_u64.pow(place) % 100);
    let year = match (text.len(), digits / 100_u64.pow(5)) {
        (13, year @ ..50) => 2000 + year,
        (13, year) => 1900 + year,
        (15, year) => year,
        _ => return None,
    };
    if year < 1970 {
        return Some(0);
    }
    let leap_day = |year: u64| {
        u64::from(year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400)))
    };
    let months = [31, 28 + leap_day(year), 31, 30, 31, 30, 31, 31, 30, 31, 30];
    let earlier_years: u64 = (1970..year).map(|year| 365 + leap_day(year)).sum();
    let earlier_months: u64 = months.get(..month.checked_sub(1)? as usize)?.iter().sum();
    Some((earlier_years + earlier_months + day.checked_sub(1)?) * DAY + hour * 3600 + minute * 60 + second)
}
