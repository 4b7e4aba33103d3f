//! The core of `local`: each node of a cluster is a child process that runs `serve`.

use crate::backend::{BackendOptions, log_backend};
use crate::cluster::{Cluster, ClusterMember};
use crate::exit_error::ExitError;
use crate::launcher::ChildProcess;
use crate::log::{LogLevel, LogOptions, word};
use crate::shell::print_line;
use seedfast_boundary::{Duration, Instant, NodeId};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Runtime};
use seedfast_runtime_real::RealRuntime;
use std::ffi::OsString;
use std::fs;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::process::{Command, ExitStatus, Stdio};
use tempfile::TempDir;

/// The interval at which the child processes are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The exit code of a replica that could not start.
const UNABLE: i32 = 2;
/// Maximum time for the replicas to terminate by themselves.
const PATIENCE: Duration = Duration::from_secs(10);
/// Time for which a killed node stays down. It is above a usual election timeout, so that another node takes over.
const RESTART_DELAY: Duration = Duration::from_secs(1);
const SIGKILL: i32 = 9;

/// A cluster on this machine.
pub struct LocalCluster {
    /// The prefix of the temporary directory.
    pub program: &'static str,
    /// The word for a node in the output, and in the name of its directory.
    pub noun: &'static str,
    /// The directory of all nodes, unless it is a temporary one.
    pub data: Option<PathBuf>,
    /// Whether a node is started again after SIGKILL. One that ended otherwise was stopped, or would fail again.
    pub restarts: bool,
    /// The back end of all processes.
    pub backend: BackendOptions,
    /// The log of all processes.
    pub log: LogOptions,
}

/// What a program has decided about its local cluster.
pub struct LocalLayout {
    /// The nodes and their addresses.
    pub cluster: Cluster,
    /// Whether the nodes have no data yet.
    pub is_new: bool,
    /// The line that says how to use the cluster.
    pub hint: String,
}

/// The child processes, which are killed on drop.
pub struct Children {
    noun: &'static str,
    restarts: bool,
    /// The flags that all of them get.
    flags: Vec<String>,
    all: Vec<LocalChild>,
}

struct LocalChild {
    name: String,
    command: Command,
    state: LocalChildState,
}

enum LocalChildState {
    Running(ChildProcess),
    RestartsAt(Instant),
    Ended(ExitStatus),
}

impl LocalCluster {
    /// Lets `examine` check the cluster's directory, creates the data of a new cluster with `format`, starts each node with
    /// its `own_flags`, and runs until this process is asked to terminate. All three functions get `context`.
    ///
    /// # Errors
    /// The cluster cannot start, or all of its nodes have terminated.
    pub fn assemble<C: 'static>(
        self,
        context: C,
        examine: fn(&C, &Path) -> Result<LocalLayout, ExitError>,
        format: fn(&C, &Cluster, NodeId, &Path) -> Result<(), ExitError>,
        own_flags: fn(&C, &ClusterMember) -> Vec<OsString>,
    ) -> Result<(), ExitError> {
        let noun = self.noun;
        self.run(move |directory, children| {
            let LocalLayout { cluster, is_new, hint } = examine(&context, directory)?;
            let data = |node: NodeId| directory.join(format!("{noun}-{}", node.0));
            if is_new {
                format_all(&cluster, data, |node, data| format(&context, &cluster, node, data))?;
            }
            for member in &cluster.replicas {
                children.spawn(&cluster, member, &data(member.node), own_flags(&context, member))?;
            }
            print_line(hint);
            Ok(())
        })
    }

    /// Lets `start` spawn the nodes in the cluster's directory, and runs until this process is asked to terminate.
    ///
    /// # Errors
    /// The cluster cannot start, or all of its nodes have terminated.
    pub fn run(
        self,
        start: impl FnOnce(&Path, &mut Children) -> Result<(), ExitError> + 'static,
    ) -> Result<(), ExitError> {
        let usage = |why: Error| ExitError::usage(why.to_string());
        let level = self.log.level.unwrap_or(LogLevel::Warn);
        LogOptions { level: Some(level), ..self.log }.begin();
        let options = self.backend.runtime_options();
        let main = move |runtime: RealRuntime| async move {
            let mut asked = pin!(runtime.terminated());
            // From the first poll on, Ctrl-C does not end this process at once, which would leave the temporary data behind.
            let now = runtime.now().monotonic;
            if let Either::First(asked) = race(&runtime, asked.as_mut(), runtime.sleep(now)).await {
                return asked.map_err(usage);
            }
            let temporary_data;
            let (directory, fate) = match &self.data {
                Some(path) => (path.as_path(), "keeps"),
                None => {
                    temporary_data = temporary(self.program)?;
                    (temporary_data.path(), "removes")
                }
            };
            let mut flags = vec!["--log".into(), word(level), "--log-format".into(), word(self.log.format)];
            flags.extend(self.backend.for_child(&runtime));
            let mut children = Children { noun: self.noun, restarts: self.restarts, flags, all: Vec::new() };
            start(directory, &mut children)?;
            log_backend(&runtime);
            print_line(format_args!("Ctrl-C ends it and {fate} its data"));
            children.watch(&runtime, asked).await?;
            children.stop(&runtime).await;
            Ok(())
        };
        seedfast_runtime_real::run(options, main).map_err(usage)?
    }
}

