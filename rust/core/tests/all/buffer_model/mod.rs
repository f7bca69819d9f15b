//! Random sequences of calls on one thread, compared with a model that uses a `VecDeque`. After each call, both have the same
//! events in the same order and the same counters, and the watermark is correct.

mod calls;
mod model;

use std::sync::Arc;

use flocktime_core::{BufferConfig, Overflow};
use proptest::prelude::*;

use calls::{Call, START_US};
use model::Model;

const TICKETS: u64 = 1 << 48;

fn calls() -> impl Strategy<Value = Vec<Call>> {
    let call = prop_oneof![
        12 => Just(Call::Push),
        6 => (-3000..3000_i64).prop_map(Call::PushAt),
        6 => (0..48_usize).prop_map(Call::PushMany),
        6 => Just(Call::Pop),
        4 => (0..24_usize).prop_map(Call::Drain),
        6 => Just(Call::Watermark),
        4 => (0..2000_u64).prop_map(Call::Pass),
        1 => (0..2000_u64).prop_map(Call::StepBack),
        1 => Just(Call::Close),
    ];
    prop::collection::vec(call, 1..60)
}

fn configs() -> impl Strategy<Value = BufferConfig> {
    let capacity = prop::sample::select(vec![1, 1, 2, 2, 3, 3, 5, 5, 1000]);
    let overflow = prop::sample::select(vec![Overflow::Reject, Overflow::DropOldest, Overflow::Block]);
    let delay = prop::sample::select(vec![None, Some(0), Some(1000), Some(2 * START_US)]);
    (capacity, overflow, delay).prop_map(|(capacity, overflow, max_delay_us)| BufferConfig {
        capacity,
        overflow,
        max_delay_us,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// The buffer agrees with the model for any capacity, policy and delay, also where tickets start over.
    #[test]
    fn any_calls_do_what_the_model_does(
        config in configs(),
        ticket in prop::sample::select(vec![0, TICKETS / 2 - 3, TICKETS - 1, TICKETS - 7, TICKETS - 999]),
        calls in calls(),
    ) {
        let mut model = Model::new(config, ticket);
        for call in &calls {
            model.call(call);
        }
        let Model { buffer, token, .. } = model;
        drop(buffer);
        prop_assert_eq!(Arc::strong_count(&token), 1);
    }
}
