//! [`SelectorIndex`]: finds the selectors that may match an object, from the object's labels.
//!
//! It is a trie of hashes with one root for each namespace. A selector is a path with one node for each requirement that
//! needs a label to be present, and an `in` list has one edge to its node for each value. An event visits only the nodes whose
//! requirements the object meets. `!=`, `notin`, `!` and the bounds of `<` and `>` are left to the caller.
//!
//! For example, `app=web,tier in (a,b),!canary` in the namespace `shop` is this path:
//!
//! ```text
//! root of shop ── app=web ──► node ─┬─ tier=a ─┬─► node ── End ──► the hash of the query
//!                                   └─ tier=b ─┘
//! ```
//!
//! A node is not stored. It is the hash of the node before it and of its requirement, so selectors that begin alike
//! share their nodes.

use crate::object::Meta;
use crate::selector::{LabelSelector, LabelTest, Requirement};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use hashbrown::HashMap;
use smallvec::SmallVec;

/// The meaning of an edge.
#[derive(Hash)]
enum Edge<'a> {
    /// The label with this name has this value.
    Value(&'a str, &'a str),
    /// The label with this name has any value.
    Present(&'a str),
    /// A path goes on from here. It leads nowhere, and saves looking up every label at the other nodes.
    Branch,
    /// A path ends here. The edge leads to the hash of the selector's query.
    End,
}

/// One edge of a selector's path.
pub(super) struct Link {
    edge: u64,
    target: u64,
}

/// A trie of label requirements, in which each selector is a path.
pub(super) struct SelectorIndex {
    hasher: FixedState,
    /// For the hash of a node and an [`Edge`]: the targets, and how many selectors use each.
    edges: HashMap<u64, HashMap<u64, usize, FixedState>, FixedState>,
}

impl SelectorIndex {
    pub(super) fn new(hasher: FixedState) -> Self {
        SelectorIndex { edges: HashMap::with_hasher(hasher.clone()), hasher }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.edges.is_empty()
    }

    /// Adds the path of a selector, which ends at `query_hash`. Pass the result to [`remove`](Self::remove).
    pub(super) fn insert(&mut self, namespace: &str, selector: &LabelSelector, query_hash: u64) -> Box<[Link]> {
        let mut remaining: Vec<_> = selector.requirements().filter(|needed| !edges_of(needed).is_empty()).collect();
        let mut node = self.hasher.hash_one(namespace);
        let mut path = Vec::new();
        // The requirement with the least overlap is next. So `in` lists that share values with other selectors' come
        // last, where few events reach them.
        while let Some(next) = (0..remaining.len()).min_by_key(|index| self.overlap(node, remaining[*index])) {
            let requirement = remaining.remove(next);
            let target = self.target(node, requirement);
            path.extend(edges_of(requirement).into_iter().map(|edge| Link { edge: self.edge(node, edge), target }));
            path.push(Link { edge: self.edge(node, Edge::Branch), target: 0 });
            node = target;
        }
        path.push(Link { edge: self.edge(node, Edge::End), target: query_hash });

        for link in &path {
            let targets = self.edges.entry(link.edge).or_insert_with(|| HashMap::with_hasher(self.hasher.clone()));
            *targets.entry(link.target).or_default() += 1;
        }
        path.into()
    }

    pub(super) fn remove(&mut self, path: &[Link]) {
        for link in path {
            let targets = self.edges.get_mut(&link.edge).expect("every link is filed");
            let users = targets.get_mut(&link.target).expect("every link is counted");
            *users -= 1;
            if *users == 0 {
                targets.remove(&link.target);
            }
            if targets.is_empty() {
                self.edges.remove(&link.edge);
            }
        }
    }

    /// The nodes whose requirements an object meets.
    pub(super) fn reached(&self, namespace: &str, object: &impl Meta) -> SmallVec<[u64; 8]> {
        // A breadth-first search from two roots: that of all namespaces, and that of the object's.
        let mut nodes = SmallVec::new();
        nodes.push(self.hasher.hash_one(""));
        if !namespace.is_empty() {
            nodes.push(self.hasher.hash_one(namespace));
        }
        let mut visited = 0;
        while let Some(&node) = nodes.get(visited) {
            visited += 1;
            if !self.edges.contains_key(&self.edge(node, Edge::Branch)) {
                continue;
            }
            for (name, value) in object.labels() {
                nodes.extend(self.targets(node, Edge::Value(name, value)));
                nodes.extend(self.targets(node, Edge::Present(name)));
            }
        }
        nodes
    }

    /// The query hashes of the selectors whose paths end at `node`.
    pub(super) fn query_hashes(&self, node: u64) -> impl Iterator<Item = u64> {
        self.targets(node, Edge::End)
    }

    fn targets(&self, node: u64, edge: Edge<'_>) -> impl Iterator<Item = u64> {
        self.edges.get(&self.edge(node, edge)).into_iter().flat_map(|targets| targets.keys().copied())
    }

    /// How many other nodes the edges of `requirement` already lead to from `node`.
    fn overlap(&self, node: u64, requirement: &Requirement) -> usize {
        let own = self.target(node, requirement);
        let existing = edges_of(requirement).into_iter().filter_map(|edge| self.edges.get(&self.edge(node, edge)));
        existing.map(|targets| targets.len() - usize::from(targets.contains_key(&own))).sum()
    }

    /// The key in `edges` of an edge that leaves `node`.
    fn edge(&self, node: u64, edge: Edge<'_>) -> u64 {
        self.hasher.hash_one((node, edge))
    }

    /// The node to which `requirement` leads from `node`.
    fn target(&self, node: u64, requirement: &Requirement) -> u64 {
        self.hasher.hash_one((node, edges_of(requirement)))
    }
}

/// The ways in which a label can meet a requirement. Empty if an object without the label meets it.
fn edges_of(requirement: &Requirement) -> Vec<Edge<'_>> {
    let name = requirement.key();
    match requirement.test() {
        LabelTest::Equals(value) => [Edge::Value(name, value)].into(),
        LabelTest::In(values) => values.iter().map(|value| Edge::Value(name, value)).collect(),
        LabelTest::Exists | LabelTest::Greater(_) | LabelTest::Less(_) => [Edge::Present(name)].into(),
        LabelTest::NotEquals(_) | LabelTest::NotIn(_) | LabelTest::Absent => Vec::new(),
    }
}
