//! `restore`: makes a new data directory from backups.
//!
//! A replica that returned with an old state would have lost the promises that it made since, and a majority could
//! choose another value for a slot that is already decided. So no replica is restored as it was (`docs/operating/backup.md`):
//! either the backups found a new cluster, whose ID follows from their contents, or the replica replaces a lost one,
//! learns, and never votes.

use super::archive::{Archive, Unusable};
use super::dry::SyncDriver;
use super::history::{self, MergedBackups};
use super::medium::{Fresh, GroupJournal, LockedFile};
use super::{cli, decode, former, generation, rewind, startup};
use crate::cli::MemberArgs;
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::{DirectoryIdentity, StorageKind, journal};
use crate::machine::ServedMachine;
use crate::size;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::journal::{
    Checkpoint, DeviceOrigin, ExpectedOwner, Journal, JournalEvent, Metadata, NotNow, RecordKind,
};
use seedfast_core::paxos::{Ballot, commands_of};
use seedfast_core::storage::Failure;
use seedfast_core::{GroupId, Range, Step};
use seedfast_node::history::create as create_record;
use seedfast_node::lineage::RestoreIntent;
use seedfast_node::recovery::{IntentFlags, with_age};
use std::fs::OpenOptions;
use std::path::Path;

/// The newest version of the releases that logged commands which they could not decode.
const LAST_AMBIGUOUS_VERSION: u8 = 3;

/// Number of bytes at which a group of records is committed.
const GROUP: usize = 256 << 10;
/// Maximum length of the name, which leaves space for the digest after it.
const NAME: usize = 47;

/// Makes the data directory.
///
/// # Errors
/// The arguments are invalid, or a step fails. Then no data directory is created.
pub(crate) fn run(options: &cli::Restore, machine: &ServedMachine) -> Result<(), ExitError> {
    let intent = options.found.is_some().then(|| options.intent.intent()).transpose()?;
    let mut archives = Vec::new();
    for path in &options.backups {
        archives.push(Archive::open(path).map_err(|why| match why {
            Unusable::Io(..) | Unusable::Directory(..) => ExitError::usage(why.to_string()),
            why => ExitError::wrong(why.to_string()),
        })?);
    }
    // The command line requires at least one.
    let source = archives[0].identity.clone();
    machine.check(&source, &options.backups[0])?;
    if let Some(other) = archives.iter().find(|archive| archive.identity.cluster != source.cluster) {
        return Err(ExitError::usage(format!(
            "the backups are of different clusters, {:032x} and {:032x}: give those of one",
            source.cluster.0, other.identity.cluster.0
        )));
    }
    let mut summaries = keep_one_history(&mut archives)?;
    if source.version <= LAST_AMBIGUOUS_VERSION {
        options.backups.iter().try_for_each(|path| check_meaning(path, &machine.for_cluster(&source)))?;
    }
    if options.rewind_time && !rewind::is_supported(machine, &source) {
        return Err(ExitError::usage(
            "the state machine does not implement `rewind`: add that, or omit --rewind-time",
        ));
    }
    let read = |index| read_history(options, &archives, index);
    // The identity depends on all groups. Only the first history is kept, because all of them may not fit in memory.
    let (mut rewinds, mut first) = (vec![None; source.journals().count()], None);
    for (index, seconds) in rewinds.iter_mut().enumerate().rev().filter(|_| options.rewind_time) {
        let history = read(index)?;
        *seconds =
            rewind::distance(&history, archives.iter().map(|archive| archive.taken).fold(0, u64::max))?;
        first = (index == 0).then_some(history);
    }
    let identity = identity(options, &source, &archives, &rewinds, intent.as_ref())?;
    let record = generation::first_record(options, &archives, &identity, intent)?;
    format::make_with(&identity, &options.data, |directory| {
        create_record(directory, &record)?;
        let journal = journal(directory);
        let at = journal.display();
        for (index, (ExpectedOwner { group, .. }, range)) in identity.journals().enumerate() {
            let history = first.take().map_or_else(|| read(index), Ok)?;
            let is_unknown = |value: &Vec<u8>| commands_of(&value[decode::ID..]).is_err();
            if let Some(index) = history.values.iter().position(is_unknown) {
                return Err(ExitError::wrong(decode::unknown_value(history.first() + index as u64)));
            }
            let founding = identity.origin == DeviceOrigin::Founding;
            let share = founding.then(|| completeness(&archives, &history, &options.intent)).transpose()?;
            let mut history = if founding { history } else { history.decided_only() };
            if identity.size != source.size || rewinds[index].is_some() {
                former::condense(&mut history, &source, group, directory, identity.size, machine)?;
            }
            if let Some(seconds) = rewinds[index] {
                rewind::set_back(&mut history, seconds, &source, group, machine)?;
            }
            let file = OpenOptions::new().read(true).write(true).open(&journal);
            let file = file.map_err(|why| ExitError::usage(format!("{at} cannot be written: {why}")))?;
            let advice =
                if founding { "give a larger --size" } else { "use `member replace`, which needs no backup" };
            fill(
                &mut SyncDriver::new(Fresh(file, range)),
                &at.to_string(),
                &identity,
                group,
                &history,
                advice,
            )?;
            let keys = check(&journal, range, &identity, &history, &machine.for_cluster(&identity))?;
            let label = if identity.groups > 1 { format!("group {}: ", group.0) } else { String::new() };
            summaries.push(format!(
                "{label}everything below slot {}, {keys} keys; backups made at {}",
                history.end,
                times(&archives)
            ));
            summaries.extend(rewinds[index].map(|seconds| {
                format!("{label}the time of the log is {seconds} s ahead of the backups: it is set back, with all deadlines")
            }));
            if let Some(seconds) = rewind::ahead_of_now(&history) {
                let why = if options.rewind_time {
                    "so was the clock that dated a backup"
                } else {
                    "if this clock is right, restore every replica with --found and --rewind-time"
                };
                summaries
                    .push(format!("{label}the time stays {seconds} s ahead of this machine's clock: {why}"));
            }
            summaries.extend(share.filter(|_| options.until.is_none()).map(|share| label + &share));
        }
        Ok(())
    })?;
    print_summary(options, &identity, &summaries);
    Ok(())
}

