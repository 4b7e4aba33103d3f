//! What may help against a failure. Each remedy is derived from what the kernels saw in a diagnostic replay.

use crate::kernel::diagnosis::{EndlessWait, NotedSymptom, StartEnd, StartRecord, Symptom, error_text};
use crate::kernel::{ClusterSettings, Kernel, PowerDamage, ProgramRole, call_name};
use libc::{SYS_getsockopt, SYS_ioctl, SYS_prctl, SYS_setsockopt};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::FailureName;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::sorting::SharedSort;
use std::path::Path;

/// Maximum number of refused calls that are named for a program.
const MOST_CALLS: usize = 3;
/// The calls that runtimes and allocators try at every start.
const ROUTINE_PROBES: [i64; 11] = [
    SYS_ioctl,
    SYS_prctl,
    SYS_getsockopt,
    SYS_setsockopt,
    libc::SYS_socket,
    libc::SYS_keyctl,
    libc::SYS_pkey_alloc,
    libc::SYS_sched_getattr,
    libc::SYS_name_to_handle_at,
    libc::SYS_move_pages,
    libc::SYS_futex_waitv,
];
/// The directories of which a node has its own, so that the machine's files in them mean nothing.
const OWN_DIRECTORIES: [&str; 6] = ["/data", "/run", "/srv", "/tmp", "/var/run", "/var/tmp"];

/// The families of faults that a remedy can blame.
pub(crate) const DISK_ERRORS: &str = "disk_errors";
pub(crate) const POWER_LOSSES: &str = "power_losses";

/// A finding about one program that its user can act on.
#[derive(PartialEq, Eq)]
enum Remedy {
    /// The calls with their errors, the most relevant first.
    RefusedCalls(Vec<(i64, i32)>),
    UnsupportedCall,
    UserChange(i64),
    PathOfMachine(String),
    MissingPath(String),
    MissingDirectory(String),
    LeftoverFile(String),
    OutsideHost(String),
    Syslog,
    Localhost {
        port: u16,
        server: u8,
    },
    BoundToLoopback {
        port: u16,
        server: u8,
    },
    OtherPorts {
        port: u16,
        server: u8,
        ports: Vec<u16>,
    },
    Unavailable {
        server: u8,
    },
    NoTimeout {
        server: u8,
    },
    Unhealthy,
    Detached,
    Quit,
    StatusOfScript,
    Damaged(PowerDamage),
    DiskError,
}

