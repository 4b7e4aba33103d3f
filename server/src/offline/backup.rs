//! `backup`: saves the current contents of a stopped replica in one file.

use super::archive::{self, Archive};
use super::medium::{GroupJournal, LockedFile};
use super::report::StartReport;
use super::{InspectedJournal, Listing, cli, decode, startup};
use crate::exit_error::ExitError;
use crate::identity::{self, DirectoryIdentity};
use crate::machine::ServedMachine;
use crate::preserved::PreservedFiles;
use crate::size;
use seedfast_core::journal::Metadata;
use seedfast_core::paxos::__private::stores_dispute;
use seedfast_core::storage::Range;
use seedfast_node::history::{self, seconds_now};
use std::io;

/// Makes a backup, reads it back, and prints a summary.
///
/// # Errors
/// The directory is not a data directory, is in use, or has no complete state to save; or the file exists or cannot be
/// written.
pub(crate) fn run(options: &cli::Backup, machine: &ServedMachine) -> Result<(), ExitError> {
    let cli::Backup { data, to, preserved, .. } = options;
    let at = data.display();
    let identity = DirectoryIdentity::read(data)?;
    machine.check(&identity, data)?;
    let machine = &machine.for_cluster(&identity);
    let subject = match preserved {
        Some(number) => super::open(&PreservedFiles::of(data).find(*number).map_err(ExitError::usage)?)?,
        None => {
            let journal = identity::journal(data);
            InspectedJournal::new(&journal, Box::new(LockedFile::open(&journal)?), Some(identity.clone()))
        }
    };
    let identity = subject.identity.clone().unwrap_or(identity);
    let groups: Vec<SavedGroup> = (0..subject.groups())
        .map(|index| examine(&subject, index, options, machine))
        .collect::<Result<_, _>>()?;
    let ranges: Vec<Range> = groups.iter().flat_map(|group| group.ranges.clone()).collect();
    // The identity file records an upgrade only once all groups have it. An older build would restore the newer
    // commands in their logs as malformed ones.
    let version = groups.iter().map(|group| group.start.version).fold(identity.version, u8::max);
    let identity = DirectoryIdentity { version, ..identity };
    let taken = seconds_now();
    // An intact journal may be the last copy of the data, so a damaged history must not prevent its backup.
    let record = history::read_owned(data, groups[0].metadata.identity.serial).map(|(_, record)| record);
    let record = record.unwrap_or_else(|why| {
        eprintln!("{}: the backup lacks the generation of its cluster, because {why}", machine.program());
        None
    });
    if record.as_ref().is_some_and(|record| record.is_outdated()) {
        eprintln!(
            "{}: {at} was superseded, has gone back in time or has forked, so its backup counts towards no majority",
            machine.program()
        );
    }
    archive::write(to, &*subject.source, &identity, record.as_ref(), &ranges, taken).map_err(
        |why| match why.kind() {
            io::ErrorKind::AlreadyExists => ExitError::usage(format!(
                "{} exists already, and a backup is not overwritten: name another file",
                to.display()
            )),
            _ => ExitError::usage(format!("{} cannot be written: {why}", to.display())),
        },
    )?;
    let again = Archive::open(to).map_err(|why| ExitError::wrong(why.to_string()))?;
    for (group, (owner, range)) in groups.iter().zip(identity.journals()) {
        let start = startup::start(&GroupJournal(&again, range), &group.metadata, machine);
        if (&group.start.digest, group.start.decided) != (&start.digest, start.decided)
            || start.halted.is_some()
        {
            return Err(ExitError::wrong(format!(
                "{} does not match {at}: do not use it, and report this bug",
                to.display()
            )));
        }
        let (to, node, cluster) = (to.display(), owner.node.0, owner.cluster.0);
        let label = if groups.len() > 1 { format!(", group {}", owner.group.0) } else { String::new() };
        print_line!("{to}: replica {node} of cluster {cluster:032x}{label}, {}", group.summary);
    }
    print_line!("content {:016x}", again.content);
    Ok(())
}

/// What a backup contains of one group.
struct SavedGroup {
    metadata: Metadata,
    start: StartReport,
    /// The ranges of the whole file.
    ranges: Vec<Range>,
    summary: String,
}