/// Leaves out the backups of outdated replicas, whose votes must not overrule those of the replicas that have gone on.
/// Returns a line about each.
///
/// # Errors
/// Two of the others are of different histories, and have never met.
fn keep_one_history(archives: &mut Vec<Archive>) -> Result<Vec<String>, ExitError> {
    let current: Vec<_> = archives.iter().filter(|archive| !archive.is_outdated).collect();
    for (index, one) in current.iter().enumerate() {
        for other in &current[index + 1..] {
            if let Some(subject) = one.histories.fork_with(&other.histories) {
                return Err(ExitError::wrong(format!(
                    "the cluster has forked, and the backups of replicas {} and {} have different histories of replica {}: \
                     give only the backups of the side whose writes you want",
                    one.identity.node.0, other.identity.node.0, subject.0
                )));
            }
        }
    }
    // Without them, the few others might lack more than the operator has to give up.
    if current.len() <= archives.len() / 2 {
        return Ok(Vec::new());
    }
    let describe = |archive: Archive| {
        let node = archive.identity.node.0;
        format!(
            "the backup of replica {node} is left out, because it was superseded, has gone back in time or has forked"
        )
    };
    Ok(archives.extract_if(.., |archive| archive.is_outdated).map(describe).collect())
}

/// Reads the history of the group with this index, as far as `--until` allows.
fn read_history(
    options: &cli::Restore,
    archives: &[Archive],
    index: usize,
) -> Result<MergedBackups, ExitError> {
    let history = history::read(archives, index).map_err(ExitError::wrong)?;
    let Some(slot) = options.until else { return Ok(history) };
    // The slot is no part of the identity, so replicas with different ones would join each other.
    if options.who.cluster.voters().len() > 1 {
        return Err(ExitError::usage(
            "--until needs a --cluster of one replica: restore one, and back that up",
        ));
    }
    match archives[0].identity.journals().position(|(owner, _)| owner.group.0 == options.group.unwrap_or(1)) {
        Some(chosen) if chosen == index => history.until(slot).map_err(ExitError::usage),
        Some(_) => Ok(history),
        None => Err(ExitError::usage("--group: the backups have no such group: `inspect` shows theirs")),
    }
}

