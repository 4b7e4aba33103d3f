//! The file that lists the nodes of a cluster and their addresses.

use crate::CraqResult;
use example_craq::CraqConfig;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::runtime::Membership;
use seedfast_core::{ClusterId, NodeId};
use serde::Deserialize;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// A page of this many objects of the greatest size fits into a frame.
const PAGE_SIZE: NonZeroUsize = NonZeroUsize::new(64).unwrap();

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberAddresses {
    peers: String,
    clients: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CraqDeployment {
    name: String,
    managers: Vec<String>,
    members: Vec<MemberAddresses>,
    #[serde(skip)]
    path: PathBuf,
}

impl CraqDeployment {
    pub(crate) fn read(path: &Path) -> CraqResult<Self> {
        let deployment: Self = toml::from_str(&std::fs::read_to_string(path)?)?;
        if !(1..=7).contains(&deployment.managers.len()) || !(1..=16).contains(&deployment.members.len()) {
            return Err("a cluster needs 1 to 7 managers and 1 to 16 members".into());
        }
        Ok(CraqDeployment { path: path.to_owned(), ..deployment })
    }

    pub(crate) fn config(&self) -> CraqConfig {
        CraqConfig {
            managers: self.managers.len() as u8,
            members: self.members.len() as u8,
            page_size: PAGE_SIZE,
        }
    }

    /// The id covers the numbers of nodes, so that peers and disks that disagree about them are refused.
    pub(crate) fn cluster(&self) -> ClusterId {
        let identity = format!("{} {} {}", self.name, self.managers.len(), self.members.len());
        ClusterId(xxh3_64(identity.as_bytes()).into())
    }

    pub(crate) fn membership(&self, me: NodeId) -> Membership {
        let addresses = self.managers.iter().chain(self.members.iter().map(|member| &member.peers));
        Membership {
            cluster: self.cluster(),
            me,
            members: (0..).map(NodeId).zip(addresses.cloned()).collect(),
        }
    }

    /// Returns the address on which a node listens for clients, if it is a member.
    pub(crate) fn client_address(&self, node: NodeId) -> Option<&str> {
        let index = usize::from(node.0).checked_sub(self.managers.len())?;
        Some(&self.members.get(index)?.clients)
    }

    pub(crate) fn disk(&self, NodeId(node): NodeId) -> CraqResult<PathBuf> {
        let CraqConfig { managers, members, .. } = self.config();
        if node >= managers + members {
            return Err(format!("there is no node {node}: choose one below {}", managers + members).into());
        }
        let role = if node < managers { "manager" } else { "member" };
        Ok(self.path.with_file_name(format!("{role}-{node}.disk")))
    }
}
