//! AlterClientQuotas (KIP-546): sets and removes quotas of users, client ids and IP addresses.

use std::collections::BTreeMap;

use ringlane_acl::matching::{self, NeverMatches};
use ringlane_acl::{Operation, Resource};
use ringlane_controller::{
    Command, ConfigAlteration, ConfigChange, ConfigResource, Outcome, RecordChange,
};
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, OpData, response,
};
use serde_json::json;

use crate::apis::{Handled, Request, errors, metadata_records};
use crate::cluster;
use crate::quota::{self, CLIENT_ID, IP, QuotaEntity, QuotaKind, QuotaName, USER, connections};
use crate::security::sasl::users;

/// An entity as the request names it: types and names, `None` for the default.
type Named<'a> = BTreeMap<&'a str, Option<&'a str>>;

type EntryResult = Result<(), (ErrorCode, String)>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AlterClientQuotasRequest = request.decode()?;
    let fates = match request.require(Operation::AlterConfigs, Resource::CLUSTER) {
        Ok(()) => alter(&request, &message).await,
        Err(error_code) => {
            let denied = Err(errors::with_message(error_code));
            message.entries.iter().map(|entry| (named(&entry.entity), denied.clone())).collect()
        }
    };
    let entries = fates.iter().map(|(named, fate)| {
        let (error_code, error_message) = match fate {
            Ok(()) => (ErrorCode::NONE, None),
            Err((code, text)) => (*code, Some(text.as_str())),
        };
        let entity = named.iter().map(|(entity_type, entity_name)| response::EntityData {
            entity_type,
            entity_name: *entity_name,
        });
        response::EntryData { error_code, error_message, entity: entity.collect() }
    });
    request.answer(&AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() })
}

async fn alter<'a>(
    request: &Request,
    message: &AlterClientQuotasRequest<'a>,
) -> SortedMap<Named<'a>, EntryResult> {
    let (mut seen, mut checked) = (SortedSet::new(), Vec::new());
    let (mut settings, mut records) = (Vec::new(), Vec::new());
    for entry in &message.entries {
        let named = named(&entry.entity);
        let result = if !seen.insert(named.clone()) {
            Err("The request names this entity more than once.".to_owned())
        } else if let Err(error) = check_names(request, &named, entry) {
            Err(error.to_string())
        } else if named.contains_key(IP) {
            ip_changes(&named, entry).map(|changes| records.extend(changes))
        } else {
            changes_of(&named, entry).map(|changes| settings.extend(changes))
        };
        checked.push((named, result.map_err(|text| (ErrorCode::INVALID_REQUEST, text))));
    }
    if !message.validate_only {
        let of_clients = store(request, settings).await;
        let of_ips = if records.is_empty() {
            Ok(())
        } else {
            metadata_records::alter(request, records).await
        };
        for (entry, (named, result)) in message.entries.iter().zip(&mut checked) {
            let stored = if named.contains_key(IP) { &of_ips } else { &of_clients };
            *result = result.clone().and(stored.clone());
            audit(request, entry, result);
        }
    }
    checked.into_iter().collect()
}

/// A quota that no client matches can still be removed.
fn check_names(request: &Request, named: &Named, entry: &EntryData) -> Result<(), NeverMatches> {
    if entry.ops.iter().all(|op| op.remove) {
        return Ok(());
    }
    let name = |entity_type| named.get(entity_type).copied().flatten();
    let user = name(USER).filter(|user| !users::exists(&request.shard.image.current(), user));
    user.map_or(Ok(()), matching::check_user)?;
    name(CLIENT_ID).map_or(Ok(()), matching::check_name)
}

fn audit(request: &Request, entry: &EntryData, result: &EntryResult) {
    let code = result.as_ref().err().map_or(ErrorCode::NONE, |(code, _)| *code);
    let part = |part: &EntityData| json!({ "type": part.entity_type, "name": part.entity_name });
    let quota = |op: &OpData| json!({ "name": op.key, "value": (!op.remove).then_some(op.value) });
    request.audit(Resource::CLUSTER, code, || {
        let entity: Vec<_> = entry.entity.iter().map(part).collect();
        json!({ "entity": entity, "quotas": entry.ops.iter().map(quota).collect::<Vec<_>>() })
    });
}

async fn store(request: &Request, changes: Vec<ConfigChange>) -> EntryResult {
    if changes.is_empty() {
        return Ok(());
    }
    let alteration = ConfigAlteration { resource: ConfigResource::Broker(None), changes };
    let command = Command::AlterConfigs(vec![alteration]);
    match cluster::forward(&request.shard, cluster::Mode::Carry, command).await {
        Ok(Outcome::ConfigsAltered(results)) if results.iter().all(Result::is_ok) => Ok(()),
        _ => Err((
            ErrorCode::REQUEST_TIMED_OUT,
            "the controller did not confirm the quota change".to_owned(),
        )),
    }
}

fn ip_changes(named: &Named, entry: &EntryData) -> Result<Option<RecordChange>, String> {
    if named.len() > 1 {
        let text =
            "Invalid quota entity combination: ip cannot be combined with user or client-id.";
        return Err(text.to_owned());
    }
    let mut change = None;
    for op in &entry.ops {
        if op.key == connections::NAME {
            let limit = (!op.remove).then_some(op.value);
            if change.replace(connections::change(named[IP], limit)?).is_some() {
                return Err(format!("Duplicate quota key {}", op.key));
            }
        } else if !op.remove {
            return Err(format!("Invalid configuration key {}", op.key));
        }
    }
    Ok(change)
}

fn named<'a>(entity: &[EntityData<'a>]) -> Named<'a> {
    entity.iter().map(|part| (part.entity_type, part.entity_name)).collect()
}

fn changes_of(named: &Named, entry: &EntryData) -> Result<Vec<ConfigChange>, String> {
    let entity = entity(named)?;
    let mut keys = SortedSet::new();
    let change = |op: &OpData| {
        if !keys.insert(op.key.to_owned()) {
            return Err(format!("Duplicate quota key {}", op.key));
        }
        let Some(kind) = QuotaKind::of(op.key) else {
            return match op.remove {
                // Nothing has it.
                true => Ok(None),
                false => Err(format!("Invalid configuration key {}", op.key)),
            };
        };
        let key = quota::key(kind, &entity);
        if op.remove {
            return Ok(Some(ConfigChange::Delete { key }));
        }
        kind.check(op.value)?;
        Ok(Some(ConfigChange::Set { key, value: op.value.to_string() }))
    };
    entry.ops.iter().map(change).filter_map(Result::transpose).collect()
}

fn entity(named: &Named) -> Result<QuotaEntity, String> {
    let mut entity = QuotaEntity { user: None, client_id: None };
    for (&entity_type, &name) in named {
        let name = match name {
            Some("") => return Err(format!("Empty {entity_type} not supported")),
            Some(name) => QuotaName::Is(name.to_owned()),
            None => QuotaName::Default,
        };
        match entity_type {
            USER => entity.user = Some(name),
            CLIENT_ID => entity.client_id = Some(name),
            other => return Err(format!("Unhandled client quota entity type: {other}")),
        }
    }
    match named.is_empty() {
        true => Err("Invalid empty client quota entity".to_owned()),
        false => Ok(entity),
    }
}
