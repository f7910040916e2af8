//! DescribeClientQuotas (KIP-546): the quotas of users, client ids and IP addresses.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::ClusterImage;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};

use crate::apis::{Handled, Request, errors};
use crate::quota::{CLIENT_ID, IP, QuotaEntity, QuotaName, USER, connections};

/// How a component is compared.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

/// Of each type that is asked for: the name that it must have, or `None` for any.
type Filter = SortedMap<&'static str, Option<QuotaName>>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeClientQuotasRequest = request.decode()?;
    let authorized = request
        .require(Operation::DescribeConfigs, Resource::CLUSTER)
        .map_err(errors::with_message);
    let filter = match authorized.and_then(|()| filter(&message.components)) {
        Ok(filter) => filter,
        Err((error_code, text)) => {
            return request.answer(&DescribeClientQuotasResponse {
                error_code,
                error_message: Some(&text),
                entries: None,
                ..Default::default()
            });
        }
    };
    let image = request.shard.image.current();
    let quotas = request.shard.clients.quotas.of(&image);
    let all = quotas.by_entity().into_iter();
    let found = all.filter(|(entity, _)| matches(entity, &filter, message.strict));
    let entries = found.map(|(entity, limits)| EntryData {
        entity: entity.parts().map(|(entity_type, name)| data(entity_type, name)).collect(),
        values: limits
            .into_iter()
            .map(|(kind, value)| ValueData { key: kind.name(), value })
            .collect(),
    });
    request.answer(&DescribeClientQuotasResponse {
        error_message: None,
        entries: Some(entries.chain(ip_entries(&image, &filter, message.strict)).collect()),
        ..Default::default()
    })
}

fn ip_entries<'a>(image: &'a ClusterImage, filter: &Filter, strict: bool) -> Vec<EntryData<'a>> {
    let found = connections::all(image).filter(|(name, _)| match filter.get(IP) {
        Some(Some(wanted)) => connections::key(wanted.specified()) == connections::key(*name),
        Some(None) => true,
        None => filter.is_empty() && !strict,
    });
    let entries = found.map(|(entity_name, value)| EntryData {
        entity: vec![EntityData { entity_type: IP, entity_name }],
        values: vec![ValueData { key: connections::NAME, value }],
    });
    entries.collect()
}

fn data<'a>(entity_type: &'a str, name: &'a QuotaName) -> EntityData<'a> {
    EntityData { entity_type, entity_name: name.specified() }
}

/// Returns what is asked for, as Kafka's `ClientQuotasImage.describe` understands it.
fn filter(components: &[ComponentData]) -> Result<Filter, (ErrorCode, String)> {
    let invalid = |text: String| Err((ErrorCode::INVALID_REQUEST, text));
    let mut filter = Filter::new();
    for component in components {
        let Some(entity_type) =
            [USER, CLIENT_ID, IP].into_iter().find(|it| *it == component.entity_type)
        else {
            let text = format!("Unsupported entity type {}", component.entity_type);
            return Err((ErrorCode::UNSUPPORTED_VERSION, text));
        };
        let wanted = match (component.match_type, component.r#match) {
            (EXACT, Some(name)) => Some(QuotaName::Is(name.to_owned())),
            (DEFAULT, None) => Some(QuotaName::Default),
            (SPECIFIED, None) => None,
            (EXACT, None) => return invalid("An exact match needs a name.".to_owned()),
            (DEFAULT | SPECIFIED, Some(_)) => {
                return invalid("A name is allowed only with an exact match.".to_owned());
            }
            (other, _) => return invalid(format!("Unknown match type {other}")),
        };
        if filter.insert(entity_type, wanted).is_some() {
            return invalid(format!(
                "Entity type {entity_type} cannot appear more than once in the filter."
            ));
        }
    }
    if filter.contains_key(IP) && filter.len() > 1 {
        let text = "Invalid entity filter component combination: ip cannot be combined with user \
             or client-id.";
        return invalid(text.to_owned());
    }
    Ok(filter)
}

fn matches(entity: &QuotaEntity, filter: &Filter, strict: bool) -> bool {
    let has = |(entity_type, wanted): (&&str, &Option<QuotaName>)| {
        let name = entity.parts().find(|(own, _)| own == entity_type).map(|(_, name)| name);
        name.is_some_and(|name| wanted.as_ref().is_none_or(|wanted| wanted == name))
    };
    (!strict || entity.parts().count() == filter.len()) && filter.iter().all(has)
}
