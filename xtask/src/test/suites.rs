//! The table of suites. Every test belongs to one.

use std::time::Duration;

use super::Test;
use super::fixtures::{HOST_WITH_SDK, RUST_GUESTS};

/// The first command that runs a suite.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Tier {
    Default,
    Ci,
    All,
}

pub struct Suite {
    pub name: &'static str,
    pub tier: Tier,
    pub about: &'static str,
    /// Beginnings of names. A test belongs to the suite with the longest one that it has.
    pub tests: &'static [&'static str],
    /// The same for tests that are ignored or marked as long.
    pub long_tests: &'static [&'static str],
    /// Tests of other suites, which this one runs again in its environment.
    pub repeats: &'static [&'static str],
    /// The same for long tests.
    pub long_repeats: &'static [&'static str],
    pub environment: &'static [(&'static str, &'static str)],
    /// Programs, which a run installs or names at its start, and other fixtures, which it prepares while the tests
    /// compile. Others are prepared when a test asks.
    pub needs: &'static [&'static str],
    /// Its tests run last, one at a time.
    pub is_alone: bool,
    /// A test that takes longer hangs. That includes the fixtures that it asks for.
    pub limit: Duration,
}

const CI: Suite = Suite { tier: Tier::Ci, ..Suite::PLAIN };
const LONG: Suite = Suite { tier: Tier::All, limit: Duration::from_mins(45), ..Suite::PLAIN };

