//! The command's side of a [backup](crate::stack::backup): it finds the members, pauses them, and copies them.

use super::connection::{ConnectFailure, NodeConnection, NodeDialer, describe};
use super::socket::ClientRuntime;
use crate::stack::FORBIDDEN_REQUEST;
use crate::stack::backup::DeviceChunk;
use crate::stack::backup::wire::{BACK_UP, BackupReply, BackupRequest, DirectoryFiles};
use crate::stack::book::ClusterBook;
use crate::stack::introduction::NodeIntroduction;
use seedfast_boundary::{Duration, Instant, NodeId, PeerSet};
use seedfast_runtime::cluster::ClusterMember;
use seedfast_runtime::identity::{IdentityRecord, LineageRelation};
use seedfast_typed::MALFORMED_REQUEST;
use std::io;

/// The lease of each attempt to pause all members, in milliseconds. The last ones are for members that are far away.
const LEASES: [u64; 5] = [100, 100, 100, 300, 900];
/// The time for which the members serve between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);

const OTHER_PROGRAM: &str =
    "its reply cannot be decoded: check the network, and run the program that the node runs";

/// Why there is no backup.
#[derive(Debug)]
pub enum BackupFailure {
    /// The flags or the nodes need a correction.
    Rejected(String),
    /// The password is not that of an administrator.
    Forbidden(String),
    /// Another attempt may succeed.
    Void(String),
}

/// The data directory of a member at its cut, without the contents of its journal.
pub struct CopiedMember {
    /// The id of the member.
    pub node: NodeId,
    /// The size of its journal in bytes.
    pub size: u64,
    /// The contents of its file `history`.
    pub record: IdentityRecord,
    /// Its address book.
    pub book: ClusterBook,
    /// Its other small files.
    pub files: DirectoryFiles,
}

/// Where a backup is stored. It is whole only once [`back_up`] has succeeded.
pub trait BackupSink {
    /// Called once all members have been paused at one instant.
    fn note_cut(&mut self);

    /// Stores the directories of all members, before any chunk of their journals.
    async fn begin(&mut self, members: Vec<CopiedMember>) -> Result<(), BackupFailure>;

    /// Stores a chunk of a member's journal.
    async fn write(&mut self, node: NodeId, chunk: DeviceChunk) -> Result<(), BackupFailure>;
}

/// The cluster to copy.
pub struct BackupPlan {
    /// The introduction of any of its nodes. The book may be outdated.
    pub cluster: NodeIntroduction,
    /// The nodes that have responded at their listed addresses. These may lead through a proxy, so they precede the book.
    pub reached: Vec<ClusterMember>,
    /// Maximum duration of each wait for a member.
    pub timeout: Duration,
}

impl BackupPlan {
    /// Takes the book of another node of the cluster.
    pub fn learn(&mut self, found: &NodeIntroduction) {
        if let Some((book, other)) = self.cluster.book.as_mut().zip(found.book.as_ref()) {
            book.merge(other);
        }
    }

    fn members(&self) -> PeerSet {
        self.cluster.book.as_ref().map_or(self.cluster.founders.voters(), |book| book.members)
    }

    /// Returns the members whose addresses are known.
    fn addresses(&self) -> Vec<ClusterMember> {
        let preferred = |stated: ClusterMember| {
            self.reached.iter().find(|listed| listed.node == stated.node).cloned().unwrap_or(stated)
        };
        self.cluster.addresses(self.members()).into_iter().map(preferred).collect()
    }
}

struct MemberConnection<T: ClientRuntime> {
    runtime: T,
    member: ClusterMember,
    connection: NodeConnection<T>,
    timeout: Duration,
    /// The number of chunks that have not arrived yet, and the size of the journal.
    missing: u64,
    size: u64,
}

/// Copies the present members of a cluster.
pub async fn back_up<T: ClientRuntime>(
    dialer: &NodeDialer<T>,
    mut plan: BackupPlan,
    sink: &mut impl BackupSink,
) -> Result<(), BackupFailure> {
    let mut connections = connect_members(dialer, &mut plan).await?;
    let members = plan.members();
    // All commands ask in the order of the ids, so that one of two gets every member.
    for connection in &mut connections {
        connection.prepare().await?;
    }
    pause_all(&dialer.runtime, &mut connections).await?;
    sink.note_cut();

    send_all(&mut connections, BackupRequest::Copy).await?;
    let mut copied = Vec::new();
    let mut has_data = false;
    for connection in &mut connections {
        let (member, is_used) = connection.receive_directory().await?;
        copied.push(member);
        has_data |= is_used;
    }
    if !has_data {
        return Err(BackupFailure::Rejected(
            "no member uses its device, so the state would not survive a crash of all nodes: store it in a `TypedLog`".into(),
        ));
    }
    if plan.cluster.book.is_some() && copied.iter().any(|member| member.book.members != members) {
        return Err(changed_members());
    }
    check_histories(&copied)?;
    sink.begin(copied).await?;
    while !connections.is_empty() {
        for connection in &mut connections {
            sink.write(connection.member.node, connection.receive_chunk().await?).await?;
        }
        connections.retain(|connection| connection.missing > 0);
    }

    let reached = connect_members(dialer, &mut plan).await;
    if plan.members() == members { reached.map(drop) } else { Err(changed_members()) }
}

