//! The faults of single links that make up a split, a hold or a ring.

use crate::schedule::{Fault, Nanos};

fn both_ways(a: u8, b: u8) -> [(u8, u8); 2] {
    [(a, b), (b, a)]
}

fn between([near, far]: &[Vec<u8>; 2]) -> impl Iterator<Item = (u8, u8)> {
    near.iter().flat_map(move |&a| far.iter().flat_map(move |&b| both_ways(a, b)))
}

/// Cuts every link between two sides.
pub(crate) fn split(sides: &[Vec<u8>; 2], lasts: Nanos) -> Vec<Fault> {
    between(sides).map(|(from, to)| Fault::Sever { from, to, lasts }).collect()
}

/// Clogs every link between two sides.
pub(crate) fn hold(sides: &[Vec<u8>; 2], lasts: Nanos) -> Vec<Fault> {
    between(sides).map(|(from, to)| Fault::Clog { from, to, lasts }).collect()
}

/// Cuts each node off from all but its nearest neighbours, which with it are a majority.
pub(crate) fn ring(order: &[u8], lasts: Nanos) -> Vec<Fault> {
    let reach = (order.len() / 2).div_ceil(2);
    let mut cuts = Vec::new();
    for second in 0..order.len() {
        for first in 0..second {
            let distance = (second - first).min(first + order.len() - second);
            if distance > reach {
                let links = both_ways(order[first], order[second]);
                cuts.extend(links.map(|(from, to)| Fault::Sever { from, to, lasts }));
            }
        }
    }
    cuts
}
