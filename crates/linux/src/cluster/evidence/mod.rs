//! What a run shows about its programs and its faults, beside what the judges examined (`docs/simulating/evidence.md`).
//!
//! Without a history, a request counts as in flight until anything comes back on its socket, so messages that need no
//! reply inflate the share.
//!
//! # When warnings are raised
//!
//! | `kind` | raised if |
//! |---|---|
//! | `no-connection` | in every seed, a program tried a port that never accepted it, or a client or test reached no other node |
//! | `no-requests` | servers listened, and no client ever used the network, unless the servers load each other while a client waits for at least a second, or a judge watches; or no test of a suite sent a request over TCP |
//! | `http-errors` | every response of plain HTTP that a client read had a status from 400 on |
//! | `short-clients` | in over a third of the seeds, the clients were at work for less than 2 % of `faults_for` |
//! | `never-struck`, `no-holder`, `no-quiet` | respectively: a rule injected nothing, no node ever held a role, or a `between_faults` judge never got a quiet stretch |
//! | `idle-faults` | no fault can be injected: there is no server, no link or no time for them, `disk_damage` has fewer than three servers, or a protocol's limits allow no crash or no lost disk |
//! | `exception` | an exception that no failed call explains ended a process or a thread; or a program logged one of a type such as `KeyError` or `NullPointerException` |
//! | `failed-exit` | a client or an audit failed, or a server failed before the first fault, although no failed call or HTTP status points to a fault |
//! | `never-succeeded` | an action or a test command succeeded in no seed |
//! | `failed-setup` | a `setup` never succeeded, or failed before the first fault and did not succeed later in that run |
//! | `missing-command` | a shell did not find a command |
//! | `left-out` | a test of a suite does not pass alone and without faults. Under `explore`, where a failure is a finding: a test has no verdict, or most tests are skipped or left out |
//! | `second-runner`, `nothing-decided` | the command of a suite starts a second runner; every fault at a request is to review |
//! | `no-controls` | a test failed under `run`, and its control runs did not fit in `--for` |
//! | `undecided` | in over a fifth of its runs, the test of a suite polled too often, skipped itself or met its runner's timeout |
//! | `hidden-failure`, `no-tests` | a runner reported a failed test or none at all, and its program succeeded |
//! | `buffered` | a line that a judge selects stayed in an output buffer |
//! | `untested-volume` | a power loss spared data in a shared volume |
//! | `no-output` | the programs that a judge watches printed nothing |
//! | `no-match`, `near-match` | a judge with a key matched no line; a `never` nearly matched one |
//! | `long-key`, `not-a-number`, `no-comparison` | a key includes a time or further fields; a line lacks its number; no two lines were compared |
//! | `no-operations`, `empty-reads`, `unchecked` | in a history no operation succeeded, every read was empty, or the model had nothing to check, as in a bank without a visible transfer |
//! | `no-model`, `incomplete-history` | no model judges a history; a history with unreadable lines has an anomaly |
//! | `stray-output`, `no-successful-F`, `operations-discarded` | an adapter printed other lines, never completed the function F, or was too slow |
//! | `no-final-write` | an adapter that had written could not write after the faults |
//! | `redirected-assertions` | a program's `env` sends its Antithesis assertions to a file that is not judged |
//!
//! A client's failed assertion is excused if it follows an HTTP status 5xx under faults.

mod connections;
mod excused;
mod faults;
mod output;
mod program;
mod subject;
mod unflushed;

use crate::cluster::printed::PrintedHistory;
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::{Kernel, ProgramRole};
use crate::platform::leave_nodes;
use faults::FaultTimes;
use program::ProgramWatch;
use seedfast_campaign::duration::human;
use seedfast_harness::judges::Judges;
use seedfast_harness::warnings::{FAULTS, WarningPolicy, idle_faults};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectKind, WarningKind};
use seedfast_sim::{FailureName, FailureRecord, KernelNotice, Nanos, Plan, Seen};
use std::cell::RefCell;
use std::process::Termination;
use std::rc::Rc;

