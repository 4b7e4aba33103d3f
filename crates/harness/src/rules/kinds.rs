//! The kinds of seeds, and the additions that a seed of any kind may get.
//!
//! No distribution of faults is best for all bugs, so each is a row with a share of the seeds. The shares follow
//! `examples/deep-bugs`, and a row that finds nothing there is deleted. `search.rs` executes the tables, and a test writes
//! them into `docs/protocols/search.md`: `UPDATE_EXPECT=1 cargo test -p seedfast-harness manual`.

#[cfg(test)]
mod tests;

use super::failovers::replace_by_outage;
use super::search::{
    AdditionChoice, ClientPattern, OperatorPattern, SeedAddition, SeedCondition, SeedDraft, SeedKind,
    SeedShare,
};
use super::triggers::TriggerPattern;
use crate::sampler::environment;
use seedfast_sim::{Network, Schedule};

/// A seed has the first kind whose conditions hold and whose share contains it.
///
/// Give a new row a key of its own, so that the seeds that it does not take stay as they are.
pub const SEED_KINDS: &[SeedKind] = &[
    SeedKind {
        name: "leaks",
        share: SeedShare::percent("focus", 0..40),
        requires: &[LONG],
        summary: "none, because a restart or an election would reset what leaks",
        draw: |seed| Some(seed.calm()),
        additions: AdditionChoice::None,
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "only lies",
        share: SeedShare::percent("byzantine", 0..20),
        requires: &[BYZANTINE],
        summary: "none beside those of [Byzantine nodes](byzantine.md), so that the protocol takes many steps",
        draw: |seed| Some(seed.calm()),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "early timers",
        share: SeedShare::percent("focus", 0..30),
        requires: &[ANY_TIMING, SHORT],
        summary: "[timers fire early](#early-timers) on a noisy network",
        draw: |seed| seed.surface.allows_early_timers().then(|| seed.calm()),
        finish: |draft, search| draft.add_early_timers(search, &mut search.draws.of("early timers")),
        clients: ClientPattern::Paced,
        operator: OperatorPattern::Churn,
        races_clocks: true,
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "leases",
        share: SeedShare::percent("focus", 0..15),
        requires: &[MAY_HAVE_LEASES, SHORT],
        summary: "partitions change, the clocks of the smaller side run slow, and clients wait for a failover",
        draw: calm_if_links_may_change,
        additions: AdditionChoice::AllBut(&CHANGING_LINKS),
        finish: |draft, search| {
            let skews_clocks = true;
            draft.add_changing_links(
                search.timeout,
                skews_clocks,
                &mut ONLY_LINKS.further_draws(search.draws),
            );
        },
        clients: ClientPattern::AwaitFailover,
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "rival changes",
        share: SeedShare::all("rivals"),
        requires: &[RIVALS, ROOM_FOR_RIVALS, NO_STEADY_ENDING],
        summary: "each side of a partition gets another change of members, and a voter moves between them",
        // The operator draws these faults, and does so only if no earlier kind has taken the seed.
        draw: |seed| (seed.search?.kind().operator == OperatorPattern::Rivals).then(|| seed.calm()),
        additions: AdditionChoice::None,
        operator: OperatorPattern::Rivals,
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "only changing links",
        share: ONLY_LINKS,
        requires: &[KNOWN_TIMERS],
        summary: "complete and partial partitions follow each other without a rest",
        draw: calm_if_links_may_change,
        additions: AdditionChoice::AllBut(&CHANGING_LINKS),
        finish: |draft, search| {
            let skews_clocks = false;
            draft.add_changing_links(
                search.timeout,
                skews_clocks,
                &mut ONLY_LINKS.further_draws(search.draws),
            );
        },
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "late copies",
        share: SeedShare::percent("late copies", 0..3),
        requires: &[UNBOUNDED_DELAYS],
        summary: "nothing is lost, and messages [arrive again later](#late-messages). This finds handshakes that take a \
                  repeated message for a new one",
        draw: |seed| {
            let timeout = seed.search?.timeout;
            seed.with_faults(&|draft| draft.add_late_copies(timeout, &mut seed.draws.of("copies")))
        },
        additions: AdditionChoice::None,
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "rolling outage",
        share: SeedShare::percent("kind of seed", 0..10),
        summary: "one minority after another is cut off or paused for longer than a lease",
        draw: |seed| {
            let mut schedule = seed.rounds();
            let servers = [seed.surface.servers(None)];
            // Triggers interrupt failovers better than fast turns do.
            let is_fast = false;
            replace_by_outage(seed.surface, &servers, &mut schedule, is_fast, seed.draws).then_some(schedule)
        },
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "reordering",
        share: SeedShare::percent("kind of seed", 21..24),
        summary: "all nodes keep working, while up to half of the messages are delayed by up to 160 ms. This finds races \
                  between proposers",
        draw: |seed| seed.with_faults(&|draft| draft.add_reordering(&mut seed.draws.of("reordering"))),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "triggered cuts",
        share: SeedShare::percent("kind of seed", 24..60),
        summary: "a node is cut off or paused, or its traffic is held back",
        draw: |seed| seed.with_triggers(TriggerPattern::Cuts),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "triggered crashes",
        share: SeedShare::percent("kind of seed", 60..70),
        summary: "one node or all crash, sometimes between cuts",
        draw: |seed| seed.with_triggers(TriggerPattern::Crashes),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "triggered stalls",
        share: SeedShare::percent("kind of seed", 70..87),
        summary: "a node is cut off while its disk stalls, and all crash while it catches up",
        draw: |seed| seed.with_triggers(TriggerPattern::Stalls),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "late messages",
        share: SeedShare::percent("kind of seed", 87..100),
        summary: "triggers, and [messages that are very late](#late-messages)",
        draw: |seed| seed.with_triggers(TriggerPattern::LateMessages),
        ..SeedKind::USUAL
    },
    SeedKind {
        name: "rounds",
        share: SeedShare::percent("kind of seed", 0..100),
        summary: "all families, at drawn times. Only these seeds have disk errors and damage",
        draw: |seed| Some(seed.rounds()),
        ..SeedKind::USUAL
    },
];

