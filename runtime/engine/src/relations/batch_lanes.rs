//! Up to 64 rows or matches are handled together. Each has a *lane*.

pub const LANES: usize = 64;

/// A set of lanes, one bit each. Iterating yields them in ascending order.
#[derive(Clone, Copy, Default)]
pub struct Lanes(pub u64);

impl Lanes {
    /// Return the first `count` lanes. There is at least one.
    pub fn first(count: usize) -> Lanes {
        Lanes(u64::MAX >> (LANES - count))
    }

    /// Add a lane if `fits` is true, without a branch.
    #[inline(always)]
    pub fn add_if(&mut self, fits: bool, lane: usize) {
        self.0 |= u64::from(fits) << lane;
    }

    pub fn only(lane: usize) -> Lanes {
        Lanes(1 << lane)
    }

    pub fn has(self, lane: usize) -> bool {
        self.0 >> lane & 1 != 0
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn size(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Are the lanes exactly 0, 1, 2 and so on, without a gap?
    pub fn has_no_gaps(self) -> bool {
        self.0 & self.0.wrapping_add(1) == 0
    }

    pub fn without(self, others: Lanes) -> Lanes {
        Lanes(self.0 & !others.0)
    }
}

impl Iterator for Lanes {
    type Item = usize;

    #[inline(always)]
    fn next(&mut self) -> Option<usize> {
        let lane = std::num::NonZero::new(self.0)?.trailing_zeros();
        self.0 &= self.0 - 1;
        Some(lane as usize % LANES)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.size(), Some(self.size()))
    }
}