/// They begin in this order: short tests come last, and fill the gaps.
pub const SUITES: &[Suite] = &[
    Suite {
        name: "projects",
        about: "stead new, build and dev",
        tests: &["e2e::projects::"],
        long_tests: &["stead-cli::build::script::"],
        limit: LONG.limit,
        needs: &[HOST_WITH_SDK, "python", "curl"],
        ..CI
    },
    Suite {
        name: "old-examples",
        about: "the examples of every release build with today's SDKs",
        tests: &["e2e::old_examples::"],
        limit: LONG.limit,
        needs: &["typescript", "python", "go"],
        ..CI
    },
    Suite {
        name: "sdks",
        about: "the SDKs in TypeScript, Python and Go, and the tests of all examples",
        tests: &["guest-sdk/", "examples/", "tests/guests/", "e2e::sdks::"],
        needs: &["typescript", "typescript-packages", "python", "manual-ts", "manual-py"],
        ..CI
    },
    Suite {
        name: "budgets",
        about: "instructions for each kind of call, and statements and pages of views",
        tests: &["budgets::", "bench::"],
        needs: &["valgrind", "postgresql", "shopping-cart-ts", "tck-every-kind", "tenants"],
        ..CI
    },
    Suite {
        name: "releases",
        about: "the recorded stores and names of every release",
        tests: &["e2e::releases::"],
        needs: &["postgresql", "python3"],
        ..Suite::PLAIN
    },
    Suite {
        name: "languages",
        about: "guests in TypeScript, Python, C and Go",
        tests: &["e2e::languages::"],
        needs: &[
            "shopping-cart-ts",
            "shopping-cart-py",
            "shopping-cart-c",
            "shopping-cart-wasip2",
            "shopping-cart-go",
            "tck-model-ts",
            "tck-model-py",
            "tck-model-go",
            "tck-workflow",
        ],
        ..CI
    },
    Suite {
        name: "clients",
        about: "clients and collectors from PyPI and npm, and nginx",
        tests: &["e2e::clients::"],
        needs: &[RUST_GUESTS, "clients", "curl", "nginx", "openssl"],
        ..CI
    },
    Suite {
        name: "browsers",
        about: "the console, the pages of examples and the tutorial, in Chromium",
        tests: &["e2e::browsers::"],
        needs: &[HOST_WITH_SDK, RUST_GUESTS, "chromium", "clients", "auction-ts", "chat-ts"],
        ..CI
    },
    Suite {
        name: "failover",
        about: "a cluster in which a node is killed",
        tests: &["e2e::failover::"],
        needs: &["postgresql"],
        ..Suite::PLAIN
    },
    Suite {
        name: "clusters",
        about: "several nodes, and PostgreSQL",
        tests: &["e2e::clusters::"],
        needs: &[RUST_GUESTS, "postgresql", "faketime", "openssl", "pgbouncer"],
        ..CI
    },
    Suite {
        name: "stores",
        about: "deletion, queries, schedules and backups, on SQLite and in clusters",
        tests: &["e2e::stores::"],
        needs: &[RUST_GUESTS, "postgresql", "faketime", "calendars", "sessions"],
        ..CI
    },
    Suite {
        name: "faults",
        about: "kills, pauses, partitions and failovers under load; needs root",
        tests: &["faults::"],
        needs: FOR_FAULTS,
        ..CI
    },
    Suite {
        name: "model",
        about: "all features at once, with faults, on both stores: fixed seeds",
        tests: &["model::"],
        needs: &["postgresql", "faketime", "everything", "together", "nats"],
        ..CI
    },
    Suite {
        name: "crossing",
        about: "each kind of work, in each state, with each act of an operator",
        tests: &["crossing::"],
        needs: &["postgresql", "faketime", "crossing", "nats"],
        ..CI
    },
    Suite {
        name: "brokers",
        about: "NATS and Apache Kafka; needs Java and Maven",
        tests: &["e2e::brokers::", "e2e::releases::subjects::recorded_subscriptions"],
        needs: &["topics", "clients", "nats", "kafka", "postgresql"],
        ..CI
    },
    Suite {
        name: "slow",
        about: "tests of one node that are slow, or need Node.js",
        tests: &["e2e::slow::"],
        needs: &[RUST_GUESTS, "postgresql", "shared-document", "node"],
        ..CI
    },
    Suite {
        name: "node",
        about: "one node, end to end",
        tests: &["e2e::node::"],
        needs: &[RUST_GUESTS, "postgresql", "faketime", "openssl", "python3", "curl"],
        ..Suite::PLAIN
    },
    Suite {
        name: "typescript",
        about: "the tests of the models, with the guest in TypeScript",
        repeats: &["e2e::node::models::"],
        environment: &[("STEAD_TEST_LANGUAGE", "ts")],
        needs: &["tck-model-ts"],
        ..CI
    },
    Suite {
        name: "python",
        about: "the tests of the models, with the guest in Python",
        repeats: &["e2e::node::models::"],
        environment: &[("STEAD_TEST_LANGUAGE", "py")],
        needs: &["tck-model-py"],
        ..CI
    },
    Suite {
        name: "go",
        about: "the tests of the models, with the guest in Go and a workflow in Rust",
        repeats: &["e2e::node::models::"],
        environment: &[("STEAD_TEST_LANGUAGE", "go")],
        needs: &["tck-model-go", "tck-workflow"],
        ..CI
    },
    Suite {
        name: "portable",
        about: "memory, clocks, files and kill -9, without what only Linux has",
        repeats: &[
            "stead-common::os::tests::",
            "stead-wasm::arena::",
            "stead-wasm::resident::",
            "stead-cluster::identity::tests::",
            "stead-cli::doctor::machine::",
            "stead-journal::sqlite::tests::",
            "e2e::node::crash::",
            "e2e::node::bad_disks::a_deleted_log",
            "e2e::node::bad_disks::a_second_node",
            "e2e::node::bad_guests::queued_commands_survive",
            "e2e::node::idempotency::a_key_is_remembered_over",
            "e2e::node::lifecycle::a_terminal_that_is_gone",
            "e2e::node::sandbox::entities_with_many_globals",
            "e2e::clusters::postgresql::the_primary_is_found",
            "e2e::failover::",
        ],
        environment: &[("STEAD_TEST_PORTABLE", "1")],
        ..CI
    },
    Suite {
        name: "unit",
        about: "every crate, and the rules for source and manual",
        tests: &[""],
        needs: &["postgresql", "openssl"],
        ..Suite::PLAIN
    },
    Suite {
        name: "verification",
        about: "unit tests of how a deploy verifies stored journals",
        tests: &["stead-registry::verification::"],
        // The host verifies at the lowest priority, so other tests would starve these.
        is_alone: true,
        ..Suite::PLAIN
    },
    Suite {
        name: "conformance",
        about: "the conformance suite of Durable Streams",
        tests: &["e2e::conformance::"],
        // Its cases are not ours, and give a server only a moment.
        is_alone: true,
        ..CI
    },
    Suite {
        name: "update",
        about: "a rolling update from the binary of the newest release; needs git's history",
        long_tests: &["faults::updates::", "faults::subscriptions::", "e2e::releases::"],
        needs: &["release", "kafka", "clients", "readings", "tenants"],
        ..LONG
    },
    Suite {
        name: "install",
        about: "new projects from the packages of `dist`, and from cargo install --git",
        long_tests: &["e2e::install::"],
        needs: &[HOST_WITH_SDK, "packages"],
        ..LONG
    },
    Suite {
        name: "bare",
        about: "the README's two commands on a bare Debian 12; needs root",
        long_tests: &["tests/bare/"],
        needs: &["debootstrap"],
        // It measures them.
        is_alone: true,
        limit: Duration::from_mins(120),
        ..LONG
    },
    Suite {
        name: "long-model",
        about: "the model with the seed of the run; `cargo xtask model` tries fresh ones",
        long_tests: &["model::fresh::"],
        ..LONG
    },
    Suite {
        name: "long-workflows",
        about: "workflows at each of their limits, with a restart",
        long_tests: &["e2e::node::models::workflows::", "e2e::node::operated_workflows::"],
        ..LONG
    },
    Suite {
        name: "long-typescript",
        about: "the same with the guest in TypeScript",
        long_repeats: &["e2e::node::models::workflows::"],
        environment: &[("STEAD_TEST_LANGUAGE", "ts")],
        needs: &["tck-model-ts"],
        ..LONG
    },
    Suite {
        name: "long-python",
        about: "the same with the guest in Python",
        long_repeats: &["e2e::node::models::workflows::"],
        environment: &[("STEAD_TEST_LANGUAGE", "py")],
        needs: &["tck-model-py"],
        ..LONG
    },
    Suite {
        name: "long-brokers",
        about: "clusters of NATS and Kafka under faults, OAuth, and the oldest Kafka",
        long_tests: &["e2e::brokers::"],
        needs: &["topics", "clients", "nats", "kafka", "kafka-oldest"],
        ..LONG
    },
    Suite {
        name: "nats-oldest",
        about: "the tests of NATS with its oldest supported version",
        repeats: &[
            "e2e::brokers::nats::",
            "e2e::brokers::logins::nats",
            "e2e::brokers::a_header_that",
            "e2e::brokers::positions::",
        ],
        long_repeats: &["e2e::brokers::nats::"],
        environment: &[("STEAD_TEST_NATS", "nats-oldest")],
        needs: &["nats-oldest", "topics"],
        ..LONG
    },
    Suite {
        name: "kubernetes",
        about: "the Helm chart under load, in a virtual machine; needs QEMU and micromamba",
        long_tests: &["tests/deploy/kubernetes/"],
        limit: Duration::from_mins(120),
        ..LONG
    },
    Suite {
        name: "ownership",
        about: "three million states of the model of shard ownership",
        long_tests: &["stead-cluster::ownership::model::"],
        ..LONG
    },
    Suite {
        name: "packages",
        about: "the manual's packages from npm and PyPI, locales, and long tests of examples",
        long_tests: &["guest-sdk/", "examples/"],
        repeats: &[
            "guest-sdk/typescript/tests/packages/",
            "guest-sdk/typescript/tests/platform/intl/matrix",
        ],
        environment: &[("STEAD_TEST_LONG", "1"), ("STEAD_TEST_LOCALES", "en-GB,fr,ja")],
        ..LONG
    },
    Suite {
        name: "embeddings",
        about: "the ticket router with a model from Hugging Face, compared with onnxruntime",
        long_tests: &["e2e::embeddings::"],
        needs: &["embedder", "ticket-router"],
        ..LONG
    },
    Suite {
        name: "long-kills",
        about: "many kills and pauses, and random faults; needs root",
        long_tests: &[
            "faults::kills::",
            "faults::pauses::",
            "faults::functions::",
            "faults::random::",
            "faults::rates::",
        ],
        needs: FOR_FAULTS,
        ..LONG
    },
    Suite {
        name: "long-atomic",
        about: "atomic commands with a fault after each step, and without each safeguard",
        long_tests: &["faults::atomic::"],
        needs: &["together"],
        ..LONG
    },
    Suite {
        name: "long-stores",
        about: "PostgreSQL killed or replaced, and erasures under kills",
        long_tests: &["faults::stores::", "faults::endings::"],
        needs: FOR_FAULTS,
        ..LONG
    },
    Suite {
        name: "long-networks",
        about: "partitions, lost packets, clock jumps and strangers; needs root",
        long_tests: &[
            "faults::partitions::",
            "faults::networks::",
            "faults::clocks::",
            "faults::strangers::",
        ],
        needs: FOR_FAULTS,
        ..LONG
    },
];

