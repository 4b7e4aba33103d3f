//! The text of yrs, and the set and the map of crdts.

use crate::Crdt;
use adapters::to_bytes;
use crdts::{CmRDT, MVReg, Map, Orswot};
use seedfast::boundary::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, Text, Transact, Update};

/// Number of elements or keys. With few of them, edits conflict.
const KEYS: u64 = 4;

impl Crdt for Doc {
    const NEEDS_ORDER: bool = false;

    fn new(author: u8) -> Self {
        Doc::with_client_id(u64::from(author) + 1)
    }

    fn edit(&mut self, _: u8, random: &mut Random) -> Vec<u8> {
        let text = self.get_or_insert_text("text");
        let mut transaction = self.transact_mut();
        let length = u64::from(text.len(&transaction));
        if length > 0 && random.below(4) == 0 {
            text.remove_range(&mut transaction, random.below(length) as u32, 1);
        } else {
            let letter = char::from(b'a' + random.below(26) as u8);
            text.insert(&mut transaction, random.below(length + 1) as u32, &letter.to_string());
        }
        transaction.encode_update_v1()
    }

    fn apply_update(&mut self, update: &[u8]) {
        let update = Update::decode_v1(update).expect("yrs has encoded it");
        self.transact_mut().apply_update(update).expect("yrs takes updates in any order");
    }

    fn contents(&self) -> String {
        self.get_or_insert_text("text").get_string(&self.transact())
    }
}

pub(crate) type AddWinsSet = Orswot<u64, u8>;

impl Crdt for AddWinsSet {
    const NEEDS_ORDER: bool = true;

    fn new(_: u8) -> Self {
        Self::default()
    }

    fn edit(&mut self, author: u8, random: &mut Random) -> Vec<u8> {
        let element = random.below(KEYS);
        let operation = match random.below(2) {
            0 => self.rm(element, self.contains(&element).derive_rm_ctx()),
            _ => self.add(element, self.read_ctx().derive_add_ctx(author)),
        };
        self.apply(operation.clone());
        to_bytes(&operation)
    }

    fn apply_update(&mut self, update: &[u8]) {
        self.apply(seedfast::decode(update).expect("a replica has encoded it"));
    }

    fn contents(&self) -> String {
        format!("{:?}", self.read().val.into_iter().collect::<BTreeSet<_>>())
    }
}

pub(crate) type MapOfRegisters = Map<u64, MVReg<u64, u8>, u8>;

impl Crdt for MapOfRegisters {
    const NEEDS_ORDER: bool = true;

    fn new(_: u8) -> Self {
        Self::default()
    }

    fn edit(&mut self, author: u8, random: &mut Random) -> Vec<u8> {
        let key = random.below(KEYS);
        let context = self.get(&key);
        let operation = match random.below(3) {
            0 => self.rm(key, context.derive_rm_ctx()),
            _ => self.update(key, context.derive_add_ctx(author), |register, context| {
                register.write(random.below(1000), context)
            }),
        };
        self.apply(operation.clone());
        to_bytes(&operation)
    }

    fn apply_update(&mut self, update: &[u8]) {
        self.apply(seedfast::decode(update).expect("a replica has encoded it"));
    }

    fn contents(&self) -> String {
        // The order of concurrent values has no meaning.
        let entries = self.iter().map(|entry| (entry.val.0, entry.val.1.read().val.into_iter().collect()));
        format!("{:?}", entries.collect::<BTreeMap<_, BTreeSet<_>>>())
    }
}
