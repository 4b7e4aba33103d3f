//! A list to which one client appends numbers. It shows every lost write, where an overwritten key shows only the last.

use crate::writer::Ask;
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::Unanswered;
use std::collections::BTreeSet;

/// A list, and the numbers that it has to hold or may hold.
#[derive(Debug, Default)]
pub(crate) struct AppendedList {
    writer: usize,
    /// Counts the lists. A checked list is replaced, so that the store does not fill up.
    generation: u64,
    acknowledged: Vec<u64>,
    /// The appends without a reply. Each may take effect at any later time, even after a loss of power.
    in_doubt: BTreeSet<u64>,
}

impl AppendedList {
    pub(crate) fn new(writer: usize) -> Self {
        AppendedList { writer, ..AppendedList::default() }
    }

    fn name(&self) -> String {
        format!("list-{}-{}", self.writer, self.generation)
    }

    /// Returns whether the append was acknowledged.
    pub(crate) fn append(&mut self, number: u64, ask: &mut Ask) -> bool {
        let reply = ask(&[b"RPUSH", self.name().as_bytes(), &number.to_le_bytes()]);
        self.acknowledged.extend(reply.is_ok().then_some(number));
        self.in_doubt.extend((reply == Err(Unanswered::InDoubt)).then_some(number));
        reply.is_ok()
    }

    /// Reads the list, checks it, and begins a new one. Returns `None` if there was no response.
    pub(crate) fn check(&mut self, ask: &mut Ask) -> Option<Result<(), String>> {
        let name = self.name();
        let RespValue::Row(items) = ask(&[b"LRANGE", name.as_bytes(), b"0", b"-1"]).ok()? else {
            return Some(Err(format!("{name} is not a list")));
        };
        let number = |item| match item {
            RespValue::Bytes(bytes) => bytes.try_into().map_or(0, u64::from_le_bytes),
            _ => 0,
        };
        let verdict = self.judge(&items.into_iter().map(number).collect::<Vec<_>>());
        *self = AppendedList { generation: self.generation + 1, ..AppendedList::new(self.writer) };
        // A list that stays only takes some room.
        let _ = ask(&[b"DEL", name.as_bytes()]);
        Some(verdict)
    }

    fn judge(&self, list: &[u64]) -> Result<(), String> {
        let certain = list.iter().filter(|number| !self.in_doubt.contains(number));
        if certain.eq(&self.acknowledged) && BTreeSet::from_iter(list).len() == list.len() {
            return Ok(());
        }
        let (name, expected) = (self.name(), &self.acknowledged);
        Err(format!("acknowledged writes were lost or repeated: {name} is {list:?} instead of {expected:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_reordered_and_invented_appends_are_violations() {
        let list = AppendedList { acknowledged: vec![1, 5], in_doubt: [3].into(), ..AppendedList::new(0) };
        let holds = |found: &[u64]| list.judge(found).is_ok();
        assert!(holds(&[1, 5]) && holds(&[1, 5, 3]));
        assert!([&[1][..], &[5, 1], &[1, 5, 7], &[1, 3, 3, 5]].iter().all(|found| !holds(found)));
    }
}
