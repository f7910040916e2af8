//! Builds the model from a schema's JSON and resolves its names.

use std::collections::BTreeMap;

use super::model::{Attributes, Enum, Field, Model, Node, NodeId, Record, Type, split_name};
use super::sameness::is_same_definition;
use crate::comments::blank_comments;
use crate::error::{Result, invalid};
use crate::json_text::{self, Members, Ordered};
use crate::limits::{MAX_TOTAL_BYTES, check_name};
use crate::reference::Reference;

pub(super) fn resolve(text: &str, references: &[Reference]) -> Result<Model> {
    let mut resolver = Resolver::default();
    for Reference { name, text } in references {
        resolver.document(text).map_err(|error| error.within(format_args!("reference {name}")))?;
    }
    resolver.document(text)?;
    Ok(resolver.model)
}

#[derive(Default)]
struct Resolver {
    model: Model,
    names: BTreeMap<String, NodeId>,
    /// The names that were used before their definition, with the node that awaits it.
    undefined: BTreeMap<String, NodeId>,
    name_bytes: usize,
}

impl Resolver {
    fn document(&mut self, text: &str) -> Result<()> {
        self.model.first_own = self.model.nodes.len();
        let mut bytes = text.as_bytes().to_vec();
        blank_comments(&mut bytes);
        let json = json_text::parse_document(&String::from_utf8_lossy(&bytes))?;
        self.model.root = self.schema(json, "")?;
        match self.undefined.keys().next() {
            Some(name) => Err(invalid!("the type {name:?} is neither defined nor in a reference")),
            None => Ok(()),
        }
    }

    fn add(&mut self, ty: Type, properties: Members) -> NodeId {
        let attributes = Attributes { properties, ..Attributes::default() };
        self.model.nodes.push(Node { ty, name: String::new(), attributes });
        self.model.nodes.len() - 1
    }

    /// Bounds the memory of full names, each of which repeats its namespace.
    fn count(&mut self, name: &str) -> Result<()> {
        self.name_bytes += name.len();
        if self.name_bytes > MAX_TOTAL_BYTES {
            return Err(invalid!(
                "the schema's fully qualified names are larger than {} MiB in total",
                MAX_TOTAL_BYTES >> 20
            ));
        }
        Ok(())
    }

    fn schema(&mut self, json: Ordered, namespace: &str) -> Result<NodeId> {
        match json {
            Ordered::Object(members) => self.object(Object(members), namespace),
            Ordered::Array(branches) => {
                let mut ids = Vec::new();
                for branch in branches {
                    ids.push(self.schema(branch, namespace)?);
                }
                Ok(self.add(Type::Union(ids), Members::new()))
            }
            Ordered::Scalar(_) => match json.as_str() {
                Some(name) => self.by_name(name, namespace, Members::new()),
                None => Err(invalid!("{json} is not a schema")),
            },
        }
    }

    fn by_name(&mut self, name: &str, namespace: &str, properties: Members) -> Result<NodeId> {
        if let Some(primitive) = Type::primitive(name) {
            return Ok(self.add(primitive, properties));
        }
        let full = qualified(name, namespace)?;
        let defined = self.names.get(&full).or_else(|| self.names.get(name));
        if let Some(id) = defined.or_else(|| self.undefined.get(&full)) {
            return Ok(*id);
        }
        self.count(&full)?;
        let id = self.add_named(&full);
        self.undefined.insert(full, id);
        Ok(id)
    }

    /// Adds the node of a type whose definition has yet to be read.
    fn add_named(&mut self, name: &str) -> NodeId {
        let id = self.add(Type::Null, Members::new());
        self.model.nodes[id].name = name.into();
        id
    }

    fn object(&mut self, mut object: Object, namespace: &str) -> Result<NodeId> {
        let keyword = object.required_string("type")?;
        let ty = match keyword.as_str() {
            "record" | "error" | "enum" | "fixed" => {
                return self.named(&keyword, object, namespace);
            }
            "array" => Type::Array(self.schema(object.required("items")?, namespace)?),
            "map" => Type::Map(self.schema(object.required("values")?, namespace)?),
            name => return self.by_name(name, namespace, object.0),
        };
        Ok(self.add(ty, object.0))
    }

    fn named(&mut self, keyword: &str, mut object: Object, enclosing: &str) -> Result<NodeId> {
        let simple = object.required_string("name")?;
        let name = qualified(&simple, object.text("namespace").as_deref().unwrap_or(enclosing))?;
        self.count(&name)?;
        let (namespace, simple) = split_name(&name);
        if simple.is_empty() || Type::primitive(&name).is_some() {
            return Err(invalid!("a type cannot be named {name:?}"));
        }
        let first = self.names.get(&name).copied().filter(|it| *it >= self.model.first_own);
        let id = self.undefined.remove(&name).unwrap_or_else(|| self.add_named(&name));
        // The name is known before the fields are, which may use it.
        self.names.insert(name.clone(), first.unwrap_or(id));
        let ty = match keyword {
            "enum" => enumeration(&mut object),
            "fixed" => fixed(&mut object),
            _ => self.record(&mut object, namespace, keyword == "error"),
        };
        let ty = ty.map_err(|error| error.within(&name))?;
        let mut attributes = object.attributes()?;
        for alias in &mut attributes.aliases {
            *alias = qualified(alias, namespace)?;
            self.count(alias)?;
        }
        self.model.nodes[id] = Node { ty, name, attributes };
        match first {
            Some(first) if !is_same_definition(&self.model, first, id) => Err(invalid!(
                "the type {} is defined twice, with different definitions",
                self.model.nodes[id].name
            )),
            _ => Ok(first.unwrap_or(id)),
        }
    }

