//! Infers dependencies from a list. Its longest read is the order of its versions, and every other must be a prefix.

use super::TransactionChecker;
use super::graph::{Basis, Dependency, DependencyKind};
use super::keys::{INITIAL, KeyAccess, KeyAccesses};
use seedfast_sim::BTreeSet;
use seedfast_sim::sorting::SharedSort;

impl TransactionChecker<'_> {
    /// Finds the version that each read observed.
    pub(super) fn resolve_list(&mut self, key: &mut KeyAccesses<'_>) {
        let reads = key.accesses.iter().filter(|access| !access.is_write);
        let Some(&longest) = reads.rev().max_by_key(|read| read.elements().len()) else { return };
        let order = self.check_elements(key, longest, 0);
        // In reverse, so that a duplicate has the place of its first occurrence.
        for (place, version) in order.iter().enumerate().rev() {
            key.versions[*version as usize].length = place as u32 + 1;
        }
        self.check_order(key, longest.transaction, &order);
        for place in 0..key.accesses.len() {
            let read = key.accesses[place];
            if read.is_write {
                continue;
            }
            let common = read
                .elements()
                .iter()
                .zip(longest.elements())
                .take_while(|(one, other)| one == other)
                .count();
            if common < read.elements().len() {
                self.check_elements(key, read, common);
                self.found("incompatible-order", &[read.transaction, longest.transaction], &|| {
                    let [one, other] = [read, longest].map(|read| read.elements()[common].brief());
                    format!("element {} of {key} is {one} for T1, but {other} for T2", common + 1)
                });
                continue;
            }
            let version = order[..common].last().copied().unwrap_or(INITIAL);
            if key.version(version).length as usize == common {
                self.check_intermediate(key, read.transaction, version);
                key.accesses[place].version = Some(version);
            }
        }
    }

    /// Checks the elements of a read after the first `checked`, and returns the versions of all.
    fn check_elements<'a>(
        &mut self,
        key: &mut KeyAccesses<'a>,
        read: KeyAccess<'a>,
        checked: usize,
    ) -> Vec<u32> {
        let versions: Vec<u32> = read.elements().iter().map(|element| key.version_of(element)).collect();
        let mut seen = BTreeSet::from_iter(&versions[..checked]);
        for version in &versions[checked..] {
            if seen.insert(version) {
                self.observe(key, read.transaction, *version);
            } else {
                self.found("duplicate-elements", &[read.transaction], &|| {
                    format!("T1 read {} more than once in {key}", key.version(*version).value.brief())
                });
            }
        }
        versions
    }

    /// Checks that the appends of a transaction keep their order, and that none builds on an aborted one.
    fn check_order(&mut self, key: &KeyAccesses<'_>, reader: u32, order: &[u32]) {
        let mut aborted = None;
        for &number in order {
            let version = key.version(number);
            let Some(writer) = version.writer else { continue };
            let previous = key.version(number - 1);
            if !version.is_first && previous.length > version.length {
                self.found("incompatible-order", &[reader, writer], &|| {
                    let [first, second] = [previous, version].map(|version| version.value.brief());
                    format!("T2 appended {first} and then {second} to {key}, but T1 read {second} without {first} before it")
                });
            }
            let operation = &self.history.operations()[writer as usize];
            if operation.is_failed() {
                aborted = Some((writer, version.value));
            } else if let Some((failed, element)) = aborted.take_if(|_| operation.is_ok()) {
                self.found("dirty-update", &[writer, failed], &|| {
                    format!(
                        "T1 appended {} to {key} after {}, whose writer T2 failed",
                        version.value.brief(),
                        element.brief()
                    )
                });
            }
        }
    }

    pub(super) fn link_list(&mut self, key: &KeyAccesses<'_>) {
        let dependency = |kind, version| Dependency { kind, basis: Basis::Data, key: key.number, version };
        let length = |version| key.version(version).length;
        let (mut observed, unobserved): (Vec<_>, Vec<_>) = (0..key.versions.len() as u32)
            .filter_map(|version| Some((self.installer(key, version)?, version)))
            .partition(|(_, version)| length(*version) != u32::MAX);
        observed.shared_sort_by_key(|(_, version)| length(*version));
        // Committed appends that the longest read lacks follow it, in an unknown order.
        let mut unobserved: Vec<u32> = unobserved.iter().map(|(writer, _)| *writer).collect();
        unobserved.dedup();
        let unobserved = self.graph.fan(&unobserved);

        let mut link_to_next = |from, kind, version| match observed
            .get(observed.partition_point(|(_, other)| length(*other) <= length(version)))
        {
            Some((next, _)) => self.graph.add(from, *next, dependency(kind, version)),
            None => self.graph.add_to_fan(from, &unobserved, 0, None, dependency(kind, version)),
        };
        for &(writer, version) in &observed {
            link_to_next(writer, DependencyKind::WriteWrite, version);
        }
        for (reader, version) in
            key.reads().filter(|(reader, version)| key.version(*version).writer != Some(*reader))
        {
            link_to_next(reader, DependencyKind::ReadWrite, version);
        }
        self.link_reads(key);
    }
}
