//! What an operator supplies: configurations, devices and transports that may not fit them, and commands.

use super::driver::{HOME, LoneReplica, ME, SMALL, config};
use super::machine::HashMachine;
use super::values::{BATCH_OVERHEAD, DrawnRequest, MAX_MACHINE_SETTINGS, SETTINGS_OVERHEAD};
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::client::{Status, Verb};
use seedfast_core::journal::{DeviceOrigin, Options, frame};
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::least_frame_limit;
use seedfast_core::paxos::{Config, ConfigError, MemberChange, Members, NEWEST_VERSION, Replica};
use seedfast_core::random::Random;
use seedfast_core::{Duration, GroupId, Input, NodeId, PeerSet};

/// Sets one setting to its lowest or highest value, or to one beyond these.
pub(super) fn validate(random: &mut Random) -> CaseVerdict {
    use ConfigError::{Election, Heartbeat, Limit, NoVoters};
    type ConfigEdit = fn(&mut Config, u64);
    let mut config = Config { least_version: 1, ..config(PeerSet::one(ME)) };
    let (election, newest) = (config.election_min.as_nanos(), NEWEST_VERSION.into());
    let ranges: [(ConfigError, u64, u64, ConfigEdit); 19] = [
        (NoVoters, 1, u64::MAX, |c, n| c.voters = PeerSet(n)),
        (Heartbeat, 1, election / 2, |c, n| c.heartbeat = Duration::from_nanos(n)),
        (Election, election + 1, u64::MAX, |c, n| c.election_max = Duration::from_nanos(n)),
        (Limit("retransmit"), 1, u64::MAX, |c, n| c.retransmit = Duration::from_nanos(n)),
        (Limit("window"), 1, 4096, |c, n| c.window = n as u32),
        (Limit("eager"), 1, 4096, |c, n| c.eager = n as u32),
        (Limit("batch_commands"), 1, 1 << 20, |c, n| c.batch_commands = n as u32),
        (Limit("batch_bytes"), 1, 4 << 20, |c, n| c.batch_bytes = n as u32),
        (Limit("snapshot_slots"), 1, u64::MAX, |c, n| c.snapshot_slots = n),
        (Limit("snapshot_bytes"), 1, u64::MAX, |c, n| c.snapshot_bytes = n),
        (Limit("piece_bytes"), 1, 512 << 10, |c, n| c.piece_bytes = n as u32),
        (Limit("waiting"), 1, 1 << 24, |c, n| c.waiting = n as u32),
        (Limit("sessions"), 1, 1 << 24, |c, n| c.sessions = n as u32),
        (Limit("session_window"), 1, 1 << 16, |c, n| c.session_window = n as u32),
        (Limit("session_bytes"), 0, 1 << 30, |c, n| c.session_bytes = n as u32),
        (Limit("log_bytes"), 2 * u64::from(config.batch_bytes), u64::MAX, |c, n| c.log_bytes = n),
        (Limit("clock_drift"), 0, 250_000, |c, n| c.clock_drift = n as u32),
        (Limit("newest_version"), 0, newest - 1, |c, n| c.newest_version = 1 + n as u8),
        (Limit("least_version"), 1, newest, |c, n| c.least_version = n as u8),
    ];
    let (error, least, most, edit) = random.pick(&ranges);
    let value = random.pick(&[least.saturating_sub(1), least, most, most.saturating_add(1)]);
    edit(&mut config, value);
    let found = Replica::new(config.clone(), HashMachine::default()).err();
    same(format_args!("the error of {config:?}"), found, (!(least..=most).contains(&value)).then_some(error))
}

/// Checks that the text of a command is parsed to that command if its arguments are valid, and to nothing otherwise.
pub(super) fn parse(random: &mut Random) -> CaseVerdict {
    let is_valid = &mut true;
    let suffix = random.edge(is_valid, &[""], &[" ", " x", " 256"]);
    let mut node = |random: &mut Random| NodeId(random.edge(is_valid, &[0, 9, 63], &[64, 255]));
    let (mut control, mut change) = (None, None);
    match random.below(5) {
        0 => {
            control = Some(random.pick(&[
                Control::Snapshot,
                Control::Drain,
                Control::Undrain,
                Control::Priority(255),
            ]))
        }
        1 => control = Some(Control::Upgrade { force: random.one_in(2) }),
        2 => control = Some(Control::Transfer((!random.one_in(4)).then(|| node(random)))),
        3 => change = Some(MemberChange::Remove(node(random))),
        _ => {
            let (replaces, node) = (random.one_in(2).then(|| node(random)), node(random));
            let address = "a".repeat(random.edge(is_valid, &[1, 255], &[0, 256]));
            change = Some(MemberChange::Add { node, address, replaces });
        }
    }
    let text = control.map(|control| control.to_string()).or(change.as_ref().map(MemberChange::to_string));
    let text = text.unwrap_or_default() + suffix;
    let found = (Control::parse(text.as_bytes()), MemberChange::parse(text.as_bytes()));
    same(
        format_args!("the command `{text}`"),
        found,
        if *is_valid { (control, change) } else { (None, None) },
    )
}

