"""Options of a packet capture: which packets to capture, and how many bytes of each."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

#: Default number of bytes captured per packet.
DEFAULT_SNAPLEN = 96


@dataclass(frozen=True, slots=True)
class CaptureOptions:
    port: int = 0
    """The port to capture; 0 captures all ports."""
    protocol: str = ""
    snaplen: int = DEFAULT_SNAPLEN
    """Bytes captured per packet."""

    @classmethod
    def of(cls, port: str = "", snaplen: str = "") -> CaptureOptions:
        """Builds the options of a packet capture from text that the user typed.

        ``port`` looks like ``3306`` or ``53/udp``. ``snaplen`` is the number of bytes to keep of each packet. If either
        is invalid, raises ``ValueError`` with a message for the user.
        """
        number, slash, protocol = port.partition("/")
        valid_protocol = protocol in ("tcp", "udp") if slash else True
        if port and not (number.isascii() and number.isdecimal() and 0 < int(number) < 65536 and valid_protocol):
            raise ValueError(f"{port} is not a valid port; examples: 3306, 53/udp")
        if snaplen and not (snaplen.isascii() and snaplen.isdecimal() and 60 <= int(snaplen) <= 65535):
            raise ValueError(f"{snaplen} is not a valid number of bytes per packet; use 60 to 65535")
        return cls(int(number or 0), protocol, int(snaplen or DEFAULT_SNAPLEN))

    @classmethod
    def parse(cls, args: Sequence[str]) -> tuple[list[str], CaptureOptions]:
        """Parses the arguments of a packet capture command, such as ``web db --port 3306``.

        Returns the positional arguments (``web`` and ``db``), which say whose traffic to capture, and the parsed
        options. Raises ``ValueError`` for a bad option.
        """
        names, values = list[str](), {"--port": "", "--bytes": ""}
        rest = [part for word in args for part in (word.split("=", 1) if word.startswith("--") else (word,))]
        while rest:
            arg = rest.pop(0)
            if not arg.startswith("-"):
                names.append(arg)
            elif arg not in values or not rest:
                raise ValueError(
                    f"{arg} needs a value" if arg in values else f"unknown option {arg}; use --port or --bytes"
                )
            else:
                values[arg] = rest.pop(0)
        return names, cls.of(*values.values())

    def __str__(self) -> str:
        """Formats the options as command-line flags."""
        port = f"--port {self.port}{f'/{self.protocol}' if self.protocol else ''}" if self.port else ""
        return f"{port} {f'--bytes {self.snaplen}' if self.snaplen != DEFAULT_SNAPLEN else ''}".strip()
