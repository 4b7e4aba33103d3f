//! One run: creates the processes, connects clients and judges to the world, and judges progress after the heal.

use crate::clients::Clients;
use crate::judge::{Judge, violation};
use example_craq::CraqConfig;
use seedfast_core::{Geometry, Instant, NodeId, PeerSet, Process};
use seedfast_harness::linearizable;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::{
    CLUSTER, ClientId, ClientInput, ClientOutbox, Formatted, Nanos, Plan, Progress, Scene, Seen, Violation,
};
use seedfast_typed::decode;
use std::num::NonZeroUsize;

pub(crate) const MANAGERS: u8 = 3;
/// The time after the heal within which the whole chain must work again.
pub(crate) const RECOVERY: Nanos = 20 * SECOND;

pub(crate) struct CraqScene {
    config: CraqConfig,
    pub(crate) clients: Clients,
    pub(crate) judge: Judge,
    /// The nodes with a fault that outlasts the heal.
    impaired: PeerSet,
    end: Nanos,
    /// Whether the run continues for [`RECOVERY`] after a heal. A shrunk one may not.
    must_recover: bool,
}

impl CraqScene {
    pub(crate) fn new(plan: &Plan) -> Self {
        let config = CraqConfig {
            managers: MANAGERS,
            members: plan.schedule.nodes - MANAGERS,
            page_size: NonZeroUsize::new(plan.workload["page_size"] as usize).expect("the plan was checked"),
        };
        CraqScene {
            config,
            clients: Clients::new(config.member_ids().collect(), plan),
            judge: Judge::new(&plan.schedule),
            impaired: PeerSet::EMPTY,
            end: plan.schedule.end,
            must_recover: false,
        }
    }

    /// Returns what is still missing for **progress**, if anything is.
    fn missing_progress(&self) -> Option<String> {
        if !self.clients.has_written_since_heal() {
            return Some("no write has succeeded".to_owned());
        }
        if let Some((member, key)) = self.dirty_key() {
            return Some(format!("{key} is still dirty on {member}"));
        }
        let (member, key) =
            self.healthy().find_map(|member| Some((member, self.clients.unread_key(member)?)))?;
        Some(format!("{member} has served no read of {key}"))
    }

    fn healthy(&self) -> impl Iterator<Item = NodeId> {
        self.config.member_ids().filter(|member| !self.impaired.contains(*member))
    }

    fn dirty_key(&self) -> Option<(NodeId, &String)> {
        self.healthy().find_map(|member| Some((member, self.judge.dirty_key(member)?)))
    }
}

impl Scene for CraqScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        self.config.process(node)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        let disk = Geometry::disk(if node.0 < MANAGERS { 256 << 10 } else { 4 << 20 });
        vec![(disk, self.config.format(CLUSTER, node, &disk).expect("the journal fits"))]
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        // A read makes its key clean, so the final ones would hide an acknowledgement that is lost for good.
        self.clients.is_suspended = self.clients.has_written_since_heal() && self.dirty_key().is_some();
        self.clients.turn(client, now, input, out);
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        self.judge.observe(seen.at, seen.node, decode(seen.bytes).expect("nodes report only events"))
    }

    fn impaired(&mut self, _at: Instant, node: NodeId, is: bool) {
        self.impaired = if is { self.impaired.with(node) } else { self.impaired.without(node) };
    }

    fn healed(&mut self, at: Instant) {
        self.must_recover = at.as_nanos() + RECOVERY <= self.end;
        self.clients.healed();
    }

    fn progress(&self) -> Progress {
        if self.must_recover && self.missing_progress().is_none() {
            Progress::Done
        } else {
            Progress::Continue
        }
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        self.judge.check_reads(&self.clients.history)?;
        linearizable::judge(&self.clients.history, |_| true)?;
        match self.missing_progress().filter(|_| self.must_recover) {
            Some(missing) => violation(
                "progress",
                format!("{} s after the heal, {missing}, in {}", RECOVERY / SECOND, self.judge.table),
            ),
            None => Ok(()),
        }
    }

    fn history(&self) -> String {
        self.clients.history.json_lines()
    }
}
