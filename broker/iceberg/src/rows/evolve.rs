//! Finds a table's column for each column of a record, and changes the schema where Iceberg can.

use std::collections::BTreeSet;

use ringlane_schemas::columns::{Column, ColumnType, MAX_COLUMNS, Primitive};

use crate::envelope;
use crate::error::Unconvertible;
use crate::format::metadata::Metadata;
use crate::format::schema::{Field, Kind, Schema};

/// Ends the name of a column that would differ from another one only in its case.
const CASED: &str = "_cased";

/// Where a field of the table gets its value from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Binding {
    /// The position in the record's struct. Without one, the field is null.
    pub(crate) source: Option<usize>,
    /// One for each child of the field, if it has a source.
    pub(crate) children: Vec<Binding>,
}

/// A table's schema as a record needs it.
#[derive(Debug)]
pub(crate) struct Evolved {
    pub(crate) schema: Schema,
    pub(crate) last_column_id: i32,
    pub(crate) bindings: Vec<Binding>,
}

/// Returns the schema that holds `columns`. It equals `schema` if nothing has to change.
pub(crate) fn evolve(
    metadata: &Metadata,
    mut schema: Schema,
    columns: &[Column],
) -> Result<Evolved, Unconvertible> {
    let last_id = metadata.last_column_id;
    let mut evolution = Evolution { last_id, former_names: metadata.former_names() };
    let before = schema.clone();
    let bindings = evolution.of_struct(&mut schema.fields, columns, "")?;
    if schema != before {
        check_paths(&schema.fields, "", &mut BTreeSet::new())?;
    }
    let count: usize = schema.fields.iter().map(|field| field.flatten().len()).sum();
    if evolution.last_id > last_id && count > 2 * MAX_COLUMNS {
        return Err(Unconvertible(format!("the table would have {count} columns")));
    }
    Ok(Evolved { schema, last_column_id: evolution.last_id, bindings })
}

/// Catalogs find a column by its path, so a name with a dot must not equal that of a nested one.
fn check_paths(
    fields: &[Field],
    prefix: &str,
    seen: &mut BTreeSet<String>,
) -> Result<(), Unconvertible> {
    for field in fields {
        let path = format!("{prefix}{}", field.name);
        if !seen.insert(path.to_lowercase()) {
            return Err(Unconvertible(format!("two columns would have the name {path}")));
        }
        check_paths(&field.children, &format!("{path}."), seen)?;
    }
    Ok(())
}

/// Whether a field of the table holds a column of the record.
type Rule<'a> = &'a dyn Fn(&Field, &Column) -> bool;

struct Evolution {
    last_id: i32,
    former_names: BTreeSet<(i32, String)>,
}

impl Evolution {
    fn of_struct(
        &mut self,
        fields: &mut Vec<Field>,
        columns: &[Column],
        prefix: &str,
    ) -> Result<Vec<Binding>, Unconvertible> {
        let mut sources = self.sources(fields, columns);
        for (index, Column { name, ty, .. }) in columns.iter().enumerate() {
            if sources.contains(&Some(index)) {
                continue;
            }
            // Engines ignore the case of names, and fail on a table where two differ only in that.
            let is_taken = |name: &str| fields.iter().any(|of| lower(&of.name).eq(lower(name)));
            let is_same = fields.iter().any(|field| field.name == *name);
            let name =
                &if is_taken(name) && !is_same { format!("{name}{CASED}") } else { name.clone() };
            if name.is_empty() || is_taken(name) {
                return Err(Unconvertible(format!(
                    "the name \"{prefix}{name}\" is empty or taken"
                )));
            }
            // People look for their own columns first.
            let is_own = |name: &str| prefix.is_empty() && name.starts_with(envelope::PREFIX);
            let first_own = fields.iter().position(|field| is_own(&field.name) && !is_own(name));
            let at = first_own.unwrap_or(fields.len());
            fields.insert(at, self.new_field(name, ty));
            sources.insert(at, Some(index));
        }
        let bind = |(field, source): (&mut Field, Option<usize>)| {
            let Some(index) = source else { return Ok(Binding::default()) };
            let Column { name, aliases, .. } = &columns[index];
            // Older records then find the field by its former name.
            if aliases.contains(&field.name)
                && !self.former_names.contains(&(field.id, name.clone()))
            {
                field.name.clone_from(name);
            }
            let name = format!("{prefix}{}", field.name);
            Ok(Binding { source, children: self.of_field(field, &columns[index].ty, &name)? })
        };
        fields.iter_mut().zip(sources).map(bind).collect()
    }

