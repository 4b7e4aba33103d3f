//! Every crash image of a script recovers to a prefix that contains what was reported durable.

use super::{DISK, LogDriver, NVM, StoredValues, formatted, recover, start};
use seedfast_boundary::Geometry;
use seedfast_crash_images::{Image, ImageSelection, Medium, Space, WHOLE};
use seedfast_sim::draw::KeyedDraws;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

fn for_each_image(medium: &Medium, mut each: impl FnMut(&Image)) {
    let (mut space, mut image) = (Space::default(), Image::default());
    medium.space(&mut space);
    assert!(space.size() <= WHOLE, "{} images would only be sampled", space.size());
    image.begin(medium.durable(), medium.durable_hash());
    let _ = space.visit::<()>(ImageSelection::All, KeyedDraws::of(0, 0), &mut image, |_, image| {
        each(image);
        ControlFlow::Continue(())
    });
}

/// Appends 18 batches of half a segment or more to a ring of 8 segments, between checkpoints that begin when the log
/// is idle, behind queued records, and behind another checkpoint.
fn script(node: &mut LogDriver, padding: usize) {
    let padded = |name: &str| name.to_owned() + &"x".repeat(padding);
    for round in 0..18 {
        node.append(&format!("{round}")).unwrap();
        if round % 6 == 1 {
            node.append(&padded("r")).unwrap();
        }
        node.step();
        match round {
            4 => {
                node.settle();
                node.checkpoint(&padded("idle"));
            }
            11 => {
                node.append("queued").unwrap();
                node.checkpoint("busy");
                node.step();
                node.checkpoint("superseded");
                node.checkpoint(&padded("last"));
            }
            _ => {
                while node.log.durable() < node.log.appended() {
                    assert!(node.step());
                }
            }
        }
    }
    node.settle();
}

/// Appends records during checkpoints in parts. Of these, one is abandoned for another, one for a whole checkpoint, and
/// one begins while the previous one is committed.
fn script_with_parts(node: &mut LogDriver, padding: usize) {
    let padded = "x".repeat(padding);
    for round in 0..20 {
        node.append(&format!("{round}")).unwrap();
        match round {
            1 | 9 => node.begin_checkpoint("abandoned", &["a", "b", "c", "d"]),
            3 => node.begin_checkpoint("first", &["a", &padded]),
            11 => node.checkpoint("whole"),
            14 => {
                node.begin_checkpoint("second", &[]);
                while node.draft.is_some() {
                    assert!(node.step());
                }
                node.begin_checkpoint("third", &["c"]);
            }
            _ => {}
        }
        while node.log.durable() < node.log.appended() {
            assert!(node.step());
        }
    }
    node.settle();
    let mut heads: Vec<_> = node.history.iter().filter_map(|(head, _)| head.as_deref()).collect();
    heads.dedup();
    assert_eq!(heads, ["first", "whole", "second", "third"]);
}

/// Recovers an image, also with a crash at every point of that recovery, and continues the log.
fn check_image(
    geometry: Geometry,
    image: &[u8],
    known: &mut BTreeMap<u128, StoredValues>,
    allowed: &[StoredValues],
) {
    let mut node = LogDriver::open(&start(geometry), image);
    node.device.crash_points = Some(Vec::new());
    while node.history.is_empty() {
        assert!(node.step(), "a crash was taken for damage");
    }
    let recovered = node.contents();
    assert!(allowed.contains(&recovered), "{recovered:?} is not among {allowed:?}");
    for (medium, _) in node.device.crash_points.take().unwrap() {
        for_each_image(&medium, |image| {
            let again =
                known.entry(image.hash()).or_insert_with(|| recover(geometry, image.bytes()).unwrap());
            assert_eq!(*again, recovered);
        });
    }
    node.append("next").unwrap();
    node.settle();
    assert_eq!(recover(geometry, node.device.medium.durable()), Ok(node.contents()));
    node.begin_checkpoint("next", &["part"]);
    node.settle();
    assert_eq!(recover(geometry, node.device.medium.durable()), Ok(node.contents()));
}

/// Returns the number of images of the script, and of their recoveries.
fn check_all_images(
    geometry: Geometry,
    interval: Option<u32>,
    script: fn(&mut LogDriver, usize),
    padding: usize,
) -> (usize, usize) {
    let mut node = LogDriver::recovered(geometry, &formatted(geometry, interval));
    node.device.crash_points = Some(Vec::new());
    script(&mut node, padding);
    let (mut images, mut known) = (0, BTreeMap::new());
    for (medium, durable) in node.device.crash_points.unwrap() {
        for_each_image(&medium, |image| {
            images += 1;
            check_image(geometry, image.bytes(), &mut known, &node.history[durable as usize..]);
        });
    }
    (images, known.len())
}

#[test]
fn all_crash_images_of_a_disk_recover() {
    assert_eq!(check_all_images(DISK, None, script, 500), (93, 14));
}

#[test]
fn all_crash_images_of_nvm_recover() {
    assert_eq!(check_all_images(NVM, None, script, 0), (1416, 3757));
}

#[test]
fn all_crash_images_of_checkpoints_in_parts_recover() {
    let counts = [(DISK, 500), (NVM, 0)]
        .map(|(geometry, padding)| check_all_images(geometry, Some(4), script_with_parts, padding));
    assert_eq!(counts, [(101, 10), (1628, 4218)]);
}
