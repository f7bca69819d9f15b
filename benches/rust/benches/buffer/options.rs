//! The command-line options.

pub(crate) struct Options {
    pub(crate) blocks: usize,
    /// Events for each contender and block.
    pub(crate) items: u64,
    /// Seed of the random order in each block.
    pub(crate) seed: u64,
    /// Print only tables whose title contains this text.
    pub(crate) only: String,
    /// Fail if a limit is missed.
    pub(crate) check: bool,
}

impl Options {
    pub(crate) fn from_arguments(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self { blocks: 21, items: 500_000, seed: 1, only: String::new(), check: false };
        while let Some(name) = arguments.next() {
            let mut value = || arguments.next().ok_or(format!("{name} needs a value"));
            match name.as_str() {
                "--blocks" => options.blocks = number(&name, &value()?, 5..=10_000)? as usize,
                "--items" => options.items = number(&name, &value()?, 1000..=100_000_000)?,
                "--seed" => options.seed = number(&name, &value()?, 1..=u64::MAX)?,
                "--only" => options.only = value()?,
                "--check" => options.check = true,
                "--bench" => {} // cargo passes this to every benchmark
                _ => return Err(format!("unknown option {name}; use --blocks, --items, --seed, --only or --check")),
            }
        }
        Ok(options)
    }
}

fn number(name: &str, text: &str, range: std::ops::RangeInclusive<u64>) -> Result<u64, String> {
    let refused = || format!("{name} must be from {} to {}, got {text}", range.start(), range.end());
    text.parse().ok().filter(|value| range.contains(value)).ok_or_else(refused)
}