    /// Returns each field's column. A field that was renamed in the table keeps its column, and so
    /// does one whose name a catalog has put into lower case.
    fn sources(&self, fields: &[Field], columns: &[Column]) -> Vec<Option<usize>> {
        let rules: [Rule<'_>; 5] = [
            &|field, column| field.name == column.name,
            &|field, column| field.name.strip_suffix(CASED) == Some(&column.name),
            &|field, column| self.former_names.contains(&(field.id, column.name.clone())),
            &|field, column| column.aliases.contains(&field.name),
            &|field, column| field.name.eq_ignore_ascii_case(&column.name),
        ];
        let mut sources = vec![None; fields.len()];
        let mut open = Vec::from_iter(0..columns.len());
        for rule in rules {
            open.retain(|&index| {
                let fits =
                    |at: &usize| sources[*at].is_none() && rule(&fields[*at], &columns[index]);
                (0..fields.len()).find(fits).map(|at| sources[at] = Some(index)).is_none()
            });
        }
        sources
    }

    fn of_field(
        &mut self,
        field: &mut Field,
        ty: &ColumnType,
        name: &str,
    ) -> Result<Vec<Binding>, Unconvertible> {
        let parts = match (field.kind, ty) {
            (Kind::Struct, ColumnType::Struct(columns)) => {
                return self.of_struct(&mut field.children, columns, &format!("{name}."));
            }
            (Kind::List, ColumnType::List(items)) => vec![(**items).clone()],
            (Kind::Map, ColumnType::Map(key, values)) => vec![(*key).into(), (**values).clone()],
            (Kind::Primitive(stored), ColumnType::Primitive(new)) => {
                field.kind = Kind::Primitive(
                    holding(stored, *new).ok_or_else(|| conflict(field, ty, name))?,
                );
                Vec::new()
            }
            _ => return Err(conflict(field, ty, name)),
        };
        let bind = |(index, (child, ty)): (usize, (&mut Field, &ColumnType))| {
            let name = format!("{name}.{}", child.name);
            Ok(Binding { source: Some(index), children: self.of_field(child, ty, &name)? })
        };
        field.children.iter_mut().zip(&parts).enumerate().map(bind).collect()
    }

    fn new_field(&mut self, name: &str, ty: &ColumnType) -> Field {
        self.last_id += 1;
        let id = self.last_id;
        let children = match ty {
            // `of_field` adds the fields of a struct.
            ColumnType::Primitive(_) | ColumnType::Struct(_) => Vec::new(),
            ColumnType::List(items) => vec![self.new_field("element", items)],
            ColumnType::Map(key, values) => {
                let key = Field { is_required: true, ..self.new_field("key", &(*key).into()) };
                vec![key, self.new_field("value", values)]
            }
        };
        Field::new(id, name, kind_of(ty), children)
    }
}

fn lower(name: &str) -> impl Iterator<Item = char> {
    name.chars().flat_map(char::to_lowercase)
}

fn kind_of(ty: &ColumnType) -> Kind {
    match ty {
        ColumnType::Primitive(primitive) => Kind::Primitive(*primitive),
        ColumnType::Struct(_) => Kind::Struct,
        ColumnType::List(_) => Kind::List,
        ColumnType::Map(..) => Kind::Map,
    }
}

fn conflict(field: &Field, ty: &ColumnType, name: &str) -> Unconvertible {
    let (stored, new) = (field.kind.name(), kind_of(ty).name());
    Unconvertible(format!("the column {name} is {stored}, and Iceberg cannot change it to {new}"))
}

/// Returns the type that a `stored` column needs for `new` values: its own, or a promotion.
fn holding(stored: Primitive, new: Primitive) -> Option<Primitive> {
    use Primitive::{Binary, Decimal, Double, Fixed, Float, Int, Long, String};
    match (stored, new) {
        _ if stored == new => Some(stored),
        (Int, Long) | (Float, Double) => Some(new),
        (Long, Int) | (Double, Float | Int | Long) | (Binary, String | Fixed(_)) => Some(stored),
        (Decimal { precision, scale }, Decimal { precision: other, scale: same })
            if scale == same =>
        {
            Some(Decimal { precision: precision.max(other), scale })
        }
        _ => None,
    }
}
