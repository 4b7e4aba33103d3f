//! All that a seed of a protocol may have beside its faults. Each row has draws of its own, so a new one leaves the other
//! seeds as they are. A test writes the table into `docs/protocols/search.md`.

#[cfg(test)]
mod tests;

use super::course::{self, RunLength};
use super::restrictions::SeedFreedom::{
    EarlyEnd, IdleEnding, LongFaults, LongUptimes, MovedHeal, OwnNetwork, Restarts, ShortFaults, SparseIds,
    Streams, UnequalDevices,
};
use super::row::{Situation, SituationDraw, SituationNeed};
use super::{
    clients, devices, ending, full_stack, ids, messages, number, operator, restarts, rollout, uptimes,
};
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_harness::{ClientPattern, SeedShare};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{OperatorVerb, Plan, PlanKey};

/// They are drawn in this order.
pub(super) const SITUATIONS: &[Situation] = &[
    // A mixture with drawn values could break a relation that both keep, as between a heartbeat and a timeout.
    Situation {
        name: "deployed settings",
        share: SeedShare::percent("deployed", 0..15),
        needs: &[SituationNeed::Protocol("a `setting`", |planner| {
            planner.deployable_settings().next().is_some()
        })],
        summary: "all [settings](nodes.md#settings-and-nodes-of-several-types) have their defaults, and not drawn values",
        draw: SituationDraw::Course(|course, _| course.is_deployed = true),
        is_in: |plan| number(plan, PlanKey::DeployedSettings) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "a size",
        share: SeedShare::all("size"),
        summary: "one of the [`sizes`](assumptions.md), most often the usual one",
        draw: SituationDraw::Course(course::draw_size),
        ..Situation::USUAL
    },
    Situation {
        name: "a time scale",
        share: SeedShare::all("timeout"),
        summary: "the faults [follow one of the timers](#time)",
        draw: SituationDraw::Course(course::draw_scale),
        ..Situation::USUAL
    },
    Situation {
        name: "long runs",
        share: SeedShare::one_in("long seed", 250),
        uses: &[MovedHeal, LongFaults],
        summary: "the time, the devices and the operations grow sixteenfold. This finds leaks, and what grows with the log",
        draw: SituationDraw::Course(course::lengthen),
        is_in: |plan| RunLength::Long.is_in(plan),
        ..Situation::USUAL
    },
    // The requests between two faults take much of the CPU time of a seed, and change little.
    Situation {
        name: "sparse runs",
        share: SeedShare::percent("pace of the run", 0..45),
        needs: &[SHORT],
        uses: &[MovedHeal],
        summary: "a half to a quarter of the operations, and faults for up to three times as long. This finds bugs that need \
                  many faults in a row",
        draw: SituationDraw::Course(course::thin_out),
        is_in: |plan| RunLength::Sparse(1).is_in(plan),
        ..Situation::USUAL
    },
    Situation {
        name: "brief runs",
        share: SeedShare::percent("pace of the run", 45..70),
        needs: &[SHORT],
        uses: &[MovedHeal, ShortFaults],
        summary: "the faults last half as long, so that more recoveries are judged",
        draw: SituationDraw::Course(course::halve),
        is_in: |plan| RunLength::Brief.is_in(plan),
        ..Situation::USUAL
    },
    // The other seeds stay as they are without an operator, and keep finding those bugs.
    Situation {
        name: "an operator",
        share: SeedShare::percent("spares", 0..65),
        needs: &[SituationNeed::Protocol("an `Operator`, or `recovers_lost_data`", |planner| {
            planner.is_operated() && !planner.changes_members_itself()
        })],
        summary: "up to three spares, and [an operator](operator.md)",
        draw: SituationDraw::Course(operator::draw_spares),
        is_in: |plan| plan.has(&PlanKey::Founders) && !plan.has(&PlanKey::Directed),
        ..Situation::USUAL
    },
    Situation {
        name: "rival changes",
        share: SeedShare::percent("rivals", 0..25),
        needs: &[CHANGING_MEMBERS, OPERATED],
        uses: &[OwnNetwork],
        summary: "the seed is of [that kind](#kinds-of-seed), unless an earlier row takes it",
        draw: SituationDraw::Course(|course, _| course.has_rivals = true),
        ..Situation::USUAL
    },
    Situation {
        name: "media",
        share: SeedShare::all("devices"),
        summary: "a quarter of the seeds have NVM, unless you have set `media`. In half, a log asks for checkpoints early",
        draw: SituationDraw::Plan(devices::draw_media),
        ..Situation::USUAL
    },
    Situation {
        name: "the operator's steps",
        share: SeedShare::all("operator"),
        needs: &[OPERATED],
        summary: "changes of members, actions and [lost disks](operator.md#lost-disks)",
        draw: SituationDraw::Plan(operator::draw_steps),
        ..Situation::USUAL
    },
    Situation {
        name: "an idle ending",
        share: SeedShare::percent("idle ending", 0..25),
        // A judge of lines with a deadline may wait for the effect of a request.
        needs: &[
            CLIENTS,
            SituationNeed::Protocol(
                "`converges`, or `tolerates` and a judge of states; no judge with a deadline",
                |planner| {
                    let spec = &planner.simulation;
                    spec.implies_idle_convergence()
                        && !spec.judges.is_empty()
                        && spec.processes.judges.longest_wait().is_zero()
                },
            ),
        ],
        uses: &[IdleEnding],
        summary: "the nodes have to [converge without requests](assumptions.md#idle-endings) after the heal",
        draw: SituationDraw::Plan(|plan, _, _| plan.set(PlanKey::EndsIdle, 1)),
        is_in: |plan| number(plan, PlanKey::EndsIdle) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "waiting for a failover",
        share: SeedShare::percent("failover", 0..8),
        needs: &[CLIENTS, UNPACED, SHORT],
        summary: "clients offer each write to the other servers until one accepts it, and then read from the former one. This \
                  finds leases that end too late",
        draw: SituationDraw::Plan(|plan, course, _| clients::await_failover(plan, course)),
        is_in: |plan| number(plan, PlanKey::AwaitsFailover) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "patient clients",
        share: SeedShare::percent("patient clients", 0..10),
        needs: &[CLIENTS, UNPACED],
        summary: "during the faults, an attempt waits for the workload's whole `timeout` or several times as long. This finds \
                  wrong responses of a node that gives up",
        draw: SituationDraw::Plan(|plan, _, _| clients::be_patient(plan)),
        is_in: |plan| number(plan, PlanKey::PatientClients) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "small messages",
        share: SeedShare::percent("message limit", 0..25),
        needs: &[SituationNeed::Protocol("`smallest_message_limit`", |planner| {
            planner.simulation.smallest_message_limit.is_some()
        })],
        summary: "messages and queues have [low limits](worlds.md#sizes)",
        draw: SituationDraw::Plan(messages::draw_limit),
        is_in: |plan| number(plan, PlanKey::MessageLimit) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "small devices",
        share: SeedShare::percent("small device", 0..25),
        needs: &[SituationNeed::Protocol("`smallest_device`", |planner| {
            planner.simulation.smallest_device.is_some()
        })],
        summary: "the devices have that size",
        draw: SituationDraw::Plan(|plan, _, _| plan.set(PlanKey::SmallDevice, 1)),
        is_in: |plan| number(plan, PlanKey::SmallDevice) > 0,
        ..Situation::USUAL
    },
    // Each such seed takes several times as long as one of the fast world.
    Situation {
        name: "the full stack",
        share: SeedShare::percent("full stack", 0..2),
        stated_percent: |planner| planner.simulation.full_stack_percent,
        uses: &[Streams],
        summary: "the nodes run in [the loop and the transport of `serve`](worlds.md#seeds-of-the-full-stack)",
        draw: SituationDraw::Plan(full_stack::draw),
        is_in: |plan| number(plan, PlanKey::FullStack) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "a timeout of links",
        share: SeedShare::all("links"),
        needs: &[SituationNeed::Protocol("`ordered_links`", |planner| {
            planner.definition.messaging.is_ordered
        })],
        summary: "in most seeds, [links](libraries.md#ordered-links) break sooner during the faults",
        draw: SituationDraw::Plan(messages::draw_link_timeout),
        ..Situation::USUAL
    },
    // A restart would reset what a long run is to accumulate.
    Situation {
        name: "grown devices",
        share: SeedShare::percent("grow", 0..8),
        needs: &[SHORT],
        uses: &[Restarts, UnequalDevices],
        summary: "[the operator restarts](operator.md#restarts) nodes after `grow`, on devices of two or four times the usual size",
        draw: SituationDraw::Plan(restarts::draw_growth),
        is_in: |plan| has_step(plan, OperatorVerb::Grow),
        ..Situation::USUAL
    },
    Situation {
        name: "changed settings",
        share: SeedShare::percent("changed setting", 0..12),
        needs: &[
            SituationNeed::Protocol("a `setting`", |planner| !planner.definition.settings.is_empty()),
            SHORT,
        ],
        uses: &[Restarts],
        summary: "it restarts nodes with another value of one setting, from its simulated range. Deployed values stay",
        draw: SituationDraw::Plan(restarts::draw_setting),
        is_in: |plan| has_step(plan, OperatorVerb::Set),
        ..Situation::USUAL
    },
    // A protocol that chooses its own members relies on the ids of its spares.
    Situation {
        name: "sparse ids",
        share: SeedShare::percent("ids", 0..20),
        needs: &[CHANGING_MEMBERS, OPERATED, SHORT],
        uses: &[SparseIds],
        summary: "spares have high ids, up to 63 less the number of clients. In half of these seeds they replace all founders \
                  before the faults. This finds a table by id that is too small, or a spare that contacts only the founders",
        draw: SituationDraw::Plan(ids::draw),
        is_in: |plan| !plan.vacant_ids().is_empty(),
        ..Situation::USUAL
    },
    Situation {
        name: "unequal devices",
        share: SeedShare::percent("unequal devices", 0..10),
        uses: &[UnequalDevices],
        summary: "some devices are two or four times as large as the others. This finds a value that is checked only against \
                  the log of its sender",
        draw: SituationDraw::Plan(devices::draw_unequal),
        is_in: devices::has_unequal_devices,
        ..Situation::USUAL
    },
    Situation {
        name: "long uptimes",
        share: SeedShare::percent("uptimes", 0..20),
        uses: &[LongUptimes],
        summary: "the monotonic clocks read 50 to 360 days, or pass 2³² ms during the faults. This finds milliseconds in 32 bits",
        draw: SituationDraw::Plan(uptimes::draw),
        is_in: |plan| ClusterAssumption::ShortUptimes.is_violated_by(plan),
        ..Situation::USUAL
    },
    Situation {
        name: "rare branches",
        share: SeedShare::percent("rare branches", 0..50),
        summary: "nodes take some of [the branches that they ask for](#rare-branches)",
        draw: SituationDraw::Plan(|plan, _, _| plan.set(PlanKey::RareBranches, 1)),
        is_in: |plan| number(plan, PlanKey::RareBranches) > 0,
        ..Situation::USUAL
    },
    Situation {
        name: "early ends",
        share: SeedShare::percent("early end", 0..85),
        uses: &[EarlyEnd],
        summary: "the run ends two main timeouts after the heal, unless the clients or the judges need longer",
        draw: SituationDraw::Plan(ending::shorten),
        is_in: |plan| plan.has(&PlanKey::EndsEarly),
        ..Situation::USUAL
    },
    Situation {
        name: "a rollout",
        share: SeedShare::all("rollout"),
        needs: &[SituationNeed::Protocol("`--upgrade-from`", |planner| planner.simulation.old.is_some())],
        summary: "nodes begin with the old build, and [are upgraded](upgrades.md)",
        draw: SituationDraw::Edited(rollout::draw),
        is_in: |plan| plan.workload.keys().any(|key| matches!(key, PlanKey::Rollout(_))),
        ..Situation::USUAL
    },
];

const CLIENTS: SituationNeed =
    SituationNeed::Protocol("`clients`", |planner| planner.simulation.clients.is_some());
const CHANGING_MEMBERS: SituationNeed =
    SituationNeed::Protocol("an `Operator` that changes members", |planner| {
        planner.operator_changes_members()
    });
const OPERATED: SituationNeed =
    SituationNeed::Seed("a seed with an operator or spares", |course| course.spares.is_some());
const SHORT: SituationNeed = SituationNeed::Seed("no long run", |course| course.length != RunLength::Long);
const UNPACED: SituationNeed =
    SituationNeed::Seed("no early timers", |course| course.search().kind().clients != ClientPattern::Paced);

fn has_step(plan: &Plan, verb: OperatorVerb) -> bool {
    let mut effects = plan.schedule.faults.iter().filter_map(|timed| timed.fault.effect());
    effects.any(|effect| matches!(effect, StrikeEffect::Operator(step) if step.does == verb))
}
