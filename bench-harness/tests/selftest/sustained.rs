//! A closed loop with `sustain` runs at the rate of its consumers, and only if they are slower.

use std::time::Duration;

use ringlane_bench::validity::acknowledged_in_window;
use ringlane_bench::verify::Faults;

use crate::fake::Fake;
use crate::run;

const LOAD: &str = "rate = 'max'\nrecord-size = 100\nbatch-size = 1200\nlinger = '5ms'\n\
                    partitions = 2\nproducers = 2\nbuffer = '32KiB'\nwarm-up = '3s'\n\
                    duration = '4s'\n";
const SLOW_LINK: Option<Duration> = Some(Duration::from_micros(16));
const SUSTAIN: &str = "sustain = '0s'\n";

/// Returns the records that were acknowledged and that were read in the measured time.
fn measure(extra: &str, shards: u16, fetch_delay_per_byte: Option<Duration>) -> (f64, f64) {
    measure_load(&format!("{LOAD}{extra}"), shards, fetch_delay_per_byte)
}

fn measure_load(load: &str, shards: u16, fetch_delay_per_byte: Option<Duration>) -> (f64, f64) {
    let delays = vec![Duration::from_millis(40)];
    let fake = Fake { delays, fetch_delay_per_byte, ..Fake::default() };
    let measured = run(load, shards, fake).expect("a measurement");
    assert_eq!((measured.faults, &measured.stopped), (Faults::default(), &None));
    let [first, .., last] = measured.snapshots.as_slice() else { panic!("too few snapshots") };
    let read = last.counts.consumed.all - first.counts.consumed.all;
    (acknowledged_in_window(&measured) as f64, read as f64)
}

#[test]
fn slow_consumers_decide_the_rate() {
    for shards in [1, 2] {
        let (burst, read) = measure("", shards, SLOW_LINK);
        assert!(burst > 2.0 * read, "{burst} and {read}");
        let (sustained, still_read) = measure(SUSTAIN, shards, SLOW_LINK);
        // A producer that waits sends some batches half full, whose headers take up the link.
        assert!((still_read / read - 1.0).abs() < 0.05, "{still_read} and {read}");
        assert!((sustained / still_read - 1.0).abs() < 0.03, "{sustained} and {still_read}");
    }
}

#[test]
fn the_warm_up_waits_for_a_steady_backlog() {
    let load = LOAD.replace("'3s'", "'0s'").replace("32KiB", "512KiB") + "sustain = '60s'";
    let (sustained, read) = measure_load(&load, 2, SLOW_LINK);
    assert!((sustained / read - 1.0).abs() < 0.1, "{sustained} and {read}");
}

#[test]
fn consumers_that_keep_up_delay_no_producer() {
    for shards in [1, 2] {
        let (burst, _) = measure("", shards, None);
        let (sustained, _) = measure(SUSTAIN, shards, None);
        assert!((sustained / burst - 1.0).abs() < 0.02, "{sustained} and {burst}");
    }
}
