//! The requests that carry a schema: registration, lookup and the compatibility check.

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlane_schemas::{MAX_REFERENCES, SchemaType};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::context::{Body, Context, version_number};
use super::render;
use crate::access::Action;
use crate::compiler;
use crate::decide::register::{self, Candidate, Step};
use crate::error::{self, Error, Result};
use crate::guid::Guid;
use crate::model::{self, Content, Definition, Level, Mode, Reference};
use crate::state::State;

/// For metadata and rules together.
const EXTRA_BYTES_MAX: usize = 64 << 10;
const REFERENCE_NAME_BYTES_MAX: usize = 1024;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaRequest {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Map<String, Value>>,
    rule_set: Option<Map<String, Value>>,
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<String>,
    schema_tags_to_add: Option<Vec<Value>>,
    schema_tags_to_remove: Option<Vec<Value>>,
    propagate_schema_tags: Option<bool>,
}

impl SchemaRequest {
    /// Takes out all but the metadata and the rules.
    fn definition(&mut self) -> Result<Definition> {
        let mut tags = self.schema_tags_to_add.iter().chain(&self.schema_tags_to_remove).flatten();
        if tags.next().is_some() || self.propagate_schema_tags == Some(true) {
            return Err(Error::unsupported("schema tags"));
        }
        let extras = serde_json::to_vec(&(&self.metadata, &self.rule_set)).expect("plain data");
        if extras.len() > EXTRA_BYTES_MAX {
            return Err(Error::invalid_schema("its metadata and rules exceed 64 KiB"));
        }
        let references = self.references.take().unwrap_or_default();
        let names: BTreeSet<_> = references.iter().map(|reference| &reference.name).collect();
        if names.len() < references.len() || names.len() > MAX_REFERENCES {
            let reason = format!("references need distinct names, and {MAX_REFERENCES} at most");
            return Err(Error::invalid_schema(reason));
        }
        if names.iter().any(|name| name.len() > REFERENCE_NAME_BYTES_MAX) {
            return Err(Error::invalid_schema("the name of a reference exceeds 1,024 bytes"));
        }
        let schema_type = self.schema_type.as_deref().filter(|name| !name.is_empty());
        let schema_type = schema_type.map(|name| format!("{name:.40}").parse::<SchemaType>());
        let text = self.schema.take().filter(|text| !text.trim().is_empty());
        Ok(Definition {
            schema_type: schema_type
                .transpose()
                .map_err(Error::invalid_schema)?
                .unwrap_or_default(),
            text: text.ok_or_else(|| Error::invalid_schema("Empty schema"))?,
            references,
            ..Definition::default()
        })
    }
}

fn is_descriptor(text: &str) -> bool {
    !text.contains(['"', ';', '{'])
}

/// Compiles the schema of the request, with its references as they are now.
async fn compile(context: &Context<'_>, subject: &str) -> Result<Candidate> {
    let split = |mut request: SchemaRequest| Ok((request.definition()?, request));
    let (registry, (mut definition, request)) = (context.registry, context.body(split).await?);
    // Nothing is stored for a request whose response cannot be given.
    render::is_serialized(context, definition.schema_type)?;
    let (config, mode) = context
        .with(|state| (state.config(Some(subject), &registry.defaults), state.mode(Some(subject))));
    let is_normalized = context.flag("normalize") || config.normalize == Some(true);
    for reference in &mut definition.references {
        reference.subject = model::subject(&reference.subject)?.to_owned();
        context.require(Action::Read, Some(&reference.subject))?;
        let with_deleted = reference.version != -1;
        reference.version =
            context.with(|it| it.referenced(reference, with_deleted).map(|it| it.0))?;
    }
    if is_normalized {
        definition.references.sort();
    }
    let dependencies = context.with(|state| state.resolve(&definition.references))?;
    let job = move || {
        let schema = compiler::compile(&definition, &dependencies)?;
        let normal_form = definition.normal_form(schema.normalized());
        // An import keeps its text, unless that is a descriptor, and so the source's GUID.
        if is_normalized {
            definition.text = schema.normalized().to_owned();
        } else if mode != Mode::Import || is_descriptor(&definition.text) {
            definition.text = schema.text().to_owned();
        }
        let content = Content::new(definition, None);
        let _ = content.normal_form.set(normal_form);
        let guid = request.guid.filter(|it| !it.is_empty()).map(|it| it.parse::<Guid>());
        Ok(Candidate {
            content,
            dependencies,
            metadata: request.metadata.map(Value::from),
            rule_set: request.rule_set.map(Value::from),
            // Clients send 0 or -1 for none.
            id: request.id.filter(|id| *id > 0),
            version: request.version.filter(|version| *version > 0),
            guid: guid.transpose().map_err(Error::invalid_schema)?,
            passed: (Level::None, BTreeSet::new()),
        })
    };
    registry.compiler.run(job).await
}

async fn normalize(context: &Context<'_>, contents: Vec<Arc<Content>>) -> Result<()> {
    for content in contents.into_iter().filter(|it| it.normal_form.get().is_none()) {
        let dependencies = context.with(|state| state.resolve(&content.definition.references));
        let own = content.clone();
        let job = move || {
            let schema = compiler::compile(&own.definition, &dependencies?)?;
            Ok(own.definition.normal_form(schema.normalized()))
        };
        let normal_form = match context.registry.compiler.run(job).await {
            // A stored schema that does not compile equals no other.
            Err(error) if error.code == error::INVALID_SCHEMA => content.digest,
            result => result?,
        };
        let _ = content.normal_form.set(normal_form);
    }
    Ok(())
}