/// Clients are too short if, in over a third of the seeds, they work for less than one part in this number of the time
/// of the faults. Most seeds draw one fault early enough for such a part.
const SHORTEST_WORK: u64 = 50;
/// The time from which a client without requests is taken to set the length of the run.
const SHORTEST_WAIT: Nanos = 1_000_000_000;

impl Cluster {
    /// Makes every warning fail a campaign, also one that few seeds can have by chance, such as that of a rule that injected nothing.
    pub fn strict(mut self) -> Self {
        self.warnings.is_strict = true;
        self.changed()
    }

    /// Leaves out the warnings of a kind, such as `"short-clients"`, or only that of one subject, as in
    /// `"server api: exception"`.
    pub fn allow_warning(mut self, warning: &'static str) -> Self {
        self.warnings.allowed.push(warning);
        self.changed()
    }

    /// Counts the failures whose kind contains `pattern`, without failing or stopping the campaign. A report prints the
    /// call for its failure.
    ///
    /// # Panics
    /// If the reason or the pattern is empty.
    #[track_caller]
    pub fn known(mut self, reason: &str, pattern: &str) -> Self {
        self.known = self.known.known(reason, pattern);
        self
    }

    /// Adds a client that runs [`once`](Self::once), under the faults.
    pub fn test<T: Termination>(
        self,
        name: &'static str,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.clients(name, 1, main).once()
    }

    /// Like [`test`](Self::test), for an [executable](Self::executables) such as `pytest`.
    pub fn test_executable(self, name: &'static str, program: impl Into<String>) -> Self {
        self.client_executables(name, 1, program).once()
    }

    /// Makes the client that was added last a test, which is not restarted. If it fails, or if its runner reports that
    /// no test ran, the violation has its name and its output.
    ///
    /// # Panics
    /// If no program was added yet, or the last one is a server.
    #[track_caller]
    pub fn once(mut self) -> Self {
        assert!(
            self.last().role != ProgramRole::Server,
            "call `once` after a client, because servers are restarted"
        );
        self.last().runs_once = true;
        self.changed()
    }

    pub(crate) fn has_line_readers(&self) -> bool {
        !self.judges.is_empty() || !self.observers.is_empty() || self.has_judge_programs()
    }

    fn idle_faults(&self) -> Option<Doubt> {
        if self.faults.duration.is_zero() && !self.faults.families.is_empty() {
            return Some(Doubt::new("they end when they begin", "raise `faults_for`"));
        }
        // Tests may start their servers themselves, and the user has asked for no particular fault.
        if !self.suites.is_empty() && !self.has_stated_families {
            return None;
        }
        let is_server = |(program, _): &(&ProgramSpec, u8)| program.role == ProgramRole::Server;
        idle_faults(&self.faults.families, self.nodes().count(), self.nodes().filter(is_server).count())
    }
}

/// Follows the programs of one run.
pub(crate) struct ClusterWatch {
    nodes: Vec<ProgramWatch>,
    faults: FaultTimes,
    idle_faults: Option<Doubt>,
    /// Whether judges or observers read the lines.
    has_readers: bool,
    judges: Judges,
    /// Whether an observer or a program reads them, which states no selection.
    reads_all_lines: bool,
    has_audits: bool,
    /// Whether another scenario has the clients, the faults and the rules for failures.
    has_outer: bool,
    policy: WarningPolicy,
}

impl ClusterWatch {
    pub(crate) fn new(cluster: &Cluster, plan: &Plan) -> Self {
        ClusterWatch {
            nodes: cluster
                .nodes()
                .zip(0..)
                .map(|((program, _), node)| {
                    let mut watch = ProgramWatch::new(
                        node,
                        program,
                        cluster.allows_panics,
                        cluster.declared_panics_of(program),
                        !cluster.faults.book.rules.is_empty(),
                    );
                    watch.script = program.inline_script().cloned();
                    watch
                })
                .collect(),
            faults: FaultTimes::new(cluster, &plan.schedule),
            idle_faults: cluster.idle_faults(),
            has_readers: cluster.has_line_readers(),
            judges: cluster.judges.clone(),
            reads_all_lines: !cluster.observers.is_empty() || cluster.has_judge_programs(),
            has_audits: !cluster.crashes.audits.is_empty(),
            has_outer: cluster.outer.is_some(),
            policy: cluster.warnings.clone(),
        }
    }

