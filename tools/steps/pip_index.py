"""Translates pip's index settings for uv, which does not read them. Variables that are set already take precedence."""

import ast
from collections.abc import Mapping

VARIABLES = {
    "index-url": "UV_INDEX_URL",  # a UV_DEFAULT_INDEX of the user overrides this variable
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "trusted-host": "UV_INSECURE_HOST",
    "cert": "SSL_CERT_FILE",
    "client-cert": "SSL_CLIENT_CERT",
    "proxy": "ALL_PROXY",
}

#: The sections that ``pip install`` reads. A later section overrides an earlier section.
SECTIONS = ("global", "install", ":env:")


def variables(listing: str, environment: Mapping[str, str]) -> dict[str, str]:
    """The variables to add to an environment, for an output of ``pip config list``."""
    settings = dict(line.split("=", 1) for line in listing.splitlines() if "=" in line)
    found = {}
    for section in SECTIONS:
        for option, name in VARIABLES.items():
            if value := ast.literal_eval(settings.get(f"{section}.{option}", "''")):
                found[name] = value.strip().replace("\n", " ")
    if "UV_EXTRA_INDEX_URL" in found:
        # pip searches all indexes. uv would stop at the first index that has the package, even without the pinned version.
        found["UV_INDEX_STRATEGY"] = "unsafe-first-match"
    return {name: value for name, value in found.items() if name not in environment}
