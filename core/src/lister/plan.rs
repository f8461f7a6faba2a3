//! [`Plan`]: chooses and reads the indexes for a query. It works on slots, and is compiled once for all object types.
//!
//! An index can supply the candidates for a requirement that needs the label to exist (`k=v`, `k in (a,b)`, `k`, `k>5`,
//! `k<5`). A negative requirement (`k!=v`, `k notin (a,b)`, `!k`) also matches objects that are not in the index, so it
//! can only filter candidates.

use crate::object::Obj;
use crate::selector::{LabelTest, Requirement};
use crate::store::{Block, Blocks, Index, Slot, Span, merge};
use alloc::vec;
use smallvec::SmallVec;

/// How a query finds its objects.
pub(super) struct Plan<'a, 's> {
    pub(super) origin: Origin<'a, 's>,
    /// The conditions that other indexes test for each candidate.
    pub(super) clauses: SmallVec<Clause<'a, 's>, 2>,
    pub(super) object_tests: ObjectTests<'s>,
}

impl<'a, 's> Plan<'a, 's> {
    /// Plans a query for the objects of a namespace, or of all for `""`, that meet `requirements`.
    pub(super) fn new(
        indexes: &'a [Index],
        namespace: &'s str,
        requirements: impl IntoIterator<Item = &'s Requirement>,
    ) -> Self {
        let mut object_tests = ObjectTests::default();
        let mut clauses = SmallVec::<Clause<'a, 's>, 2>::new();
        if !namespace.is_empty() {
            match Index::of_namespaces(indexes) {
                Some(index) => clauses.push(Clause { index, condition: Condition::Namespace(namespace) }),
                None => object_tests.namespace = Some(namespace),
            }
        }
        for requirement in requirements {
            match Index::of_label(indexes, requirement.key()) {
                Some(index) => clauses.push(Clause { index, condition: Condition::Label(requirement) }),
                None => object_tests.requirements.push(requirement),
            }
        }
        let origins = clauses.iter().enumerate().filter_map(|(at, clause)| Some((at, clause.origin()?)));
        match origins.min_by_key(|(_, (len, _))| *len) {
            Some((at, (_, origin))) => {
                clauses.remove(at);
                Plan { origin, clauses, object_tests }
            }
            None => {
                // No index narrows the search, so every object is visited. Test all conditions on the objects.
                object_tests.take_over(clauses);
                Plan { origin: Origin::Everything, clauses: SmallVec::new(), object_tests }
            }
        }
    }

    /// Plans a query for the objects that have `value` in `index`.
    pub(super) fn value(index: &'a Index, value: &str) -> Self {
        let origin = Origin::Buckets(index, index.find(value).into_iter().collect());
        Plan { origin, clauses: SmallVec::new(), object_tests: ObjectTests::default() }
    }

    /// An upper bound on the slots to visit, in a store of `len` objects.
    pub(super) fn candidates(&self, len: usize) -> usize {
        match &self.origin {
            Origin::Nothing => 0,
            Origin::Everything => len,
            Origin::Buckets(index, buckets) => buckets.iter().map(|bucket| index.slots_in(*bucket).len()).sum(),
            Origin::Holders(index, ..) => index.objects(),
        }
    }

    /// Returns the slots of the candidates, or `None` for the whole store, and what is left to test on their objects.
    /// The clauses are evaluated here for up to `handles` candidates. The store has `len` objects in `chunks` chunks.
    pub(super) fn into_slots(self, handles: usize, len: usize, chunks: usize) -> (Option<Blocks>, ObjectTests<'s>) {
        let mut candidates = self.candidates(len);
        let Plan { origin, clauses, mut object_tests } = self;
        let mut blocks = match origin {
            Origin::Nothing => Blocks::new(),
            Origin::Everything => return (None, object_tests),
            Origin::Buckets(index, found) => slot_blocks(index, found, candidates, chunks),
            Origin::Holders(index, span, requirement) => match index.few_buckets_in(span, handles) {
                Some(found) => {
                    candidates = found.iter().map(|bucket| index.slots_in(*bucket).len()).sum();
                    slot_blocks(index, found, candidates, chunks)
                }
                None => {
                    // Too many distinct values to visit. Take every object that has the label, and test the value
                    // later.
                    let mut blocks = Blocks::new();
                    index.blocks_with_any_value(|block| blocks.push(block));
                    if !matches!(span, Span::All) {
                        object_tests.requirements.push(requirement);
                    }
                    blocks
                }
            },
        };
        if candidates > handles {
            object_tests.take_over(clauses);
        } else if !clauses.is_empty() {
            let holds = |slot: Slot| clauses.iter().all(|clause| clause.holds(slot));
            blocks.iter_mut().for_each(|block| *block = block.only(holds));
            blocks.retain(|block| block.bits != 0);
        }
        (Some(blocks), object_tests)
    }
}