/// Checks that no earlier release may have executed a refused command of a backup. The new journal would not show that.
fn check_meaning(backup: &Path, machine: &ServedMachine) -> Result<(), ExitError> {
    let subject = super::open(backup)?;
    for index in 0..subject.groups() {
        let mut examination = subject.examine(index, None, &mut |_| ());
        subject.try_to_start(index, &mut examination, machine);
        if let Some(why) =
            examination.report.start.filter(|start| start.is_ambiguous()).and_then(|start| start.halted)
        {
            return Err(ExitError::wrong(format!(
                "{} needs the release that made it: {why}",
                backup.display()
            )));
        }
    }
    Ok(())
}

/// Returns the identity of the new data directory.
fn identity(
    options: &cli::Restore,
    source: &DirectoryIdentity,
    archives: &[Archive],
    rewinds: &[Option<u64>],
    intent: Option<&RestoreIntent>,
) -> Result<DirectoryIdentity, ExitError> {
    let cli::Restore { who, found, size, nvm, .. } = options;
    who.replica()?;
    let MemberArgs { id, cluster } = who;
    let media = if *nvm { StorageKind::Nvm } else { StorageKind::Disk };
    // The command line allows exactly one of the two flags.
    if let Some((name, intent)) = found.as_ref().zip(intent) {
        if name.len() > NAME {
            return Err(ExitError::usage(format!("--found: a name has at most {NAME} letters here")));
        }
        let (name, size, machine) = (
            founded(name, archives, rewinds, intent),
            size.unwrap_or(source.size),
            source.machine.as_deref(),
        );
        let founder = DirectoryIdentity::founder(*id, cluster, Some(&name), size, source.groups, machine);
        return Ok(DirectoryIdentity { media, ..founder.with_legacy(source.legacy) });
    }
    if size.is_some_and(|size| size != source.size) {
        return Err(ExitError::usage(format!(
            "--size: the journals of that cluster have {}, and all must have the same: leave it out",
            size::print(source.size)
        )));
    }
    // The cluster's ID follows from its first members, which a replica that joined later does not list.
    let joined = !source.is_founded_by(cluster);
    if joined && !(source.joined && cluster.voters() == source.members.voters()) {
        let advice = match source.members.replica(*id) {
            Ok(_) => "correct it, or found a new one with --found".into(),
            Err(_) => format!("restore replica {} from a backup of its own, or use `member replace`", id.0),
        };
        return Err(ExitError::usage(format!(
            "--cluster names another cluster than the one of the backup, which is {}: {advice}",
            source.members
        )));
    }
    let (members, origin) = (cluster.clone(), DeviceOrigin::Replacement);
    Ok(DirectoryIdentity { node: *id, members, media, origin, joined, ..source.clone() })
}

/// Returns the name of the new cluster. It contains a digest of the backups, so that replicas restored from other files
/// belong to another cluster. So do those whose groups are set back by other numbers of seconds, or that have another intent.
fn founded(name: &str, archives: &[Archive], rewinds: &[Option<u64>], intent: &RestoreIntent) -> String {
    let mut contents: Vec<u64> = archives.iter().map(|archive| archive.content).collect();
    contents.sort_unstable();
    contents.dedup();
    contents.extend(rewinds.iter().flatten());
    contents.push(xxh3_64(intent.to_string().as_bytes()));
    let bytes: Vec<u8> = contents.into_iter().flat_map(u64::to_le_bytes).collect();
    format!("{name}-{:016x}", xxh3_64(&bytes))
}