fn changed_members() -> BackupFailure {
    BackupFailure::Void("the members have changed meanwhile: run the command again".into())
}

fn about(member: &ClusterMember, why: &str) -> String {
    format!("node {} ({}): {why}", member.node.0, member.clients)
}

/// Connects to all members. The book of the plan is completed from theirs.
async fn connect_members<T: ClientRuntime>(
    dialer: &NodeDialer<T>,
    plan: &mut BackupPlan,
) -> Result<Vec<MemberConnection<T>>, BackupFailure> {
    loop {
        let asked = plan.addresses();
        let mut connections = Vec::new();
        for member in &asked {
            connections.push(connect(dialer, plan, member).await);
        }
        if plan.addresses() != asked {
            continue;
        }
        let known = asked.iter().map(|member| member.node).collect();
        if let Some(NodeId(node)) = plan.members().and_not(known).iter().next() {
            return Err(BackupFailure::Void(format!(
                "node {node} is a member, and has never run: start it, or remove it"
            )));
        }
        return connections.into_iter().collect();
    }
}

async fn connect<T: ClientRuntime>(
    dialer: &NodeDialer<T>,
    plan: &mut BackupPlan,
    member: &ClusterMember,
) -> Result<MemberConnection<T>, BackupFailure> {
    let void = |why: &str| BackupFailure::Void(about(member, why));
    let runtime = dialer.runtime.clone();
    let BackupPlan { ref cluster, timeout, .. } = *plan;
    let (connection, found) = match dialer.open(&member.clients.to_string(), runtime.now() + timeout).await {
        Ok(opened) => opened,
        Err(ConnectFailure::Rejected(why)) => return Err(BackupFailure::Rejected(about(member, &why))),
        Err(ConnectFailure::Unreachable(why)) if cluster.internal.contains(member.node) => {
            return Err(void(&format!(
                "{why}: it serves no clients, so start it with Seedfast 0.3.0 or later; if its log says that its port stays \
                 closed, give all nodes --password-file and --admin-password-file, and the same flags for TLS"
            )));
        }
        Err(ConnectFailure::Unreachable(why)) => {
            return Err(void(&format!("{why}: a backup needs all members, so start or replace this one")));
        }
    };
    if found.cluster != cluster.cluster {
        return Err(void(&format!("it belongs to {found}: start the member at this address")));
    }
    if let Some(why) = &found.obstacle {
        return Err(void(why));
    }
    if cluster.lineage.relation(&found.lineage) != LineageRelation::Same {
        let other = cluster.lineage.describe(&found.lineage);
        return Err(void(&format!("it belongs to {other}: start the member at this address")));
    }
    plan.learn(&found);
    if connection.node != member.node {
        return Err(void(&format!(
            "node {} has this address: start the member, or replace it",
            connection.node.0
        )));
    }
    Ok(MemberConnection { runtime, member: member.clone(), connection, timeout, missing: 0, size: 0 })
}

async fn send_all<T: ClientRuntime>(
    connections: &mut [MemberConnection<T>],
    request: BackupRequest,
) -> Result<(), BackupFailure> {
    for connection in connections {
        connection.send(&request.encode()).await?;
    }
    Ok(())
}

/// Pauses and resumes the members until all were paused at one instant.
async fn pause_all<T: ClientRuntime>(
    runtime: &T,
    connections: &mut [MemberConnection<T>],
) -> Result<(), BackupFailure> {
    for lease in LEASES {
        send_all(connections, BackupRequest::Pause(Duration::from_millis(lease))).await?;
        for connection in &mut *connections {
            connection.expect(BackupReply::Paused).await?;
        }
        send_all(connections, BackupRequest::Resume).await?;
        let mut has_expired = false;
        for connection in &mut *connections {
            match connection.receive().await? {
                BackupReply::Resumed => {}
                BackupReply::Expired => has_expired = true,
                _ => return Err(connection.void(OTHER_PROGRAM)),
            }
        }
        if !has_expired {
            return Ok(());
        }
        runtime.sleep(RETRY_DELAY).await;
    }
    Err(BackupFailure::Void(format!(
        "the members did not all pause within {} ms: run the command nearer to them, or when they are less busy",
        LEASES[LEASES.len() - 1]
    )))
}

