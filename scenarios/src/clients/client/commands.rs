//! Draws any command of the store, on keys that no other kind of operation uses.
//!
//! The correct reply is not computed here, but by the copy of the store that executes the log
//! ([`replay`](crate::oracles::replay)) and, for keys that only one connection uses, by `own`.

use crate::workload::Workload;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::random::Random;
use seedfast_kv::command::{Condition, watched};
use seedfast_kv::{Command, ExpireIf, Expiry, ScanCursor, integer::Decimal};
use seedfast_sim::WALL_EPOCH;

/// The bytes that the encoding of an unconditional set has before the key, and between key and value.
const SET_HEADER: usize = 10;
/// Number of keys that may hold values of the maximum length. It is small, so that the state stays small.
pub const LARGE_KEYS: u64 = 4;
/// The percentage of commands that set many keys with one deadline, if the workload has such keys.
const MASS_EXPIRY_PERCENT: u64 = 4;
/// The percentage of the commands of obstinate clients that no build can decode.
const UNKNOWN_PERCENT: u64 = 8;
/// The percentage of commands that compare a string, from version 4 on.
const COMPARISON_PERCENT: u64 = 15;

/// The commands that may be drawn.
#[derive(Clone, Copy, Debug)]
pub struct CommandScope<'a> {
    /// The prefix of the keys' names.
    pub prefix: &'a str,
    /// Number of keys.
    pub keys: u64,
    /// The maximum payload that the group accepts, in bytes.
    pub longest: usize,
    /// The percentage of commands that write a value of the maximum length.
    pub large_percent: u64,
    /// Whether to use keys also with types other than their own, and to draw commands whose replies depend on all
    /// keys or on the time.
    pub wild: bool,
}

/// A randomly drawn command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DrawnCommand {
    /// Its encoding.
    pub payload: Vec<u8>,
    /// Whether it is read-only.
    pub is_read: bool,
    /// Whether it is one byte longer than the group accepts.
    pub too_long: bool,
}

