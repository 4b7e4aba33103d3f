//! When a node's certificates expire. `rustls` checks their dates, but does not return them.

use super::Audience;
use crate::access::{CredentialError, CredentialFault};
use seedfast_boundary::one_line;
use std::ops::RangeInclusive;
use std::path::PathBuf;
#[cfg(feature = "tls")]
use {rustls::pki_types::CertificateDer, std::path::Path};

const DAY: u64 = 86_400;
/// A certificate expires soon in this last part of its validity, but for at most [`MAX_NOTICE`] seconds. Tools that renew
/// certificates of hours or days do so earlier.
const LAST_PART: u64 = 5;
const MAX_NOTICE: u64 = 30 * DAY;

/// The dates of the certificate whose expiry makes the chain in one file invalid, in seconds since 1970.
#[derive(Clone)]
pub(crate) struct CertificateDates {
    pub(crate) audience: Audience,
    pub(crate) file: PathBuf,
    pub(crate) not_before: u64,
    pub(crate) not_after: u64,
    /// The times at which a node may start with the chain.
    starts: RangeInclusive<u64>,
}

impl CertificateDates {
    /// Checks that a node may start at this time.
    pub(crate) fn check_start(&self, now: u64) -> Result<(), CredentialError> {
        let file = one_line(&self.file.to_string_lossy());
        if now < *self.starts.start() {
            Err(CredentialFault::NotYetValid
                .because(format!("the certificate {file} is not valid yet: check the clock")))
        } else if now > *self.starts.end() {
            Err(CredentialFault::Expired
                .because(format!("replace the expired certificate {file}, or check the clock")))
        } else {
            Ok(())
        }
    }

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

/// The names and the dates of a certificate (RFC 5280, section 4.1).
#[cfg(feature = "tls")]
#[derive(Clone, Copy)]
pub(super) struct CertificateFields<'a> {
    issuer: &'a [u8],
    subject: &'a [u8],
    not_before: u64,
    not_after: u64,
}

#[cfg(feature = "tls")]
impl<'a> CertificateFields<'a> {
    fn parse(certificate: &'a CertificateDer<'_>) -> Option<Self> {
        const VERSION_TAG: u8 = 0xa0;
        let mut signed = take_element(&mut &certificate[..])?;
        let mut fields = take_element(&mut signed)?;
        // The version is optional. The serial number and the algorithm follow it.
        for _ in 0..2 + usize::from(fields.first() == Some(&VERSION_TAG)) {
            take_element(&mut fields)?;
        }
        let issuer = take_element(&mut fields)?;
        let mut dates = take_element(&mut fields)?;
        let not_before = unix_time(take_element(&mut dates)?)?;
        let not_after = unix_time(take_element(&mut dates)?)?;
        Some(CertificateFields { issuer, subject: take_element(&mut fields)?, not_before, not_after })
    }

    fn is_root(&self) -> bool {
        self.issuer == self.subject
    }

    pub(super) fn dates(self, audience: Audience, file: &Path) -> CertificateDates {
        let CertificateFields { not_before, not_after, .. } = self;
        CertificateDates { audience, file: file.to_owned(), not_before, not_after, starts: 0..=not_after }
    }
}

/// Returns the first certificate from `now` on after whose expiry a chain is no longer valid. A file may also have
/// certificates that no path needs (RFC 5280, section 6), so only the verifier can tell.
#[cfg(feature = "tls")]
pub(super) fn first_refused<'a>(
    chain: &'a [CertificateDer<'_>],
    now: u64,
    is_valid_at: impl Fn(u64) -> bool,
) -> Option<CertificateFields<'a>> {
    let unexpired =
        chain.iter().filter_map(CertificateFields::parse).filter(|fields| fields.not_after >= now);
    unexpired.filter(|fields| !is_valid_at(fields.not_after + 1)).min_by_key(|fields| fields.not_after)
}

/// Returns the dates of a chain for clients. Only the node's own certificate decides about a start, because a client may
/// need none of the others.
#[cfg(feature = "tls")]
pub(super) fn client_dates(chain: &[CertificateDer<'_>], file: &Path) -> Option<CertificateDates> {
    let own = CertificateFields::parse(&chain[0])?;
    let dates = first_to_expire(chain)?.dates(Audience::Clients, file);
    Some(CertificateDates { starts: own.not_before..=own.not_after, ..dates })
}

/// Returns the first certificate to expire on the path of a chain for clients. Only they have its authority, so this follows
/// the names of the issuers, and takes the latest certificate of each. A client uses its own copy of the root.
#[cfg(feature = "tls")]
fn first_to_expire<'a>(chain: &'a [CertificateDer<'_>]) -> Option<CertificateFields<'a>> {
    let issuer_of = |issued: &CertificateFields<'a>| {
        let others = chain[1..].iter().filter_map(CertificateFields::parse);
        let issuers = others.filter(|other| other.subject == issued.issuer);
        issuers.max_by_key(|issuer| (issuer.is_root(), issuer.not_after)).filter(|issuer| !issuer.is_root())
    };
    // Authorities that have signed each other form a cycle.
    let path = std::iter::successors(CertificateFields::parse(&chain[0]), issuer_of).take(chain.len());
    path.min_by_key(|fields| fields.not_after)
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
