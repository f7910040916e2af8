//! A second cluster meets the bucket of the first.

use ringlane_client::remote::{Describe, Restore, TakeOver};
use ringlane_wire::ErrorCode;

use super::*;
use crate::several::backups::Backup;
use crate::several::object_store::audit;
use crate::several::stories::put;

fn producer_id(brokers: &mut Brokers) -> i64 {
    let init = |mut client: Client| async move { client.init_producer_id().await };
    brokers.client_of(1, init).expect("an id").0
}

#[test]
fn a_second_cluster_is_refused_until_it_takes_over_and_then_restores_the_offsets() {
    let (mut old, store) = cluster(1, 1, &[]);
    // Producer ids follow the clock, so the new cluster starts with lower ones.
    old.jump_wall_clock(1, 3_600_000);
    put(&mut old, "one");
    let used = upload_half_of_an_abort(&mut old).identity().id;
    let (objects, mut new) = (store.objects.borrow().clone(), start(2, 3, &store, &[]));
    rounds(&mut new);
    let mut restore = Restore::default();
    (restore.topic, restore.replication_factor) = (TOPIC.to_owned(), Some(3));
    assert_eq!(create(&mut new, 1).expect_err("refused").code(), Some(ErrorCode::INVALID_CONFIG));
    assert!(call(&mut new, &restore).expect_err("refused").contains("another cluster"));
    assert!(producer_id(&mut new) <= used);
    assert!(*store.objects.borrow() == objects);

    call(&mut new, &TakeOver {}).expect("taken");
    rounds(&mut new);
    for existed in [false, true] {
        let restored = call(&mut new, &restore).expect("restored").expect("found");
        assert_eq!((restored.offsets, restored.existed), (vec![(0, 2)], existed));
    }
    assert!(producer_id(&mut new) > used);
    assert_eq!(put(&mut new, "two"), 3, "the abort marker comes first");
    evict(&mut new, 4);
    rounds(&mut old);
    assert!(call(&mut old, &Describe {}).expect("a status").problems()[0].contains("another"));
    assert_eq!(committed(&mut new), ["one", "two"]);
    assert_eq!(audit(&mut new)[0].end_offset, 4);
}

#[test]
fn a_cluster_that_starts_from_a_backup_deletes_no_newer_object() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    brokers.stop([1]);
    let backup = Backup::take(&brokers, 1);
    brokers.start();
    for value in ["one", "two"] {
        let offset = put(&mut brokers, value);
        evict(&mut brokers, offset + 1);
    }
    brokers.stop([1]);
    let objects = store.objects.borrow().clone();
    backup.restore(&mut brokers, 1);
    brokers.start();
    for _ in 0..3 {
        put(&mut brokers, "fork");
        rounds(&mut brokers);
    }
    assert!(*store.objects.borrow() == objects);
    assert!(call(&mut brokers, &Describe {}).expect("a status").problems()[0].contains("restore"));
    assert_eq!(committed(&mut brokers), ["fork"; 3]);
}
