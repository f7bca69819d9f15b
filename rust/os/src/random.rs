//! Random ids. They come from the operating system, so that a forked child does not repeat those of its parent.

/// A random node id of 48 bits.
///
/// # Panics
///
/// As [`fresh_u64`].
pub fn fresh_node() -> u64 {
    fresh_u64() >> 16
}

/// 64 random bits.
///
/// # Panics
///
/// If the operating system returns an error: an id that is not random could be equal to another one.
pub fn fresh_u64() -> u64 {
    getrandom::u64().unwrap_or_else(|error| no_randomness(error))
}

/// Random numbers that are fetched many at a time, because a system call for each would be a sixth of the cost of a header.
///
/// A forked child would repeat the numbers of its parent, so it must not use its copy.
#[derive(Default)]
pub(crate) struct RandomPool {
    /// Only the first `left` numbers have not been returned yet.
    numbers: [[u8; 8]; 32],
    left: usize,
}

impl RandomPool {
    /// 64 random bits.
    ///
    /// # Panics
    ///
    /// As [`fresh_u64`].
    pub(crate) fn take(&mut self) -> u64 {
        if self.left == 0 {
            getrandom::fill(self.numbers.as_flattened_mut()).unwrap_or_else(|error| no_randomness(error));
            self.left = self.numbers.len();
        }
        self.left -= 1;
        u64::from_ne_bytes(self.numbers[self.left])
    }
}

fn no_randomness(error: getrandom::Error) -> ! {
    panic!("the operating system gives no random bytes: {error}")
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// No number is returned twice, also after the pool was filled again.
    #[test]
    fn a_pool_never_repeats_itself() {
        let mut pool = RandomPool::default();
        assert_eq!((0..1000).map(|_| pool.take()).collect::<HashSet<_>>().len(), 1000);
    }
}
