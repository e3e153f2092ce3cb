//! Makes one key of JSON keys that differ only in the order of their fields, such as `{"a":1,"b":2}` and `{"b":2,"a":1}`.
//!
//! Partitions and state go by the bytes of a key. The [sorted] form decides the partition. The task that has the state gives every key
//! the order in which it first saw those fields. Keys that all come in one order therefore keep their bytes. A task writes the sorted form
//! only for an object whose order it has no room for.
//!
//! Only whole fields change places. Spaces, escapes and digits stay as they are. The results decide where state is stored, so they
//! must not change. Decision 53 has the reasons.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use bytes::{Buf, BufMut};
use model::{PartitionIndex, murmur2};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::records::ProcessorName;
use crate::typed_keys::{quoted, unquoted};

/// Objects that are nested more deeply keep their order.
const DEPTH_MAX: usize = 16;
/// Every commit of a task repeats its orders. Fields that come after they have reached this size are sorted.
const ORDERS_BYTES_MAX: usize = 16 << 10;
/// The stored size of an order, apart from its ranks.
const ORDER_OVERHEAD_BYTES: usize = size_of::<Shape>() + size_of::<u8>();
/// Begins the stored orders. The counts that follow them never begin with it.
const STORED_MARK: u32 = u32::MAX;

/// A hash of an object's place in the key, and of the names of its fields. Objects with the same hash merely share an order.
type Shape = u32;

/// The orders that one task has seen first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Vec<u8>", try_from = "Vec<u8>")]
pub struct FieldOrders {
    /// For each position in the object, the rank of its field among the sorted names.
    ranks: BTreeMap<Shape, Vec<u8>>,
    size_bytes: usize,
}

impl FieldOrders {
    /// The key with its fields in the known order. With `is_typed`, it is a [typed key](crate::typed_keys).
    #[inline]
    pub fn unify<'a>(&mut self, key: &'a [u8], is_typed: bool) -> Cow<'a, [u8]> {
        arranged(key, is_typed, Some(self))
    }

    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Writes nothing if it knows no order.
    pub fn put(&self, bytes: &mut impl BufMut) {
        if self.ranks.is_empty() {
            return;
        }

        bytes.put_u32(STORED_MARK);
        bytes.put_u16(u16::try_from(self.ranks.len()).expect("the orders are bounded"));
        for (shape, ranks) in &self.ranks {
            bytes.put_u32(*shape);
            bytes.put_u8(u8::try_from(ranks.len()).expect("only the orders of small objects are kept"));
            bytes.put_slice(ranks);
        }
    }

    /// The reverse of [`FieldOrders::put`]. `None` if the bytes are malformed.
    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        let mut orders = FieldOrders::default();
        let Some(rest) = bytes.strip_prefix(&STORED_MARK.to_be_bytes()) else {
            return Some(orders);
        };
        *bytes = rest;

        for _ in 0..bytes.try_get_u16().ok()? {
            let shape = bytes.try_get_u32().ok()?;
            let count = bytes.try_get_u8().ok()?;
            let ranks = bytes.split_off(..usize::from(count))?;
            if !(0..count).all(|rank| ranks.contains(&rank)) {
                return None;
            }
            orders.insert(shape, ranks.to_vec());
        }
        Some(orders)
    }

    /// The ranks for an object, whose fields have the indexes `by_name` when sorted. `None` if they are to stay sorted.
    fn ranks_of(&mut self, shape: Shape, by_name: &[usize]) -> Option<&[u8]> {
        let count = u8::try_from(by_name.len()).ok()?;
        let has_room = self.size_bytes + ORDER_OVERHEAD_BYTES + by_name.len() <= ORDERS_BYTES_MAX;

        if has_room && !self.ranks.contains_key(&shape) {
            let mut ranks = vec![0; by_name.len()];
            for (rank, index) in (0..count).zip(by_name) {
                ranks[*index] = rank;
            }
            self.insert(shape, ranks);
        }

        let ranks = self.ranks.get(&shape)?;
        Some(&ranks[..]).filter(|ranks| ranks.len() == by_name.len())
    }

    fn insert(&mut self, shape: Shape, ranks: Vec<u8>) {
        self.size_bytes += ORDER_OVERHEAD_BYTES + ranks.len();
        self.ranks.insert(shape, ranks);
    }
}

impl From<FieldOrders> for Vec<u8> {
    fn from(orders: FieldOrders) -> Self {
        let mut bytes = Vec::new();
        orders.put(&mut bytes);
        bytes
    }
}

impl TryFrom<Vec<u8>> for FieldOrders {
    type Error = &'static str;

    fn try_from(bytes: Vec<u8>) -> Result<Self, Self::Error> {
        FieldOrders::read(&mut &bytes[..]).ok_or("the orders of fields are malformed")
    }
}

/// The orders of the tasks of a pipeline, by stage and partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOrders(BTreeMap<String, FieldOrders>);

impl TaskOrders {
    #[must_use]
    pub fn get(&self, stage: &ProcessorName, partition: PartitionIndex) -> Option<&FieldOrders> {
        self.0.get(&task_name(stage, partition))
    }