/// Starts a replica whose batches and settings just fit, or are one byte too long.
pub(super) fn start(random: &mut Random) -> CaseVerdict {
    let (fits, segment) = (&mut true, random.pick(&[2 << 10, 8 << 10]));
    // A record holds the id of its value too.
    let batch_bytes = segment - frame::HEADER - size_of::<u64>() + random.edge(fits, &[0], &[1]);
    // A leader ends its own settings with one more byte.
    let longest = MAX_MACHINE_SETTINGS.min(batch_bytes - BATCH_OVERHEAD - SETTINGS_OVERHEAD) - 1;
    let mut machine = HashMachine::default();
    machine.settings = vec![0; random.edge(fits, &[longest], &[longest + 1])];
    let config = Config { batch_bytes: batch_bytes as u32, ..config(PeerSet::first(3)) };
    let layout = Options { segment: segment as u64, ..SMALL };
    let mut lone = LoneReplica::new(config, machine, layout, DeviceOrigin::Founding);
    lone.start.frame_limit = least_frame_limit(batch_bytes as u32) - random.edge(fits, &[0], &[1]);
    lone.turn(Input::Start(lone.start.clone()));

    let (group, status) = random.pick(&[(HOME.group, Status::NotLeader), (GroupId(0), Status::Malformed)]);
    lone.request(group, 0, &DrawnRequest::plain(Verb::Once, 0));
    same("the response during recovery", lone.take_responses(|response| response.status), vec![status])?;
    same("the response to `drain` during recovery", lone.control("drain"), Some(Status::NotLeader))?;
    lone.settle();
    same("whether the replica starts", !lone.outputs.is_halted, *fits)?;
    for (texts, status) in [
        (["transfer 1", "remove 1", "upgrade"], Status::NotLeader),
        (["transfer 3", "remove", ""], Status::Malformed),
        (["drain", "undrain", "priority 3"], Status::Done),
    ] {
        let text = random.pick(&texts);
        same(format_args!("a follower's response to `{text}`"), lone.control(text), fits.then_some(status))?;
        let steering =
            lone.replica.status().map(|status| (status.steering.is_drained, status.steering.priority));
        let expected = (text == "drain", if text == "priority 3" { 3 } else { 0 });
        same(format_args!("the steering after `{text}`"), steering, fits.then_some(expected))?;
    }
    Ok(())
}

/// Asks the only voter of a group to add and remove nodes. None of them runs, so none is promoted.
pub(super) fn change_members(random: &mut Random) -> CaseVerdict {
    let least_version = random.pick(&[1, 2, 2, NEWEST_VERSION]);
    let config = Config { least_version, ..config(PeerSet::one(ME)) };
    let mut model = Members::initial(HOME.cluster, config.voters);
    let mut lone = LoneReplica::leading(config, HashMachine::default());
    same(
        "the response to a transfer to the leader",
        lone.control(&format!("transfer {}", ME.0)),
        Some(Status::Done),
    )?;
    same("whether that starts a transfer", lone.status().steering.is_transferring, false)?;
    for _ in 0..16 {
        let node = NodeId(random.below(4) as u8);
        let mut next = Members { epoch: model.epoch + 1, ..model.clone() };
        next.addresses.retain(|node, _| model.leaving != Some(*node));
        let (change, applies) = if random.one_in(2) {
            let (address, replaces) = (node.to_string(), random.pick(&[None, Some(ME), Some(NodeId(9))]));
            (next.learner, next.replaced, next.leaving) = (Some(node), replaces, None);
            next.addresses.insert(node, address.clone());
            let is_new = node != ME && !model.retired.contains(node);
            let applies = is_new && model.learner.is_none() && replaces.is_none_or(|old| old == ME);
            (MemberChange::Add { node, address, replaces }, applies)
        } else {
            (next.learner, next.replaced, next.leaving) = (None, None, Some(node));
            next.retired = model.retired.with(node);
            (MemberChange::Remove(node), model.learner == Some(node))
        };
        let status = if applies && least_version > 1 { Status::Done } else { Status::Malformed };
        same(format_args!("the response to `{change}`"), lone.control(&change.to_string()), Some(status))?;
        if status == Status::Done {
            model = Members { first: lone.status().decided.next(), ballot: lone.status().promised, ..next };
        }
        lone.wait(lone.config.election_max);
        same(format_args!("the members after `{change}`"), lone.replica.members(), Some(&model))?;
    }
    Ok(())
}
