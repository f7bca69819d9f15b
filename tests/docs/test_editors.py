"""What an editor knows about the package."""

# pytest: slow

import sys

import jedi
import pytest


@pytest.mark.parametrize(("typed", "method"), [("Clock().", "now"), ("Clock().now().", "to_hex")])
def test_editors_complete_methods(typed, method):
    """Jedi finds the classes behind the choice of the backend."""
    environment = jedi.create_environment(sys.executable, safe=False)
    script = jedi.Script(f"from flocktime import Clock\n{typed}", environment=environment)
    assert method in [each.name for each in script.complete()]
