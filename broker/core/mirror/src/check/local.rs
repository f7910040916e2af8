//! Reads the settings and the free space of the broker that runs the check.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringlane_wire::Request;
use ringlane_wire::frame::{decode_response, encode_request};
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use ringlane_wire::messages::{DescribeConfigsRequest, DescribeLogDirsRequest};

use crate::error::{Error, Result};
use crate::host::Host;

const BROKER_RESOURCE: i8 = 4;
/// Of both APIs.
const VERSION: i16 = 4;

/// The broker's settings, without the secret ones.
#[derive(Default)]
pub(super) struct Local(pub(super) BTreeMap<String, String>);

pub(super) fn describe_broker(id: &str) -> DescribeConfigsRequest<'_> {
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: id,
        configuration_keys: None,
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}

impl Local {
    pub(super) async fn read(host: &dyn Host) -> Result<Self> {
        let frame = call(host, &describe_broker(&host.broker().0.to_string())).await?;
        let response = decode::<DescribeConfigsRequest<'_>>(&frame)?;
        let all = response.results.iter().flat_map(|result| &result.configs);
        Ok(Self(all.filter_map(|it| Some((it.name.to_owned(), it.value?.to_owned()))).collect()))
    }

    pub(super) fn number(&self, key: &str) -> Option<i64> {
        self.0.get(key)?.trim().parse().ok()
    }

    /// Returns the size from which a batch cannot be appended. A batch that is too large for the
    /// journal bypasses it, unless the settings forbid that.
    pub(super) fn batch_bytes_max(&self) -> i64 {
        if self.number("ringlane.journal.bypass.bytes") != Some(-1) {
            return i64::MAX;
        }
        self.number("ringlane.journal.file.bytes").map_or(i64::MAX, |bytes| bytes / 2)
    }
}

/// Returns the free bytes of the broker's log directories.
pub(super) async fn usable_bytes(host: &dyn Host) -> Option<i64> {
    let frame = call(host, &DescribeLogDirsRequest::default()).await.ok()?;
    let response = decode::<DescribeLogDirsRequest<'_>>(&frame).ok()?;
    let known = response.results.iter().map(|it| it.usable_bytes).filter(|bytes| *bytes >= 0);
    known.reduce(i64::saturating_add)
}

async fn call<R: Request>(host: &dyn Host, request: &R) -> Result<Bytes> {
    let parts = encode_request(VERSION, 0, Some("ringlane-mirror"), request);
    host.call_locally(Bytes::from(parts.map_err(Error::unavailable)?.concat()).slice(4..)).await
}

fn decode<R: Request>(frame: &[u8]) -> Result<R::Response<'_>> {
    Ok(decode_response::<R>(frame, VERSION).map_err(Error::unavailable)?.1)
}