/// Finds what has to be saved of the group with this index, and prints the problems that do not prevent it.
fn examine(
    subject: &InspectedJournal,
    index: usize,
    options: &cli::Backup,
    machine: &ServedMachine,
) -> Result<SavedGroup, ExitError> {
    let at = options.data.display();
    let mut examination = subject.examine(index, None::<Listing>, &mut |_| ());
    subject.try_to_start(index, &mut examination, machine);
    let report = examination.report;
    // The other replicas have the same log, so the advice below would not help.
    let is_ambiguous = report.start.as_ref().is_some_and(StartReport::is_ambiguous);
    let start = report.start.filter(|start| start.is_complete() && start.halted.is_none());
    let (Some(metadata), Some(found), Some(start)) = (examination.metadata, report.journal, start) else {
        let why = report.problems.first().map_or("its state must come from a peer first", String::as_str);
        return Err(ExitError::wrong(match report.has_unknown_format || is_ambiguous {
            true => format!("{at} cannot be backed up by this program: {why}"),
            false => format!("{at} has no complete state to back up: {why}; back up another replica"),
        }));
    };
    let must_restore = !options.outvoted && options.preserved.is_none();
    if must_restore
        && report.has_unknown_format
        && let Some(why) = decode::unrestorable_value(&subject.journal(index).1, &metadata)
    {
        return Err(ExitError::wrong(format!("{at} cannot be backed up by this program: {why}")));
    }
    // A script that saves a majority has to go on to the next replica, because `restore` merges this state with no other.
    if let Some(cause) = start.quarantine.filter(|_| must_restore) {
        return Err(ExitError::wrong(format!(
            "{at} is quarantined, because {cause}: back up another replica, or add --outvoted to examine this state alone"
        )));
    }
    report.problems.iter().for_each(|problem| eprintln!("{}: {problem}", machine.program()));
    // Every replica may be in the dispute, so a refusal could leave a script without any backup.
    if stores_dispute(metadata.epoch) {
        eprintln!("{}: restore this backup alone, or with those of replicas that agree", machine.program());
    }
    let (mut ranges, GroupJournal(_, whole)) = (counts(&metadata, found.log.used), subject.journal(index).1);
    // Recovery has done without an unreadable copy of the metadata or the mark, and so does a restore.
    let is_readable = |range: &Range| {
        let unreadable = &report.recovery.unreadable;
        !unreadable.iter().any(|bad| bad.at < range.at + range.length && range.at < bad.at + bad.length)
    };
    if !is_readable(&ranges[0]) {
        let layout = metadata.layout;
        let copies = [0, 1].map(|copy| Range { at: layout.metadata(copy), length: layout.copy });
        let marks = [0, 1].map(|copy| Range { at: layout.mark(copy), length: layout.unit });
        ranges.splice(..1, copies.into_iter().chain(marks).filter(is_readable));
    }
    ranges.iter_mut().for_each(|range| range.at += whole.at);
    let summary = format!(
        "everything below slot {} and {} votes above, {} keys, {}",
        found.log.decided,
        found.log.undecided,
        start.keys,
        size::print(ranges.iter().map(|range| range.length).sum())
    );
    Ok(SavedGroup { metadata, start, ranges, summary })
}

/// Returns the ranges of the device in use: metadata and marks, the snapshot, and the log from its head to its tail.
pub(super) fn counts(metadata: &Metadata, used: u64) -> Vec<Range> {
    let layout = metadata.layout;
    let mut ranges = vec![Range { at: 0, length: layout.snapshot(0) }];
    if let Some(snapshot) = metadata.snapshot {
        ranges.push(Range { at: layout.snapshot(snapshot.area.into()), length: snapshot.bytes });
    }
    let (head, lap) = (metadata.head.position, layout.lap());
    // The log is a ring: after its end it continues at its beginning.
    let used = layout.padded(used).min(lap);
    let first = used.min(lap - head % lap);
    ranges.push(Range { at: layout.offset(head), length: first });
    ranges.push(Range { at: layout.log(), length: used - first });
    ranges.retain(|range| range.length > 0);
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_wraps_around_is_saved_in_two_ranges() {
        let geometry = seedfast_core::Geometry::disk(16 << 10);
        let options = seedfast_core::journal::Options { copy: 512, area: 2048, segment: 2048, segments: 4 };
        let owner =
            seedfast_core::paxos::founding(Default::default(), Default::default(), Default::default());
        let contents = seedfast_core::journal::format(&owner, &geometry, &options).expect("it fits");
        let mut metadata = seedfast_core::journal::survey::metadata(
            &[&contents[0].1[..], &contents[1].1].concat(),
            &[],
            &geometry,
        )
        .expect("it was just made");
        let log = metadata.layout.log();
        metadata.head.position = 3 * 2048;
        let range = |at, length| Range { at, length };
        assert_eq!(counts(&metadata, 100)[1..], [range(log + 6144, 512)]);
        assert_eq!(counts(&metadata, 3000)[1..], [range(log + 6144, 2048), range(log, 1024)]);
        metadata.head.position += 2048;
        assert_eq!(counts(&metadata, 3000)[1..], [range(log, 3072)]);
        assert_eq!(counts(&metadata, 0).len(), 1);
    }
}