impl CommandScope<'_> {
    /// Draws a key that holds a value of type `kind` (0: string, 1: integer, 2: list), rarely one of another type.
    fn key(&self, random: &mut Random, kind: u64) -> Vec<u8> {
        let number = random.below(self.keys);
        let number = if self.wild && random.below(16) == 0 { number } else { number / 3 * 3 + kind };
        format!("{}{number}", self.prefix).into_bytes()
    }

    /// Draws the next command; `fresh` is a number that no other command writes.
    pub fn draw(&self, random: &mut Random, fresh: u64) -> DrawnCommand {
        match random.below(100) {
            percent if percent < self.large_percent => self.large(random, fresh),
            percent if percent >= 90 => self.transaction(random, fresh),
            _ => self.small(random, fresh),
        }
    }

    /// Draws the next command of a client of `workload`.
    pub(super) fn draw_for(&self, workload: &Workload, random: &mut Random, fresh: u64) -> DrawnCommand {
        let scans = workload.scans_of_hundred();
        if self.wild && workload.expiring_keys > 0 && random.below(100) < MASS_EXPIRY_PERCENT {
            self.expiring_together(random, workload.expiring_keys)
        } else if self.wild && scans > 0 && random.below(100) < scans {
            let may_flush = workload.flush_percent > 0 && random.below(100) < workload.flush_percent;
            self.on_all_keys(random, fresh, may_flush)
        } else if self.wild && workload.obstinate == 1 && random.below(100) < UNKNOWN_PERCENT {
            // A later release may have a further verb, or a further field.
            let longer = [self.small(random, fresh).payload, vec![1]].concat();
            let payload = if random.below(2) == 0 { vec![u8::MAX] } else { longer };
            DrawnCommand { payload, is_read: false, too_long: false }
        } else if workload.version >= 4 && random.below(100) < COMPARISON_PERCENT {
            self.comparing(random, fresh)
        } else {
            self.draw(random, fresh)
        }
    }

    /// Draws a comparison, or a transaction with several among other commands.
    pub fn comparing(&self, random: &mut Random, fresh: u64) -> DrawnCommand {
        // With few keys and values, comparisons hold about as often as they fail.
        let few = CommandScope { keys: self.keys.min(3), ..*self };
        if random.below(2) == 0 {
            return few.comparison(random);
        }
        let count = 2 + random.below(4);
        let part = |_| if random.below(2) == 0 { few.comparison(random) } else { few.small(random, fresh) };
        self.in_transaction(&[], &Vec::from_iter((0..count).map(part).map(|part| part.payload)))
    }

    fn comparison(&self, random: &mut Random) -> DrawnCommand {
        let key = &self.key(random, 0)[..];
        let [value, other] = [(); 2].map(|()| ["7", "1234567"][random.below(2) as usize].as_bytes());
        let hash = xxh3_64(other);
        let digest = if random.below(2) == 0 { format!("{hash:016x}") } else { format!("{hash:016X}") };
        let condition = match random.below(4) {
            0 => Condition::IfEqual(other),
            1 => Condition::IfNotEqual(other),
            2 => Condition::IfDigestEqual(digest.as_bytes()),
            _ => Condition::IfDigestNotEqual(digest.as_bytes()),
        };
        let expiry = if self.wild { expiry(random) } else { Expiry::Never };
        let command = match random.below(8) {
            0 => Command::Digest { key },
            1..=3 => Command::DeleteIf { key, condition },
            choice => Command::Set { key, value, condition, return_old: choice == 4, expiry },
        };
        let mut payload = Vec::new();
        command.encode(&mut payload);
        DrawnCommand { payload, is_read: command.is_read_only(), too_long: false }
    }

    /// Draws several commands in a transaction. Some transactions are conditional on a key's revision, which may be old
    /// or not reached yet.
    fn transaction(&self, random: &mut Random, fresh: u64) -> DrawnCommand {
        let parts: Vec<Vec<u8>> = (0..random.below(5)).map(|_| self.small(random, fresh).payload).collect();
        let mut block = Vec::new();
        watched(random.below(500), &self.key(random, 0), &mut block);
        let blocks = [block.as_slice()];
        let watched = if self.wild && random.below(2) == 0 { &blocks[..] } else { &[] };
        self.in_transaction(watched, &parts)
    }

    /// Draws a command that lists keys or, if `may_flush`, removes them all. Some are inside a transaction.
    pub fn on_all_keys(&self, random: &mut Random, fresh: u64, may_flush: bool) -> DrawnCommand {
        let pattern = match random.below(5) {
            0 => format!("{}?", self.prefix),
            1 => format!("*{}*", random.below(10)),
            2 => format!("{}*{}", self.prefix, random.below(10)),
            _ => "*".to_owned(),
        };
        let pattern = pattern.as_bytes();
        let cursor = ScanCursor::new(random.below(2) * random.below(u64::MAX));
        let kind = [None, None, Some(&b"string"[..]), Some(b"LIST")][random.below(4) as usize];
        let command = match random.below(8) {
            0 if may_flush => Command::Flush,
            1..=2 => Command::Keys { pattern },
            _ => Command::Scan { cursor, count: 1 + random.below(20) as u32, pattern, kind },
        };
        let mut payload = Vec::new();
        command.encode(&mut payload);
        if random.below(3) > 0 {
            return DrawnCommand { payload, is_read: command.is_read_only(), too_long: false };
        }
        let parts = [self.small(random, fresh).payload, payload, self.small(random, fresh).payload];
        self.in_transaction(&[], &parts)
    }

    /// Draws a transaction that sets the first `count` keys with one deadline.
    fn expiring_together(&self, random: &mut Random, count: u64) -> DrawnCommand {
        let (expiry, condition) = (Expiry::After(1 + random.below(1_000) as i64), Condition::Always);
        let set = |number| {
            let (key, mut part) = (format!("{}{number}", self.prefix).into_bytes(), Vec::new());
            Command::Set { key: &key, value: b"7", condition, return_old: false, expiry }.encode(&mut part);
            part
        };
        self.in_transaction(&[], &(0..count).map(set).collect::<Vec<_>>())
    }

    /// Encodes a transaction of the encoded commands `parts`.
    fn in_transaction(&self, watched: &[&[u8]], parts: &[Vec<u8>]) -> DrawnCommand {
        let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
        let command = Command::Transaction { watched: watched.into(), commands: parts.as_slice().into() };
        let mut payload = Vec::new();
        command.encode(&mut payload);
        let too_long = payload.len() > self.longest;
        DrawnCommand { payload, is_read: command.is_read_only(), too_long }
    }

    /// Draws a short command that is not a transaction.
    pub fn small(&self, random: &mut Random, fresh: u64) -> DrawnCommand {
        let value = Decimal::new(fresh as i64);
        let value = value.as_bytes();
        let (text, number, list) = (self.key(random, 0), self.key(random, 1), self.key(random, 2));
        let (text, number, list) = (text.as_slice(), number.as_slice(), list.as_slice());
        let several: Vec<Vec<u8>> = (0..1 + random.below(6)).map(|_| self.key(random, 0)).collect();
        let several: Vec<&[u8]> = several.iter().map(Vec::as_slice).collect();
        let pairs: Vec<&[u8]> = several.iter().flat_map(|key| [*key, value]).collect();
        let (elements, lists) = ([value, &[], value], [list]);
        let return_old = random.below(3) == 0;
        let (expiry, any) = if self.wild {
            (expiry(random), [text, number, list][random.below(3) as usize])
        } else {
            (Expiry::Never, text)
        };
        let set = |condition| Command::Set { key: text, value, condition, return_old, expiry };
        let by = random.below(7) as i64 - 3;
        let command = match random.below(if self.wild { 32 } else { 27 }) {
            0..=2 => set(Condition::Always),
            3 => set(Condition::IfAbsent),
            4 => set(Condition::IfPresent),
            5 => set(Condition::IfEqual(b"7")),
            6..=7 => Command::Get { key: text },
            8..=10 => Command::IncrementBy { key: number, by },
            11 => Command::Get { key: number },
            12 => Command::Append { key: text, suffix: value },
            13 => Command::StringLength { key: text },
            14..=15 => Command::PushRight { key: list, elements: elements.as_slice().into() },
            16 => Command::ListRange { key: list, start: -3 - by, stop: -1 },
            17 => Command::ListLength { key: list },
            18 => Command::MultiGet { keys: several.as_slice().into() },
            19..=20 => Command::MultiSet { pairs: pairs.as_slice().into() },
            21 => Command::Exists { keys: several.as_slice().into() },
            22 => Command::Delete { keys: several.as_slice().into() },
            23 => Command::Take { key: text },
            24 if self.wild => Command::Type { key: number },
            25 if self.wild => Command::Revision,
            27..=29 => Command::Expire {
                key: any,
                expiry,
                condition: ExpireIf::ALL[random.below(9).saturating_sub(3) as usize],
            },
            30..=31 => Command::TimeToLive { key: any, in_seconds: return_old },
            _ if self.wild => Command::Count,
            _ => Command::Delete { keys: lists.as_slice().into() },
        };
        let mut payload = Vec::new();
        command.encode(&mut payload);
        DrawnCommand { payload, is_read: command.is_read_only(), too_long: false }
    }

    /// Writes a value of the maximum length to one of a few keys, or reads one; rarely the value is one byte too
    /// long.
    fn large(&self, random: &mut Random, fresh: u64) -> DrawnCommand {
        let key = format!("{}large-{}", self.prefix, random.below(LARGE_KEYS)).into_bytes();
        let mut payload = Vec::new();
        if random.below(3) == 0 {
            Command::Get { key: &key }.encode(&mut payload);
            return DrawnCommand { payload, is_read: true, too_long: false };
        }
        let too_long = self.wild && random.below(8) == 0;
        let mut value = Decimal::new(fresh as i64).as_bytes().to_vec();
        value.resize(self.longest + usize::from(too_long) - SET_HEADER - key.len(), b'.');
        let return_old = random.below(2) == 0;
        Command::Set {
            key: &key,
            value: &value,
            condition: Condition::Always,
            return_old,
            expiry: Expiry::Never,
        }
        .encode(&mut payload);
        DrawnCommand { payload, is_read: false, too_long }
    }
}

