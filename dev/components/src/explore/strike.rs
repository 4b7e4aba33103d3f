//! Damage at rest: one unit of an idle device is damaged, and recovery must either restore everything or refuse the
//! device. Sometimes the log is wiped as well; then one copy of what names its last records has to be sufficient.

use super::explorer::{ALL, Explorer, panic_message};
use super::ledger::{BrokenRule, Demand, Rule, wrong};
use super::sequence::{Shape, Words};
use seedfast_core::Range;
use seedfast_core::blocking::RecoveryOutcome;
use seedfast_core::journal::{Journal, Refusal, Restored};
use seedfast_crash_images::CrashModel;
use seedfast_sim::draw::KeyedDraws;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::str::FromStr;

/// The damage to one unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strike {
    /// One bit flips.
    Flip {
        /// Offset of the byte on the device.
        at: u32,
        /// Index of the bit within the byte.
        bit: u8,
    },
    /// Reads of the unit at `at` fail with a medium error.
    Poison {
        /// Offset of the unit.
        at: u32,
    },
    /// A misdirected write: the unit at `at` holds the contents of the unit at `from`.
    Copy {
        /// Offset of the damaged unit.
        at: u32,
        /// Offset of the unit whose contents it holds.
        from: u32,
    },
    /// A lost write: the unit at `at` holds its contents from an earlier idle point.
    Old {
        /// Offset of the unit.
        at: u32,
        /// Index of the idle point within the sequence, from 0.
        rest: u32,
    },
    /// Two faults at once: the device holds zeros from `from` on, and a bit of the unit at `at` flips.
    Wipe {
        /// Offset of the damaged unit, which holds a copy of the metadata or of the mark.
        at: u32,
        /// Offset in the log from which on everything is zero.
        from: u32,
    },
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Strike::Flip { at, bit } => write!(f, "flip at {at} bit {bit}"),
            Strike::Poison { at } => write!(f, "poison at {at}"),
            Strike::Copy { at, from } => write!(f, "copy at {at} from {from}"),
            Strike::Old { at, rest } => write!(f, "old at {at} rest {rest}"),
            Strike::Wipe { at, from } => write!(f, "wipe at {at} from {from}"),
        }
    }
}

impl FromStr for Strike {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Words::of(text);
        let strike = match words.next()? {
            "flip" => Strike::Flip { at: words.named("at")?, bit: words.named("bit")? },
            "poison" => Strike::Poison { at: words.named("at")? },
            "copy" => Strike::Copy { at: words.named("at")?, from: words.named("from")? },
            "old" => Strike::Old { at: words.named("at")?, rest: words.named("rest")? },
            "wipe" => Strike::Wipe { at: words.named("at")?, from: words.named("from")? },
            other => return Err(format!("`{other}` is not a kind of damage")),
        };
        words.end()?;
        Ok(strike)
    }
}

/// The size of the smallest unit that is damaged, in bytes: a cache line or a sector. One copy of the idle mark
/// takes one unit.
fn unit(shape: &Shape) -> usize {
    if shape.model == CrashModel::Sectors { 512 } else { 64 }
}

/// Damages every unit in every way, one at a time, except for the units in the range `spared`.
pub(super) fn all(
    explorer: &mut Explorer,
    bytes: &mut [u8],
    past: &[Vec<u8>],
    spared: Option<Range>,
    demand: &Demand,
    draws: KeyedDraws,
) -> Result<(), (BrokenRule, Strike)> {
    let (unit, share) = (unit(&explorer.shape), explorer.limits.share);
    let count = bytes.len() / unit;
    let is_spared =
        |at: u64| spared.is_some_and(|spared| (spared.at..spared.at + spared.length).contains(&at));
    let mut strikes = Vec::new();
    for index in 0..count {
        let (at, draw) = ((index * unit) as u32, draws.part(index as u64));
        if is_spared(at.into()) || share < ALL && !draw.chance(101, share) {
            continue;
        }
        for flip in 0..unit.div_ceil(64) as u64 + 1 {
            let byte = at + draw.below(2 * flip, unit as u64) as u32;
            strikes.push(Strike::Flip { at: byte, bit: draw.below(2 * flip + 1, 8) as u8 });
        }
        strikes.push(Strike::Poison { at });
        let from = (draw.below(100, count as u64) as usize * unit) as u32;
        strikes.push(Strike::Copy { at, from });
        for (rest, past) in past.iter().enumerate().rev().take(3) {
            if past[at as usize..at as usize + unit] != bytes[at as usize..at as usize + unit] {
                strikes.push(Strike::Old { at, rest: rest as u32 });
            }
        }
    }
    if spared.is_none() {
        strikes.extend(wipes(&explorer.shape, draws.part(count as u64)));
    }
    for strike in strikes {
        one(explorer, bytes, past, demand, &strike).map_err(|wrong| (wrong, strike))?;
    }
    Ok(())
}

/// Returns one wipe for each copy of the metadata and of the mark. Every other one leaves the beginning of the log.
fn wipes(shape: &Shape, draws: KeyedDraws) -> impl Iterator<Item = Strike> {
    let (copy, mark) = (shape.copy, unit(shape) as u64);
    let log = 2 * (copy + mark + shape.area);
    let segments = u64::from(shape.segments);
    [0, copy, 2 * copy, 2 * copy + mark].into_iter().enumerate().map(move |(number, at)| {
        let spared = draws.below(number as u64, 2 * segments).saturating_sub(segments);
        Strike::Wipe { at: at as u32, from: (log + spared * shape.segment) as u32 }
    })
}

