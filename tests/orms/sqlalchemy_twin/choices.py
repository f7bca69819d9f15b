"""The random decisions of one statement. They must not depend on which twin runs it."""

from itertools import count
from random import Random


class Choices:
    """Two consecutive seeds give the same statement with other constants, so the second comes from SQLAlchemy's cache."""

    def __init__(self, seed):
        self._shape = Random(seed // 2)
        self.constants = Random(seed)
        self._names = count()
        #: The results of ``form``, and all results that it could have had.
        self.taken, self.offered = set(), set()

    def pick(self, *choices):
        return self._shape.choice(choices)

    def form(self, topic, *names):
        """Pick a name. The test checks that a statement has succeeded with each name."""
        name = self.pick(*names)
        self.offered.update((topic, each) for each in names)
        self.taken.add((topic, name))
        return name

    def one_in(self, chances):
        return self._shape.randrange(chances) == 0

    def number(self):
        return self.constants.randrange(4)

    def new_name(self):
        return f"a{next(self._names)}"
