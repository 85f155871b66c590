//! The setters that the scenarios of entities share.

/// For the `impl` of a scenario with a field `invocation`. With a trait, users would have to import it.
macro_rules! command_setters {
    () => {
        /// The time of the next commands, in milliseconds since 1970; the default is 0.
        pub fn at_ms(mut self, now_ms: u64) -> Self {
            self.invocation.now_ms = now_ms;
            self
        }

        /// The seed for the random numbers of the next commands; the default is 0.
        pub fn with_seed(mut self, seed: u64) -> Self {
            self.invocation.seed = seed;
            self
        }

        /// The metadata of the next commands; the default is none.
        pub fn with_metadata<const N: usize>(mut self, entries: [(&str, &str); N]) -> Self {
            self.invocation.metadata = $crate::testing::metadata_of(entries, &self.invocation);
            self
        }

        /// Gives the next commands a setting.
        pub fn with_setting(mut self, name: &str, value: &str) -> Self {
            $crate::testing::set_setting(&mut self.invocation, name, value);
            self
        }
    };
}

pub(super) use command_setters;
