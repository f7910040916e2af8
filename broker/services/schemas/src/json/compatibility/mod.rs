//! Whether a reader's JSON Schema accepts what a writer's does, by Confluent's rules.
//!
//! The rules compare like with like, keyword by keyword. They neither prove nor refute that one
//! schema includes the other, but users have shaped their schemas around them. What those rules do
//! not compare must stay the same.

mod containers;
mod content;
mod opaque;
mod scalars;

use std::collections::BTreeSet;
use std::{fmt, mem};

use super::pattern::Patterns;
use super::shape::{Combinator, Shape, ShapeId, Shapes};
use crate::comparison::{Compare, Comparison, Incompatibility, Policy};

pub(super) fn check(
    reader: &Shapes<'_>,
    writer: &Shapes<'_>,
    policy: Policy,
) -> Vec<Incompatibility> {
    let comparison = Comparison::new("#");
    let mut check = Check { reader, writer, policy, comparison, patterns: Patterns::default() };
    check.schemas(0, 0);
    check.comparison.finish()
}

struct Check<'a> {
    reader: &'a Shapes<'a>,
    writer: &'a Shapes<'a>,
    policy: Policy,
    comparison: Comparison,
    patterns: Patterns,
}

impl Compare for Check<'_> {
    fn comparison(&mut self) -> &mut Comparison {
        &mut self.comparison
    }
}

type Combination<'a> = (Combinator, &'a [ShapeId]);

fn is_same_kind(reader: &Shape<'_>, writer: &Shape<'_>) -> bool {
    mem::discriminant(reader) == mem::discriminant(writer)
}

