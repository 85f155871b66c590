//! Path templates of `google.api.http`: finds the best match for a path.
//!
//! Templates form a tree of segments. At each segment a literal wins over `*`, and `*` over `**`; a template with a
//! verb wins over one without. A search visits each node at most once, so its cost is bounded by the size of the
//! tree.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use percent_encoding::percent_decode_str;
use smallvec::SmallVec;

pub use stead_registry::http_template::{PathSegment, Template, Variable};

/// Templates and their values.
#[derive(Debug)]
pub struct Tree<T> {
    /// No caller chooses a key, so a fast hash is safe.
    literals: HashMap<Box<str>, Tree<T>, RandomState>,
    one: Option<Box<Tree<T>>>,
    rest: Vec<Leaf<T>>,
    ends: Vec<Leaf<T>>,
}

#[derive(Debug)]
struct Leaf<T> {
    verb: Option<Box<str>>,
    /// `*`: every HTTP method.
    method: Box<str>,
    value: T,
}

impl<T> Default for Tree<T> {
    fn default() -> Self {
        Self { literals: HashMap::default(), one: None, rest: Vec::new(), ends: Vec::new() }
    }
}

/// Takes the segments of a template, its verb, its HTTP method and its value.
pub type TakeTemplate<'a, 't, T> = dyn FnMut(&[PathSegment], Option<&'a str>, &'a str, &'a T) + 't;

impl<T> Tree<T> {
    /// Fails with the existing value if the method already has an equal template.
    pub fn insert(&mut self, method: &str, template: &Template, value: T) -> Result<(), &T> {
        let mut node = self;
        let mut rest = false;
        for segment in &template.segments {
            match segment {
                PathSegment::Literal(text) => {
                    node = node.literals.entry(text.as_str().into()).or_default();
                }
                PathSegment::One => node = node.one.get_or_insert_default(),
                PathSegment::Rest => rest = true,
            }
        }
        let leaves = if rest { &mut node.rest } else { &mut node.ends };
        let verb = template.verb.as_deref();
        let same = |leaf: &Leaf<T>| leaf.verb.as_deref() == verb && &*leaf.method == method;
        if let Some(at) = leaves.iter().position(same) {
            return Err(&leaves[at].value);
        }
        leaves.push(Leaf { verb: verb.map(Into::into), method: method.into(), value });
        Ok(())
    }

    /// The best template for a path that was split at `/`.
    pub fn find(&self, method: &str, segments: &[&str]) -> Option<&T> {
        let mut found = None;
        self.search(segments, &mut |leaf| {
            if &*leaf.method == method || &*leaf.method == "*" {
                found = Some(&leaf.value);
            }
            found.is_some()
        });
        found
    }

    /// The HTTP methods for which a template matches this path.
    pub fn methods(&self, segments: &[&str]) -> Vec<&str> {
        let mut methods = Vec::new();
        self.search(segments, &mut |leaf| {
            methods.push(&*leaf.method);
            false
        });
        methods.sort_unstable();
        methods.dedup();
        methods
    }

    /// Shows each template as its segments, its verb and its HTTP method, with its value. Literals come in no order.
    pub fn visit<'a>(&'a self, before: &mut Vec<PathSegment>, take: &mut TakeTemplate<'a, '_, T>) {
        let mut show = |leaves: &'a [Leaf<T>], segments: &[PathSegment]| {
            for leaf in leaves {
                take(segments, leaf.verb.as_deref(), &leaf.method, &leaf.value);
            }
        };
        show(&self.ends, before);
        before.push(PathSegment::Rest);
        show(&self.rest, before);
        before.pop();
        let literals =
            self.literals.iter().map(|(text, node)| (PathSegment::Literal(text.to_string()), node));
        let one = self.one.iter().map(|node| (PathSegment::One, &**node));
        for (segment, node) in literals.chain(one) {
            before.push(segment);
            node.visit(before, take);
            before.pop();
        }
    }

    fn search<'a>(&'a self, segments: &[&str], take: &mut dyn FnMut(&'a Leaf<T>) -> bool) {
        if let Some((last, before)) = segments.split_last()
            && let Some((stem, verb)) = last.rsplit_once(':')
        {
            let mut with_verb = Vec::with_capacity(segments.len());
            with_verb.extend_from_slice(before);
            with_verb.push(stem);
            if self.walk(&with_verb, Some(verb), take) {
                return;
            }
        }
        self.walk(segments, None, take);
    }

    fn walk<'a>(
        &'a self,
        segments: &[&str],
        verb: Option<&str>,
        take: &mut dyn FnMut(&'a Leaf<T>) -> bool,
    ) -> bool {
        let leaves = |leaves: &'a [Leaf<T>], take: &mut dyn FnMut(&'a Leaf<T>) -> bool| {
            leaves.iter().any(|leaf| leaf.verb.as_deref() == verb && take(leaf))
        };
        let Some((segment, later)) = segments.split_first() else {
            return leaves(&self.ends, take) || leaves(&self.rest, take);
        };
        if !self.literals.is_empty() {
            let literal = match segment.contains('%') {
                false => self.literals.get(*segment),
                true => decode(segment).ok().and_then(|text| self.literals.get(text.as_str())),
            };
            if let Some(node) = literal
                && node.walk(later, verb, take)
            {
                return true;
            }
        }
        if let Some(node) = &self.one
            && !segment.is_empty()
            && node.walk(later, verb, take)
        {
            return true;
        }
        leaves(&self.rest, take)
    }
}

