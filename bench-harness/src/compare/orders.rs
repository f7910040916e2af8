//! Generates the JSON from which the shape `production` cuts its values.

use std::fmt::Write;

use ringlane_reactor::Rng;

/// Its name in the directory of the results, so that `run --sample` can repeat the load.
pub(super) const FILE: &str = "orders.jsonl";

/// Far more than a batch, so that no codec finds a value twice.
const SAMPLE_BYTES: usize = 512 << 10;

/// Returns one order a line, the same ones each time.
pub(super) fn sample() -> Vec<u8> {
    let (mut rng, mut text) = (Rng::new(1), String::new());
    while text.len() < SAMPLE_BYTES {
        let items: Vec<String> = (0..=rng.below(12)).map(|_| item(&mut rng)).collect();
        let (id, customer, items) = (rng.next_u64(), rng.below(1_000_000), items.join(","));
        let _ = writeln!(text, r#"{{"id":"{id:016x}","customer":{customer},"items":[{items}]}}"#);
    }
    text.into_bytes()
}

fn item(rng: &mut Rng) -> String {
    let (sku, count, cents) = (rng.below(5000), 1 + rng.below(4), rng.below(20_000));
    let status = ["reserved", "packed", "shipped"][rng.below(3) as usize];
    format!(r#"{{"sku":"SKU-{sku:06}","quantity":{count},"cents":{cents},"status":"{status}"}}"#)
}

#[test]
fn the_sample_is_json_that_compresses_as_real_events_do() {
    let (sample, mut packed) = (sample(), Vec::new());
    let mut orders = serde_json::Deserializer::from_slice(&sample).into_iter::<serde_json::Value>();
    assert!(orders.all(|order| order.unwrap()["items"].is_array()));
    ringlane_batch::compress(ringlane_batch::Codec::Lz4, &sample[..16_000], &mut packed);
    assert!((3_000..8_000).contains(&packed.len()), "{}", packed.len());
}
