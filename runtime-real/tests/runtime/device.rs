//! Devices on files of this machine: properties that the conformance suite does not cover.

use crate::common::{Temporary, carry_out, completion, op, read, write};
use seedfast_core::outbox::Outbox;
use seedfast_core::runtime::{Device, Error, Runtime};
use seedfast_core::storage::{Completion, Durability, Media, Range, Step};
use seedfast_runtime_real::device::{WriteStrategy, create};
use seedfast_runtime_real::{Options, RealRuntime, run};
use std::process::Command;

const MIB: u64 = 1 << 20;

#[test]
fn a_device_is_created_in_full_length_and_does_not_replace_an_existing_file() {
    let file = Temporary::device("whole", MIB);
    let made = std::fs::metadata(&file.0).expect("it is there");
    let blocks = std::os::unix::fs::MetadataExt::blocks(&made);
    assert_eq!((made.len(), blocks * 512 >= MIB), (MIB, true), "every byte is allocated");
    assert!(matches!(create(&file.0, MIB), Err(Error::InUse(_))));
    let nowhere = file.0.join("below a file");
    assert!(create(nowhere, MIB).is_err());
}

#[test]
fn long_writes_in_many_steps_are_read_back_unchanged() {
    for (name, prefix, options) in [
        ("long-direct", "", Options::new()),
        ("long-buffered", "", Options::new().direct(false).blocks(1)),
        ("long-through", "", Options::new().write_through(true)),
        ("long-mapped", "nvm:", Options::new()),
    ] {
        let file = Temporary::device(name, 8 * MIB);
        let device = format!("{prefix}{}", file.name());
        run(options, move |runtime| async move {
            let mut device = runtime.device(&device).await.expect("it was made");
            let mut out = Outbox::new(false);
            let chain = vec![
                Step::Drain,
                Step::Persist(Range { at: 0, length: 4096 }),
                write(0, 1, 3 * MIB as usize),
                write(3 * MIB, 2, 4096),
                Step::Barrier,
                write(4 * MIB, 3, 512 * 300),
                write(0, 4, 512),
            ];
            assert_eq!(carry_out(&mut device, &mut out, chain).await, Completion::Done);
            let bytes = read(&mut device, 0, 8 * MIB).await;
            let at = |place: u64| bytes[place as usize];
            assert_eq!(bytes.len() as u64, 8 * MIB);
            assert_eq!((at(0), at(511), at(512), at(3 * MIB - 1)), (4, 4, 1, 1));
            assert_eq!((at(3 * MIB), at(3 * MIB + 4095), at(3 * MIB + 4096)), (2, 2, 0));
            assert_eq!((at(4 * MIB), at(4 * MIB + 512 * 300 - 1), at(8 * MIB - 1)), (3, 3, 0));
            assert!(read(&mut device, 4096, 0).await.is_empty());
        })
        .expect("a runtime");
    }
}

#[test]
fn many_concurrent_submissions_complete_with_their_own_identifiers() {
    let file = Temporary::device("many", 4 * MIB);
    let device = file.name();
    run(Options::new().entries(8).queue_depth(256), move |runtime| async move {
        let mut device = runtime.device(&device).await.expect("it was made");
        for number in 0..200 {
            let durability = if number % 3 == 0 { Durability::Durable } else { Durability::Visible };
            device.submit(op(number), vec![write(u64::from(number) * 4096, number as u8, 4096)], durability);
        }
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let (which, result) = completion(&mut device).await;
            assert_eq!(result, Completion::Done);
            assert!(seen.insert(which.number));
        }
        for number in 0..200 {
            let bytes = read(&mut device, number * 4096, 4096).await;
            assert!(bytes.iter().all(|byte| *byte == number as u8));
        }
    })
    .expect("a runtime");
}

#[test]
fn the_geometry_and_the_means_of_a_device_are_reported() {
    let file = Temporary::device("shape", MIB + 100);
    let name = file.name();
    let report = async |runtime: &RealRuntime, name: &str| {
        let device = runtime.device(name).await.expect("it was made, and is free");
        (device.geometry(), device.means())
    };
    let both = run(Options::new(), move |runtime| async move {
        (report(&runtime, &name).await, report(&runtime, &format!("nvm:{name}")).await)
    });
    let ((direct, mapped), name) = (both.expect("a runtime"), file.name());
    let buffered =
        run(Options::new().direct(false), move |runtime| async move { report(&runtime, &name).await });
    let buffered = buffered.expect("a runtime");
    assert_eq!(direct.0.media, Media::Disk);
    assert_eq!(
        direct.0.capacity,
        (MIB + 100) / u64::from(direct.0.alignment) * u64::from(direct.0.alignment)
    );
    assert!(direct.0.alignment.is_power_of_two() && direct.0.alignment >= 512);
    assert_eq!((buffered.1, buffered.0.alignment), (WriteStrategy::Buffered, 512));
    assert_eq!((mapped.0.media, mapped.0.alignment, mapped.0.capacity), (Media::Nvm, 8, MIB + 64));
    assert!(matches!(mapped.1, WriteStrategy::Pages | WriteStrategy::Lines(_)));
}

#[test]
fn a_device_that_cannot_be_opened_is_refused_with_the_reason() {
    let (empty, locked) = (Temporary::path("empty"), Temporary::device("locked", MIB));
    std::fs::write(&empty.0, b"").expect("room");
    // Another process locks the file with `flock` of util-linux, as an operator's script might.
    let mut holder = Command::new("flock")
        .args(["--exclusive", &locked.name(), "sleep", "60"])
        .spawn()
        .expect("util-linux is everywhere");
    let (empty, locked) = (empty.name(), locked.name());
    let held = run(Options::new(), move |runtime| async move {
        assert!(matches!(runtime.device(&empty).await, Err(Error::Invalid(why)) if why.contains("empty")));
        assert!(matches!(runtime.device("/nowhere/at/all").await, Err(Error::NotFound(_))));
        assert!(matches!(runtime.device("nvm:/nowhere/at/all").await, Err(Error::NotFound(_))));
        // The other process takes a moment to start.
        for _ in 0..500 {
            match runtime.device(&locked).await {
                Err(Error::InUse(which)) => return which == locked,
                Err(other) => panic!("{other}"),
                Ok(device) => drop(device),
            }
            crate::common::pause(&runtime, 10).await;
        }
        false
    });
    holder.kill().expect("it is ours");
    holder.wait().expect("it is ours");
    assert_eq!(held, Ok(true), "a device that another process uses is not opened");
}