const ONLY_LINKS: SeedShare = SeedShare::percent("only links", 0..8);

fn calm_if_links_may_change(seed: &SeedDraft<'_>) -> Option<Schedule> {
    seed.surface.allows_changing_links().then(|| seed.calm())
}

/// Each is drawn independently, in this order.
pub(super) const SEED_ADDITIONS: &[SeedAddition] = &[
    STEADY_ENDING,
    SeedAddition {
        name: "lasting faults",
        share: SeedShare::percent("lasting faults", 0..85),
        requires: &[ENDS_STEADY],
        summary: "nodes stay impaired after the heal. Up to half of these seeds impair \
                  [the target `\"focus\"`](../simulating/faults.md), which is usually the leader",
        draw: |draft, search, draw| {
            let prefers_focus = search.may_aim && search.draws.of("aimed impairment").percent(50);
            draft.add_lasting_faults(search, prefers_focus, draw);
        },
    },
    SeedAddition {
        name: "duplicates",
        share: SeedShare::percent("duplicates", 0..15),
        requires: &[],
        summary: "up to 30 % of the messages arrive twice",
        draw: |draft, _, draw| draft.add_duplicates(draw),
    },
    SeedAddition {
        name: "clock jumps",
        share: SeedShare::percent("clock jumps", 0..25),
        requires: &[],
        summary: "each clock runs 5 % fast or slow, and wall clocks jump by a few timeouts",
        draw: |draft, search, draw| draft.add_clock_jumps(search.timeout, draw),
    },
    // Restarts and links are rarer, because they tend to undo what triggers have prepared.
    QUICK_RESTARTS,
    SeedAddition {
        name: "more quick restarts",
        share: SeedShare::percent("quick restarts", 5..35),
        requires: &[TESTS_LEASES],
        summary: "the same, because a node may discard a promise when it restarts",
        ..QUICK_RESTARTS
    },
    CHANGING_LINKS,
    SeedAddition {
        name: "Byzantine nodes",
        share: SeedShare::percent("byzantine", 0..75),
        requires: &[BYZANTINE],
        summary: "some nodes [withhold or change messages](byzantine.md#what-seeds-do), also after the heal",
        draw: |draft, search, draw| draft.add_byzantine_nodes(search, draw),
    },
];

