//! Operator's commands for a running node: the subcommands of `SEEDFAST` that change something. This file decides which
//! groups a command is for, and [`group`], [`members`] and [`repair`] run it in one of them.

mod group;
mod members;
mod repair;

use crate::cli::{RepairMode, Serve};
use crate::preserved::PreservedFiles;
use crate::roster::Roster;
use crate::security::SecureRuntime;
use crate::shared_replica::SharedReplica;
use group::GroupAdmin;
pub(crate) use group::{IN_DOUBT, NOT_LEADER, STARTING};
use seedfast_core::paxos::control::Control;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::{Duration, NodeId};
use seedfast_kv::server::RespService;
use seedfast_node::file_writer::FileWriter;
use seedfast_node::lineage::IdentityGuard;
use seedfast_runtime_real::RealRuntime;
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use tracing::warn;

/// The interval at which the priorities are compared with those that the groups should have.
const PRIORITY_CHECK: Duration = Duration::from_millis(100);

/// Each command with the arguments that it takes, and its summary.
const COMMANDS: [(&str, &str, &str); 9] = [
    ("SNAPSHOT", "none", "Takes a snapshot now, and answers when it is durable."),
    (
        "TRANSFER",
        "a replica's id or none",
        "Hands leadership over to the replica with the given id, or to any other.",
    ),
    (
        "DRAIN",
        "none",
        "Hands leadership over, and keeps it away from this replica until UNDRAIN or a restart.",
    ),
    ("UNDRAIN", "none", "Lets this replica lead again."),
    (
        "PRIORITY",
        "a number from 0 to 255",
        "Sets the priority, 0 to 255, with which this replica is preferred as leader.",
    ),
    (
        "MEMBER",
        "ADD id=host:port, REPLACE id id=host:port or REMOVE id",
        "Changes the members; `seedfast-kv member` sends it.",
    ),
    ("UPGRADE", "FORCE or none", "Raises the version of the cluster; `seedfast-kv upgrade` sends it."),
    (
        "ADOPT",
        "the id of the replica whose state is right, and FORCE or nothing",
        "Preserves the state of this replica unless FORCE follows, and fetches that of the replica with the given id.",
    ),
    (
        "GROUP",
        "a group's id and one of the other commands",
        "Runs one of the commands above in the given group only.",
    ),
];

/// Sends an operator's commands to the groups of a node.
#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) runtime: RealRuntime,
    groups: Rc<[GroupAdmin]>,
}

impl Admin {
    pub(crate) fn new(
        runtime: &RealRuntime,
        writer: &FileWriter,
        clients: &Clients,
        replicas: &[SharedReplica],
        roster: &Roster,
        me: NodeId,
        options: &Serve,
    ) -> Self {
        let groups = replicas.iter().map(|replica| GroupAdmin {
            runtime: runtime.clone(),
            clients: clients.clone(),
            replica: replica.clone(),
            all: replicas.to_vec(),
            me,
            roster: roster.clone(),
            files: PreservedFiles::of(&options.data),
            writer: writer.clone(),
            priority: Cell::new(options.priority),
            election_timeout: options.election_timeout,
        });
        Admin { runtime: runtime.clone(), groups: groups.collect() }
    }

    /// Adds the commands to the service. They fail while `guard` keeps the replicas from running.
    pub(crate) fn register(&self, service: &RespService, guard: &Rc<IdentityGuard<SecureRuntime>>) {
        for (name, _, summary) in COMMANDS {
            let (groups, guard) = (self.groups.clone(), guard.clone());
            service.add_operation(name, summary, move |words| {
                let words: Vec<String> =
                    words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
                let (groups, obstacle) = (groups.clone(), guard.obstacle());
                Box::pin(async move {
                    obstacle.map_or(Ok(()), Err)?;
                    let ("GROUP", [id, name, words @ ..]) = (name, &words[..]) else {
                        return operate(&groups, name, &words).await;
                    };
                    let index = groups.iter().position(|group| id.parse() == Ok(group.replica.group().0));
                    let index = index
                        .ok_or_else(|| format!("there is no such group: they are 1 to {}", groups.len()))?;
                    operate(&groups[index..=index], &name.to_ascii_uppercase(), words).await
                })
            });
        }
    }

