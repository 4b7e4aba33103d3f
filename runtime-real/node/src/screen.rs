//! How a replica of `seedfast-kv` screens its peers, and how any node is named if a second process has its id.
//!
//! A cluster's id follows from its addresses, so a second installation on reused machines has that of the first. While it
//! is new, it cannot be distinguished from founders that were formatted again, and the first one's objections end it.
//! A replica that has run for ten seconds and has met a majority of the founders creates the empty file `formed`. From then
//! on, only a peer that has recorded one of the same journals can end it.

use crate::directory::private_file;
use crate::file_writer::FileWriter;
use crate::security::SecureRuntime;
use seedfast_boundary::__private::one_line;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, Duration, NodeId, PeerSet};
use seedfast_runtime::__private::{MeshControl, PeerScreen, PeerVerdict, ScreenedPeer, screen_peers};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::{JournalId, Mesh};
use std::cell::Cell;
use std::path::{self, Path, PathBuf};
use std::rc::Rc;

const FORMED: &str = "formed";
/// It is far above the interval at which members object, because clients of the store cannot detect another installation.
const FORMING_TIME: Duration = Duration::from_secs(10);

/// Returns the words with which an operator finds this process.
pub fn process_label(address: &str, data: &Path) -> String {
    let data = path::absolute(data).unwrap_or_else(|_| data.to_owned());
    one_line(&format!("process {} ({address}, {})", std::process::id(), data.display()))
}

/// What a replica's directory states about it.
pub struct ScreenedReplica {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub journal: JournalId,
    /// The voters with which it was formatted.
    pub founders: PeerSet,
    pub data: PathBuf,
}

struct ReplicaScreen {
    own: ScreenedReplica,
    mesh: MeshControl<SecureRuntime>,
    is_formed: Cell<bool>,
}

/// Begins to screen the peers of a transport whose tasks have not run yet.
pub fn screen_replicas(
    runtime: &SecureRuntime,
    mesh: &Mesh<SecureRuntime>,
    files: &FileWriter,
    own: ScreenedReplica,
    address: &str,
) {
    let label = process_label(address, &own.data);
    let is_formed = Cell::new(own.data.join(FORMED).exists());
    let screen = Rc::new(ReplicaScreen { own, mesh: MeshControl::of(mesh), is_formed });
    screen_peers(mesh, label, screen.clone());
    runtime.spawn(screen.form(runtime.clone(), files.clone()));
}

impl ReplicaScreen {
    fn journal_of(&self, node: NodeId) -> Option<JournalId> {
        if node == self.own.node { Some(self.own.journal) } else { self.mesh.journal_of(node) }
    }

    /// Returns a line for each journal that this replica has or has recorded.
    fn journals(&self) -> impl Iterator<Item = String> {
        PeerSet::first(MAX_NODES)
            .iter()
            .filter_map(|node| Some(format!("{} {}\n", node.0, self.journal_of(node)?)))
    }

    async fn form(self: Rc<Self>, runtime: SecureRuntime, files: FileWriter) {
        let founders = self.own.founders;
        while !self.is_formed.get() {
            runtime.sleep(runtime.now().monotonic + FORMING_TIME).await;
            let known = founders.iter().filter_map(|node| self.journal_of(node)).count();
            if known >= founders.majority() && self.mesh.view().reformatted().is_none() {
                self.is_formed.set(true);
                let file = self.own.data.join(FORMED);
                // Without the file, the next start forms again.
                let _ = files.run(move || private_file().create(true).open(file)?.sync_all()).await;
            }
        }
    }
}

impl PeerScreen for ReplicaScreen {
    fn claim(&self) -> String {
        self.journals().collect()
    }

    fn judge(&self, peer: &ScreenedPeer<'_>) -> PeerVerdict {
        let objects = !self.own.journal.may_follow(peer.journals.recorded);
        let is_stranger = |claim: &str| {
            self.journals().all(|journal| claim.split_inclusive('\n').all(|stated| stated != journal))
        };
        let has_same_id = peer.hello.cluster == self.own.cluster;
        if self.is_formed.get() && has_same_id && objects && peer.claim.is_some_and(is_stranger) {
            return PeerVerdict::Refuse(format!(
                "replica {} is refused, because it belongs to another installation that has had this address: check \
                 which of the two the clients use",
                peer.hello.from.0
            ));
        }
        PeerVerdict::Accept
    }
}