    /// Ignores a task that knows no order.
    pub fn insert(&mut self, stage: &ProcessorName, partition: PartitionIndex, orders: FieldOrders) {
        if !orders.ranks.is_empty() {
            self.0.insert(task_name(stage, partition), orders);
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.0.iter().map(|(task, orders)| task.len() + orders.size_bytes).sum()
    }
}

fn task_name(stage: &ProcessorName, partition: PartitionIndex) -> String {
    format!("{stage}/{partition}")
}

/// The key with the fields of each object sorted by name. With `is_typed`, it is a [typed key](crate::typed_keys).
#[inline]
#[must_use]
pub fn sorted(key: &[u8], is_typed: bool) -> Cow<'_, [u8]> {
    arranged(key, is_typed, None)
}

/// A quick test that rules out most other keys.
#[inline]
#[must_use]
pub fn may_have_fields(key: &[u8]) -> bool {
    matches!(key, [b'{' | b'[' | b'"', ..]) && key.contains(&b'{')
}

#[inline]
fn arranged<'a>(key: &'a [u8], is_typed: bool, orders: Option<&mut FieldOrders>) -> Cow<'a, [u8]> {
    if !may_have_fields(key) {
        return Cow::Borrowed(key);
    }

    // A join gets all typed keys as strings.
    let changed = match Some(key).filter(|_| is_typed).and_then(unquoted) {
        Some(plain) => rewritten(&plain, orders).and_then(|plain| quoted(&plain).map(Vec::from)),
        None => rewritten(key, orders),
    };
    changed.map_or(Cow::Borrowed(key), Cow::Owned)
}

/// `None` if the key is no JSON, or already has the order.
fn rewritten(key: &[u8], orders: Option<&mut FieldOrders>) -> Option<Vec<u8>> {
    let mut writer = Writer {
        orders,
        out: Vec::with_capacity(key.len()),
    };
    writer.value(std::str::from_utf8(key).ok()?, 0, 0)?;
    Some(writer.out).filter(|out| out != key)
}

struct Writer<'a> {
    /// Without them, it sorts.
    orders: Option<&'a mut FieldOrders>,
    out: Vec<u8>,
}

impl Writer<'_> {
    /// `place` is a hash of the path to the value. Returns `None` if it is no JSON.
    fn value(&mut self, json: &str, place: u32, depth: usize) -> Option<()> {
        match json.as_bytes().first() {
            Some(b'{') if depth < DEPTH_MAX => self.object(json, place, depth + 1),
            Some(b'[') if depth < DEPTH_MAX => self.array(json, place, depth + 1),
            _ => {
                self.copy(json);
                Some(())
            }
        }
    }

    fn array(&mut self, json: &str, place: u32, depth: usize) -> Option<()> {
        let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        let mut copied = 0;

        for (index, item) in (0_u32..).zip(items) {
            let span = span_of(item, json);
            self.copy(&json[copied..span.start]);
            self.value(item.get(), extended(place, &index.to_be_bytes()), depth)?;
            copied = span.end;
        }
        self.copy(&json[copied..]);
        Some(())
    }

    fn object(&mut self, json: &str, place: u32, depth: usize) -> Option<()> {
        let Fields(fields) = serde_json::from_str(json).ok()?;
        let mut copied = 0;

        for (replaced, index) in fields.iter().zip(self.order(&fields, place)) {
            let Field { name, value } = fields[index];
            self.copy(&json[copied..span_of(replaced.name, json).start]);
            self.copy(&json[span_of(name, json).start..span_of(value, json).start]);
            self.value(value.get(), extended(place, name.get().as_bytes()), depth)?;
            copied = span_of(replaced.value, json).end;
        }
        self.copy(&json[copied..]);
        Some(())
    }

    /// The indexes of the fields, in the order in which to write them.
    fn order(&mut self, fields: &[Field<'_>], place: u32) -> Vec<usize> {
        let name = |index: &usize| fields[*index].name.get();
        let mut by_name = Vec::from_iter(0..fields.len());
        by_name.sort_by_key(name);

        let Some(orders) = self.orders.as_deref_mut().filter(|_| fields.len() > 1) else {
            return by_name;
        };
        // The brace separates the path from the names. Otherwise `{"a":{"b":…,"c":…}}` would have the shape of `{"a":…,"b":…,"c":…}`.
        let names = by_name.iter().map(name).map(str::as_bytes);
        let shape = names.fold(extended(place, b"{"), extended);
        match orders.ranks_of(shape, &by_name) {
            Some(ranks) => ranks.iter().map(|rank| by_name[usize::from(*rank)]).collect(),
            None => by_name,
        }
    }

    fn copy(&mut self, text: &str) {
        self.out.extend_from_slice(text.as_bytes());
    }
}

fn extended(hash: u32, part: &[u8]) -> u32 {
    let both = (u64::from(hash) << 32) | u64::from(murmur2(part).cast_unsigned());
    murmur2(&both.to_be_bytes()).cast_unsigned()
}

/// Where a part is in the text from which it is borrowed.
fn span_of(part: &RawValue, json: &str) -> Range<usize> {
    let start = part.get().as_ptr().addr() - json.as_ptr().addr();
    start..start + part.get().len()
}

#[derive(Clone, Copy)]
struct Field<'a> {
    name: &'a RawValue,
    value: &'a RawValue,
}

/// The fields of an object as they are written. A map would lose their order.
struct Fields<'a>(Vec<Field<'a>>);

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Fields(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry()? {
            self.0.push(Field { name, value });
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests;
