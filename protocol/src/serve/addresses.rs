//! The addresses with which a node starts: those of its file `addresses`, and what its flags change about them.
//!
//! `protocol/tests/fixtures/addresses-1` shows the file. Only protocols with an address book have it.
//!
//! `serve` stores new addresses from `--cluster`, and ignores those that a node has left, so an old list in a unit file does
//! no harm.

use super::data::{NodeIdentity, if_lost, replace_file};
use super::members;
use super::options::ServeNodeArgs;
use super::shapes;
use crate::definition::{NodeOrigin, ProtocolDefinition};
use crate::stack::book::ClusterBook;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::{address_of, member_at};
use crate::stack::{ClientFrontEnd, NodeRoster, NodeScreen, ScreenedNode};
use seedfast_boundary::PeerSet;
use seedfast_node::cluster::{Cluster, ClusterMember};
use seedfast_node::exit_error::ExitError;
use seedfast_node::file_writer::FileWriter;
use seedfast_node::identity::{IdentityFormat, UnusableIdentity, with_checksum};
use seedfast_node::screen::process_label;
use seedfast_node::security::SecureRuntime;
use seedfast_runtime::identity::{ClusterLineage, IdentityGuard, IdentityRecord, RecordStore};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::Mesh;
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::{fs, io};
use tracing::{info, warn};

pub(super) const FILE: &str = "addresses";
const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast addresses", owner: "this program", newest: 1 };

pub(super) struct KnownAddresses {
    own: ScreenedNode,
    data: PathBuf,
    book: ClusterBook,
    introduction: NodeIntroduction,
}

impl KnownAddresses {
    /// Checks the flags of `serve` against the data directory, and returns the addresses that follow from both.
    pub(super) fn resolve(
        definition: &ProtocolDefinition,
        identity: &NodeIdentity,
        data: &Path,
        options: &ServeNodeArgs,
    ) -> Result<Self, ExitError> {
        let has_book = definition.has_address_book();
        let founders = options.cluster.as_ref().filter(|_| !has_book).unwrap_or(&identity.members);
        members::check(definition, founders)?;
        identity.check(definition, data, options.id.unwrap_or(identity.node), founders)?;
        check_declared(definition, identity.origin())?;
        if identity.refounding.is_some() && !definition.founds_again {
            return Err(ExitError::usage(format!(
                "{} was restored with --from-one, and this program does not declare `Protocol::founds_again`: start one that does",
                data.display()
            )));
        }
        let mut book = of_founders(founders);
        if has_book {
            book = stored_or(book, identity, data)?;
            let stored = book.clone();
            apply_flags(&mut book, identity, options.address.as_deref(), options.cluster.as_ref())
                .map_err(|why| ExitError::usage(format!("{} {why}", data.display())))?;
            log_changes(&stored, &book);
        } else if options.address.is_some() {
            return Err(ExitError::usage(format!(
                "--address: the nodes of `{}` do not exchange addresses, because its members are fixed: use --cluster on all nodes",
                definition.name
            )));
        }
        let own = ScreenedNode {
            cluster: identity.cluster,
            node: identity.node,
            journal: identity.journal(),
            founders: founders.voters(),
            has_joined: identity.joined.is_some() && !identity.is_restored,
            record: IdentityRecord::default(),
            if_lost: if_lost(definition),
            has_stored_book: has_book && data.join(FILE).exists(),
        };
        let introduction = NodeIntroduction {
            cluster: identity.cluster,
            name: identity.name.clone(),
            founders: founders.clone(),
            lineage: ClusterLineage::default(),
            obstacle: None,
            internal: founders.voters().and_not(definition.servers(founders.voters())),
            book: has_book.then(|| book.clone()),
            size: has_book.then_some(identity.size),
            shapes: (definition.client_shapes)(),
        };
        Ok(KnownAddresses { own, data: data.to_owned(), book, introduction })
    }

    pub(super) fn members(&self) -> PeerSet {
        self.book.members
    }

    /// Returns the founders, with the addresses of `--cluster` if the members are fixed.
    pub(super) fn founders(&self) -> &Cluster {
        &self.introduction.founders
    }

    /// Returns the nodes that have to meet before this one runs, unless it was added to a running cluster.
    pub(super) fn awaited_founders(&self, lineage: &ClusterLineage) -> Option<PeerSet> {
        (!self.own.has_joined).then(|| lineage.founders(self.own.founders))
    }

