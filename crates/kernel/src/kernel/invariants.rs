//! What holds between two turns of a kernel. These checks visit every table, so only `SEEDFAST_CHECK_WAKEUPS` runs them; the
//! cheap contracts stand where the state changes.

use super::Kernel;
use super::descriptors::ObjectTable;
use super::processes::{INIT, NodeProcess};
use crate::kernel::base::ObjectId;
use seedfast_boundary::invariant;
use seedfast_sim::{BTreeMap, BTreeSet};

impl Kernel {
    #[cold]
    pub(super) fn check_invariants(&self) {
        let processes = Vec::from_iter(self.processes());
        check_family(&processes);
        check_descriptors(&processes, &self.objects);
        for process in processes {
            process.threads.check_indexes();
            check_mappings(process);
        }
    }
}

fn check_family(processes: &[&NodeProcess]) {
    let mut ids = BTreeSet::new();
    for process in processes {
        let parent = process.attributes.ids.parent;
        let has_parent = parent <= INIT || processes.iter().any(|other| other.id() == parent);
        invariant!("processes", has_parent, "the orphan {} was not adopted", process.id());
        for (_, thread) in process.threads.records() {
            let is_new = ids.insert(thread.id);
            invariant!("processes", is_new, "two threads have the id {}", thread.id);
        }
    }
}

fn check_descriptors(processes: &[&NodeProcess], objects: &ObjectTable) {
    let mut counts = BTreeMap::<ObjectId, u32>::new();
    for (_, id) in processes.iter().flat_map(|process| process.descriptors.open()) {
        *counts.entry(id).or_default() += 1;
    }
    for (id, count) in counts {
        // Mappings, messages, rings and waiting calls hold further references.
        let is_counted = objects.peek(id).is_some_and(|object| object.references >= count);
        invariant!("objects", is_counted, "object {id} has fewer references than its {count} descriptors");
    }
}

fn check_mappings(process: &NodeProcess) {
    let mut end = 0;
    for range in process.mappings.regions().map(|region| &region.range) {
        invariant!(
            "memory",
            end <= range.start && !range.is_empty(),
            "the region {range:x?} overlaps or is empty"
        );
        end = range.end;
    }
}