fn temporary(program: &str) -> Result<TempDir, ExitError> {
    TempDir::with_prefix(format!("{program}-")).map_err(|why| {
        ExitError::usage(format!(
            "a temporary directory cannot be created: {why}; set TMPDIR, or give --data"
        ))
    })
}

/// Formats all nodes of a new cluster with `make`. If one fails, the others are removed again.
pub fn format_all(
    cluster: &Cluster,
    data: impl Fn(NodeId) -> PathBuf,
    make: impl Fn(NodeId, &Path) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let mut made = Vec::new();
    for replica in &cluster.replicas {
        let data = data(replica.node);
        if let Err(why) = make(replica.node, &data) {
            // The new directories hold no data, and if they remained, the next attempt would find an incomplete
            // cluster.
            made.iter().for_each(|data| drop(fs::remove_dir_all(data)));
            return Err(why);
        }
        made.push(data);
    }
    Ok(())
}

fn spawn(name: &str, command: &mut Command) -> Result<ChildProcess, ExitError> {
    command
        .spawn()
        .map(Into::into)
        .map_err(|why| ExitError::usage(format!("{name} cannot be started: {why}")))
}

impl Children {
    /// Starts `serve` for one member, with further `flags`, and prints its address and its process.
    pub fn spawn(
        &mut self,
        cluster: &Cluster,
        member: &ClusterMember,
        data: &Path,
        flags: Vec<OsString>,
    ) -> Result<(), ExitError> {
        let program = std::env::current_exe().map_err(|why| {
            ExitError::usage(format!("this program cannot find its own file to start {}s: {why}", self.noun))
        })?;
        let (id, list) = (member.node.0.to_string(), cluster.to_string());
        let mut command = Command::new(program);
        // Ctrl-C signals only this process, and a node terminates at the end of its standard input. So no node
        // outlives this process, however it terminates.
        command
            .args(["serve", "--with-parent"])
            .args(&self.flags)
            .args(["--id", &id, "--cluster", &list, "--data"])
            .arg(data)
            .args(flags)
            .stdin(Stdio::piped())
            .process_group(0);
        let name = format!("{} {id}", self.noun);
        let process = spawn(&name, &mut command)?;
        print_line(format_args!(
            "{name}: {} (process {}, data {})",
            member.clients,
            process.id(),
            data.display()
        ));
        self.all.push(LocalChild { name, command, state: LocalChildState::Running(process) });
        Ok(())
    }

    /// Watches the child processes until this process is asked to terminate, or no child is left.
    async fn watch(
        &mut self,
        runtime: &RealRuntime,
        mut asked: Pin<&mut impl Future<Output = Result<(), Error>>>,
    ) -> Result<(), ExitError> {
        loop {
            let next_check = runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL);
            if let Either::First(asked) = race(runtime, asked.as_mut(), next_check).await {
                return asked.map_err(|why| ExitError::usage(why.to_string()));
            }
            let ended = self.check(runtime.now().monotonic)?;
            let statuses: Option<Vec<ExitStatus>> = self.all.iter().map(LocalChild::status).collect();
            let rest = if statuses.is_none() { "; the others continue" } else { "" };
            for (name, status) in ended {
                print_line(format_args!("{name} ended ({status}){rest}"));
            }
            if let Some(statuses) = statuses {
                return Err(match statuses.iter().all(|status| status.code() == Some(UNABLE)) {
                    true => ExitError::usage(format!("no {} could start: see the errors above", self.noun)),
                    false => ExitError::halted(format!("no {} is left", self.noun)),
                });
            }
        }
    }

    /// Restarts the children that are due, and returns those that have just ended permanently.
    fn check(&mut self, now: Instant) -> Result<Vec<(String, ExitStatus)>, ExitError> {
        let mut ended = Vec::new();
        for LocalChild { name, command, state } in &mut self.all {
            match state {
                LocalChildState::Running(process) => match process.try_wait() {
                    Ok(Some(status)) if self.restarts && status.signal() == Some(SIGKILL) => {
                        print_line(format_args!("{name} was killed"));
                        *state = LocalChildState::RestartsAt(now + RESTART_DELAY);
                    }
                    Ok(Some(status)) => {
                        ended.push((name.clone(), status));
                        *state = LocalChildState::Ended(status);
                    }
                    Ok(None) | Err(_) => {}
                },
                LocalChildState::RestartsAt(due) if *due <= now => {
                    let process = spawn(name, command)?;
                    print_line(format_args!("{name} restarted (process {})", process.id()));
                    *state = LocalChildState::Running(process);
                }
                LocalChildState::RestartsAt(_) | LocalChildState::Ended(_) => {}
            }
        }
        Ok(ended)
    }

    async fn stop(self, runtime: &RealRuntime) {
        let mut running = Vec::new();
        for child in self.all {
            if let LocalChildState::Running(mut process) = child.state {
                // The node terminates because its standard input is closed.
                drop(process.stdin.take());
                running.push(process);
            }
        }
        let until = runtime.now().monotonic + PATIENCE;
        while !running.is_empty() && runtime.now().monotonic < until {
            runtime.sleep(runtime.now().monotonic + Duration::from_millis(10)).await;
            running.retain_mut(|process| !matches!(process.try_wait(), Ok(Some(_))));
        }
    }
}

impl LocalChild {
    fn status(&self) -> Option<ExitStatus> {
        if let LocalChildState::Ended(status) = self.state { Some(status) } else { None }
    }
}
