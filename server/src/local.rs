//! `local`: a whole cluster on this machine. Each replica is a separate process, so that a single one can be killed.

use crate::advice;
use crate::cli;
use crate::cluster::{Cluster, ClusterMember};
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::{DirectoryIdentity, FILE};
use crate::launcher::ChildProcess;
use crate::log::{LogLevel, word};
use crate::machine::ServedMachine;
use crate::size;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Error, Runtime};
use seedfast_core::{Duration, NodeId};
use seedfast_runtime_real::{Options, RealRuntime};
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::process::{Child, Command, ExitStatus, Stdio};
use tempfile::TempDir;

/// Distance from the ports for clients up to the ports for replicas.
const PEERS_ABOVE: u16 = 10_000;
/// Distance from the ports for RESP clients up to those for the native clients of a user's state machine.
const NATIVE_ABOVE: u16 = 100;
/// All local clusters have the same name, because no other machine can reach them.
const NAME: &str = "local";
/// The interval at which the child processes are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The exit code of a replica that could not start.
const UNABLE: i32 = 2;
/// Maximum time for the replicas to terminate by themselves.
const PATIENCE: Duration = Duration::from_secs(10);

/// The running child processes, which are killed on drop, and the exit statuses of the others.
struct Children(Vec<(NodeId, Option<ChildProcess>)>, Vec<ExitStatus>);

/// Runs a cluster until this process is asked to terminate.
///
/// # Errors
/// The cluster cannot start, or all of its replicas have terminated.
pub(crate) fn run(options: cli::Local, machine: ServedMachine) -> Result<(), ExitError> {
    machine.only_for_store("--groups", options.groups > 1)?;
    seedfast_runtime_real::run(Options::new(), move |runtime| begin(runtime, options, machine))
        .map_err(|why| ExitError::usage(why.to_string()))?
}

async fn begin(runtime: RealRuntime, options: cli::Local, machine: ServedMachine) -> Result<(), ExitError> {
    let (options, machine) = (&options, &machine);
    let mut asked = pin!(runtime.terminated());
    // From the first poll on, Ctrl-C does not end this process at once, which would leave the temporary data behind.
    let now = runtime.now().monotonic;
    if let Either::First(asked) = race(&runtime, asked.as_mut(), runtime.sleep(now)).await {
        return asked.map_err(|why| ExitError::usage(why.to_string()));
    }
    let cluster = cluster(options)?;
    let temporary_data;
    let directory = match &options.data {
        Some(path) => path,
        None => {
            temporary_data = temporary()?;
            temporary_data.path()
        }
    };
    if !exists(&cluster, options, machine, directory)? {
        found(&cluster, options, machine, directory)?;
    }
    let program = std::env::current_exe().map_err(|why| {
        ExitError::usage(format!("this program cannot find its own file to start replicas: {why}"))
    })?;
    let mut children = Children(Vec::new(), Vec::new());
    for replica in &cluster.replicas {
        let child = spawn(&program, options, machine, &cluster, replica, &data(directory, replica.node))?;
        children.0.push((replica.node, Some(child.into())));
    }
    print_addresses(&cluster, options, machine, directory, &children);
    watch(&runtime, asked, &mut children).await
}

/// Returns the identity of replica `node`.
fn identity(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    node: NodeId,
) -> DirectoryIdentity {
    // With a fixed name, the cluster stays the same if the next run has another --port.
    DirectoryIdentity::founder(node, cluster, Some(NAME), options.size, options.groups, machine.name)
}

/// Returns whether the data directories of all replicas exist; false if none does.
///
/// If only some exist, the missing ones are not formatted, not even as replacements: they may be on a disk that is not
/// mounted, and a replacement never votes, so the cluster would permanently have one vote less. The operator decides.
///
/// # Errors
/// Some directories are missing, or they belong to another cluster than the requested one.
fn exists(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    directory: &Path,
) -> Result<bool, ExitError> {
    let nodes = || cluster.replicas.iter().map(|replica| replica.node);
    let (there, missing): (Vec<NodeId>, Vec<NodeId>) =
        nodes().partition(|node| data(directory, *node).join(FILE).exists());
    let Some(first) = there.first() else { return Ok(false) };
    let at = directory.display();
    let known = DirectoryIdentity::read(&data(directory, *first))?;
    machine.check(&known, directory)?;
    let expected = identity(cluster, options, machine, *first).with_legacy(known.legacy);
    if known.cluster != expected.cluster || known.groups != expected.groups {
        return Err(ExitError::usage(format!(
            "{at} holds another cluster: continue it with --nodes {} --size {} --groups {}, or choose another one",
            known.members.replicas.len(),
            size::print(known.size),
            known.groups
        )));
    }
    let lost: Vec<String> = missing.iter().map(|node| data(directory, *node).display().to_string()).collect();
    match (&missing[..], &lost[..]) {
        ([], _) => Ok(true),
        ([node, ..], [lost, ..]) if 2 * there.len() > cluster.replicas.len() => {
            Err(ExitError::usage(format!(
                "{lost} is missing, but other replicas of this cluster exist: restore it, or, if it is lost, run \
             `{}`; if this cluster has never run, remove {at}",
                advice::format_replacement(&expected, cluster, *node, lost)
                    .expect("it is one of several founders")
            )))
        }
        _ => Err(ExitError::usage(format!(
            "{} are missing, and this cluster has no majority without them: restore them, or, if they are lost, back up the \
             rest with `seedfast-kv backup {} --to FILE` and create a new cluster with `seedfast-kv restore \
             --found`; if this cluster has never run, remove {at}",
            lost.join(" and "),
            data(directory, *first).display()
        ))),
    }
}