    fn record(&mut self, object: &mut Object, namespace: &str, is_error: bool) -> Result<Type> {
        let Ordered::Array(fields) = object.required("fields")? else {
            return Err(invalid!("\"fields\" must be an array"));
        };
        let mut record = Record { is_error, ..Record::default() };
        for field in fields {
            let Ordered::Object(members) = field else {
                return Err(invalid!("a field must be an object, not {field}"));
            };
            let field = self.field(Object(members), namespace)?;
            record.positions.insert(field.name.clone(), record.fields.len());
            record.fields.push(field);
        }
        Ok(Type::Record(record))
    }

    fn field(&mut self, mut object: Object, namespace: &str) -> Result<Field> {
        let name = object.required_string("name")?;
        check_name(&name)?;
        let ty = object.required("type").and_then(|ty| self.schema(ty, namespace));
        let ty = ty.map_err(|error| error.within(format_args!("field {name}")))?;
        let order = object.string("order")?.map(|order| order.to_ascii_lowercase());
        let order = order.filter(|order| order != "ascending");
        if order.as_deref().is_some_and(|order| !matches!(order, "descending" | "ignore")) {
            return Err(invalid!("the order of {name} is not ascending, descending or ignore"));
        }
        let default = object.take("default");
        Ok(Field { name, ty, default, order, attributes: object.attributes()? })
    }
}

fn enumeration(object: &mut Object) -> Result<Type> {
    let symbols = names("symbols", &object.required("symbols")?)?;
    let positions: BTreeMap<_, _> = symbols.iter().cloned().zip(0..).collect();
    let default = object.text("default");
    if let Some(default) = default.as_ref().filter(|symbol| !positions.contains_key(*symbol)) {
        return Err(invalid!("the default {default:?} is not among the symbols"));
    }
    Ok(Type::Enum(Enum { symbols, positions, default }))
}

fn fixed(object: &mut Object) -> Result<Type> {
    let size = object.required("size")?.to_value().as_u64().and_then(|size| size.try_into().ok());
    size.map(Type::Fixed).ok_or_else(|| invalid!("\"size\" must be a number of bytes"))
}

fn qualified(name: &str, namespace: &str) -> Result<String> {
    check_name(namespace)?;
    let full = match name.strip_prefix('.') {
        Some(global) => global.to_owned(),
        None if name.contains('.') || namespace.is_empty() => name.to_owned(),
        None => format!("{namespace}.{name}"),
    };
    check_name(&full).map(|()| full)
}

fn names(key: &str, json: &Ordered) -> Result<Vec<String>> {
    let wrong = || invalid!("{key:?} must be an array of strings");
    let Ordered::Array(items) = json else {
        return Err(wrong());
    };
    let name = |item: &Ordered| {
        let name = item.as_str().ok_or_else(wrong)?;
        check_name(name).map(|()| name.to_owned())
    };
    items.iter().map(name).collect()
}

/// The members of an object that have not been read yet.
struct Object(Members);

impl Object {
    fn take(&mut self, key: &str) -> Option<Ordered> {
        let position = self.0.iter().position(|(name, _)| name == key)?;
        Some(self.0.remove(position).1)
    }

    fn required(&mut self, key: &str) -> Result<Ordered> {
        self.take(key).ok_or_else(|| invalid!("{key:?} is missing"))
    }

    fn string(&mut self, key: &str) -> Result<Option<String>> {
        match self.take(key) {
            None | Some(Ordered::Scalar(serde_json::Value::Null)) => Ok(None),
            Some(Ordered::Scalar(serde_json::Value::String(text))) => Ok(Some(text)),
            Some(other) => Err(invalid!("{key:?} must be a string, not {other}")),
        }
    }

    /// Java takes a value that is no string for an absent one.
    fn text(&mut self, key: &str) -> Option<String> {
        self.take(key).and_then(|value| value.as_str().map(str::to_owned))
    }

    fn required_string(&mut self, key: &str) -> Result<String> {
        self.string(key)?.ok_or_else(|| invalid!("{key:?} is missing"))
    }

    fn attributes(mut self) -> Result<Attributes> {
        let doc = self.text("doc");
        let aliases = self.take("aliases").map(|list| names("aliases", &list)).transpose()?;
        Ok(Attributes { doc, aliases: aliases.unwrap_or_default(), properties: self.0 })
    }
}
