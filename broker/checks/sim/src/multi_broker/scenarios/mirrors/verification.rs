//! A verification fails whenever consumers would see a difference, also outside the records that
//! both clusters serve.

use ringlane_client::mirror::Omissions;

use super::*;
use crate::client::TopicSpec;

#[test]
fn a_paused_mirror_differs_in_whatever_it_has_missed() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a b c"), commit(source, 1)));
    pair.mirror();
    assert_eq!((pair.first_difference(), pair.group_differences()), (None, vec![]));
    pair.alter(Change::Pause);
    assert_eq!((pair.first_difference(), pair.group_differences()), (None, vec![]));

    pair.source(|source| commit(source, 2));
    assert!(pair.group_differences()[0].contains("offset 1 in orders-0 here, and offset 2"));
    pair.source(|source| write(source, "d"));
    assert_eq!(pair.first_difference(), Some(3));
    pair.source(|source| trim(source, 1));
    assert_eq!(pair.first_difference(), Some(0));
    pair.source(|source| {
        source.client(async |mut it| {
            it.create_topic(&TopicSpec::durable("x", 1)).await.unwrap();
            let batch = batch_of(&[Vec::from("new")], Codec::None, None);
            let spec = ProduceSpec { topic: "x", partition: 0, acks: Acks::All, batch };
            insist(&mut it, async |it| it.produce(&spec).await).await;
        });
    });
    assert_eq!(pair.call(Omissions { name: NAME.into() }).unwrap()[0].name, "x");

    pair.alter(Change::Resume);
    assert_eq!((pair.first_difference(), pair.group_differences()), (None, vec![]));
}

#[test]
fn a_transaction_that_holds_back_only_the_sources_consumers_is_a_difference() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (transact(source, "open", None), write(source, "a"), trim(source, 1)));
    pair.mirror();
    assert_eq!((&*read(&mut pair.copy), pair.first_difference()), ("1:a", Some(1)));
}

#[test]
fn after_the_promotion_only_a_group_that_is_further_at_the_source_differs() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a b c"), commit(source, 1)));
    pair.mirror();
    pair.promote(false);
    commit(&mut pair.copy, 2);
    assert_eq!(pair.group_differences(), [""; 0]);
    pair.source(|source| commit(source, 3));
    assert_eq!(pair.group_differences().len(), 1);
}
