//! Infers dependencies from registers. A read does not show which versions came before, so their order is known only
//! where the opposite one would itself be an anomaly that the level forbids.
//!
//! A dependency here may skip versions. That is sound: the write-write dependencies between those would complete the
//! same cycle, with no further anti-dependency.

use super::TransactionChecker;
use super::cycles::CycleClass;
use super::graph::{Basis, Dependency, DependencyKind};
use super::keys::{INITIAL, KeyAccesses};
use crate::checkers::ClientHistory;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// An access that other transactions can depend on: a read before the transaction's own write, or its final write.
#[derive(Clone, Copy)]
pub(super) struct ExternalAccess {
    key: u32,
    step: u32,
    pub(super) transaction: u32,
    pub(super) version: u32,
    pub(super) is_write: bool,
}

/// Two accesses whose order implies that of their versions.
#[derive(Clone, Copy)]
pub(super) struct Precedence {
    pub(super) earlier: ExternalAccess,
    pub(super) later: ExternalAccess,
    /// What orders the accesses.
    pub(super) order: Basis,
}

impl Precedence {
    pub(super) fn basis(&self) -> Basis {
        if self.later.is_write { self.order } else { Basis::FreshReads }
    }
}

impl KeyAccesses<'_> {
    /// Returns the external accesses, except the reads of the initial version, which precedes all others anyway.
    pub(super) fn external(&self) -> impl Iterator<Item = ExternalAccess> {
        self.accesses.iter().filter_map(|access| {
            let version =
                access.version.filter(|version| *version != INITIAL && self.version(*version).is_final)?;
            Some(ExternalAccess {
                key: self.number,
                step: access.step,
                transaction: access.transaction,
                version,
                is_write: access.is_write,
            })
        })
    }

    /// Returns for each version the access that completed first, and of its write and optionally its reads the one
    /// that began last.
    pub(super) fn extremes(
        &self,
        history: &ClientHistory,
        with_reads: bool,
    ) -> Vec<[Option<ExternalAccess>; 2]> {
        let returned = |access: ExternalAccess| history.operations()[access.transaction as usize].returned();
        let mut extremes = vec![[None; 2]; self.versions.len()];
        for access in self.external() {
            let [first, last] = &mut extremes[access.version as usize];
            if first.is_none_or(|first| returned(access) < returned(first)) {
                *first = Some(access);
            }
            if access.is_write || with_reads {
                *last = Some(access);
            }
        }
        extremes
    }
}

/// Returns the accesses to one key, of those of a transaction.
fn of_key(accesses: &[ExternalAccess], key: u32) -> &[ExternalAccess] {
    &accesses[accesses.partition_point(|access| access.key < key)
        ..accesses.partition_point(|access| access.key <= key)]
}