impl Remedy {
    fn blamed_family(&self) -> Option<&'static str> {
        match self {
            Remedy::Damaged(_) => Some(POWER_LOSSES),
            Remedy::DiskError => Some(DISK_ERRORS),
            _ => None,
        }
    }

    fn describe(&self, host: &str, hosts: &[String]) -> String {
        let name = |node: &u8| hosts[usize::from(*node)].as_str();
        match self {
            Remedy::RefusedCalls(calls) => {
                let call = |(number, error): &(i64, i32)| {
                    format!("`{}` ({})", call_name(*number), error_text(-i64::from(*error)))
                };
                let calls = Vec::from_iter(calls.iter().map(call)).join(", ");
                format!(
                    "{host} was refused {calls}, which the model lacks: turn off the feature that needs it"
                )
            }
            Remedy::UnsupportedCall => {
                format!("{host} needs a call that the model lacks: turn off the feature that makes it")
            }
            Remedy::UserChange(number) => format!(
                "{host} may not change its user (`{}`): remove that option, since any user may open every port, \
                 or set user = \"root\"",
                call_name(*number)
            ),
            Remedy::PathOfMachine(path) => format!(
                "{host} did not find {path}, which only this machine has: add it to `machine_paths`, or write it with `files`"
            ),
            Remedy::MissingPath(path) => {
                format!("{host} did not find {path}: add it to `files`, or create it in `setup`")
            }
            Remedy::MissingDirectory(path) => {
                format!("{host} lacks a directory for {path}: create it in `setup`, or use /data")
            }
            Remedy::LeftoverFile(path) => format!(
                "{host} found {path} from before its crash: if it cannot tell that this is stale, remove it in its `command`"
            ),
            Remedy::OutsideHost(other) => format!(
                "{host} tried to reach {other}, but there is no internet: correct the address, or run a mock as a server \
                 with that name in `aliases`"
            ),
            Remedy::Syslog => {
                format!("{host} logs to syslog, which a node lacks: let it log to standard error")
            }
            Remedy::Localhost { port, server } => format!(
                "{host} connected to port {port} of localhost, which is its own node: connect to {} instead",
                name(server)
            ),
            Remedy::BoundToLoopback { port, server } => format!(
                "{} refused {host}, because it has port {port} only on loopback: let it listen on 0.0.0.0",
                name(server)
            ),
            Remedy::OtherPorts { port, server, ports } => {
                let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
                format!(
                    "{} refused {host} on port {port}, and listens on {ports}: correct the port",
                    name(server)
                )
            }
            Remedy::Unavailable { server } => format!(
                "{host} failed while {} was unavailable: examine that first, and raise `settle` if it is only slow",
                name(server)
            ),
            Remedy::NoTimeout { server } => format!(
                "{host} still waits for {}: give each request a timeout and retry it, because a lost peer sends nothing",
                name(server)
            ),
            Remedy::Unhealthy => format!(
                "{host} runs, but fails its health check: if it is only slow, raise the check's `start_period`; otherwise \
                 give it another `ready`, or ready = false"
            ),
            Remedy::Detached => format!(
                "{host} went into the background, and all processes of a node end with the first: keep it in the foreground"
            ),
            Remedy::Quit => format!(
                "the server {host} has exited with status 0, and so was not started again: if it should be, set \
                 restart = \"always\""
            ),
            Remedy::StatusOfScript => format!(
                "the script of {host} has the status of its last command: if that may fail, end the script with `exit 0`"
            ),
            Remedy::Damaged(PowerDamage::Directory(path)) => format!(
                "a power loss took the directory {path} of {host}, whose parent was not synced: sync that, create the \
                 directory in `setup`, or set file_system = \"ext4\""
            ),
            Remedy::Damaged(PowerDamage::Torn(path)) => format!(
                "{host} failed after opening {path}, which a power loss had torn. If it cannot repair the end of a log, \
                 file_system = \"xfs\" avoids most such ends; without = [\"power_losses\"] finds other bugs"
            ),
            Remedy::Damaged(PowerDamage::Unsynced(path)) => format!(
                "{host} failed after looking for {path}, which it had not synced before a power loss. That is usually its \
                 own defect; to find others, use `spare` or without = [\"power_losses\"]"
            ),
            Remedy::DiskError => format!(
                "{host} has failed since an I/O error or a full disk. That is usually its own defect; to find others, use \
                 `spare` or without = [\"disk_errors\"]"
            ),
        }
    }
}

/// A run that has failed, after its diagnostic replay.
pub(crate) struct FailedRun<'a> {
    pub(crate) kernels: Vec<&'a Kernel>,
    pub(crate) invariant: &'a FailureName,
    pub(crate) failed_node: Option<u8>,
    pub(crate) unanswered: &'a [EndlessWait],
}

