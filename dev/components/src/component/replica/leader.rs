//! The only voter of a group serves careless clients. Every response has to be that of the model.

use super::driver::{HOME, LoneReplica, ME, config};
use super::machine::{HashMachine, payload};
use super::model::{ModelResponse, ServiceModel};
use super::values::{BATCH_OVERHEAD, DrawnRequest, DrawnSettings};
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::client::{Status, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::{Config, NEWEST_VERSION};
use seedfast_core::random::Random;
use seedfast_core::{GroupId, Input, PeerSet, Process};

pub(super) fn test(random: &mut Random) -> CaseVerdict {
    let mut model = ServiceModel::draw(random);
    let (least_version, waiting) = (random.pick(&[1, 2, NEWEST_VERSION]), 6 + random.below(4) as u32);
    let config = Config { least_version, waiting, ..model.config(PeerSet::one(ME)) };
    let lone = &mut LoneReplica::leading(config, model.machine.clone());
    if least_version > 1 {
        model.adopt(&DrawnSettings::new(least_version, model.limits));
    }
    for _ in 0..50 {
        same("the version", lone.replica.version(), model.version())?;
        match random.below(50) {
            0 => {
                same("the response to `upgrade`", lone.control("upgrade"), Some(Status::Done))?;
                model.adopt(&DrawnSettings::new(NEWEST_VERSION, model.limits));
                lone.wait(lone.config.election_max);
            }
            1 => {
                lone.restart();
                lone.wait(lone.config.election_max);
            }
            2 => _ = lone.control("snapshot"),
            3..8 => {
                let verb = random.pick(&[Verb::Once, Verb::Query, Verb::QueryAnywhere, Verb::QueryInLog]);
                let mut long = DrawnRequest::plain(verb, 1);
                long.payload.resize(longest_payload(lone) + random.below(2) as usize, 0);
                serve(lone, &mut model, &[(HOME.group, long)])?;
            }
            _ => {
                let requests: Vec<_> = (0..=random.below(6)).map(|_| draw_request(random, &model)).collect();
                serve(lone, &mut model, &requests)?;
            }
        }
    }
    many_reads(lone, if random.one_in(32) { 1 << 20 } else { 1 })
}

fn longest_payload(lone: &LoneReplica) -> usize {
    lone.config.batch_bytes as usize - BATCH_OVERHEAD
}

fn draw_request(random: &mut Random, model: &ServiceModel) -> (GroupId, DrawnRequest) {
    let mut command = model.draw_command(random);
    if random.one_in(8) {
        command.payload = payload(1, random.pick(&[2, NEWEST_VERSION]));
    }
    (GroupId(HOME.group.0 + u32::from(random.one_in(30))), command)
}

/// Sends the requests in one burst, and compares the responses.
fn serve(
    lone: &mut LoneReplica,
    model: &mut ServiceModel,
    requests: &[(GroupId, DrawnRequest)],
) -> CaseVerdict {
    model.slot = lone.status().applied.0;
    let mut immediate: Vec<Option<ModelResponse>> = Vec::new();
    for (connection, (group, command)) in (0..).zip(requests) {
        lone.request(*group, connection, command);
        let stored = model.reply(command).filter(|reply| reply.is_kept && command.verb == Verb::Command);
        let is_too_new = model.machine.version_of(&command.payload) > model.version();
        let response = if *group != HOME.group || command.payload.len() > longest_payload(lone) {
            Some((Status::Malformed, Vec::new()))
        } else if let Some(reply) = stored {
            Some((Status::Done, reply.bytes.clone()))
        } else {
            (is_too_new && matches!(command.verb, Verb::Command | Verb::Once))
                .then_some((Status::Unsupported, Vec::new()))
        };
        immediate.push(response.map(|(status, bytes)| (status, command.session, bytes)));
    }
    lone.settle();
    let found =
        lone.take_responses(|response| (response.status, response.session, response.payload.to_vec()));
    same("the number of responses", found.len(), requests.len())?;
    for ((found, immediate), (_, command)) in found.into_iter().zip(immediate).zip(requests) {
        let expected = immediate.unwrap_or_else(|| model.execute(command));
        same(format_args!("the response to {command:?}"), found, expected)?;
    }
    Ok(())
}

/// Sends one read more than may wait, each for `length` bytes. One burst does not serve many mebibytes.
fn many_reads(lone: &mut LoneReplica, length: u32) -> CaseVerdict {
    lone.settle();
    let most = lone.config.waiting as usize;
    for sent in 0..=most {
        same("the room for requests", lone.replica.room(HOME.group).requests, most - sent)?;
        lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, length));
    }
    let statuses = |lone: &mut LoneReplica| lone.take_responses(|response| response.status);
    same("the responses to too many reads", statuses(lone), vec![Status::Overloaded])?;
    lone.turn(Input::EndOfBurst);
    let first = statuses(lone).iter().filter(|status| **status == Status::Done).count();
    same("whether one burst serves all reads", first == most, length == 1)?;
    same("whether another turn is requested", lone.continue_work(), first < most)?;
    lone.settle();
    same("the reads of later bursts", statuses(lone), vec![Status::Done; most - first])
}

/// Fills one batch with requests for more than 256 MiB. Of the requests after them, only commands with short replies get one.
pub(super) fn long_replies(random: &mut Random) -> CaseVerdict {
    let config = Config { batch_bytes: 4 << 10, ..config(PeerSet::one(ME)) };
    let mut lone = LoneReplica::leading(config, HashMachine::default());
    let first = [(random.pick(&[Verb::Once, Verb::QueryInLog]), 4 << 20)];
    let last = [(Verb::Once, 16), (Verb::Once, 1 << 20), (Verb::QueryInLog, 1 << 20)];
    for (verb, length) in [&first[..], &[(Verb::QueryInLog, 4 << 20); 64], &last].concat() {
        lone.request(HOME.group, 0, &DrawnRequest::plain(verb, length));
    }
    lone.settle();
    let found = lone.take_responses(|response| response.status);
    same("the first responses", found.first_chunk(), Some(&[Status::Done; 2]))?;
    same("the last responses", found.last_chunk(), Some(&[Status::Done, Status::InDoubt, Status::Overloaded]))
}
