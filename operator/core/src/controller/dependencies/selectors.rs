//! [`SelectorIndex`]: finds the selectors that may match an object, from the object's labels.
//!
//! It is a trie with one root for each namespace. A selector is a path, with one step for each requirement that needs a
//! label. An event follows only the edges that the object's labels name. The other requirements (`!=`, `notin`, `!` and
//! the bounds of `<` and `>`) are left to the caller. So `app=web,tier in (a,b),!canary` in the namespace `shop` is:
//!
//! ```text
//! root of shop ── app=web ──► node ─┬─ tier=a ─┬─► node ── End ──► the hash of the query
//!                                   └─ tier=b ─┘
//! ```
//!
//! Nodes and edges are identified by hashes, so the whole trie is one map from each edge to its targets.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use hashbrown::HashMap;
use informer_core::object::Meta;
use informer_core::selector::{LabelSelector, LabelTest, Requirement};
use smallvec::SmallVec;

/// The hash of the previous node and of a requirement, so selectors that begin alike share their nodes. A root is the
/// hash of its namespace.
type Node = u64;

/// The hash of a node and of an [`Edge`] that leaves it.
type EdgeId = u64;

/// Where an edge leads: to a [`Node`], to a query's hash for [`Edge::End`], or [`NOWHERE`] for [`Edge::Continues`].
type Target = u64;

const NOWHERE: Target = 0;

#[derive(Hash)]
enum Edge<'a> {
    /// The label with this name has this value.
    Value(&'a str, &'a str),
    /// The label with this name has any value.
    Present(&'a str),
    /// Marks a node from which a path continues. At any other node, a search need not try the object's labels.
    Continues,
    /// A path ends here. The edge leads to the hash of the selector's query.
    End,
}

/// One edge of a selector's path.
pub(super) struct Link {
    edge: EdgeId,
    target: Target,
}

pub(super) struct SelectorIndex {
    hasher: FixedState,
    /// The targets of each edge, and how many selectors use each target.
    edges: HashMap<EdgeId, HashMap<Target, usize, FixedState>, FixedState>,
}

impl SelectorIndex {
    pub(super) fn new(hasher: FixedState) -> Self {
        SelectorIndex { edges: HashMap::with_hasher(hasher.clone()), hasher }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.edges.is_empty()
    }

    /// Adds the path of a selector, which ends at `query_hash`. Pass the result to [`remove`](Self::remove).
    ///
    /// The order of the steps only affects speed. A search visits every target of an edge, so each step takes the
    /// requirement whose edges have the fewest other targets. For example, `tier in (a,b)` is in the index, and
    /// `tier in (a,c),zone=x` is added. It begins with `zone=x`, so that the root's edge `tier=a` keeps one target.
    pub(super) fn insert(&mut self, namespace: &str, selector: &LabelSelector, query_hash: u64) -> Box<[Link]> {
        let mut remaining: Vec<_> = selector.requirements().filter(|it| !edges_of(it).is_empty()).collect();
        let mut node = self.hasher.hash_one(namespace);
        let mut path = Vec::new();
        while let Some(best) = (0..remaining.len()).min_by_key(|index| self.other_targets(node, remaining[*index])) {
            let requirement = remaining.remove(best);
            let next = self.node_after(node, requirement);
            path.extend(edges_of(requirement).into_iter().map(|edge| self.link(node, edge, next)));
            path.push(self.link(node, Edge::Continues, NOWHERE));
            node = next;
        }
        path.push(self.link(node, Edge::End, query_hash));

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
    pub(super) fn reached(&self, namespace: &str, object: &impl Meta) -> SmallVec<Node, 8> {
        // A breadth-first search from two roots: that of all namespaces, and that of the object's.
        let mut nodes = SmallVec::new();
        nodes.push(self.hasher.hash_one(""));
        if !namespace.is_empty() {
            nodes.push(self.hasher.hash_one(namespace));
        }
        let mut visited = 0;
        while let Some(&node) = nodes.get(visited) {
            visited += 1;
            if !self.edges.contains_key(&self.edge_id(node, Edge::Continues)) {
                continue;
            }
            for (name, value) in object.labels() {
                nodes.extend(self.targets(node, Edge::Value(name, value)));
                nodes.extend(self.targets(node, Edge::Present(name)));
            }
        }
        nodes
    }

    pub(super) fn query_hashes(&self, node: Node) -> impl Iterator<Item = u64> {
        self.targets(node, Edge::End)
    }

    fn targets(&self, node: Node, edge: Edge<'_>) -> impl Iterator<Item = Target> {
        self.edges.get(&self.edge_id(node, edge)).into_iter().flat_map(|targets| targets.keys().copied())
    }

    /// How many other nodes the edges of `requirement` already lead to from `node`.
    fn other_targets(&self, node: Node, requirement: &Requirement) -> usize {
        let own = self.node_after(node, requirement);
        let existing = edges_of(requirement).into_iter().filter_map(|edge| self.edges.get(&self.edge_id(node, edge)));
        existing.map(|targets| targets.len() - usize::from(targets.contains_key(&own))).sum()
    }

    fn link(&self, node: Node, edge: Edge<'_>, target: Target) -> Link {
        Link { edge: self.edge_id(node, edge), target }
    }

    fn edge_id(&self, node: Node, edge: Edge<'_>) -> EdgeId {
        self.hasher.hash_one((node, edge))
    }

    fn node_after(&self, node: Node, requirement: &Requirement) -> Node {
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
        // Without an edge, the selector is tried for every object.
        _ => Vec::new(),
    }
}
