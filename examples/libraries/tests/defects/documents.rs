//! yrs 0.28.2 and crdts 7.3.2.

use crdts::{CmRDT, MVReg, Map};
use yrs::{Doc, GetString, Text, Transact, Update, updates::decoder::Decode};

#[test]
fn defect_38_yrs_keeps_updates_pending_although_it_has_all() {
    let apply =
        |doc: &Doc, bytes: &[u8]| doc.transact_mut().apply_update(Update::decode_v1(bytes).unwrap()).unwrap();
    let contents = |doc: &Doc| doc.get_or_insert_text("text").get_string(&doc.transact());
    let writers = [1, 2, 3].map(Doc::with_client_id);
    let updates = [(1, 0, "a"), (0, 1, "b"), (2, 1, "c"), (0, 2, "d")].map(|(writer, at, letter)| {
        let text = writers[writer].get_or_insert_text("text");
        let mut transaction = writers[writer].transact_mut();
        text.insert(&mut transaction, at, letter);
        let update = transaction.encode_update_v1();
        drop(transaction);
        writers.iter().for_each(|doc| apply(doc, &update));
        update
    });

    let reader = Doc::with_client_id(4);
    for index in [3, 2, 0, 1] {
        apply(&reader, &updates[index]);
    }
    assert_eq!([contents(&writers[0]), contents(&reader)], ["acdb", "ab"]);
}

#[test]
fn defect_39_a_map_of_crdts_keeps_a_removed_value_on_one_replica() {
    type Registers = Map<char, MVReg<u8, char>, char>;
    let put = |map: &mut Registers, actor, key: char, value| {
        let context = map.get(&key).derive_add_ctx(actor);
        let operation = map.update(key, context, |register, context| register.write(value, context));
        map.apply(operation.clone());
        operation
    };
    let (mut a, mut b) = (Registers::new(), Registers::new());
    a.apply(put(&mut b, 'b', 'y', 0));

    // The clock of this value includes the write of the other key, and that of its removal does not.
    let write = put(&mut a, 'a', 'x', 1);
    let removal = a.rm('x', a.get(&'x').derive_rm_ctx());
    a.apply(removal.clone());
    a.apply(put(&mut b, 'b', 'x', 2));
    b.apply(write);
    b.apply(removal);
    assert_eq!([a, b].map(|map| map.get(&'x').val.unwrap().read().val), [vec![2], vec![2, 1]]);
}