/// Refuses directories that would refuse each other after a restore. One that has gone back in time runs until it meets
/// a peer that has seen more.
fn check_histories(members: &[CopiedMember]) -> Result<(), BackupFailure> {
    for (member, witness) in
        members.iter().flat_map(|member| members.iter().map(move |other| (member, other)))
    {
        // Within its present start, the pause keeps a node at least as far as any peer has seen it.
        if witness
            .record
            .seen
            .get(&member.node)
            .is_some_and(|seen| !member.record.history.contains(&seen.mark, u64::MAX))
        {
            return Err(BackupFailure::Void(format!(
                "node {} lacks a history that node {} has seen: connect the two, and follow what `status` then reports",
                member.node.0, witness.node.0
            )));
        }
    }
    Ok(())
}

impl<T: ClientRuntime> MemberConnection<T> {
    fn void(&self, why: &str) -> BackupFailure {
        BackupFailure::Void(about(&self.member, why))
    }

    fn broken(&self, error: &io::Error) -> BackupFailure {
        self.void(&format!("{}: check the node, and run the command again", describe(error)))
    }

    fn deadline(&self) -> Instant {
        self.runtime.now() + self.timeout
    }

    async fn send(&mut self, request: &[u8]) -> Result<(), BackupFailure> {
        self.connection.send(request, self.deadline()).await.map_err(|error| self.broken(&error))
    }

    async fn receive_frame(&mut self) -> Result<Vec<u8>, BackupFailure> {
        self.connection.receive(self.deadline()).await.map_err(|error| self.broken(&error))
    }

    async fn receive(&mut self) -> Result<BackupReply, BackupFailure> {
        match BackupReply::decode(&self.receive_frame().await?) {
            Ok(BackupReply::Refused(why)) => Err(self.void(&why)),
            Ok(reply) => Ok(reply),
            Err(_) => Err(self.void(OTHER_PROGRAM)),
        }
    }

    async fn expect(&mut self, expected: BackupReply) -> Result<(), BackupFailure> {
        if self.receive().await? == expected { Ok(()) } else { Err(self.void(OTHER_PROGRAM)) }
    }

    async fn prepare(&mut self) -> Result<(), BackupFailure> {
        self.send(BACK_UP).await?;
        match &self.receive_frame().await?[..] {
            BACK_UP => self.expect(BackupReply::Ready).await,
            MALFORMED_REQUEST => {
                let why = "it was built with a release before Seedfast 0.3.0: upgrade all nodes, or take a cold backup";
                Err(BackupFailure::Rejected(about(&self.member, why)))
            }
            response if response.starts_with(FORBIDDEN_REQUEST) => {
                let why =
                    "it needs an administrator's password: send one that is in its --admin-password-file";
                Err(BackupFailure::Forbidden(about(&self.member, why)))
            }
            _ => Err(self.void(OTHER_PROGRAM)),
        }
    }

    /// Also returns whether the node uses its device.
    async fn receive_directory(&mut self) -> Result<(CopiedMember, bool), BackupFailure> {
        let BackupReply::Directory(directory) = self.receive().await? else {
            return Err(self.void(OTHER_PROGRAM));
        };
        // A parser skips the lines of a later release, which the backup would then lack.
        let is_kept = |sent: &str, kept: String| sent.lines().all(|line| kept.lines().any(|own| own == line));
        let record = IdentityRecord::parse(&directory.record)
            .filter(|own| is_kept(&directory.record, own.to_string()));
        let book =
            ClusterBook::parse(&directory.book).filter(|own| is_kept(&directory.book, own.to_string()));
        let Some((record, book)) = record.zip(book).filter(|_| directory.chunks > 0) else {
            return Err(self.void(OTHER_PROGRAM));
        };
        self.missing = directory.chunks;
        self.size = directory.size;
        let member =
            CopiedMember { node: self.member.node, size: self.size, record, book, files: directory.files };
        Ok((member, directory.is_used))
    }

    async fn receive_chunk(&mut self) -> Result<DeviceChunk, BackupFailure> {
        match self.receive().await? {
            BackupReply::Chunk(chunk) if chunk.at.saturating_add(chunk.bytes.len() as u64) <= self.size => {
                self.missing -= 1;
                Ok(chunk)
            }
            _ => Err(self.void(OTHER_PROGRAM)),
        }
    }
}
