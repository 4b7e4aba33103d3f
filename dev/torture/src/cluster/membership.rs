//! Changes of the members of a cluster without proxies, with the commands that an operator uses.

use super::{TIMEOUT, TortureCluster, io};
use crate::{TortureResult, failed};
use seedfast_server::launcher::loopback;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

impl TortureCluster {
    /// Kills a replica and deletes its data directory.
    pub(crate) fn destroy(&mut self, index: usize) -> TortureResult {
        self.kill(index)?;
        let node = &mut self.nodes[index];
        node.list.clear();
        fs::remove_dir_all(&node.replica.data).map_err(io(Path::new(&node.replica.data)))
    }

    /// Begins again with a cluster whose only member is the first replica.
    pub(crate) fn start_alone(&mut self, journal: u64) -> TortureResult {
        (0..self.len()).try_for_each(|index| self.destroy(index))?;
        let (first, size) = (&self.nodes[0].replica, format!("{}KiB", journal >> 10));
        let formatted =
            first.format(self.program(), &first.entry(), &size, &["--groups", &self.groups.to_string()]);
        formatted.or_else(|why| failed(why.to_string()))?;
        self.start(0)
    }

    /// Adds the replica at `index`, which has no data, and starts it. With a `new_id` it replaces the member that had
    /// its addresses before.
    pub(crate) fn join(&mut self, index: usize, new_id: Option<u8>) -> TortureResult {
        let id = &mut self.nodes[index].replica.id;
        let old = new_id.map(|new| std::mem::replace(id, new).to_string());
        let verb = old.as_ref().map_or(vec!["member", "add"], |old| vec!["member", "replace", old]);
        let (entry, data) = (self.nodes[index].replica.entry(), self.nodes[index].replica.data.clone());
        self.until(&[&verb[..], &[&entry, "--data", &data]].concat(), |_| true)?;
        self.start(index)
    }

    /// Removes the first replica from the cluster and from this list.
    pub(crate) fn remove_first(&mut self) -> TortureResult {
        self.until(&["member", "remove", &self.nodes[0].replica.id.to_string()], |_| true)?;
        self.destroy(0)?;
        self.nodes.remove(0);
        Ok(())
    }

    /// Restarts each replica with the new build for good, and raises the version of the cluster.
    pub(crate) fn finish_upgrade(&mut self) -> TortureResult {
        for index in 0..self.len() {
            self.nodes[index].builds.fill(self.binary.clone());
            self.kill(index)?;
            self.start(index)?;
        }
        self.until(&["upgrade"], |_| true)
    }

    /// Waits until the leader of each group has `count` members, all of which vote.
    pub(crate) fn wait_for_voters(&mut self, count: usize) -> TortureResult {
        let groups = self.groups as usize;
        self.until(&["member", "list"], |text| {
            let counts =
                ["according to a leader", "  voter", "  learner"].map(|word| text.matches(word).count());
            counts == [groups, groups * (count - 1), 0]
        })
    }

    /// Runs a command against one replica after the other, until it succeeds with an output that `is_right` accepts.
    fn until(&mut self, words: &[&str], is_right: impl Fn(&str) -> bool) -> TortureResult {
        let (until, mut last) = (Instant::now() + TIMEOUT, Vec::new());
        while Instant::now() < until {
            self.ended()?;
            for node in self.nodes.iter().filter(|node| node.replica.child.is_some()) {
                let server = loopback(node.replica.clients);
                let output = self
                    .program()
                    .args(words)
                    .args(["--server", &server])
                    .output()
                    .map_err(io(&self.binary))?;
                if output.status.success() && is_right(&String::from_utf8_lossy(&output.stdout)) {
                    return Ok(());
                }
                last = [output.stdout, output.stderr].concat();
            }
            thread::sleep(Duration::from_millis(20));
        }
        failed(format!("`{}` had no success in time: {}", words.join(" "), String::from_utf8_lossy(&last)))
    }
}