/// Splits a path at its slashes.
pub fn segments(path: &str) -> SmallVec<[&str; 8]> {
    let path = path.strip_prefix('/').unwrap_or(path);
    let (mut segments, mut start) = (SmallVec::new(), 0);
    for slash in memchr::memchr_iter(b'/', path.as_bytes()) {
        segments.push(&path[start..slash]);
        start = slash + 1;
    }
    segments.push(&path[start..]);
    segments
}

/// The value of a variable in a path that its template matched.
pub fn value(
    variable: &Variable,
    segments: &[&str],
    verb: Option<&str>,
) -> Result<String, &'static str> {
    let end = variable.end.unwrap_or(segments.len()).min(segments.len());
    let mut text = String::new();
    for (at, segment) in segments.iter().enumerate().take(end).skip(variable.start) {
        let mut segment = *segment;
        if at + 1 == segments.len()
            && let Some(verb) = verb
        {
            segment =
                segment.strip_suffix(verb).and_then(|s| s.strip_suffix(':')).unwrap_or(segment);
        }
        if variable.single {
            return decode(segment);
        }
        if at > variable.start {
            text.push('/');
        }
        text.push_str(&decode_but_slashes(segment)?);
    }
    Ok(text)
}

/// Percent-decodes strictly: `%` must be followed by two hexadecimal digits, and the result must be
/// UTF-8.
pub fn decode(text: &str) -> Result<String, &'static str> {
    if !text.contains('%') {
        return Ok(text.into());
    }
    let is_escape = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err("% must be followed by two hexadecimal digits");
    }
    let mut bytes = Vec::with_capacity(text.len());
    bytes.extend(percent_decode_str(text));
    String::from_utf8(bytes).map_err(|_| "is not UTF-8 after percent-decoding")
}

/// As `decode`, but an encoded slash stays encoded, so that it cannot be taken for a separator.
fn decode_but_slashes(text: &str) -> Result<String, &'static str> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = ["%2F", "%2f"].iter().filter_map(|slash| rest.find(slash)).min() {
        out.push_str(&decode(&rest[..at])?);
        out.push_str(&rest[at..at + 3]);
        rest = &rest[at + 3..];
    }
    out.push_str(&decode(rest)?);
    Ok(out)
}
