"""Finds the differences between two sides' observations."""

import json
from collections.abc import Iterator
from typing import NamedTuple

ABSENT = object()


class Difference(NamedTuple):
    # The path of the value, with spaces between its parts.
    observation: str
    old: str
    new: str


def differences(old: object, new: object, path: tuple[str, ...] = ()) -> Iterator[Difference]:
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            yield from differences(old.get(key, ABSENT), new.get(key, ABSENT), (*path, key))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, (old_item, new_item) in enumerate(zip(old, new)):
            yield from differences(old_item, new_item, (*path, str(index)))
    elif old != new:
        yield Difference(" ".join(path), describe(old), describe(new))


def describe(value: object) -> str:
    if value is ABSENT:
        return "(absent)"
    if isinstance(value, dict):
        return "(present)"
    return value if isinstance(value, str) else json.dumps(value, sort_keys=True)