    /// Continues a boot with the faults of a seed.
    pub(crate) fn adopt(&mut self, of_seed: ClusterWatch) {
        self.faults = of_seed.faults;
    }

    /// Notes the clients that wait for a reply when a fault begins.
    pub(crate) fn fault_begins(&mut self, at: Nanos, kernels: &[Rc<RefCell<Kernel>>]) {
        let nodes = self.nodes.iter().zip(kernels).zip(0..);
        let waiting =
            nodes.filter(|((node, kernel), _)| node.is_client() && kernel.borrow().has_request_in_flight());
        self.faults.begin(at, waiting.map(|(_, number)| number).collect());
    }

    /// Follows a line of a program or of its kernel.
    pub(crate) fn line(&mut self, seen: Seen<'_>, kernel: &RefCell<Kernel>) -> Vec<FailureRecord> {
        let node = &mut self.nodes[usize::from(seen.node.0)];
        let at = seen.at.as_nanos();
        let text = String::from_utf8_lossy(seen.bytes);
        let Some(notice) = KernelNotice::decode(&text) else {
            node.line(at, &text);
            return Vec::new();
        };
        if node.is_done(notice)
            && let Some(work) = &mut node.work
        {
            // A client that only sleeps after its last request is not at work.
            work.end = at.saturating_sub(kernel.borrow().time_since_network_use()).max(work.start);
        }
        if matches!(notice, KernelNotice::Started | KernelNotice::SetupStarted) {
            withdraw_interrupted_panic(node, at, kernel);
        }
        node.notice(at, notice, at < self.faults.first, kernel.borrow().runtime_errors())
    }

    /// Counts a failure if its program has declared it, and returns whether it has.
    pub(crate) fn accept_declared(
        &mut self,
        failure: &FailureRecord,
        kernels: &[Rc<RefCell<Kernel>>],
    ) -> bool {
        let Some(node) = failure.node.map(usize::from) else { return false };
        // A kind is masked with the secrets of the simulator's statics.
        leave_nodes();
        let is_declared = self.nodes[node].accept_declared(failure);
        if is_declared {
            failure.lines.iter().for_each(|line| kernels[node].borrow_mut().withdraw_error(&line.text));
        }
        is_declared
    }

    pub(crate) fn has_started(&self, node: u8) -> bool {
        self.nodes[usize::from(node)].work.is_some()
    }

