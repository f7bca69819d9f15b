//! The one sort of this crate. Each sort of another type would add about 6 kB of code to every wheel.

/// The keys in ascending order, each with its position. Equal keys keep their order.
pub(crate) fn sorted(keys: impl Iterator<Item = u64>) -> Vec<(u64, u32)> {
    let mut order: Vec<_> = keys.zip(0..).collect();
    order.sort_unstable();
    order
}

/// The positions that have a key, in a result of [`sorted`].
pub(crate) fn positions(order: &[(u64, u32)], key: u64) -> impl Iterator<Item = usize> {
    let first = order.partition_point(|(other, _)| *other < key);
    order[first..].iter().take_while(move |(other, _)| *other == key).map(|(_, position)| *position as usize)
}
