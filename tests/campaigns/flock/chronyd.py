"""A chrony server and its clients on simulated hosts.

Every ``chronyd`` runs with ``-x``, so it never adjusts the machine's clock. It only tracks the correction that it would apply.
"""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.campaigns.flock.daemons import Daemons

__all__ = ["Chronyd"]

#: The columns of ``chronyc -c tracking`` that contain the correction in seconds and the leap status.
CORRECTION, LEAP_STATUS = 4, 13


class Chronyd:
    """A ``chronyd -x`` that reads no default configuration and takes commands on a private socket only."""

    def __init__(self, name: str, prefix: Sequence[str], directives: Sequence[str], daemons: Daemons) -> None:
        self._socket = daemons.directory / f"{name}.sock"
        private = ["cmdport 0", f"bindcmdaddress {self._socket}", f"pidfile {daemons.directory / name}.pid"]
        config = daemons.directory / f"{name}.conf"
        config.write_text("\n".join([*directives, *private, ""]))
        daemons.start(*prefix, "chronyd", "-x", "-d", "-4", "-u", "root", "-f", str(config), creates=self._socket)

    def offset_ns(self) -> int | None:
        """Return chrony's time minus the OS clock, or ``None`` if chrony is not synchronised."""
        command = ["chronyc", "-n", "-c", "-h", str(self._socket), "tracking"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
        if done.returncode != 0:
            raise HarnessError(f"{' '.join(command)}: {done.stdout.strip()} {done.stderr.strip()}")
        columns = done.stdout.strip().split(",")
        return round(float(columns[CORRECTION]) * 1e9) if columns[LEAP_STATUS] == "Normal" else None
