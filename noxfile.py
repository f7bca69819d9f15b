"""The groups of steps that ``./check`` runs with nox. The steps are in ``tools/steps``, and ``./check --list`` lists them."""

import os

import nox
from tools.steps import builds, everyday, extras, quick, release, rest  # noqa: F401  # Each module registers its steps.

nox.options.default_venv_backend = "none"  # The steps share the environments that tools/steps/builds.py creates.
nox.options.allow_parallel = True
nox.options.sessions = ["quick"]
os.environ.setdefault("PROPTEST_RNG_SEED", "20260101")

# nox starts the steps of a group in this order, as far as their requirements allow.
QUICK = ["debug", "quick_rust", "quick_python", "lint", "quick_instrument", "demo"]
FIRST_HALF = ["optimised", "site", "polyglot", "quick_optimised", "slow_python", "instrument", "no_counter", "previous"]
SECOND_HALF = ["rust", "newest", "orms", "benches", "clippy", "rust_os", "pure", "kafka", "kafka_sweep"]
RELEASE = [
    "figures",
    "platforms",
    "all_thread_switches",
    "pure_commands",
    "flink",
    "all_requests",
    "all_system_calls",
    "fuzz",
]


@nox.session(name="quick", requires=QUICK)
def quick_group(session: nox.Session) -> None:
    """The default: a debug build, the linters, the quick tests and the demo."""
    session.log("The quick checks have passed. './check rest' runs the slow tests, as CI does.")


@nox.session(name="rest", requires=["optimised", *SECOND_HALF, *FIRST_HALF])
def rest_group(_: nox.Session) -> None:
    """What CI runs after the quick checks."""


@nox.session(name="all", requires=["quick", "rest"])
def all_group(_: nox.Session) -> None:
    """The quick checks and the rest."""


@nox.session(requires=FIRST_HALF)
def ci_first(_: nox.Session) -> None:
    """One half of the rest, for two machines. This machine also runs the quick checks."""


@nox.session(requires=SECOND_HALF)
def ci_second(_: nox.Session) -> None:
    """The other half of the rest."""


@nox.session(name="release", requires=RELEASE)
def release_group(_: nox.Session) -> None:
    """The long checks that CI runs only in part, or not at all."""