/// Tests one requirement against an object's labels.
pub(super) type Holds<T> = fn(&Requirement, &Obj<T>) -> bool;

/// Where the candidates come from.
pub(super) enum Origin<'a, 's> {
    Nothing,
    Everything,
    /// These buckets, which share no slot.
    Buckets(&'a Index, SmallVec<u32, 2>),
    /// The buckets of a label index whose values are in the span, and the requirement that the span came from.
    Holders(&'a Index, Span, &'s Requirement),
}

/// A condition that an index can evaluate.
#[derive(Clone, Copy)]
pub(super) struct Clause<'a, 's> {
    index: &'a Index,
    condition: Condition<'s>,
}

/// One condition of a query.
#[derive(Clone, Copy)]
enum Condition<'s> {
    Namespace(&'s str),
    Label(&'s Requirement),
}

/// The conditions that must be tested on the objects themselves.
#[derive(Default)]
pub(super) struct ObjectTests<'s> {
    namespace: Option<&'s str>,
    requirements: SmallVec<&'s Requirement, 4>,
}

impl<'s> ObjectTests<'s> {
    /// Takes over indexed clauses, to test them on the objects instead.
    fn take_over<'a>(&mut self, clauses: impl IntoIterator<Item = Clause<'a, 's>>) {
        for clause in clauses {
            match clause.condition {
                Condition::Namespace(namespace) => self.namespace = Some(namespace),
                Condition::Label(requirement) => self.requirements.push(requirement),
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.namespace.is_none() && self.requirements.is_empty()
    }

    pub(super) fn matches<T>(&self, object: &Obj<T>, holds: Holds<T>) -> bool {
        self.namespace.is_none_or(|namespace| Obj::is_in(object, namespace))
            && self.requirements.iter().all(|requirement| holds(requirement, object))
    }
}

impl<'a, 's> Clause<'a, 's> {
    /// Returns an upper bound on the matching slots and where to find them, or `None` if objects outside the index can
    /// match.
    fn origin(self) -> Option<(usize, Origin<'a, 's>)> {
        let buckets = |found: SmallVec<u32, 2>| {
            let len = found.iter().map(|bucket| self.index.slots_in(*bucket).len()).sum();
            Some((len, Origin::Buckets(self.index, found)))
        };
        match self.condition {
            Condition::Namespace(namespace) => buckets(self.index.find(namespace).into_iter().collect()),
            Condition::Label(requirement) => match requirement.test() {
                LabelTest::Equals(value) => buckets(self.index.find(value).into_iter().collect()),
                LabelTest::In(values) => buckets(values.iter().filter_map(|value| self.index.find(value)).collect()),
                LabelTest::Exists => self.holders(Span::All, requirement),
                LabelTest::Greater(bound) => self.holders(Span::Above(*bound), requirement),
                LabelTest::Less(bound) => self.holders(Span::Below(*bound), requirement),
                LabelTest::NotEquals(_) | LabelTest::NotIn(_) | LabelTest::Absent => None,
            },
        }
    }

    fn holders(self, span: Span, requirement: &'s Requirement) -> Option<(usize, Origin<'a, 's>)> {
        Some((self.index.objects(), Origin::Holders(self.index, span, requirement)))
    }

    pub(super) fn holds(&self, slot: Slot) -> bool {
        let value = self.index.value(slot);
        match self.condition {
            Condition::Namespace(namespace) => value == Some(namespace),
            Condition::Label(requirement) => requirement.matches(value),
        }
    }
}

/// Returns the slots in `buckets` as one bitset block per chunk, in ascending order. This runs under the store's lock,
/// so with more candidates than chunks it fills a dense bitset instead of sorting.
fn slot_blocks(index: &Index, buckets: impl IntoIterator<Item = u32>, candidates: usize, chunks: usize) -> Blocks {
    let mut buckets = buckets.into_iter();
    let first = buckets.next();
    let second = buckets.next();
    let several = second.is_some();
    let buckets = first.into_iter().chain(second).chain(buckets);
    if several && candidates > chunks {
        let mut bits = vec![0; chunks];
        buckets.for_each(|bucket| index.blocks_in(bucket, |block| bits[block.number as usize] |= block.bits));
        let blocks = (0..).zip(bits).map(|(number, bits)| Block { number, bits });
        return blocks.filter(|block| block.bits != 0).collect();
    }
    let mut blocks = Blocks::new();
    buckets.for_each(|bucket| index.blocks_in(bucket, |block| blocks.push(block)));
    if several {
        merge(&mut blocks);
    }
    blocks
}
