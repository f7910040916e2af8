//! Quotas as the cluster keeps them, among the settings of all brokers.

use std::collections::BTreeMap;

use ringlane_config::stored_names;

use super::{QuotaEntity, QuotaKind, QuotaName, Quotas};

const KIND: &str = "ringlane.client.quota";

/// Returns the name under which a quota is stored.
pub fn key(kind: QuotaKind, entity: &QuotaEntity) -> String {
    stored_names::name(KIND, &[kind.name(), &part(&entity.user), &part(&entity.client_id)])
}

fn part(name: &Option<QuotaName>) -> String {
    match name {
        None => String::new(),
        Some(QuotaName::Default) => "*".to_owned(),
        Some(QuotaName::Is(name)) => format!("={name}"),
    }
}

fn name_of(part: &str) -> Option<Option<QuotaName>> {
    match part.strip_prefix('=') {
        Some(name) => Some(Some(QuotaName::Is(name.to_owned()))),
        None if part.is_empty() => Some(None),
        None => (part == "*").then_some(Some(QuotaName::Default)),
    }
}

fn parse(parts: &[String]) -> Option<(QuotaKind, QuotaEntity)> {
    let [kind, user, client_id] = parts else { return None };
    let entity = QuotaEntity { user: name_of(user)?, client_id: name_of(client_id)? };
    Some((QuotaKind::of(kind)?, entity))
}

/// Returns the quotas among the settings of all brokers. Those of later versions are left out.
pub(crate) fn quotas_in(configs: &BTreeMap<String, String>) -> Quotas {
    let mut quotas = Quotas::default();
    for (parts, limit) in stored_names::of_kind(configs, KIND) {
        if let Some(((kind, entity), limit)) = parse(&parts).zip(limit.parse().ok()) {
            quotas.set(kind, entity, Some(limit));
        }
    }
    quotas
}