/// Applies one damage, recovers, judges the result, and undoes everything.
pub(super) fn one(
    explorer: &mut Explorer,
    bytes: &mut [u8],
    past: &[Vec<u8>],
    demand: &Demand,
    strike: &Strike,
) -> Result<(), BrokenRule> {
    let shape = explorer.shape;
    let unit = unit(&shape);
    let at = match *strike {
        Strike::Flip { at, .. }
        | Strike::Poison { at }
        | Strike::Copy { at, .. }
        | Strike::Old { at, .. }
        | Strike::Wipe { at, .. } => at,
    };
    let begin = at as usize / unit * unit;
    if begin + unit > bytes.len() {
        return Ok(());
    }
    let before = bytes.to_vec();
    match *strike {
        Strike::Flip { at, bit } => bytes[at as usize] ^= 1 << (bit & 7),
        Strike::Poison { .. } => {
            explorer.quick.changes.poison = Some(Range { at: begin as u64, length: unit as u64 });
        }
        Strike::Copy { from, .. } => {
            let from = from as usize / unit * unit;
            bytes.copy_within(from..from + unit, begin);
        }
        Strike::Old { rest, .. } => {
            if let Some(past) = past.get(rest as usize) {
                bytes[begin..begin + unit].copy_from_slice(&past[begin..begin + unit]);
            }
        }
        Strike::Wipe { from, .. } => {
            bytes[begin] ^= 1;
            bytes.get_mut(from as usize..).unwrap_or_default().fill(0);
        }
    }
    explorer.quick.struck = true;
    let ran = catch_unwind(AssertUnwindSafe(|| match strike {
        Strike::Wipe { .. } => judge_wiped(explorer, bytes, begin, demand),
        _ => judge(explorer, bytes, begin, demand),
    }));
    let result = ran.unwrap_or_else(|panic| wrong(Rule::Panic, panic_message(&*panic)));
    explorer.quick.changes.undo(bytes);
    explorer.quick.changes.poison = None;
    explorer.quick.struck = false;
    bytes.copy_from_slice(&before);
    result
}

/// Recovers from a damaged device, which must end with a journal or with a refusal.
fn recover(
    explorer: &mut Explorer,
    bytes: &mut [u8],
) -> Result<Result<(Box<Journal>, Restored), Refusal>, BrokenRule> {
    explorer.tally.strikes += 1;
    explorer.tally.recoveries += 1;
    let shape = explorer.shape;
    let ended = explorer.quick.run_recovery(bytes, &shape, &explorer.ledger);
    explorer.tally.rows(explorer.quick.rows);
    match ended {
        RecoveryOutcome::Recovered(journal, restored) => Ok(Ok((journal, restored))),
        RecoveryOutcome::Refused(refusal) => {
            explorer.tally.refused += 1;
            Ok(Err(refusal))
        }
        RecoveryOutcome::Failed(failure) => wrong(Rule::Struck, format!("recovery failed with {failure:?}")),
        _ => wrong(Rule::Struck, "recovery has not ended, but no operation is in progress"),
    }
}

/// Judges a device whose log was wiped. What the metadata or a copy of the mark names must not be missing silently. Of
/// the two marks the damaged one may be the newer one; the other one was written in the idle period before.
fn judge_wiped(
    explorer: &mut Explorer,
    bytes: &mut [u8],
    begin: usize,
    demand: &Demand,
) -> Result<(), BrokenRule> {
    let is_mark = begin as u64 >= 2 * explorer.shape.copy;
    let named = if is_mark { explorer.rests[1] } else { demand.acked };
    match recover(explorer, bytes)? {
        Ok(recovered) if recovered.1.last < named => wrong(
            Rule::Struck,
            format!(
                "the metadata or the mark names record {named}, but only {} were recovered from a wiped log",
                recovered.1.last
            ),
        ),
        _ => Ok(()),
    }
}

fn judge(explorer: &mut Explorer, bytes: &mut [u8], begin: usize, demand: &Demand) -> Result<(), BrokenRule> {
    let shape = explorer.shape;
    match recover(explorer, bytes)? {
        Ok(recovered) => {
            let outcome =
                explorer.ledger.judge(&explorer.quick.found, &recovered.1, demand).map_err(|wrong| {
                    BrokenRule {
                        rule: Rule::Struck,
                        what: format!("the recovered state is incomplete: {} ({})", wrong.what, wrong.rule),
                    }
                })?;
            if outcome.last != demand.acked {
                return wrong(
                    Rule::Struck,
                    format!("{} of {} records were recovered", outcome.last, demand.acked),
                );
            }
            if explorer.quick.changes.poison.is_some() {
                // The journal works until its log reaches the unreadable unit, and then refuses to continue.
                return Ok(());
            }
            explorer.quick.goes_on(bytes, &shape, &mut explorer.ledger, recovered.0, &outcome)
        }
        Err(refusal) => {
            if explorer.quick.changes.writes() > 0 {
                return wrong(
                    Rule::Struck,
                    format!("recovery refused ({refusal}) after it had changed the device"),
                );
            }
            // Metadata and idle marks are stored twice, so damage to one copy must not be fatal. Recovery may refuse a
            // medium error in a snapshot.
            let areas = 2 * shape.copy + 2 * unit(&shape) as u64;
            let log = areas + 2 * shape.area;
            if (begin as u64) < if explorer.quick.changes.poison.is_some() { areas } else { log } {
                return wrong(
                    Rule::Struck,
                    format!("recovery refused one damaged unit that it could repair: {refusal}"),
                );
            }
            Ok(())
        }
    }
}