    /// Starts the task that repairs each group.
    pub(crate) fn supervise_repairs(&self, mode: RepairMode) {
        for index in 0..self.groups.len() {
            let groups = self.groups.clone();
            self.runtime.spawn(async move { groups[index].supervise_repairs(mode).await });
        }
    }

    /// Gives each group its priority once it has read its journal. Without one from an operator, the voters take turns
    /// as the preferred leaders of several groups, so that clients use all of them.
    pub(crate) async fn keep_priorities(self) {
        loop {
            self.runtime.sleep(self.runtime.now().monotonic + PRIORITY_CHECK).await;
            for (index, group) in self.groups.iter().enumerate() {
                let Some((status, members)) = group.replica.status().zip(group.replica.members()) else {
                    continue;
                };
                let preferred = members.voters.iter().nth(index % members.voters.len());
                let is_alone = self.groups.len() == 1;
                let priority =
                    group.priority.get().unwrap_or((!is_alone && preferred == Some(group.me)).into());
                if status.steering.priority != priority {
                    let _ = group.send(Control::Priority(priority)).await;
                } else if is_alone {
                    return;
                }
            }
        }
    }

    /// Hands the leadership over before a shutdown. A follower is drained too, so that it does not take over from a
    /// leader that shuts down at the same time.
    pub(crate) async fn prepare_shutdown(&self) {
        if self.groups.iter().all(|group| group.replica.status().is_some())
            && let Err(why) = run_in_all(&self.groups, Control::Drain).await
        {
            warn!("{why}");
        }
    }
}

/// Returns the error for wrong arguments of the command `name`.
fn usage(name: &str) -> String {
    let (name, arguments, _) = COMMANDS.iter().find(|(known, ..)| *known == name).unwrap_or(&COMMANDS[8]);
    format!("wrong arguments for 'seedfast|{}' command: it takes {arguments}", name.to_lowercase())
}

async fn operate(groups: &[GroupAdmin], name: &str, words: &[String]) -> Result<String, String> {
    match (name, groups) {
        ("MEMBER", [group]) => {
            let label = |text: String| group.replica.labelled(&text);
            group.change_members(words).await.map(label).map_err(label)
        }
        ("ADOPT", [group]) => {
            let (source, is_forced) = match words {
                [source] => (source, false),
                [source, force] if force.eq_ignore_ascii_case("force") => (source, true),
                _ => return Err(usage(name)),
            };
            group.adopt(NodeId(source.parse().map_err(|_| usage(name))?), is_forced).await
        }
        ("ADOPT", _) => Err("this command is for one group: send SEEDFAST GROUP <id> ADOPT".into()),
        ("MEMBER" | "TRANSFER" | "UPGRADE", [_, _, ..]) => {
            Err(format!("this command is for the leader of one group: send SEEDFAST GROUP <id> {name}"))
        }
        _ => {
            let text = format!("{name} {}", words.join(" ")).to_ascii_lowercase();
            run_in_all(groups, Control::parse(text.trim_end().as_bytes()).ok_or_else(|| usage(name))?).await
        }
    }
}

/// Runs a command in all groups at the same time. Returns a line for each, or the first error.
async fn run_in_all(groups: &[GroupAdmin], command: Control) -> Result<String, String> {
    let mut runs: Vec<_> = groups.iter().map(|group| (Box::pin(group.run(command)), Poll::Pending)).collect();
    poll_fn(|cx| {
        for (run, result) in runs.iter_mut().filter(|(_, result)| result.is_pending()) {
            *result = run.as_mut().poll(cx);
        }
        let mut lines = Ok(Vec::new());
        for (group, (_, result)) in groups.iter().zip(&runs) {
            match (&mut lines, std::task::ready!(result.clone())) {
                (Ok(lines), Ok(text)) => lines.push(group.replica.labelled(&text)),
                (Ok(_), Err(why)) => lines = Err(group.replica.labelled(&why)),
                (Err(_), _) => {}
            }
        }
        Poll::Ready(lines.map(|lines| lines.join("\n")))
    })
    .await
}
