//! Guesses which servers are replicas of each other. A wrong guess costs only seeds, because it merely selects among the
//! faults that the cluster allows.

use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::ProgramRole;
use crate::platform::ProgramMain;

impl ProgramSpec {
    /// Whether two programs have the same name but for a number, or run the same command but for its options.
    fn is_replica_of(&self, other: &ProgramSpec) -> bool {
        let stem = |name: &'static str| name.trim_end_matches(|letter: char| !letter.is_ascii_alphabetic());
        stem(self.name) == stem(other.name)
            || self.command_stem().is_some_and(|own| Some(own) == other.command_stem())
    }

    /// Returns its image, its executable and the arguments before the first long option. Those name the script of an
    /// interpreter, or the subcommand of a program that has several roles.
    fn command_stem(&self) -> Option<Vec<String>> {
        let (ProgramMain::Executable(executable), words) = self.entry() else { return None };
        let image = self.container.image.iter().map(|image| image.digest.clone());
        let arguments = words.iter().chain(&self.arguments).take_while(|word| !word.starts_with("--"));
        Some(image.chain([executable]).chain(arguments.cloned()).collect())
    }
}

impl Cluster {
    /// Returns the nodes of each group of two or more replicas.
    pub(crate) fn replica_groups(&self) -> Vec<Vec<u8>> {
        let mut groups = Vec::<(&ProgramSpec, Vec<u8>)>::new();
        for ((program, _), node) in self.nodes().zip(0..u8::MAX) {
            if program.role != ProgramRole::Server || self.only_hosts_drivers(node) {
                continue;
            }
            match groups.iter_mut().find(|(first, _)| program.is_replica_of(first)) {
                Some((_, nodes)) => nodes.push(node),
                None => groups.push((program, vec![node])),
            }
        }
        groups.into_iter().map(|(_, nodes)| nodes).filter(|nodes| nodes.len() > 1).collect()
    }
}