/// Returns the ballot of the votes in the journal of a new cluster's replica: a first ballot, as if the replica with
/// the lowest number had been the leader. The values are written as votes because a candidate that lacks a value
/// receives it only with a vote, and not if it is merely known to be decided. A replacement has no votes.
fn ballot(identity: &DirectoryIdentity) -> Option<Ballot> {
    let founding = identity.origin == DeviceOrigin::Founding;
    identity.members.voters().iter().next().filter(|_| founding).map(|lowest| Ballot::new(1, lowest))
}

/// Writes the history to a newly formatted journal and returns its metadata. `at` names the journal in error messages,
/// and `advice` ends the one for a history that does not fit.
///
/// # Errors
/// The history does not fit, or the device fails.
pub(crate) fn fill(
    driver: &mut SyncDriver<Fresh>,
    at: &str,
    identity: &DirectoryIdentity,
    group: GroupId,
    history: &MergedBackups,
    advice: &str,
) -> Result<Metadata, ExitError> {
    let expected = ExpectedOwner { cluster: identity.cluster, group, node: identity.node };
    let (_, outcome) = driver.recover(expected, &mut |_| ());
    let RecoveryOutcome::Recovered(mut journal, _) = outcome else {
        return Err(ExitError::usage(format!("{at} cannot be read back")));
    };
    write(driver, &mut journal, history, ballot(identity)).map_err(|why| {
        ExitError::usage(match why {
            Unwritten::Room => {
                format!("the state does not fit a journal of {}: {advice}", size::print(identity.size))
            }
            Unwritten::Device(failure) => format!("{at} cannot be written: {failure:?}"),
        })
    })?;
    Ok(journal.metadata().clone())
}

enum Unwritten {
    /// The history does not fit into the journal.
    Room,
    Device(Failure),
}

impl From<Failure> for Unwritten {
    fn from(failure: Failure) -> Self {
        Unwritten::Device(failure)
    }
}

impl From<NotNow> for Unwritten {
    fn from(_: NotNow) -> Self {
        Unwritten::Room
    }
}

fn write(
    driver: &mut SyncDriver<Fresh>,
    journal: &mut Journal,
    history: &MergedBackups,
    ballot: Option<Ballot>,
) -> Result<(), Unwritten> {
    let mut durable = None;
    if let Some((slot, digest, pieces)) = &history.snapshot {
        journal.begin_snapshot(*slot, 0)?;
        for (index, piece) in pieces.iter().enumerate() {
            journal.write_piece(&[piece], index + 1 == pieces.len(), &mut driver.out)?;
            driver.settle(journal)?;
        }
        journal.finish_snapshot(*digest, &mut driver.out)?;
        durable = driver.settle(journal)?.into_iter().find_map(|happened| match happened {
            JournalEvent::SnapshotDurable(snapshot) => Some(snapshot),
            _ => None,
        });
    }
    let first = history.first();
    let promised = ballot.map_or(0, |ballot| ballot.0);
    let members = history.members_at(first).map(|members| (members.epoch, members.encode()));
    let configuration = members.as_ref().map(|(epoch, bytes)| (*epoch, &bytes[..]));
    // The ballot is in both copies of the metadata, so that it is not used again even by a replica that loses its log.
    let checkpoint =
        Checkpoint { promised, decided: first, snapshot: durable, covered: first, configuration };
    journal.checkpoint(&checkpoint, &mut driver.out)?;
    driver.settle(journal)?;
    let kind = if ballot.is_some() { RecordKind::Vote } else { RecordKind::Learned };
    let mut gathered = 0;
    for (slot, value) in (history.first()..).zip(&history.values) {
        if value.len() > journal.largest() {
            return Err(Unwritten::Room);
        }
        journal.append(kind, slot, promised, 0, &[value], &mut driver.out);
        gathered += value.len();
        if gathered >= GROUP {
            commit(driver, journal, slot + 1)?;
            gathered = 0;
        }
    }
    commit(driver, journal, history.end)?;
    journal.rest(&mut driver.out);
    driver.settle(journal)?;
    driver.medium.execute_step(&Step::Barrier)?;
    Ok(())
}