impl Check<'_> {
    fn schemas(&mut self, reader: ShapeId, writer: ShapeId) {
        let ((r, reader), (w, writer)) = (self.reader.get(reader), self.writer.get(writer));
        let is_alike = reader.label() == writer.label();
        let steps = if is_alike { reader.weight() + writer.weight() } else { 1 };
        self.once((r, w), steps, |check| match (reader, writer) {
            (Shape::Anything, _) | (_, Shape::Nothing) => {}
            // From draft 2019-09 on, a schema such as a typed enum may become nullable.
            (Shape::Combined(Combinator::Any, parts), Shape::Combined(Combinator::All, _))
                if check.reader.node(r).is_some_and(|node| node.is_modern)
                    && parts.iter().any(|part| check.accepts(*part, w)) => {}
            (Shape::Combined(r, r_parts), Shape::Combined(w, w_parts)) => {
                check.combinations((*r, r_parts), (*w, w_parts));
            }
            // Kafka Connect changed the type of its decimals.
            _ if !is_same_kind(reader, writer) && check.is_connect_bytes(r, w) => {
                check.formats(check.reader.constraints(r), check.writer.constraints(w));
            }
            (Shape::Combined(_, parts), _) if parts.len() == 1 => check.schemas(parts[0], w),
            (_, Shape::Combined(_, parts)) if parts.len() == 1 => check.schemas(r, parts[0]),
            (Shape::Combined(Combinator::Any | Combinator::One, parts), _)
                if parts.iter().any(|part| check.accepts(*part, w)) => {}
            (_, Shape::Combined(Combinator::All, parts))
                if parts.iter().any(|part| check.accepts(r, *part)) => {}
            _ => check.plain(reader, writer),
        });
    }

    fn is_connect_bytes(&self, reader: ShapeId, writer: ShapeId) -> bool {
        let nodes = [self.reader.node(reader), self.writer.node(writer)];
        nodes.iter().all(|node| node.is_some_and(|node| node.is_connect_bytes))
    }

    /// Reports a cause that the lenient policy tolerates.
    fn report_if_strict(&mut self, kind: &'static str, description: fmt::Arguments<'_>) {
        if self.policy == Policy::Strict {
            self.report(kind, description);
        }
    }

    fn accepts(&mut self, reader: ShapeId, writer: ShapeId) -> bool {
        self.attempt(|check| check.schemas(reader, writer))
    }

    fn plain(&mut self, reader: &Shape<'_>, writer: &Shape<'_>) {
        match (reader, writer) {
            (Shape::Null, Shape::Null) | (Shape::Boolean, Shape::Boolean) => {}
            (Shape::Conditional(r), Shape::Conditional(w)) => {
                self.subschemas(&["if", "then", "else"], r, w);
            }
            (Shape::Values(r, _), Shape::Values(w, _))
            | (Shape::Constant(r, _), Shape::Constant(w, _)) => scalars::values(self, r, w),
            (Shape::String(r), Shape::String(w)) => {
                scalars::strings(self, r, w);
                self.formats(r, w);
            }
            (Shape::Number { node: r, is_integer }, Shape::Number { node: w, .. }) => {
                if *is_integer && reader.label() != writer.label() {
                    let cause = format_args!(
                        "the reader accepts only integers, but the writer allows any number"
                    );
                    self.report("TYPE_NARROWED", cause);
                }
                scalars::numbers(self, r, w);
                self.formats(r, w);
            }
            (Shape::Object(r), Shape::Object(w)) => self.objects(r, w),
            (Shape::Array(r), Shape::Array(w)) => self.arrays(r, w),
            (Shape::Not(r), Shape::Not(w)) => self.at("not", |check| check.negations(*r, *w)),
            _ => {
                let (reader, writer) = (reader.label(), writer.label());
                let cause = format_args!("the reader has {reader} where the writer has {writer}");
                self.report("TYPE_CHANGED", cause);
            }
        }
    }

    /// The writer must exclude all that the reader excludes, so the two change places.
    fn negations(&mut self, reader: ShapeId, writer: ShapeId) {
        self.swap();
        let is_excluded = self.accepts(writer, reader);
        self.swap();
        if !is_excluded {
            let cause = format_args!("the reader excludes values that the writer does not");
            self.report("NOT_TYPE_EXTENDED", cause);
        }
    }

    fn swap(&mut self) {
        mem::swap(&mut self.reader, &mut self.writer);
        self.comparison.swap();
    }

    fn combinations(&mut self, (r, readers): Combination<'_>, (w, writers): Combination<'_>) {
        let is_widened = r == Combinator::Any
            || (writers.len() == 1 && (readers.len() == 1 || r == Combinator::One))
            || (readers.len() == 1 && w == Combinator::All);
        let (r_name, w_name) = (r.keyword(), w.keyword());
        if r != w && !is_widened {
            let cause = format_args!("the reader has {r_name} where the writer has {w_name}");
            return self.report("COMBINED_TYPE_CHANGED", cause);
        }
        let (readers, writers) = (&self.reader.distinct(readers), &self.writer.distinct(writers));
        if readers.len() > writers.len() && r == Combinator::All {
            let cause = format_args!("the reader has more conditions than the writer");
            self.report("PRODUCT_TYPE_EXTENDED", cause);
        } else if readers.len() < writers.len() && w != Combinator::All {
            let cause = format_args!("the reader has fewer alternatives than the writer");
            self.report("SUM_TYPE_NARROWED", cause);
        }
        let unmatched = self.unmatched(readers, writers);
        if writers.len() - unmatched.len() < readers.len().min(writers.len()) {
            let cause =
                format_args!("a part of the writer's {w_name} has no counterpart in the reader");
            self.report("COMBINED_TYPE_SUBSCHEMAS_CHANGED", cause);
            // The part in the same position is the likely counterpart, and says what to change.
            if let Some(&at) = unmatched.first().filter(|_| readers.len() == writers.len()) {
                self.at(format_args!("{w_name}/{at}"), |c| c.schemas(readers[at], writers[at]));
            }
        }
    }

    /// The positions of the writer's parts that a maximum matching with the reader's leaves over.
    fn unmatched(&mut self, readers: &[ShapeId], writers: &[ShapeId]) -> Vec<usize> {
        let mut partners = vec![None; readers.len()];
        (0..writers.len()).filter(|w| !self.augment(*w, readers, writers, &mut partners)).collect()
    }

    /// Searches, breadth first, for a way to give the writer's part `start` a partner too.
    fn augment(
        &mut self,
        start: usize,
        readers: &[ShapeId],
        writers: &[ShapeId],
        partners: &mut [Option<usize>],
    ) -> bool {
        // Each writer's part in the search, with the step before it and the partner it gives up.
        let mut steps = vec![(start, None)];
        let mut seen = BTreeSet::new();
        let mut next = 0;
        while let Some(&(w, _)) = steps.get(next) {
            // Most parts keep their position, so that one is tried first.
            for r in (0..readers.len()).map(|offset| (w + offset) % readers.len()) {
                if !self.spend(1) {
                    return true;
                }
                if seen.contains(&r) || !self.accepts(readers[r], writers[w]) {
                    continue;
                }
                seen.insert(r);
                let Some(rival) = partners[r] else {
                    let mut link = Some((next, r));
                    while let Some((step, r)) = link {
                        (partners[r], link) = (Some(steps[step].0), steps[step].1);
                    }
                    return true;
                };
                steps.push((rival, Some((next, r))));
            }
            next += 1;
        }
        false
    }
}
