//! The new ids of the rows of a relation, once the gaps between them are closed.
//!
//! The rows keep their order. So a hash table or an index only has to exchange its ids, and reads
//! no row. One bit for each row is small enough to stay in the processor's cache.

pub struct Renumbering {
    /// For each 64 old ids: a bit for each row that stays, and how many stay before these.
    blocks: Vec<(u64, u32)>,
}

impl Renumbering {
    /// `stays` tells from the state of a row whether it stays.
    pub fn new(states: &[u8], stays: impl Fn(u8) -> bool) -> Renumbering {
        let mut count = 0;
        let blocks = states.chunks(64).map(|states| {
            let bits = states.iter().rev().fold(0, |bits, &one| bits << 1 | u64::from(stays(one)));
            count += bits.count_ones();
            (bits, count - bits.count_ones())
        });
        Renumbering { blocks: blocks.collect() }
    }

    /// Return the new id of a row that stays. For any other id, the result has no meaning.
    #[inline(always)]
    pub fn new_id(&self, id: u32) -> u32 {
        let (bits, before) = self.blocks[(id as usize / 64).min(self.blocks.len() - 1)];
        before + (bits & ((1 << (id % 64)) - 1)).count_ones()
    }

    /// In a list with an item for each old id, keep the items of the rows that stay.
    pub fn close_gaps<T>(&self, items: &mut Vec<T>) {
        let mut kept = 0;
        for id in 0..items.len().min(64 * self.blocks.len()) {
            items.swap(kept, id);
            kept += (self.blocks[id / 64].0 >> (id % 64) & 1) as usize;
        }
        items.truncate(kept);
    }
}
