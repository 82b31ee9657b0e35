"""Command-line options as attributes: a class declares ``log_file = TextOption(…)``, and an instance has its value."""

from __future__ import annotations


class Option:
    """``--help`` does not list an option without ``help``."""

    def __init__(self, placeholder: str, help: str, short: str = "", choices: tuple[str, ...] = ()) -> None:
        self.placeholder, self.help, self.short, self.choices = placeholder, help, short, choices

    def __set_name__(self, owner: type, attribute: str) -> None:
        self.attribute, self.name = attribute, "--" + attribute.replace("_", "-")

    def store(self, args: object, text: str | None) -> None:
        """Stores the value, which is ``None`` if there is none. Raises ``ValueError`` with the end of a sentence."""
        setattr(args, self.attribute, self._value(args, text))

    def _value(self, args: object, text: str | None) -> object:
        return self._required(text or None)

    def _required(self, text: str | None) -> str:
        if text is None:
            raise ValueError(f"needs a value: {self.name} {self.placeholder}")
        return text


class Switch(Option):
    def __init__(self, help: str, short: str = "") -> None:
        super().__init__("", help, short)

    def __get__(self, args: object, owner: type) -> bool:
        return False

    def _value(self, args: object, text: str | None) -> bool:
        if text is not None:
            raise ValueError("takes no value")
        return True


class TextOption(Option):
    """If it is repeated, the last value counts."""

    def __get__(self, args: object, owner: type) -> str:
        return ""


class Words(TextOption):
    """Repeated values are joined by spaces."""

    def _value(self, args: object, text: str | None) -> str:
        return f"{getattr(args, self.attribute)} {self._required(text)}".strip()


class Repeated(Option):
    def __init__(self, placeholder: str, help: str, short: str = "", *, may_be_empty: bool = False) -> None:
        super().__init__(placeholder, help, short)
        self._may_be_empty = may_be_empty

    def __get__(self, args: object, owner: type) -> tuple[str, ...]:
        return ()

    def _value(self, args: object, text: str | None) -> tuple[str, ...]:
        return (*getattr(args, self.attribute), self._required(text if self._may_be_empty else text or None))


class Seconds(Option):
    def __init__(self, default: float, help: str) -> None:
        super().__init__("SECONDS", help)
        self._default = default

    def __get__(self, args: object, owner: type) -> float:
        return self._default

    def _value(self, args: object, text: str | None) -> float:
        import re

        number = r"(\d+(?:\.\d+)?)"
        match = re.fullmatch(f"(?:{number}h)?(?:{number}m)?(?:{number}s?)?", self._required(text))
        if not text or match is None:
            raise ValueError(f"takes a time such as 90s, 10m or 1h30m, not {text}")
        hours, minutes, seconds = map(float, match.groups("0"))
        if not (total := hours * 3600 + minutes * 60 + seconds):
            raise ValueError("cannot be 0")
        return total


def options_of(cls: type) -> tuple[Option, ...]:
    """Returns the options that a class declares, followed by those that it inherits."""
    attributes: dict[str, object] = {}
    for owner in cls.__mro__:
        attributes |= {name: value for name, value in vars(owner).items() if name not in attributes}
    return tuple(value for value in attributes.values() if isinstance(value, Option))
