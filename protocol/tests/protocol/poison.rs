//! `serve` on NVM with poisoned pages, with `dev/testkit/poison.c` in place of the hardware.
#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

use crate::processes::{Running, Site};
use std::fs;
use std::process::Command;

const PAGE: u64 = 4096;
const SIZE: u64 = 1 << 20;

/// Starts node 0 with these pages poisoned, and no others.
fn serve_with_poison(site: &Site, offsets: &[u64]) -> Running {
    let pages = site.path("pages");
    let _ = fs::remove_dir_all(&pages);
    fs::create_dir(&pages).unwrap();
    offsets.iter().for_each(|offset| fs::write(pages.join(offset.to_string()), "").unwrap());
    let mut serve = site.command("serve --with-parent --id 0");
    site.spawn(serve.env("LD_PRELOAD", site.path("poison.so")).env("POISON", pages))
}

#[test]
fn a_node_clears_unused_pages_and_refuses_those_of_its_log() {
    let site = Site::new();
    fs::write(site.path("poison.c"), include_str!("../../../dev/testkit/poison.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.current_dir(site.path("")).args(["-shared", "-fPIC", "poison.c", "-o", "poison.so"]);
    assert!(compiler.status().unwrap().success());
    site.format_with(0, "--absent 1,2 --nvm");
    let add = "call --cluster CLUSTER --timeout 60s --node 0 Add(amount:1)";

    for (offsets, sum) in [(&[][..], "Number(1)"), (&[PAGE, SIZE / 4, SIZE - PAGE], "Number(2)")] {
        let node = serve_with_poison(&site, offsets);
        node.prints("listening");
        site.expect(add, 0, sum);
        assert_eq!(fs::read_dir(site.path("pages")).unwrap().count(), 0);
    }
    // The first page has both copies of the metadata, and the records begin in the middle of the device.
    for offset in [0, SIZE / 2] {
        serve_with_poison(&site, &[offset]).ends(3, &format!("byte {offset} is in a poisoned page"));
    }
}