/// The cluster has to serve steadily after the workload.
pub const STEADY_ENDING: SeedAddition = SeedAddition {
    name: "a steady ending",
    share: SeedShare::percent("steady ending", 0..22),
    requires: &[TOLERATES],
    summary: "the cluster has to [serve steadily](assumptions.md#lasting-faults) after the workload",
    // The delays of a drawn network or disk outlast the heal, and may rightly cause elections.
    draw: |draft, _, _| {
        draft.schedule.network = Network::lan();
        draft.schedule.disk = environment::calm_disk();
    },
};

const QUICK_RESTARTS: SeedAddition = SeedAddition {
    name: "quick restarts",
    share: SeedShare::percent("quick restarts", 0..5),
    requires: &[],
    summary: "nodes restart within a millisecond, again and again",
    draw: |draft, search, draw| draft.add_quick_restarts(search.timeout, draw),
};

const CHANGING_LINKS: SeedAddition = SeedAddition {
    name: "changing links",
    share: SeedShare::percent("changing links", 0..8),
    requires: &[],
    summary: "partitions follow each other without a rest, beside the other faults",
    draw: |draft, search, draw| {
        let skews_clocks = false;
        draft.add_changing_links(search.timeout, skews_clocks, draw);
    },
};

/// The number of timeouts that rival changes take: two for the first election, and four for a round.
pub const RIVALS_TIMEOUTS: (u64, u64) = (2, 4);

const KNOWN_TIMERS: SeedCondition = SeedCondition { text: "a known timeout", holds: |_| true };
const UNBOUNDED_DELAYS: SeedCondition =
    SeedCondition { text: "no `max_message_delay`", holds: |search| search.max_message_delay.is_none() };
const LONG: SeedCondition = SeedCondition { text: "a long run", holds: |search| search.is_long };
const SHORT: SeedCondition = SeedCondition { text: "no long run", holds: |search| !search.is_long };
const ANY_TIMING: SeedCondition = SeedCondition {
    text: "`safe_with_any_timing`",
    holds: |search| search.assumptions.is_safe_with_any_timing,
};
const MAY_HAVE_LEASES: SeedCondition = SeedCondition {
    text: "no `safe_with_any_timing`",
    holds: |search| !search.assumptions.is_safe_with_any_timing,
};
const TOLERATES: SeedCondition =
    SeedCondition { text: "`tolerates`", holds: |search| search.assumptions.lasting.is_some() };
const BYZANTINE: SeedCondition =
    SeedCondition { text: "`byzantine`", holds: |search| search.assumptions.byzantine.is_some() };
const ENDS_STEADY: SeedCondition =
    SeedCondition { text: "a steady ending", holds: |search| search.has(&STEADY_ENDING) };
const NO_STEADY_ENDING: SeedCondition =
    SeedCondition { text: "no steady ending", holds: |search| !search.has(&STEADY_ENDING) };
const TESTS_LEASES: SeedCondition = SeedCondition {
    text: "a seed against leases",
    holds: |search| search.kind().clients == ClientPattern::AwaitFailover,
};
const RIVALS: SeedCondition = SeedCondition { text: "that situation", holds: |search| search.has_rivals };
const ROOM_FOR_RIVALS: SeedCondition = SeedCondition {
    text: "three nodes and six timeouts",
    holds: |search| {
        let needed = (RIVALS_TIMEOUTS.0 + RIVALS_TIMEOUTS.1) * search.timeout;
        search.groups[0].len() > 2 && search.window.start + needed < search.window.end
    },
};