/// Returns the reasons against the first of `versions` that `candidate` is incompatible with.
async fn compare(
    context: &Context<'_>,
    candidate: &Candidate,
    level: Level,
    versions: &[(i32, Arc<Content>)],
) -> Result<Vec<String>> {
    for (number, old) in versions.iter().filter(|_| level != Level::None).cloned() {
        let dependencies = context.with(|state| state.resolve(&old.definition.references));
        let (new, of_new) = (candidate.content.clone(), candidate.dependencies.clone());
        let job = move || {
            let schema = compiler::compile(&new.definition, &of_new)?;
            let old = dependencies.and_then(|all| compiler::compile(&old.definition, &all));
            Ok(compiler::check(level, &schema, number, old))
        };
        let messages = context.registry.compiler.run(job).await?;
        if !messages.is_empty() {
            return Ok(messages);
        }
    }
    Ok(Vec::new())
}

/// `POST /subjects/SUBJECT/versions`
pub(super) async fn register(context: &Context<'_>, subject: &str) -> Result<Body> {
    context.begin(Action::Register, Some(subject)).await?;
    let result = find_or_add(context, subject).await;
    match &result {
        Ok(Step::Added(number, version)) => {
            context.audit(Some(subject), Ok(json!({ "id": version.id, "version": number })));
        }
        // Serializers register at every start, which changes nothing.
        Ok(_) => {}
        Err(error) => context.audit(Some(subject), Err(error)),
    }
    let (Step::Found(number, version) | Step::Added(number, version)) = result? else {
        unreachable!("the other steps are carried out")
    };
    // Confluent's Python client caches this response for its deserializer, which takes no text.
    if version.content.definition.schema_type == SchemaType::Protobuf
        && let Some(sent) = context.body(|it: SchemaRequest| Ok(it.schema)).await?
        && is_descriptor(&sent)
    {
        return Ok(render::version(subject, number, &version, sent).into());
    }
    render::respond(context, subject, (number, version)).await
}

async fn find_or_add(context: &Context<'_>, subject: &str) -> Result<Step> {
    let (registry, mut candidate) = (context.registry, compile(context, subject).await?);
    let now_ms = registry.sessions.cluster().reactor.wall_clock_ms();
    loop {
        let decide = |state: &State| {
            register::register(state, subject, &candidate, &registry.defaults, now_ms)
        };
        let step = match context.with(decide)?.0 {
            Step::Added(..) => {
                // All subjects share the ids, and the highest one would use them up for good.
                if candidate.id.is_some() {
                    context.require(Action::Configure, None)?;
                }
                registry.store.write(decide).await?
            }
            step => step,
        };
        let (level, versions) = match step {
            Step::Found(..) | Step::Added(..) => return Ok(step),
            Step::Normalize(contents) => {
                normalize(context, contents).await?;
                continue;
            }
            Step::Check(level, versions) => (level, versions),
        };
        let messages = compare(context, &candidate, level, &versions).await?;
        if !messages.is_empty() {
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \
                 \"{subject}\", details: [{}]",
                messages.join(", ")
            );
            return Err(Error::new(error::INCOMPATIBLE, message));
        }
        if candidate.passed.0 != level {
            candidate.passed = (level, BTreeSet::new());
        }
        candidate.passed.1.extend(versions.iter().map(|(_, content)| content.digest));
    }
}

/// `POST /subjects/SUBJECT`
pub(super) async fn look_up(context: &Context<'_>, subject: &str) -> Result<Body> {
    context.begin(Action::Read, Some(subject)).await?;
    let with_deleted = context.flag("deleted");
    context.with(|state| state.version(subject, None, with_deleted).map(drop))?;
    let candidate = compile(context, subject).await?;
    loop {
        match context.with(|state| register::find(state, subject, &candidate, with_deleted)) {
            Some(Step::Found(number, version)) => {
                return render::respond(context, subject, (number, version)).await;
            }
            Some(Step::Normalize(contents)) => normalize(context, contents).await?,
            _ => return Err(Error::new(error::NO_SCHEMA, "Schema not found")),
        }
    }
}

/// `POST /compatibility/subjects/SUBJECT/versions[/VERSION]`
pub(super) async fn check(
    context: &Context<'_>,
    subject: &str,
    version: Option<&str>,
) -> Result<Body> {
    let number = version.map(version_number).transpose()?;
    context.begin(Action::Read, Some(subject)).await?;
    let candidate = compile(context, subject).await?;
    let config = context.with(|state| state.config(Some(subject), &context.registry.defaults));
    let versions = context.with(|state| {
        let Some(number) = number else {
            return Ok(register::predecessors(state, subject, &candidate, &config));
        };
        match (state.version(subject, number, false), number) {
            (Ok((number, version)), _) => Ok(vec![(number, version.content.clone())]),
            (Err(_), Some(number)) => Err(Error::no_version(number)),
            // Any schema can be the first.
            (Err(_), None) => Ok(Vec::new()),
        }
    })?;
    let level = config.compatibility_level.unwrap_or(Level::None);
    let messages = compare(context, &candidate, level, &versions).await?;
    let mut result = json!({ "is_compatible": messages.is_empty() });
    if context.flag("verbose") {
        result["messages"] = messages.into();
    }
    Ok(result.into())
}
