//! Measures how many crash images of a tiny journal are recovered per second through the sans-IO interface on one core.
//!
//! `journal_images [IMAGES]` prints one JSON object. The images are those of a 4 KiB journal on NVM and on a disk whose
//! last group is torn according to a table of random bits. The records that recovery returns are counted.

use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{
    DeviceOrigin, ExpectedOwner, Identity, Journal, Options, RecordKind, Recovery, RecoveryOptions, format,
};
use seedfast_core::{ClusterId, DeviceId, Geometry, GroupId, Incarnation, NodeId, Outbox, Output, Step};

const EXPECTED: ExpectedOwner = ExpectedOwner { cluster: ClusterId(7), group: GroupId(1), node: NodeId(0) };

/// Returns the journal on `image` and the number of its records.
fn recover(
    image: &mut [u8],
    geometry: Geometry,
    incarnation: Incarnation,
    out: &mut Outbox,
) -> (Box<Journal>, u64) {
    let setting =
        RecoveryOptions { expected: EXPECTED, incarnation, device: DeviceId(0), geometry, queue_depth: 16 };
    let mut records = 0;
    match image.run_recovery(Recovery::begin(setting, out), out, &mut |_| records += 1, |_, _| true) {
        (_, RecoveryOutcome::Recovered(journal, _)) => (journal, records),
        _ => panic!("a torn group must be recovered"),
    }
}

fn measure(geometry: Geometry, options: &Options, images: u64) -> (f64, u64) {
    let identity = Identity {
        cluster: EXPECTED.cluster,
        group: EXPECTED.group,
        node: EXPECTED.node,
        serial: 0x5eed,
        origin: DeviceOrigin::Founding,
    };
    let mut image = vec![0; geometry.capacity as usize];
    for (at, bytes) in format(&identity, &geometry, options).expect("it fits") {
        image[at as usize..at as usize + bytes.len()].copy_from_slice(&bytes);
    }
    let out = &mut Outbox::new(false);
    let (mut journal, _) = recover(&mut image, geometry, Incarnation(1), out);
    for slot in 0..6_u64 {
        journal.append(RecordKind::Vote, slot, 256, 0, &[&slot.to_le_bytes(), &[7; 24]], out);
        if slot % 3 == 2 {
            journal.commit(slot, false, out).expect("there is room");
        }
        // The first group is written. The second one is only submitted.
        if slot == 2 {
            image.next_event(&mut journal, out);
        }
    }
    let Some(Output::Submit { chain, .. }) = out.outputs_mut().pop() else { panic!("a group") };
    let [Step::Write { at, buffer: group }] = &chain[..] else { panic!("one write") };
    let (clean, atomic, mut records) = (image.clone(), geometry.atomic as usize, 0);
    // The image is rebuilt each time. This is measured, too, because an exhaustive test has to do it as well.
    let begin = cpu_nanos();
    for number in 0..images {
        image.copy_from_slice(&clean);
        let bits = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        for (index, unit) in group.chunks(atomic).enumerate() {
            if bits.rotate_left(index as u32) & 1 == 0 {
                let at = *at as usize + index * atomic;
                image[at..at + unit.len()].copy_from_slice(unit);
            }
        }
        records += recover(&mut image, geometry, Incarnation(2), out).1;
    }
    (images as f64 * 1e9 / (cpu_nanos() - begin) as f64, records)
}

fn cpu_nanos() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    stat.split(' ').next().and_then(|field| field.parse().ok()).unwrap_or(0)
}

fn main() {
    let images = std::env::args().nth(1).map_or(1_000_000, |text| text.parse().expect("a number of images"));
    let nvm = Options { copy: 256, area: 512, segment: 512, segments: 4 };
    let disk = Options { copy: 512, area: 0, segment: 1024, segments: 2 };
    let (on_nvm, records) = measure(Geometry::nvm(4096), &nvm, images);
    let (on_disk, more) = measure(Geometry::disk(4096), &disk, images);
    println!(
        "{{\"journal.images_per_s.nvm\": {on_nvm:.0}, \"journal.images_per_s.disk\": {on_disk:.0}, \"records\": {}}}",
        records + more
    );
}