/// Writes all appended records, in as many groups as necessary.
fn commit(driver: &mut SyncDriver<Fresh>, journal: &mut Journal, decided: u64) -> Result<(), Unwritten> {
    while journal.durable() < journal.position() {
        let before = journal.durable();
        journal.commit(decided, false, &mut driver.out).map_err(|_| Unwritten::Room)?;
        driver.settle(journal)?;
        if journal.durable() == before {
            return Err(Unwritten::Device(Failure::Device));
        }
    }
    Ok(())
}

/// Starts a replica on the new journal to check it. Returns the number of its keys.
fn check(
    path: &Path,
    range: Range,
    identity: &DirectoryIdentity,
    history: &MergedBackups,
    machine: &ServedMachine,
) -> Result<usize, ExitError> {
    let at = path.display();
    let source = LockedFile::open(path)?;
    let source = GroupJournal(&source, range);
    let examined = super::examine::examine(&at.to_string(), &source, None, None, &mut |_| ());
    let Some(metadata) = examined.metadata.filter(|_| examined.report.sound) else {
        return Err(ExitError::wrong(format!("{at} was restored and fails verification: report this bug")));
    };
    debug_assert_eq!(metadata.identity.origin, identity.origin, "formatted as asked");
    let start = startup::start(&source, &metadata, machine);
    match start.halted {
        Some(why) => Err(ExitError::wrong(format!("no replica can start from the backups: {why}"))),
        None if !start.ready || start.applied != history.end => Err(ExitError::wrong(format!(
            "what was restored has slots below {} and should have them below {}: check the backups with `verify`, and \
             leave out those that are not sound",
            start.applied, history.end
        ))),
        None => Ok(start.keys),
    }
}

fn print_summary(options: &cli::Restore, identity: &DirectoryIdentity, groups: &[String]) {
    let data = options.data.display();
    print_line!("{data}: replica {} of cluster {:032x}", identity.node.0, identity.cluster.0);
    groups.iter().for_each(|line| print_line!("{line}"));
    if identity.origin == DeviceOrigin::Replacement {
        print_line!("it takes the place of a lost replica: it learns from the others, and never votes");
        return;
    }
    print_line!(
        "it belongs to a new cluster, {}: restore every other replica from the same files with the same --found, \
         --cluster and intent, once; one that is lost later is replaced with `member replace`",
        identity.name.as_deref().unwrap_or_default()
    );
}

/// Returns the sentence that states whether a history contains every acknowledged write.
///
/// # Errors
/// It may not, and the operator has not accepted that.
fn completeness(
    archives: &[Archive],
    history: &MergedBackups,
    flags: &IntentFlags,
) -> Result<String, ExitError> {
    let source = &archives[0].identity;
    let current = archives.iter().filter(|archive| !archive.is_outdated);
    let saved = history.voters.and(current.map(|archive| archive.identity.node).collect());
    // A stop-sign that is not known to be decided leaves open which configuration acknowledged the last writes.
    let voters_at = |slot| history.members_at(slot).map_or(source.members.voters(), |members| members.voters);
    let shares =
        (history.decided..=history.end).map(voters_at).map(|voters| (saved.and(voters).len(), voters.len()));
    let (of, members) = shares.min_by_key(|(of, members)| *of > members / 2).unwrap_or_default();
    if of > members / 2 {
        return Ok(format!(
            "{of} of {members} replicas: every write acknowledged before the first backup was made is included"
        ));
    }
    let mut why = format!("the backups have the votes of only {of} of {members} replicas");
    if saved != history.voters {
        why += ", apart from those that were superseded or had gone back in time";
    }
    flags.check_loss(&why, "give the backups of a majority")?;
    Ok(format!(
        "{of} of {members} replicas, which is not a majority: {} values are treated as decided although that is not \
         certain, and writes that other replicas acknowledged may be missing",
        history.end - history.decided
    ))
}

fn times(archives: &[Archive]) -> String {
    let all: Vec<String> = archives.iter().map(|archive| with_age(archive.taken)).collect();
    all.join(", ")
}
