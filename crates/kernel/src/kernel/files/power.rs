//! A loss of power, and the account of what it took from which file.

use super::leftovers::CrashRemains;
use super::names::NameLoss;
use super::store::{FileLoss, PAGE, PowerCut, WHOLE_FILE};
use super::{FileCall, NodeFiles};
use seedfast_sim::explanation::{ActionKind, ActionVerb, ProgramAction};
use seedfast_sim::sorting::SharedSort;

/// Maximum number of lines that are logged for one power loss.
pub(super) const LONGEST_ACCOUNT: usize = 12;

/// What a power loss did to a path.
#[derive(Clone, PartialEq, Eq)]
pub enum PowerDamage {
    /// A directory lost its own name, although entries in it were durable.
    Directory(String),
    /// A file has wrong bytes within its length.
    Torn(String),
    /// A file lost its name or its end.
    Unsynced(String),
}

pub(super) fn loss_action(verb: ActionVerb, path: &str, text: String) -> ProgramAction {
    let mut action = ProgramAction::default();
    action.kind = ActionKind::Loss;
    action.verb = verb;
    action.object = path.to_owned();
    action.text = text;
    action
}

impl FileLoss {
    fn describe(&self, path: &str) -> String {
        let mut parts = Vec::new();
        if self.length != self.length_before {
            parts.push(format!("has {} bytes instead of {}", self.length, self.length_before));
        }
        match self.pages[..] {
            [] => {}
            [page] => parts.push(format!("lost writes to the page at offset {}", page * PAGE)),
            [first, ..] => {
                parts.push(format!(
                    "lost writes to {} pages from offset {} on",
                    self.pages.len(),
                    first * PAGE
                ));
            }
        }
        parts.extend(self.has_stale_data.then(|| "shows stale data of its new blocks".to_owned()));
        let cause = match (self.has_failed_sync, self.was_writing_back) {
            (true, _) => "a sync of the file had failed",
            (_, true) => "no sync of these changes had completed",
            _ => "the file was not synced",
        };
        format!("{path} {}; {cause}", parts.join(" and "))
    }
}

impl FileCall<'_> {
    /// Draws what a power loss leaves of the files.
    pub(in crate::kernel) fn lose_unsynced_changes(&mut self) {
        self.release_files();
        // An idle node may have had no turn since the warm-up.
        self.finish_first_boot();
        self.cut_power_of_volumes();
        self.files.remains.power_losses += 1;
        let number = self.files.remains.power_losses;
        // Linux keeps this error only in memory.
        self.files.store.has_failed_sync = false;
        self.files.empty_directory(super::system::SHARED_MEMORY);
        let NodeFiles { names, store, remains: CrashRemains { damage, torn_pid_files, .. }, .. } = self.files;
        let mut stamps: Vec<_> = names.unsynced_stamps().chain(store.journalled_stamps()).collect();
        stamps.retain(|stamp| *stamp >= names.journal);
        stamps.shared_sort();
        let mut cut = PowerCut {
            rules: self.cluster.files.crash_rules,
            key: self.random.next(),
            journal: PowerCut::first_lost(&stamps, self.random),
            has_write_back: self.cluster.files.has_write_back,
            loses_everything: self.crashes.take_total_loss(),
        };
        if cut.loses_everything {
            cut.journal = stamps.first().copied().unwrap_or(cut.journal);
        }
        let mut lines = Vec::new();
        for NameLoss { what, source, path, inode, directory, exceeds_ext4 } in names.lose_power(&cut) {
            let text = format!("undid {what}; the directory {directory} was not synced");
            let mut undone = loss_action(ActionVerb::LoseName, &source, text);
            undone.details.target.clone_from(&path);
            lines.push((undone, exceeds_ext4));
            let has_entries =
                inode.is_some_and(|inode| names.links(inode) == 0 && names.entries(inode).next().is_some());
            damage.insert(
                path.clone(),
                (
                    number,
                    if has_entries { PowerDamage::Directory(path) } else { PowerDamage::Unsynced(path) },
                ),
            );
        }
        for loss in store.lose_power(&cut, names) {
            let Some(path) = names.path_of(names.with_mount(loss.inode)) else { continue };
            lines.push((loss_action(ActionVerb::LoseData, &path, loss.describe(&path)), loss.exceeds_ext4));
            let name = path.rsplit('/').next().unwrap_or(&path);
            torn_pid_files.extend(super::leftovers::is_pid_file(name.as_bytes()).then_some(loss.inode));
            let is_torn = !loss.pages.is_empty() || loss.has_stale_data;
            damage.insert(
                path.clone(),
                (number, if is_torn { PowerDamage::Torn(path) } else { PowerDamage::Unsynced(path) }),
            );
        }
        let host = &self.cluster.names[usize::from(self.node.setup.node)];
        let harsh = lines.iter().filter(|(_, exceeds_ext4)| *exceeds_ext4);
        let findings = &self.progress.findings.losses_beyond_ext4;
        findings.borrow_mut().extend(harsh.map(|(line, _)| format!("{host}: {}", line.text)));
        store.account.push(lines.into_iter().map(|(line, _)| line).collect());
        self.empty_run_directories();
        // The copies that readers have mapped outlast this node's program, and must not keep what was lost.
        for inode in Vec::from_iter(self.files.mapped.shared.keys().copied()) {
            if self.files.store.is_writer_of(self.files.names.with_mount(inode)) {
                self.files.refresh_mapped(inode, WHOLE_FILE);
            }
        }
    }

    /// Prepares the file system after a crash, and returns what each power loss has taken.
    pub(super) fn mount(&mut self, is_same_incarnation: bool) -> Vec<Vec<ProgramAction>> {
        self.release_files();
        self.finish_format();
        self.files.store.abandon_tasks(is_same_incarnation);
        std::mem::take(&mut self.files.store.account)
    }
}