/// Draws an expiry. Most deadlines come during the run, and some have passed already.
fn expiry(random: &mut Random) -> Expiry {
    match random.below(8) {
        0..=2 => Expiry::Never,
        3 => Expiry::Keep,
        4 => Expiry::At(WALL_EPOCH / 1_000_000 + random.below(8_000) as i64),
        5 => Expiry::After(random.below(30) as i64),
        _ => Expiry::After(random.below(3_000) as i64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const SCOPE: CommandScope<'_> =
        CommandScope { prefix: "key-", keys: 30, longest: 4_000, large_percent: 20, wild: true };

    #[test]
    fn every_command_of_the_store_is_drawn_and_too_long_ones_are_marked() {
        let mut random = Random::new(&[4; 32]);
        let (mut verbs, mut long, mut too_long) = (BTreeSet::new(), 0, 0);
        for fresh in 0..4_000 {
            let drawn = match fresh % 10 {
                0 => SCOPE.on_all_keys(&mut random, fresh, true),
                1 => SCOPE.comparing(&mut random, fresh),
                _ => SCOPE.draw(&mut random, fresh),
            };
            let command = Command::decode(&drawn.payload).expect("the payload is a command");
            assert_eq!(command.is_read_only(), drawn.is_read);
            verbs.insert(drawn.payload[0]);
            assert_eq!(drawn.payload.len() > SCOPE.longest, drawn.too_long);
            long += usize::from(drawn.payload.len() == SCOPE.longest);
            too_long += usize::from(drawn.too_long);
        }
        assert_eq!(verbs, (1..=24).collect(), "every command of the store must be drawn here");
        assert!(long > 100 && too_long > 20, "{long} {too_long}");
    }
}