/// Formats all replicas of a new cluster. If one fails, the others are removed again.
///
/// # Errors
/// A data directory cannot be formatted.
fn found(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    directory: &Path,
) -> Result<(), ExitError> {
    let mut made = Vec::new();
    for replica in &cluster.replicas {
        let data = data(directory, replica.node);
        if let Err(why) = format::make(&identity(cluster, options, machine, replica.node), &data) {
            // The new directories hold no data, and if they remained, the next attempt would find an incomplete
            // cluster.
            made.iter().for_each(|data| drop(fs::remove_dir_all(data)));
            return Err(why);
        }
        made.push(data);
    }
    Ok(())
}

fn cluster(options: &cli::Local) -> Result<Cluster, ExitError> {
    let replica = |index: u8| {
        let port = options.port + u16::from(index);
        format!("{}=127.0.0.1:{}/{port}", index + 1, port + PEERS_ABOVE)
    };
    let text: Vec<String> = (0..options.nodes).map(replica).collect();
    text.join(",").parse().map_err(ExitError::usage)
}

fn data(directory: &Path, node: NodeId) -> PathBuf {
    directory.join(format!("replica-{}", node.0))
}

fn temporary() -> Result<TempDir, ExitError> {
    TempDir::with_prefix("seedfast-kv-").map_err(|why| {
        ExitError::usage(format!(
            "a temporary directory cannot be created: {why}; set TMPDIR, or give --data"
        ))
    })
}

fn native(replica: &ClusterMember) -> String {
    format!("{}:{}", replica.clients.host, replica.clients.port + NATIVE_ABOVE)
}

fn spawn(
    program: &Path,
    options: &cli::Local,
    machine: &ServedMachine,
    cluster: &Cluster,
    replica: &ClusterMember,
    data: &Path,
) -> Result<Child, ExitError> {
    let (id, list) = (replica.node.0.to_string(), cluster.to_string());
    // Ctrl-C signals only this process, and a replica terminates at the end of its standard input. So no replica
    // outlives this process, however it terminates.
    Command::new(program)
        .args(["serve", "--with-parent", "--log", &word(options.log.level.unwrap_or(LogLevel::Warn))])
        .args(["--log-format", &word(options.log.format), "--id", &id, "--cluster", &list, "--data"])
        .arg(data)
        .args(machine.name.iter().flat_map(|_| ["--native".into(), native(replica)]))
        .stdin(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(|why| ExitError::usage(format!("replica {id} cannot be started: {why}")))
}

fn print_addresses(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    directory: &Path,
    children: &Children,
) {
    for (replica, (_, child)) in cluster.replicas.iter().zip(&children.0) {
        let process = child.as_ref().map_or(0, |child| child.id());
        print_line!(
            "replica {}: {} (process {process}, data {})",
            replica.node.0,
            replica.clients,
            data(directory, replica.node).display()
        );
    }
    if machine.name.is_some() {
        let addresses =
            cluster.replicas.iter().map(|replica| format!("{}={}", replica.node.0, native(replica)));
        print_line!("native clients connect to: {}", addresses.collect::<Vec<_>>().join(","));
    } else if let Some(first) = cluster.replicas.first() {
        print_line!("connect with: redis-cli -c -p {}", first.clients.port);
    }
    let fate = if options.data.is_none() { "and removes its data" } else { "and keeps its data" };
    print_line!("Ctrl-C ends it {fate}");
}

/// Watches the child processes until this process is asked to terminate, or no child is left.
async fn watch(
    runtime: &RealRuntime,
    mut asked: Pin<&mut impl Future<Output = Result<(), Error>>>,
    children: &mut Children,
) -> Result<(), ExitError> {
    loop {
        let next_check = runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL);
        match race(runtime, asked.as_mut(), next_check).await {
            Either::First(Ok(())) => break,
            Either::First(Err(why)) => return Err(ExitError::usage(why.to_string())),
            Either::Second(()) => {}
        }
        if children.look(true) == 0 {
            return Err(match children.1.iter().all(|status| status.code() == Some(UNABLE)) {
                true => ExitError::usage("no replica could start: see the errors above"),
                false => ExitError::halted("no replica is left"),
            });
        }
    }
    for (_, child) in &mut children.0 {
        // The replica terminates because its standard input is closed.
        drop(child.as_mut().and_then(|child| child.stdin.take()));
    }
    let until = runtime.now().monotonic + PATIENCE;
    while children.look(false) > 0 && runtime.now().monotonic < until {
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(10)).await;
    }
    Ok(())
}

impl Children {
    /// Collects the exit statuses of terminated children, and prints them if `news` is set. Returns how many still run.
    fn look(&mut self, news: bool) -> usize {
        let mut ended = Vec::new();
        for (node, child) in &mut self.0 {
            if let Some(running) = child
                && let Ok(Some(status)) = running.try_wait()
            {
                ended.push((*node, status));
                *child = None;
            }
        }
        let left = self.0.iter().filter(|(_, child)| child.is_some()).count();
        for (node, status) in ended {
            if news {
                let rest = if left > 0 { "; the others continue" } else { "" };
                print_line!("replica {} ended ({status}){rest}", node.0);
            }
            self.1.push(status);
        }
        left
    }
}