const FOR_FAULTS: &[&str] = &[
    "postgresql",
    "faketime",
    "ip",
    "nft",
    "pgbouncer",
    "shopping-cart",
    "tck-every-kind",
    "checkout",
    "endings",
    "value-cart",
    "votes",
];

impl Suite {
    pub const PLAIN: Self = Self {
        name: "",
        tier: Tier::Default,
        about: "",
        tests: &[],
        long_tests: &[],
        repeats: &[],
        long_repeats: &[],
        environment: &[],
        needs: &[],
        is_alone: false,
        limit: Duration::from_mins(15),
    };

    pub fn has(&self, test: &Test, all: &[Self]) -> bool {
        let repeated = if test.is_long { self.long_repeats } else { self.repeats };
        let repeats = repeated.iter().any(|it| test.name.starts_with(it));
        repeats || home(all, test).is_some_and(|home| home.name == self.name)
    }

    /// Whether it may have a test of this program in Rust.
    pub fn may_use(&self, program: &str) -> bool {
        let whole = format!("{program}::");
        let any = Test { name: whole.clone(), ..Test::default() };
        self.has(&any, SUITES) || self.prefixes().any(|(prefix, _)| prefix.starts_with(&whole))
    }

    /// Each with whether it is for long tests.
    fn prefixes(&self) -> impl Iterator<Item = (&str, bool)> {
        let routine = self.tests.iter().chain(self.repeats).map(|prefix| (*prefix, false));
        routine.chain(self.long_tests.iter().chain(self.long_repeats).map(|prefix| (*prefix, true)))
    }
}

