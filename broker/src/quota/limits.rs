//! What administrators set, and which of it counts for a client.

use std::collections::BTreeMap;

use ringlane_sorted::SortedMap;

use super::accounts::Account;

/// Kafka's names for what has quotas.
pub const USER: &str = "user";
/// See [`USER`].
pub const CLIENT_ID: &str = "client-id";
/// See [`USER`].
pub const IP: &str = "ip";

/// What a quota limits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum QuotaKind {
    /// Produced bytes a second.
    ProducerBytes,
    /// Fetched bytes a second.
    ConsumerBytes,
    /// Time spent on requests, in percent of one core.
    RequestPercentage,
    /// Partitions created and deleted a second (KIP-599).
    ControllerMutations,
}

impl QuotaKind {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::ProducerBytes,
        Self::ConsumerBytes,
        Self::RequestPercentage,
        Self::ControllerMutations,
    ];

    /// Returns Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::ProducerBytes => "producer_byte_rate",
            Self::ConsumerBytes => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutations => "controller_mutation_rate",
        }
    }

    /// Returns the kind with this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Checks a limit that an administrator asks for.
    ///
    /// # Errors
    /// The sentence that Kafka answers with INVALID_REQUEST.
    pub fn check(self, limit: f64) -> Result<(), String> {
        let name = self.name();
        let is_whole = matches!(self, Self::ProducerBytes | Self::ConsumerBytes);
        if limit.is_nan() || limit <= 0.0 {
            Err(format!("Quota {name} must be greater than 0"))
        } else if is_whole && limit > i64::MAX as f64 {
            Err(format!("Proposed value for {name} is too large for a LONG."))
        } else if is_whole && limit % 1.0 > 1e-6 {
            Err(format!("{name} cannot be a fractional value."))
        } else {
            Ok(())
        }
    }
}

/// One user or client id, or those that have no quota of their own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum QuotaName {
    /// All others.
    Default,
    /// This one.
    Is(String),
}

impl QuotaName {
    /// Returns the name, if it is one.
    pub fn specified(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Is(name) => Some(name),
        }
    }
}

/// Whom a quota is for: a user, a client id, or the two together.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct QuotaEntity {
    /// None for any user.
    pub user: Option<QuotaName>,
    /// None for any client id.
    pub client_id: Option<QuotaName>,
}

impl QuotaEntity {
    /// Returns the types that it has, each with its name.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &QuotaName)> {
        let user = self.user.as_ref().map(|name| (USER, name));
        let client_id = self.client_id.as_ref().map(|name| (CLIENT_ID, name));
        user.into_iter().chain(client_id)
    }
}

/// What a client may use, and with whom it shares that.
#[derive(Clone, PartialEq, Debug)]
pub struct Allowance {
    /// Above 0.
    pub limit: f64,
    /// Clients with the same account use one allowance.
    pub account: Account,
}

/// The quotas that are set.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Quotas {
    limits: SortedMap<(QuotaKind, QuotaEntity), f64>,
}

impl Quotas {
    pub(crate) fn has_no_limits(&self) -> bool {
        self.limits.is_empty()
    }

    /// Sets a limit, which [`QuotaKind::check`] has accepted, or removes it.
    pub fn set(&mut self, kind: QuotaKind, entity: QuotaEntity, limit: Option<f64>) {
        match limit {
            Some(limit) => self.limits.insert((kind, entity), limit),
            None => self.limits.remove(&(kind, entity)),
        };
    }

    /// Returns the limits of each user and client id.
    pub(crate) fn by_entity(&self) -> BTreeMap<&QuotaEntity, Vec<(QuotaKind, f64)>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((kind, entity), limit) in &self.limits {
            all.entry(entity).or_default().push((*kind, *limit));
        }
        all
    }

    /// Returns what counts for a client; none if it is not limited. The most specific quota does,
    /// and a user's own before one for client ids. A client without an id has its user's only.
    ///
    /// Builds keys, so a connection keeps the answer until the quotas change.
    pub fn find(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Allowance> {
        if self.limits.is_empty() {
            return None;
        }
        let has_id = !client_id.is_empty();
        let own_user = || Some(QuotaName::Is(user.to_owned()));
        let own_id = || has_id.then(|| QuotaName::Is(client_id.to_owned()));
        let any_user = || Some(QuotaName::Default);
        let any_id = || has_id.then_some(QuotaName::Default);
        let by_precedence = [
            (own_user(), own_id()),
            (own_user(), any_id()),
            (own_user(), None),
            (any_user(), own_id()),
            (any_user(), any_id()),
            (any_user(), None),
            (None, own_id()),
            (None, any_id()),
        ];
        by_precedence.into_iter().find_map(|(of_user, of_id)| {
            let account = Account {
                user: of_user.is_some().then(|| user.to_owned()),
                client_id: of_id.is_some().then(|| client_id.to_owned()),
            };
            let entity = QuotaEntity { user: of_user, client_id: of_id };
            let limit = *self.limits.get(&(kind, entity))?;
            Some(Allowance { limit, account })
        })
    }
}