impl FailedRun<'_> {
    /// Adds the remedies as sentences, those for the program that has failed first.
    pub(crate) fn add_remedies(&self, explanation: &mut Explanation) {
        let involved = self.involved();
        let mut nodes = Vec::from_iter(0..self.kernels.len() as u8);
        nodes.shared_sort_by_key(|node| (Some(*node) != self.failed_node, !involved.contains(NodeId(*node))));
        let hosts = &self.cluster().names;
        let mut seen = Vec::new();
        for node in nodes {
            let mut found = if involved.contains(NodeId(node)) { self.of_involved(node) } else { Vec::new() };
            found.extend(self.of_any(node, involved));
            for remedy in found {
                // The instances of a program usually have the same problem.
                if !seen.contains(&remedy) {
                    let line =
                        explanation.remedies.push_mut(remedy.describe(&hosts[usize::from(node)], hosts));
                    if let Some(family) = remedy.blamed_family() {
                        explanation
                            .remedies_by_family
                            .entry(family.to_owned())
                            .or_default()
                            .push(line.clone());
                    }
                    seen.push(remedy);
                }
            }
        }
    }

    fn kernel(&self, node: u8) -> &Kernel {
        self.kernels[usize::from(node)]
    }

    fn cluster(&self) -> &ClusterSettings {
        self.kernels[0].cluster()
    }

    /// Returns the node that has failed, and those to which it has tried to connect, directly or through others.
    fn involved(&self) -> PeerSet {
        let (mut pending, mut involved) = (Vec::from_iter(self.failed_node), PeerSet::default());
        while let Some(node) = pending.pop() {
            if !involved.contains(NodeId(node)) {
                involved = involved.with(NodeId(node));
                pending.extend(self.kernel(node).network_use().peers.keys().map(|(peer, _)| *peer));
            }
        }
        involved
    }

    /// Returns what is worth knowing even if the violation names no node, or another one.
    fn of_any(&self, node: u8, involved: PeerSet) -> Vec<Remedy> {
        let (kernel, mut found) = (self.kernel(node), Vec::new());
        let is_relevant = self.failed_node.is_none() || involved.contains(NodeId(node));
        let is_service = kernel.network_use().has_listened || kernel.has_ready_sign();
        if kernel.start_history().is_some_and(|starts| starts.telling().end == Some(StartEnd::Detached))
            && kernel.role() == ProgramRole::Server
        {
            found.push(Remedy::Detached);
        } else if kernel.has_server_quit() && (is_service || involved.contains(NodeId(node))) {
            found.push(Remedy::Quit);
        } else if *self.invariant == FailureName::Ready && is_relevant && kernel.is_unhealthy() {
            found.push(Remedy::Unhealthy);
        }
        let lost = kernel
            .power_damage()
            .find(|damage| matches!(damage, PowerDamage::Directory(path) if !path.starts_with("/tmp/")));
        found.extend(lost.filter(|_| is_relevant).cloned().map(Remedy::Damaged));
        found
    }

    fn of_involved(&self, node: u8) -> Vec<Remedy> {
        let kernel = self.kernel(node);
        let Some(starts) = kernel.start_history() else { return Vec::new() };
        let (start, is_blamed) = (starts.telling(), self.failed_node == Some(node));
        let is_broken = start.has_failed()
            || (is_blamed && matches!(self.invariant, FailureName::Ready | FailureName::Crash));
        let is_looping = is_blamed && *self.invariant == FailureName::CrashLoop;
        let mut found = Vec::new();
        if is_blamed && *self.invariant == FailureName::Unsupported {
            found.push(Remedy::UnsupportedCall);
        }
        if is_broken {
            let damage = met_damage(kernel, start);
            let is_server = kernel.role() == ProgramRole::Server;
            let disk_error = (is_server && start.follows_disk_error).then_some(Remedy::DiskError);
            found.extend(damage.cloned().map(Remedy::Damaged).into_iter().chain(disk_error));
        }
        let mut symptoms = Vec::from_iter(start.symptoms.iter().rev());
        symptoms.shared_sort_by_key(|noted| !noted.precedes_failure);
        found.extend(symptoms.iter().filter_map(|noted| self.of_symptom(node, noted, is_broken)));
        if is_broken || is_blamed {
            found.extend(self.of_refused_connections(node));
        }
        if is_broken {
            found.extend(refused_calls(&symptoms));
        }
        if is_blamed && *self.invariant == FailureName::ClientsFinish {
            let request = self.unanswered.iter().find(|request| request.client == node);
            found.extend(request.map(|request| Remedy::NoTimeout { server: request.server }));
        }
        if is_looping && found.is_empty() {
            let server = kernel.unavailable_dependencies().iter().next();
            let is_script =
                kernel.role() == ProgramRole::Client && start.end == Some(StartEnd::LastCommandFailed);
            found.extend(
                server
                    .map(|server| Remedy::Unavailable { server: server.0 })
                    .or(is_script.then_some(Remedy::StatusOfScript)),
            );
        }
        found
    }

    fn of_symptom(&self, node: u8, noted: &NotedSymptom, is_broken: bool) -> Option<Remedy> {
        let starts = self.kernel(node).start_history()?;
        let output = &starts.telling().output;
        let is_failing = is_broken || self.failed_node == Some(node);
        let matters = |name: &str| noted.precedes_failure || output.names_in_error(name);
        match &noted.symptom {
            Symptom::MissingPath(path)
                if is_failing && matters(path) && self.is_only_on_machine(node, path) =>
            {
                Some(Remedy::PathOfMachine(path.clone()))
            }
            // After a crash, a file may be missing because of the very bug that was found.
            Symptom::MissingPath(path) if is_broken && !starts.was_killed && output.names_in_error(path) => {
                Some(Remedy::MissingPath(path.clone()))
            }
            Symptom::MissingDirectory(path) if is_broken && !starts.was_killed && matters(path) => {
                Some(Remedy::MissingDirectory(path.clone()))
            }
            Symptom::LeftoverFile(path) if is_broken && starts.was_killed && matters(path) => {
                Some(Remedy::LeftoverFile(path.clone()))
            }
            Symptom::UnknownName(name)
                if matters(name) || (is_broken && !starts.was_killed && name.contains('.')) =>
            {
                Some(Remedy::OutsideHost(name.clone()))
            }
            Symptom::OutsideAddress(to) if matters(&to.ip().to_string()) => {
                Some(Remedy::OutsideHost(to.to_string()))
            }
            Symptom::UserChange { number } if is_broken && !starts.was_killed => {
                Some(Remedy::UserChange(*number))
            }
            Symptom::Syslog if is_broken || (is_failing && output.last_lines.is_empty()) => {
                Some(Remedy::Syslog)
            }
            Symptom::LoopbackPort(port) if is_failing => {
                let owners = self.kernels[0].progress().ports.borrow().owners(*port);
                let is_shared = owners.len() == 1 && !self.cluster().network.has_strict_loopback;
                let server = owners.iter().next().filter(|_| !is_shared && !owners.contains(NodeId(node)))?;
                Some(Remedy::Localhost { port: *port, server: server.0 })
            }
            _ => None,
        }
    }

    fn is_only_on_machine(&self, node: u8, path: &str) -> bool {
        let path = Path::new(path);
        path.is_absolute()
            && !self.kernel(node).has_image()
            && !OWN_DIRECTORIES.iter().any(|directory| path.starts_with(directory))
            && path.exists()
    }

    fn of_refused_connections(&self, node: u8) -> Vec<Remedy> {
        let remedy = |(server, port): (u8, u16)| {
            let listeners = self.kernel(server).listeners();
            let on_port = Vec::from_iter(listeners.iter().filter(|address| address.port() == port));
            if !on_port.is_empty() {
                let is_hidden = self.cluster().network.has_strict_loopback
                    && on_port.iter().all(|address| address.ip().is_loopback());
                return is_hidden.then_some(Remedy::BoundToLoopback { port, server });
            }
            let was_bound = self.kernels[0].progress().ports.borrow().owners(port).contains(NodeId(server));
            let mut ports = Vec::from_iter(listeners.iter().map(|address| address.port()));
            ports.dedup();
            (!was_bound && !ports.is_empty()).then_some(Remedy::OtherPorts { port, server, ports })
        };
        self.kernel(node).network_use().refused().filter_map(remedy).collect()
    }
}