fn home<'a>(suites: &'a [Suite], test: &Test) -> Option<&'a Suite> {
    // An end-to-end test is in the folder of its suite. It is never a unit test, whose prefix is empty.
    let fits = |prefix: &&&str| {
        test.name.starts_with(**prefix) && !(prefix.is_empty() && test.name.starts_with("e2e::"))
    };
    let matches = suites.iter().flat_map(|suite| {
        let prefixes = if test.is_long { suite.long_tests } else { suite.tests };
        prefixes.iter().filter(fits).map(move |prefix| (prefix.len(), suite))
    });
    matches.max_by_key(|(length, _)| *length).map(|(_, suite)| suite)
}

/// Fails if a test is in no suite. If these are all tests, also if the table names one that is gone.
pub fn check(suites: &[Suite], tests: &[Test], are_all: bool) -> anyhow::Result<()> {
    let homeless = tests.iter().filter(|test| home(suites, test).is_none());
    let mut faults: Vec<_> = homeless.map(|it| format!("{} is in no suite", it.name)).collect();
    for suite in suites.iter().filter(|_| are_all) {
        for (prefix, is_long) in suite.prefixes() {
            if !tests.iter().any(|it| it.is_long == is_long && it.name.starts_with(prefix)) {
                faults.push(format!("{prefix} of the suite {} matches no test", suite.name));
            }
        }
    }
    anyhow::ensure!(faults.is_empty(), "correct the table in {}:\n{}", file!(), faults.join("\n"));
    Ok(())
}

/// For `--help`.
pub fn table() -> String {
    let titles = [
        (Tier::Default, "Suites that run by default"),
        (Tier::Ci, "--ci adds"),
        (Tier::All, "--all adds"),
    ];
    let part = |(tier, title)| {
        let suites = SUITES.iter().filter(|suite| suite.tier == tier);
        let rows: String = suites.map(|it| format!("  {:<17}{}\n", it.name, it.about)).collect();
        format!("{title}:\n{rows}")
    };
    titles.map(part).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(name: &str, is_long: bool) -> Test {
        Test { name: name.into(), is_long, ..Test::default() }
    }

    #[test]
    fn a_test_runs_in_the_closest_suite_and_in_those_that_repeat_it() {
        let suites = |name, is_long| -> Vec<_> {
            let found = SUITES.iter().filter(|suite| suite.has(&test(name, is_long), SUITES));
            found.map(|suite| suite.name).collect()
        };
        assert_eq!(suites("e2e::clusters::new", false), ["clusters"]);
        assert_eq!(suites("e2e::node::models::new", false), ["node", "typescript", "python", "go"]);
        assert_eq!(suites("faults::kills::new", false), ["faults"]);
        assert_eq!(suites("faults::kills::new", true), ["long-kills"]);
        assert_eq!(suites("new-crate::tests::new", false), ["unit"]);
        assert!(suites("e2e::new_folder::new", false).is_empty());
    }

    #[test]
    fn the_default_suites_need_no_program_that_debian_lacks() {
        for suite in SUITES {
            for need in suite.needs {
                let programs = crate::test::fixtures::programs_of(need).unwrap();
                let needs_node = programs.iter().any(|program| program.name == "node");
                assert!(suite.tier != Tier::Default || !needs_node, "{need} of {}", suite.name);
            }
        }
    }

    #[test]
    fn an_ignored_test_without_a_suite_and_a_name_without_a_test_are_found() {
        let suites = [Suite { name: "one", tests: &["a::", "gone::"], ..Suite::PLAIN }];
        let tests = [test("a::quick", false), test("a::slow", true)];
        assert!(check(&suites, &tests[..1], false).is_ok());
        let error = check(&suites, &tests, true).unwrap_err().to_string();
        let faults: Vec<_> = error.lines().skip(1).collect();
        assert_eq!(faults, ["a::slow is in no suite", "gone:: of the suite one matches no test"]);
    }
}