impl TransactionChecker<'_> {
    /// Finds the version that each read observed.
    pub(super) fn resolve_register(&mut self, key: &mut KeyAccesses<'_>) {
        let mut latest_writer = None;
        for place in 0..key.accesses.len() {
            let access = key.accesses[place];
            let own = Some(access.transaction);
            if access.is_write {
                latest_writer = own;
                continue;
            }
            let version = if access.value.is_null() { INITIAL } else { key.version_of(access.value) };
            if version != INITIAL {
                self.observe(key, access.transaction, version);
                self.check_intermediate(key, access.transaction, version);
            }
            if latest_writer != own && key.version(version).writer != own {
                key.accesses[place].version = Some(version);
            }
        }
    }

    fn precede(
        &self,
        key: &mut KeyAccesses<'_>,
        earlier: ExternalAccess,
        later: ExternalAccess,
        order: Basis,
    ) {
        if earlier.version != later.version && self.installer(key, later.version).is_some() {
            key.precedences.push(Precedence { earlier, later, order });
        }
    }

    /// Orders a transaction's write after its read of the key, and all the versions that it accessed after those that
    /// were written by a transaction from which it read.
    pub(super) fn order_by_reads(&self, keys: &mut [KeyAccesses<'_>]) {
        let mut accesses = vec![Vec::new(); self.committed.len()];
        for access in keys.iter().filter(|key| !key.is_list).flat_map(KeyAccesses::external) {
            accesses[access.transaction as usize].push(access);
        }
        for own in &accesses {
            for pair in own.windows(2).filter(|pair| pair[0].key == pair[1].key && pair[1].is_write) {
                self.precede(&mut keys[pair[0].key as usize], pair[0], pair[1], Basis::Data);
            }
            let reads = own.iter().filter(|access| !access.is_write);
            let mut sources: Vec<(u32, u32)> = reads
                .filter_map(|read| Some((self.installer(&keys[read.key as usize], read.version)?, read.step)))
                .collect();
            sources.shared_sort();
            sources.dedup_by_key(|(source, _)| *source);
            for (source, first_read) in sources {
                let source = &accesses[source as usize];
                // One of the two may be a transaction over all keys.
                let shorter = if source.len() < own.len() { source } else { own };
                for key in shorter.chunk_by(|one, next| one.key == next.key).map(|same| same[0].key) {
                    let Some(write) = of_key(source, key).last().filter(|access| access.is_write) else {
                        continue;
                    };
                    for later in of_key(own, key) {
                        if later.is_write || self.isolation.must_observe(first_read, later.step) {
                            self.precede(&mut keys[key as usize], *write, *later, Basis::Data);
                        }
                    }
                }
            }
        }
    }

    fn order_by_process(&self, key: &mut KeyAccesses<'_>) {
        let mut latest = BTreeMap::new();
        for access in Vec::from_iter(key.external()) {
            let operation = &self.history.operations()[access.transaction as usize];
            // Only a level that forbids G-single keeps a read from returning an outdated version.
            let is_implied = access.is_write || self.isolation.forbidden >= CycleClass::Single;
            if let Some(earlier) = latest.get(&operation.process).filter(|_| is_implied) {
                self.precede(key, *earlier, access, Basis::Process);
            }
            if operation.is_ok() && self.installer(key, access.version).is_some() {
                latest.insert(operation.process, access);
            }
        }
    }

    pub(super) fn link_register(&mut self, key: &mut KeyAccesses<'_>) {
        if self.isolation.order >= Basis::Process {
            self.order_by_process(key);
        }
        key.precedences
            .shared_sort_by_key(|known| (known.earlier.version, known.basis(), known.later.version));
        key.precedences.dedup_by_key(|known| (known.earlier.version, known.basis(), known.later.version));
        self.link_reads(key);
        let mut readers = vec![Vec::new(); key.versions.len()];
        for (reader, version) in key.reads() {
            readers[version as usize].push(reader);
        }
        let all = key.external().filter(|access| access.is_write).map(|write| write.version).collect();
        self.link_versions(key, &readers, &[(INITIAL, 0)], all, Basis::Data);
        for known in key
            .precedences
            .chunk_by(|one, next| one.earlier.version == next.earlier.version && one.basis() == next.basis())
        {
            let later = known.iter().map(|known| known.later.version).collect();
            self.link_versions(key, &readers, &[(known[0].earlier.version, 0)], later, known[0].basis());
        }
        if self.isolation.order == Basis::Realtime && self.isolation.forbidden >= CycleClass::Single {
            self.link_by_time(key, &readers, Basis::Realtime);
            self.link_by_time(key, &readers, Basis::FreshReads);
        }
    }

    /// A version precedes another if an access to it completed before one to the other began.
    fn link_by_time(&mut self, key: &KeyAccesses<'_>, readers: &[Vec<u32>], basis: Basis) {
        let operation = |access: &ExternalAccess| &self.history.operations()[access.transaction as usize];
        let mut extremes: Vec<_> = (key.extremes(self.history, basis == Basis::FreshReads).iter())
            .filter_map(|[first, last]| first.zip(*last))
            .filter(|(first, _)| self.installer(key, first.version).is_some())
            .map(|(first, last)| {
                (operation(&last).invoked.index, operation(&first).returned(), first.version)
            })
            .collect();
        extremes.shared_sort();
        let first_after = |returned| extremes.partition_point(|(invoked, ..)| *invoked < returned);
        let earlier: Vec<_> =
            extremes.iter().map(|(_, returned, version)| (*version, first_after(*returned))).collect();
        self.link_versions(
            key,
            readers,
            &earlier,
            extremes.iter().map(|(.., version)| *version).collect(),
            basis,
        );
    }

    /// Adds the dependencies that follow if each of `earlier` precedes the installed versions of `later`, from the
    /// place on that it comes with.
    fn link_versions(
        &mut self,
        key: &KeyAccesses<'_>,
        readers: &[Vec<u32>],
        earlier: &[(u32, usize)],
        later: Vec<u32>,
        basis: Basis,
    ) {
        let writers: Vec<u32> =
            later.into_iter().filter_map(|version| self.installer(key, version)).collect();
        let fan = self.graph.fan(&writers);
        for &(version, start) in earlier {
            let dependency = |kind| Dependency { kind, basis, key: key.number, version };
            let writer = self.installer(key, version);
            for reader in &readers[version as usize] {
                self.graph.add_to_fan(*reader, &fan, start, writer, dependency(DependencyKind::ReadWrite));
            }
            // On any other basis, the dependencies that imply the order already connect the writers.
            if let Some(writer) = writer.filter(|_| basis == Basis::FreshReads) {
                self.graph.add_to_fan(writer, &fan, start, None, dependency(DependencyKind::WriteWrite));
            }
        }
    }
}
