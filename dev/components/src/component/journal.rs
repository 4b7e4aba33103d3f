//! Explores one random sequence of operations on a journal (`crate::explore`). At some crash points, a few of the
//! images that a crash may leave are recovered and judged. Some units are also damaged at rest.
//!
//! The layout of a server's journal is checked too, for a size between the smallest and 64 TiB, and so is the
//! room that a full log keeps for promises.
//!
//! `cargo components explore journal` builds all images of a sequence. A campaign has no time for that, but it explores many
//! more sequences.

use super::{ComponentResult, EffectCounts, Numbers, broken};
use crate::explore::{Explorer, Limits, check_reserve, generate, model_name};
use seedfast_core::Geometry;
use seedfast_core::journal::Layout;
use seedfast_core::random::mix;
use seedfast_crash_images::CrashModel;
use seedfast_kv::shipped::{self, SMALLEST};
use seedfast_sim::Violation;

/// The models to choose from. The NVM model `Relaxed8` is listed twice, because most devices of replicas are disks,
/// which whole clusters test well.
const MODELS: [CrashModel; 5] =
    [CrashModel::Relaxed8, CrashModel::Sectors, CrashModel::Px86, CrashModel::Relaxed8, CrashModel::Eadr];

/// The share of crash points and units that are tested, in parts per million.
const SHARE: u64 = 300_000;
/// Maximum number of images.
const IMAGES: u64 = 60_000;

pub(super) fn numbers(seed: u64) -> Numbers {
    let bits = mix(seed ^ u64::from_le_bytes(*b"journals"));
    let model = bits % MODELS.len() as u64;
    let named = generate::named(MODELS[model as usize]).len() as u64;
    // One of four sequences is from the list, which begins with number 1.
    let named = if bits >> 8 & 3 == 0 { 1 + (bits >> 16) % named } else { 0 };
    // Half of the seeds also crash recoveries, at fewer crash points.
    let (depth, share) = if bits >> 40 & 1 == 0 { (1, SHARE) } else { (2, SHARE / 2) };
    // Each power of two is equally likely. Sizes are multiples of 4 KiB, as in the server.
    let size = (SMALLEST + mix(bits) % SMALLEST / 4096 * 4096) << ((bits >> 48) % 22);
    [
        ("depth", depth),
        ("images", IMAGES),
        ("model", model),
        ("named", named),
        ("share", share),
        ("size", size),
    ]
    .map(|(name, number)| (name.to_owned(), number))
    .into()
}

/// Checks that the parts of a server's journal of `size` bytes follow each other in the documented order, without an
/// overlap.
fn check_layout(size: u64) -> std::result::Result<(), Violation> {
    let geometry = Geometry::disk(size);
    let layout = Layout::new(&geometry, &shipped::layout(&geometry))
        .map_err(|why| broken("layout", format!("a journal of {size} bytes: {why}")))?;
    let Layout { unit, copy, area, .. } = layout;
    let parts = [
        (layout.metadata(0), copy),
        (layout.metadata(1), copy),
        (layout.mark(0), unit),
        (layout.mark(1), unit),
        (layout.snapshot(0), area),
        (layout.snapshot(1), area),
        (layout.log(), layout.lap()),
        (size, 0),
    ];
    for pair in parts.windows(2) {
        let (end, next) = (pair[0].0 + pair[0].1, pair[1].0);
        if end > next {
            let what =
                format!("a part of a journal of {size} bytes ends at {end}, and the next begins at {next}");
            return Err(broken("layout", what));
        }
    }
    Ok(())
}

pub(super) fn test(numbers: &Numbers, seed: u64) -> ComponentResult {
    check_layout(numbers["size"].max(SMALLEST))?;
    let model = MODELS[numbers["model"] as usize % MODELS.len()];
    let drawn = || generate::drawn(model, seed);
    let sequence = match numbers["named"] {
        0 => drawn(),
        number => {
            let named = generate::named(model).into_iter().nth(number as usize - 1);
            // The same named sequence is explored at other crash points with each seed.
            named.map_or_else(drawn, |mut sequence| {
                sequence.seed = seed;
                sequence
            })
        }
    };
    check_reserve(&sequence.shape, seed).map_err(|wrong| broken(&wrong.rule.to_string(), wrong.what))?;
    let share = numbers["share"].min(1_000_000) as u32;
    let limits = Limits {
        depth: numbers["depth"].min(2) as u32,
        images: numbers["images"],
        share,
        ..Limits::default()
    };
    let mut explorer = Explorer::new(limits);
    let explored = explorer.explore(&sequence);
    let tally = explorer.take_tally();
    match explored {
        Ok(()) => Ok(EffectCounts::from([
            ("journal.images", tally.images),
            ("journal.recoveries", tally.recoveries),
            ("journal.struck", tally.strikes),
        ])),
        Err(violation) => Err(broken(
            &violation.wrong.rule.to_string(),
            format!(
                "{}; in sequence {} on {}, which `cargo components explore journal` explores in full",
                violation.wrong.what,
                sequence.name,
                model_name(model)
            ),
        )),
    }
}