    pub(crate) fn program_of(&self, node: u8) -> &'static str {
        self.nodes[usize::from(node)].program.name
    }

    /// Adds what a node has printed to a failure that its kernel has reported.
    pub(crate) fn add_output(&self, node: u8, at: Nanos, failure: &mut FailureRecord) {
        self.nodes[usize::from(node)].add_output(at, failure);
    }

    /// Returns the failures of a node whose program has not finished, beginning with `hang`.
    pub(crate) fn unfinished(&self, node: u8, hang: FailureRecord) -> Vec<FailureRecord> {
        self.nodes[usize::from(node)].unfinished(hang)
    }

    /// Completes the evidence of the judges, and removes the warnings that the cluster allows.
    pub(crate) fn complete(
        &self,
        kernels: &[Rc<RefCell<Kernel>>],
        hosts: &[String],
        history: &PrintedHistory,
        add_rules: &dyn Fn(&mut Evidence),
        evidence: &mut Evidence,
    ) {
        if !self.has_outer {
            self.report(kernels, hosts, evidence);
            self.report_faults(history, evidence);
        }
        add_rules(evidence);
        self.policy.apply(evidence);
    }

    fn report(&self, kernels: &[Rc<RefCell<Kernel>>], hosts: &[String], evidence: &mut Evidence) {
        let is_judged = self.has_readers || self.has_audits || !evidence.is_empty();
        let nodes = || self.nodes.iter().zip(kernels.iter().map(|kernel| kernel.borrow()));
        let has_listener =
            nodes().any(|(node, kernel)| !node.is_client() && kernel.network_use().has_listened);
        for (node, kernel) in nodes() {
            let subject = evidence.of_kind(node.subject_kind(), &node.subject());
            node.report(kernel.runtime_errors(), subject);
            node.report_connections(kernel.network_use(), has_listener, hosts, subject);
            if let Some(path) = kernel.spared_file() {
                let doubt = Doubt::new(
                    "power losses do not test its shared volume, which has another writer or a reader that cannot lose power",
                    "make the other mounts `read_only`; a reader must be neither spared nor a test that runs under the faults",
                );
                subject.warn(WarningKind::UntestedVolume, doubt.with_example(path));
            }
            node.note_excused(kernel.runtime_errors(), evidence);
        }
        // Servers may load each other, but then something has to judge them. A function can do that with its assertions.
        let is_load = |node: &ProgramWatch| node.is_client() || is_judged || !node.program.is_executable;
        // So can an executable, whose failed assertion is a crash. A client that only waits shows that the user means that,
        // unlike one that ends at once without a request.
        let has_waiting_client = self.nodes.iter().any(|node| {
            node.program.role == ProgramRole::Client
                && node.work.as_ref().is_some_and(|work| work.end - work.start >= SHORTEST_WAIT)
        });
        if has_listener {
            let has_load = nodes().any(|(node, kernel)| {
                let network = kernel.network_use();
                node.program.runs_once
                    || (is_load(node) && network.last_at.is_some())
                    || (has_waiting_client && network.has_contact)
            });
            evidence.of("clients").expect(WarningKind::NoRequests, has_load, || {
                Doubt::new("none sent anything to a server", "add a client or a test that uses the servers")
            });
        }
    }

    fn report_faults(&self, history: &PrintedHistory, evidence: &mut Evidence) {
        let FaultTimes { drawn, window, .. } = &self.faults;
        let subject = evidence.of_kind(SubjectKind::Faults, FAULTS).count("drawn", drawn.len() as u64);
        if let Some(doubt) = &self.idle_faults {
            subject.warn(WarningKind::IdleFaults, doubt.clone());
        }
        let clients = self.nodes.iter().filter(|node| node.program.role == ProgramRole::Client);
        let work = clients.filter_map(|node| node.work.as_ref());
        let Some(longest) = work.clone().map(|work| work.end - work.start).max() else { return };
        if drawn.is_empty() {
            return;
        }
        let met = drawn.iter().filter(|at| work.clone().any(|work| work.contains(at)));
        subject.count("met a client at work", met.count() as u64);
        subject.count("met a request in flight", self.faults.met_requests(history));
        // The time decides and not that share, which a few seeds with a stalled client would dominate.
        let is_short = longest < window / SHORTEST_WORK;
        subject.weigh(WarningKind::ShortClients, 2 * u64::from(is_short), u64::from(!is_short), || {
            let [longest, window] = [longest, *window].map(|time| human(time.into()));
            Doubt::new(
                format!("few occurred while a client was running, because the clients were done after {longest} of the {window} of faults"),
                "let the clients work for longer, or lower `faults_for`",
            )
        });
    }
}

/// Accepts a declared panic that a program has printed, if the program has ended without an exit that reports it.
fn withdraw_interrupted_panic(node: &mut ProgramWatch, at: Nanos, kernel: &RefCell<Kernel>) {
    let Some(message) = kernel.borrow().runtime_errors().first_mistake.clone() else { return };
    if kernel.borrow().runtime_errors().has_later_mistake {
        return;
    }
    let mut failure = FailureRecord::new(FailureName::Crash, "");
    failure.identity.program = node.program.name.to_owned();
    failure.identity.error.clone_from(&message);
    leave_nodes();
    node.add_output(at, &mut failure);
    if node.accept_declared(&failure) {
        kernel.borrow_mut().withdraw_error(&message);
    }
}