/// Returns the damage of a file that a start has looked for in vain, or has opened last.
fn met_damage<'a>(kernel: &'a Kernel, start: &'a StartRecord) -> Option<&'a PowerDamage> {
    start.symptoms.iter().rev().find_map(|noted| {
        let Symptom::MissingPath(missing) = &noted.symptom else { return None };
        let is_decisive = start.opened_damage.is_none() || start.output.names_in_error(missing);
        let is_gone = |damage: &&PowerDamage| {
            matches!(damage, PowerDamage::Torn(path) | PowerDamage::Unsynced(path) if Path::new(path).ends_with(missing))
        };
        is_decisive.then(|| kernel.power_damage().find(is_gone))?
    }).or(start.opened_damage.as_ref())
}

/// Selects the refused calls of symptoms that are in the order of their relevance.
fn refused_calls(symptoms: &[&NotedSymptom]) -> Option<Remedy> {
    let calls = symptoms.iter().filter_map(|noted| match noted.symptom {
        Symptom::RefusedCall { number, error }
            if noted.precedes_failure || !ROUTINE_PROBES.contains(&number) =>
        {
            Some((number, error))
        }
        _ => None,
    });
    let calls = Vec::from_iter(calls.take(MOST_CALLS));
    (!calls.is_empty()).then_some(Remedy::RefusedCalls(calls))
}