    /// Returns all nodes, including this one and those that are no members.
    pub(super) fn nodes(&self) -> Cluster {
        Cluster { replicas: self.introduction.addresses(self.book.entries.keys().copied().collect()) }
    }

    /// Keeps the transport, the clients and the files up to date from now on. The caller holds the lock of the journal,
    /// and has not waited since it opened the transport.
    pub(super) fn attach(
        &self,
        runtime: &SecureRuntime,
        mesh: &Mesh<SecureRuntime>,
        front_end: &ClientFrontEnd,
        files: &FileWriter,
        record: IdentityRecord,
        store_record: RecordStore,
    ) -> (NodeRoster<SecureRuntime>, Rc<IdentityGuard<SecureRuntime>>) {
        shapes::warn_if_untraceable(&self.introduction.shapes);
        let store = store_in_background(files.clone(), self.data.clone());
        let shared = Rc::new((RefCell::new(self.introduction.clone()), front_end.clone()));
        let of_roster = shared.clone();
        let roster = NodeRoster::new(runtime, mesh, self.own.node, self.book.clone(), move |book| {
            store(book);
            let (introduction, front_end) = &*of_roster;
            let mut introduction = introduction.borrow_mut();
            log_changes(&introduction.book.replace(book.clone()).unwrap_or_default(), book);
            front_end.introduce(&introduction.encode());
        });
        if self.introduction.book.is_some() {
            roster.share();
        }
        let label = process_label(self.book.entries[&self.own.node].peer_address(), &self.data);
        let own = ScreenedNode { record, ..self.own.clone() };
        let guard = NodeScreen::attach(runtime, mesh, &roster, own, label, store_record);
        runtime.spawn(keep_introduced(guard.clone(), shared));
        (roster, guard)
    }
}

/// Keeps the lineage and the obstacle in the introduction up to date.
async fn keep_introduced(
    guard: Rc<IdentityGuard<SecureRuntime>>,
    shared: Rc<(RefCell<NodeIntroduction>, ClientFrontEnd)>,
) {
    let (introduction, front_end) = &*shared;
    loop {
        let changes = guard.changes();
        introduction.borrow_mut().lineage = guard.claim().lineage;
        introduction.borrow_mut().obstacle = guard.obstacle();
        front_end.is_excluded.set(guard.refuses_requests());
        front_end.introduce(&introduction.borrow().encode());
        guard.until(|guard| guard.changes() != changes).await;
    }
}

pub(super) fn of_founders(founders: &Cluster) -> ClusterBook {
    ClusterBook::of_founders(founders.replicas.iter().map(|member| (member.node, address_of(member))))
}

/// Checks that the protocol can have a node of this origin.
pub(super) fn check_declared(definition: &ProtocolDefinition, origin: NodeOrigin) -> Result<(), ExitError> {
    let (what, method) = match origin {
        NodeOrigin::Spare if !definition.changes_members => ("can join", "changes_members"),
        NodeOrigin::LostData if !definition.recovers_lost_data => {
            ("can rejoin without its data", "recovers_lost_data")
        }
        _ => return Ok(()),
    };
    Err(ExitError::usage(format!(
        "no node {what}, because `{}` does not declare `Protocol::{method}`: if a node's data is lost, {}",
        definition.name,
        super::data::if_lost(definition)
    )))
}

/// Returns the stored book, or else the one with which the node was formatted.
pub(super) fn stored_or(
    mut book: ClusterBook,
    identity: &NodeIdentity,
    data: &Path,
) -> Result<ClusterBook, ExitError> {
    let path = data.join(FILE);
    let unusable = |why: String| ExitError::usage(format!("{} {why}", path.display()));
    match fs::read(&path) {
        Ok(bytes) => book = decode(&bytes).map_err(unusable)?,
        Err(why) if why.kind() == io::ErrorKind::NotFound => {}
        Err(why) => return Err(ExitError::unreadable(&path, &why)),
    }
    let own = book.entries.entry(identity.node).or_default();
    match &identity.joined {
        Some(joined) if own.journal != Some(identity.journal()) => {
            book.enter(identity.node, &joined.address, identity.journal())
        }
        _ => own.journal = Some(identity.journal()),
    }
    Ok(book)
}

