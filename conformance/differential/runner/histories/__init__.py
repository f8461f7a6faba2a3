"""The histories. Each module registers its own when it is imported."""

from . import careless, data, ordinary, sharing, upgrades  # noqa: F401
