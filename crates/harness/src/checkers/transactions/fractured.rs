//! Finds a transaction that observed one write of another and plainly missed a second: it read a list without the
//! element, or an empty register. A read of another value only orders the versions, which `registers` does.

use super::TransactionChecker;
use super::keys::{INITIAL, KeyAccess, KeyAccesses};
use seedfast_sim::BTreeMap;

impl TransactionChecker<'_> {
    pub(super) fn check_fractured_reads(&mut self, keys: &[KeyAccesses<'_>]) {
        // The accesses of each transaction, by key.
        let mut accesses = vec![BTreeMap::<usize, &[KeyAccess<'_>]>::new(); self.committed.len()];
        // For each reader and writer, the step and the key of the first read from that writer.
        let mut sources = BTreeMap::new();
        for (number, key) in keys.iter().enumerate() {
            for steps in key.by_transaction() {
                accesses[steps[0].transaction as usize].insert(number, steps);
            }
            for read in key.accesses.iter().filter(|access| !access.is_write) {
                let writer = read.version.and_then(|version| self.installer(key, version));
                if let Some(writer) = writer.filter(|writer| *writer != read.transaction) {
                    let first = sources.entry([read.transaction, writer]).or_insert((read.step, number));
                    *first = (read.step, number).min(*first);
                }
            }
        }
        for (pair, (first_read, observed)) in sources {
            let [reader, writer] = pair.map(|transaction| &accesses[transaction as usize]);
            // One of the two may be a transaction over all keys.
            let shorter = if reader.len() < writer.len() { reader } else { writer };
            let missed = shorter.keys().find_map(|number| {
                let key = &keys[*number];
                let written = key.version(writer.get(number)?.iter().rfind(|step| step.is_write)?.version?);
                let reads = reader.get(number)?.iter().filter(|step| !step.is_write);
                let bound = reads.filter(|read| self.isolation.must_observe(first_read, read.step));
                let is_older = |version| version == INITIAL || key.version(version).length < written.length;
                bound.filter_map(|read| read.version).any(is_older).then_some((key, written.value))
            });
            if let Some((key, value)) = missed {
                self.found("fractured-read", &pair, &|| {
                    format!(
                        "T1 read T2's write to {}, but missed its write of {} to {key}",
                        keys[observed],
                        value.brief()
                    )
                });
            }
        }
    }
}
