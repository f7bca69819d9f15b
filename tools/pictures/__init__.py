"""The scripts that draw pictures in ``docs/images`` from real runs. Each module draws one picture."""
