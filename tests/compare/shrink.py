"""Reduces an input to the part that causes a difference."""

from typing import Any, Callable, Collection, TypeVar

T = TypeVar("T")


def shrink_list(items: list[T], differs: Callable[[list[T]], bool]) -> list[T]:
    """Drops halves, then quarters, down to single items, while `differs` holds for the rest."""
    size = len(items)
    while size:
        size, start = (size + 1) // 2, 0
        while start < len(items):
            rest = items[:start] + items[start + size:]
            if differs(rest):
                items = rest
            else:
                start += size
        if size == 1:
            break
    return items


def shrink_json(value: Any, differs: Callable[[Any], bool], keep: Collection[str] = ()) -> Any:
    """A copy without the members and elements, at any depth, that `differs` does not need. Members in `keep` stay."""
    if isinstance(value, list):
        items = list(shrink_list(value, differs))
        for i, item in enumerate(items):
            items[i] = shrink_json(item, lambda part: differs([*items[:i], part, *items[i + 1:]]), keep)
        return items
    if isinstance(value, dict):
        def only(keys: list[str]) -> dict[str, Any]:
            return {k: v for k, v in value.items() if k in keep or k in keys}
        members = only(shrink_list([k for k in value if k not in keep], lambda keys: differs(only(keys))))
        for key, member in members.items():
            members[key] = shrink_json(member, lambda part: differs({**members, key: part}), keep)
        return members
    return value
