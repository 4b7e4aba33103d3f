//! Marks the steps that are alike, those that are minor, and the writes that a power loss found unsynced.

use super::steps::{PROMPT, RunSteps, file_name, is_scratch_path, names_in};
use super::words::shape;
use crate::wire::WireProtocol;
use seedfast_sim::explanation::{ActionKind, ActionVerb, ProgramAction};
use seedfast_sim::{BTreeMap, BTreeSet};

impl RunSteps<'_> {
    /// Marks the writes after the last sync of each file from which a power loss took data.
    pub(super) fn mark_unsynced_writes(&mut self) {
        // Going backwards: the files that lose data in each node's next power loss, and those that it has listed so far.
        let mut of_nodes = BTreeMap::<_, [BTreeSet<&str>; 2]>::new();
        for step in self.steps.iter_mut().rev() {
            let [unsynced, listed] = of_nodes.entry(step.action.node).or_default();
            if step.action.verb == ActionVerb::LoseData {
                listed.insert(file_name(&step.action.object));
            } else if step.action.verb == ActionVerb::LosePower || !listed.is_empty() {
                *unsynced = std::mem::take(listed);
            }
            for &call in step.calls.iter().rev().filter(|call| !call.has_failed) {
                let [former, name] = names_in(call);
                if unsynced.remove(name) && call.verb != ActionVerb::Sync {
                    unsynced.insert(former);
                    if call.verb == ActionVerb::Write {
                        step.remark = "  (no fsync of it completes before the power loss)".into();
                    }
                }
            }
        }
    }

    /// Marks what a server of HTTP does for every request: the I/O of a storage engine, and the calls of a gateway to gRPC.
    pub(super) fn mark_internals(&mut self) {
        let exchanges = self.steps.iter().filter_map(|step| step.exchange.as_ref());
        let remote =
            exchanges.filter(|one| one.protocol == WireProtocol::Http && one.nodes[0] != one.nodes[1]);
        let servers: BTreeSet<_> = remote.map(|one| Some(one.nodes[1])).collect();
        let writes = self.explanation.actions.iter().filter(|call| call.verb == ActionVerb::Write);
        let binary: BTreeSet<_> =
            writes.filter(|call| call.data.contains("\\x00")).map(|call| &call.object).collect();
        let is_of_engine = |call: &&ProgramAction| {
            (call.kind == ActionKind::FileRead || matches!(call.verb, ActionVerb::Write | ActionVerb::Sync))
                && !call.has_failed
                && binary.contains(&call.object)
        };
        for step in self.steps.iter_mut().filter(|step| servers.contains(&step.action.node)) {
            step.is_minor |= match &step.exchange {
                Some(one) => {
                    one.traits.is_multiplexed
                        && one.nodes[0] == one.nodes[1]
                        && one.protocol == WireProtocol::Http
                }
                None => !step.calls.is_empty() && step.calls.iter().all(is_of_engine),
            };
        }
    }

    pub(super) fn classify(&mut self) {
        let queries = self
            .steps
            .iter()
            .filter_map(|step| step.exchange.as_ref())
            .filter(|one| one.protocol == WireProtocol::Database && one.reply.is_some());
        let databases = queries.map(|query| Some(query.nodes[1])).collect::<BTreeSet<_>>();
        let starts = self.explanation.actions.iter().filter(|action| action.verb == ActionVerb::Start);
        let starts = starts.map(|start| (start.node, start.at)).collect::<BTreeSet<_>>();
        let contacts = self.last_contacts.keys().filter(|[from, to]| from != to);
        let mut clients = contacts.map(|[from, _]| Some(*from)).collect::<BTreeSet<_>>();
        for step in &self.steps {
            match &step.exchange {
                Some(one) if one.reply.is_some() && one.nodes[0] != one.nodes[1] => {
                    _ = clients.remove(&Some(one.nodes[1]))
                }
                None if step.is_file_loss() => _ = clients.remove(&step.action.node),
                _ => {}
            }
        }
        let mut shapes = BTreeMap::new();
        for index in 0..self.steps.len() {
            let program = self.program(self.steps[index].action.node);
            let step = &mut self.steps[index];
            let calls = step
                .calls
                .iter()
                .map(|call| (&call.details.call, shape(&call.object)))
                .collect::<BTreeSet<_>>();
            let verb = step.action.verb;
            let is_typed = !calls.is_empty() || (verb != ActionVerb::Other && step.kind != ActionKind::Log);
            let text = shape(if is_typed { &step.action.object } else { &step.text });
            let place = if step.is_error() { step.remark.clone() } else { String::new() };
            let next = shapes.len();
            step.shape =
                *shapes.entry((program, step.kind, verb, text, Vec::from_iter(calls), place)).or_insert(next);
            // The queries say what a database did, and it recovers by itself from most losses.
            let is_internal =
                databases.contains(&step.action.node) && step.action.node != self.explanation.failed_node;
            step.is_minor |= is_internal && (!step.calls.is_empty() || step.is_file_loss());
            let ProgramAction { node, at, .. } = *step.action;
            let is_starting = starts.range((node, at.saturating_sub(PROMPT))..=(node, at)).next().is_some();
            step.is_minor |= is_internal && is_starting && step.kind == ActionKind::Log;
            step.is_minor |= step.kind == ActionKind::Switch;
            // Runners keep transformed modules and captured output in such files.
            let is_temporary =
                !step.calls.is_empty() && step.calls.iter().all(|call| is_scratch_path(&call.object));
            step.is_minor |= is_temporary && clients.contains(&node);
        }
    }
}