/// Applies `--address` and `--cluster`. A unit file may still have the list of years ago, so an address that a node has
/// left is ignored, unless the list also has the one to which this node moves now.
fn apply_flags(
    book: &mut ClusterBook,
    identity: &NodeIdentity,
    address: Option<&str>,
    list: Option<&Cluster>,
) -> Result<(), String> {
    let listed = list.map_or(&[][..], |list| &list.replicas);
    let own_listed = listed.iter().find(|member| member.node == identity.node).map(address_of);
    let is_known = |member: &ClusterMember| {
        let addresses = book.entries.get(&member.node).into_iter().flat_map(|entry| entry.addresses());
        addresses
            .filter_map(|address| member_at(member.node, address))
            .any(|known| known.peers == member.peers)
    };
    if let Some(list) = list
        && identity.name.is_none()
        && address.is_none()
        && !listed.iter().any(is_known)
    {
        return Err(format!(
            "belongs to another cluster: it was formatted for {}, not for {list}; check --data, or add --address if all nodes have moved",
            identity.members
        ));
    }
    let own = book.entries.entry(identity.node).or_default();
    let wanted =
        address.or(own_listed.as_ref().filter(|listed| !own.former.contains(listed)).map(String::as_str));
    let moved = wanted.filter(|wanted| *wanted != own.address);
    if let Some(address) = moved {
        // All peers would replace their address of this node with it.
        members::parse_address(address).map_err(|why| {
            format!("cannot move to {address}, because {why}, and bind with --listen-peers and --listen")
        })?;
        own.move_to(address, own.version.saturating_add(1));
    } else if wanted.is_none() && own_listed.is_some() {
        info!(
            "--cluster has a former address of this node, which stays at {}: --address moves it back",
            own.address
        );
    }
    let is_current = moved.is_some() && moved == own_listed.as_deref();
    for member in listed.iter().filter(|member| member.node != identity.node) {
        let (entry, address) = (book.entries.entry(member.node).or_default(), address_of(member));
        // The version stays, because only the node itself states its address. Until it has done so, the list decides.
        if entry.version == 0 || is_current || !entry.former.contains(&address) {
            entry.move_to(&address, entry.version);
        }
    }
    Ok(())
}

fn log_changes(former: &ClusterBook, book: &ClusterBook) {
    for (node, entry) in &book.entries {
        if former.entries.get(node).is_none_or(|known| known.address != entry.address) {
            info!("node {} is at {}", node.0, entry.address);
        }
    }
    if book.members != former.members {
        let members: Vec<u8> = book.members.iter().map(|node| node.0).collect();
        info!(version = book.version, "the members are {members:?}");
    }
}

/// Returns a function that has a book stored, and does not wait for that: a node that lacks the latest book after a
/// crash gets it from its peers. While the disk hangs, only the latest book waits.
fn store_in_background(files: FileWriter, data: PathBuf) -> impl Fn(&ClusterBook) {
    let latest = Arc::new(Mutex::new(None));
    move |book| {
        let is_queued = latest.lock().expect("no holder panics").replace(book.clone()).is_some();
        if is_queued {
            return;
        }
        let latest = latest.clone();
        let data = data.clone();
        drop(files.run(move || {
            let book = latest.lock().expect("no holder panics").take().expect("each job has a book");
            if let Err(why) = store(&data, &book) {
                warn!(
                    "the file `{FILE}` cannot be written ({why}), so after a restart this node depends on its peers for new addresses"
                );
            }
        }));
    }
}

pub(super) fn store(data: &Path, book: &ClusterBook) -> io::Result<()> {
    let text = encode(book);
    let is_stored = fs::read_to_string(data.join(FILE)).is_ok_and(|stored| stored == text);
    if is_stored { Ok(()) } else { replace_file(data, FILE, &text) }
}

fn encode(book: &ClusterBook) -> String {
    with_checksum(format!("{}\nformat: {}\n{book}", FORMAT.title, FORMAT.newest))
}

fn decode(bytes: &[u8]) -> Result<ClusterBook, String> {
    match FORMAT.verify(bytes) {
        Err(newer @ UnusableIdentity::Newer(..)) => Err(newer.to_string()),
        body => body.ok().and_then(|body| ClusterBook::parse(&body)).ok_or_else(|| {
            "is damaged: delete it, and start the node with the present addresses in --cluster".to_owned()
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned_and_a_damaged_or_newer_file_is_refused() {
        let text = include_str!("../../tests/fixtures/addresses-1");
        assert_eq!(encode(&decode(text.as_bytes()).unwrap()), text);
        assert!(decode(text.replace("node: 1", "node: 9").as_bytes()).unwrap_err().contains("damaged"));
        assert!(decode(text.replace("format: 1", "format: 2").as_bytes()).unwrap_err().contains("newer"));
    }
}
