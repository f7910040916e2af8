//! AlterClientQuotas (KIP-546): sets and removes quotas of users and client ids.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_controller::{Command, ConfigAlteration, ConfigChange, ConfigResource, Outcome};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, OpData, response,
};

use crate::apis::{Handled, Request};
use crate::cluster;
use crate::quota::{self, CLIENT_ID, IP, QuotaEntity, QuotaKind, QuotaName, USER};

/// An entity as the request names it: types and names, `None` for the default.
type Named<'a> = BTreeMap<&'a str, Option<&'a str>>;

type Fate = Result<(), (ErrorCode, String)>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AlterClientQuotasRequest = request.decode()?;
    let mut fates: BTreeMap<Named, Fate> = BTreeMap::new();
    let mut changes = Vec::new();
    for entry in &message.entries {
        let named = named(&entry.entity);
        let fate = match fates.contains_key(&named) {
            true => Err("The request names this entity more than once.".to_owned()),
            false => changes_of(&named, entry).map(|of_entry| changes.extend(of_entry)),
        };
        fates.insert(named, fate.map_err(|text| (ErrorCode::INVALID_REQUEST, text)));
    }
    if !message.validate_only && !changes.is_empty() && !carry(&request, changes).await {
        let text = "the controller cannot decide".to_owned();
        let undecided = Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, text));
        fates.values_mut().filter(|fate| fate.is_ok()).for_each(|fate| *fate = undecided.clone());
    }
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

/// Returns whether the changes are in force.
async fn carry(request: &Request, changes: Vec<ConfigChange>) -> bool {
    let alteration = ConfigAlteration { resource: ConfigResource::Broker(None), changes };
    let command = Command::AlterConfigs(vec![alteration]);
    let outcome = cluster::submit(&request.shard, command).await;
    matches!(outcome, Ok(Outcome::ConfigsAltered(results)) if results.iter().all(Result::is_ok))
}

fn named<'a>(entity: &[EntityData<'a>]) -> Named<'a> {
    entity.iter().map(|part| (part.entity_type, part.entity_name)).collect()
}

fn changes_of(named: &Named, entry: &EntryData) -> Result<Vec<ConfigChange>, String> {
    let entity = entity(named)?;
    let mut keys = BTreeSet::new();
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
            IP => {
                let text =
                    "Quotas of ip are not supported: max.connections.per.ip bounds connections";
                return Err(text.to_owned());
            }
            other => return Err(format!("Unhandled client quota entity type: {other}")),
        }
    }
    match named.is_empty() {
        true => Err("Invalid empty client quota entity".to_owned()),
        false => Ok(entity),
    }
}
