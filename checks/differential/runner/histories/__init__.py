"""The histories. Each module registers its own when it is imported."""

from . import careless, data, ordinary, rollouts, sharing, upgrades  # noqa: F401
