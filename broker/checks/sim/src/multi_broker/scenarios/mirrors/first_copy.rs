//! Where a mirror continues after records that the source has deleted, without an operator.

use super::*;
use crate::client::TopicSpec;

/// Pauses the mirror, and has the source trim two records that it has not copied.
fn overtake(pair: &mut Pair) {
    pair.alter(Change::Pause);
    pair.source(|source| {
        write(source, "x y");
        let last = write(source, "last");
        trim(source, last)
    });
    pair.alter(Change::Resume);
}

#[test]
fn a_first_copy_skips_what_expires_and_a_complete_one_stops() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (0..20).for_each(|_| _ = write(source, &"x".repeat(4000))));
    pair.mirror_with(|spec| spec.throttle = 8000);
    pair.until(|pair| {
        let ends = pair.status().topics.into_iter().flat_map(|it| it.partitions);
        ends.filter_map(|it| it.end).any(|end| (1..10).contains(&end))
    });
    pair.source(|source| trim(source, 18));
    pair.catch_up();
    overtake(&mut pair);
    pair.reaches(TopicState::Stopped, "trimmed offsets 20 to 21");
    pair.alter(Change::AlwaysSkipTrimmed(true));
    pair.catch_up();
    overtake(&mut pair);
    pair.promote(false);
    assert_eq!(read(&mut pair.copy), "25:last");
}

#[test]
fn a_topic_with_the_settings_of_a_repartition_topic_never_stops() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| {
        source.client(async |mut it| {
            it.delete_topic(TOPIC).await.unwrap();
            let settings = [
                ("cleanup.policy", "delete"),
                ("retention.ms", "-1"),
                ("segment.bytes", "52428800"),
            ];
            let settings = settings.map(|(key, value)| (key, value.to_owned()));
            it.create_topic_with(&TopicSpec::durable(TOPIC, 1), &settings).await.unwrap();
        });
        write(source, "a");
    });
    pair.mirror();
    overtake(&mut pair);
    pair.promote(false);
    assert_eq!(read(&mut pair.copy), "3:last");
}
