//! Random numbers in independent streams.
//!
//! Each stream belongs to a purpose and to a member, a link or an instant. So two runs with the same seed that differ in a fault
//! differ in nothing else: a fault of one member changes no delay between others, and the runs can be compared.

use rand_distr::{Distribution, Exp1, StandardNormal};
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use twox_hash::XxHash3_64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum Purpose {
    Oscillator = 1,
    OsClock,
    /// The time at which a member starts.
    Boot,
    /// The random numbers of a machine.
    Machine,
    /// The ids of a process.
    Identity,
    /// The addresses that a member is told.
    Contacts,
    /// Times and receivers of a member's application messages.
    Traffic,
    /// What happens to a datagram.
    Delay,
    /// What happens to an application message.
    TrafficDelay,
    Asymmetry,
    Churn,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Seeds(pub(crate) u64);

impl Seeds {
    /// The stream for a purpose and an object, which up to three numbers identify.
    pub(crate) fn stream(self, purpose: Purpose, object: [u64; 3]) -> Stream {
        Stream(Xoshiro256PlusPlus::seed_from_u64(self.word(purpose, object)))
    }

    pub(crate) fn word(self, purpose: Purpose, object: [u64; 3]) -> u64 {
        let words = [purpose as u64, object[0], object[1], object[2]];
        XxHash3_64::oneshot_with_seed(self.0, words.map(u64::to_le_bytes).as_flattened())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Stream(Xoshiro256PlusPlus);

impl Stream {
    pub(crate) fn word(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Uniform in `0..n`; 0 for `n` = 0.
    pub(crate) fn below(&mut self, n: u64) -> u64 {
        ((u128::from(self.word()) * u128::from(n)) >> 64) as u64
    }

    /// True with this probability.
    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        ((self.word() >> 11) as f64 / (1_u64 << 53) as f64) < probability
    }

    pub(crate) fn exponential(&mut self, mean: f64) -> f64 {
        self.draw(&Exp1) * mean
    }

    /// Normal with mean 0.
    pub(crate) fn normal(&mut self, sd: f64) -> f64 {
        self.draw(&StandardNormal) * sd
    }

    pub(crate) fn draw(&mut self, distribution: &impl Distribution<f64>) -> f64 {
        distribution.sample(&mut self.0)
    }

    /// Shuffles `count` random items to the front (Fisher and Yates).
    pub(crate) fn shuffle_front(&mut self, items: &mut [u32], count: usize) {
        for i in 0..count {
            let j = i + self.below((items.len() - i) as u64) as usize;
            items.swap(i, j);
        }
    }
}
