//! A key that one client overwrites with numbered values, and the check that no acknowledged write of it was lost.

use seedfast_core::random::mix;
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::Unanswered;

/// A value repeats after this number of words. It is prime, so that a misplaced sector changes the value.
const PERIOD: u64 = 61;

/// A write, from which its value follows.
#[derive(Clone, Copy, Debug)]
struct NumberedWrite {
    number: u64,
    length: usize,
}

impl NumberedWrite {
    fn value(self) -> Vec<u8> {
        let words = [self.number].into_iter().chain((1..PERIOD).map(|index| mix(self.number << 32 | index)));
        let period: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
        let mut value = period.repeat(self.length.div_ceil(period.len()));
        value.truncate(self.length);
        value
    }
}

/// A key, and the writes whose value it may hold.
#[derive(Debug)]
pub(crate) struct OverwrittenKey {
    name: String,
    sent: u64,
    /// The last write that was acknowledged or read.
    certain: Option<NumberedWrite>,
    /// The writes without a reply, each of which may still take effect.
    in_doubt: Vec<NumberedWrite>,
}

impl OverwrittenKey {
    /// Describes a key that does not exist yet.
    pub(crate) fn new(name: String) -> Self {
        OverwrittenKey { name, sent: 0, certain: None, in_doubt: Vec::new() }
    }

    /// Returns the key as a word of a command.
    pub(crate) fn name(&self) -> &[u8] {
        self.name.as_bytes()
    }

    /// Sends the next value through `ask`, and returns the reply. The value has `length` bytes, or at least its number.
    pub(crate) fn write(
        &mut self,
        length: usize,
        ask: impl FnOnce(&[&[u8]]) -> Result<RespValue, Unanswered>,
    ) -> Result<RespValue, Unanswered> {
        self.sent += 1;
        let write = NumberedWrite { number: self.sent, length: length.max(size_of::<u64>()) };
        let reply = ask(&[b"SET", self.name(), &write.value()]);
        match reply {
            Ok(RespValue::Line(_)) => self.certain = Some(write),
            Ok(_) | Err(Unanswered::Refused) => {}
            Err(_) => self.in_doubt.push(write),
        }
        reply
    }

    /// Requires from now on that none of the writes without a reply takes effect.
    pub(crate) fn rule_out_late_writes(&mut self) {
        self.in_doubt.clear();
    }

    /// Checks the value that a read has returned.
    ///
    /// # Errors
    /// A sentence about the lost write or the damaged value.
    pub(crate) fn check(&mut self, found: Option<&[u8]>) -> Result<(), String> {
        let number = found.and_then(<[u8]>::first_chunk).map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let write = self.certain.iter().chain(&self.in_doubt).find(|write| write.number == number).copied();
        let (name, expected) = (&self.name, self.certain.map_or(0, |write| write.number));
        if write.is_none() && number != expected {
            return Err(format!(
                "an acknowledged write was lost: {name} holds write {number} instead of {expected}"
            ));
        }
        if write.map(NumberedWrite::value).as_deref() != found {
            return Err(format!("{name} is damaged"));
        }
        self.certain = write;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(number: u64) -> Vec<u8> {
        NumberedWrite { number, length: 2_000 }.value()
    }

    /// Returns a key whose writes 1 and 3 were acknowledged, while 2 is in doubt and 4 was refused.
    fn written() -> OverwrittenKey {
        let (mut key, done) = (OverwrittenKey::new("k".into()), || Ok(RespValue::Line("OK".into())));
        assert_eq!(key.check(None), Ok(()));
        for reply in [done(), Err(Unanswered::InDoubt), done(), Err(Unanswered::Refused)] {
            let _ = key.write(2_000, |_| reply);
        }
        key
    }

    #[test]
    fn lost_refused_and_damaged_writes_are_violations() {
        let holds = |found: &[u8]| written().check(Some(found)).is_ok();
        assert_eq!([1, 2, 3, 4].map(|number| holds(&value(number))), [false, true, true, false]);
        assert!(written().check(None).is_err() && !holds(&value(3)[..1_999]));
        let mut misplaced = value(3);
        misplaced.copy_within(512..1_024, 1_024);
        assert!(!holds(&misplaced));
    }

    #[test]
    fn a_write_in_doubt_is_certain_once_it_is_read_and_can_be_ruled_out() {
        let (mut read, mut ruled_out) = (written(), written());
        assert!(read.check(Some(&value(2))).is_ok() && read.check(Some(&value(3))).is_err());
        ruled_out.rule_out_late_writes();
        assert!(ruled_out.check(Some(&value(2))).is_err());
    }
}
