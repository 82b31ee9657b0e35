"""The user's home, configuration, state and cache directories.

Import as little as possible, and only from the standard library: this module is loaded in the first milliseconds of
startup.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

_APP_NAME = "dnet-tui"


def home(environ: Mapping[str, str] | None = None) -> str:
    """Returns the user's home directory, normally ``$HOME``.

    ``HOME`` may be unset, for example in a systemd unit. If it is unset or relative, the directory comes from the
    password database. The last resort is ``/``.
    """
    configured = (os.environ if environ is None else environ).get("HOME", "")
    if os.path.isabs(configured):
        return configured
    import pwd

    try:
        return pwd.getpwuid(os.getuid()).pw_dir or "/"
    except KeyError:
        return "/"


def expand(path: str, environ: Mapping[str, str] | None = None) -> str:
    """Expands ``~`` and ``~user`` in a path."""
    if path == "~" or path.startswith("~/"):
        return home(environ).rstrip("/") + path[1:] or "/"
    return os.path.expanduser(path)


def abbreviate(path: str) -> str:
    """Replaces the home directory in a path with ``~``."""
    home_dir = home()
    return f"~{path[len(home_dir) :]}" if home_dir != "/" and path.startswith(f"{home_dir}/") else path


def config_file(environ: Mapping[str, str] | None = None) -> str:
    """Returns the configuration file: ``DNET_TUI_CONFIG``, else ``dnet-tui/config.toml`` in ``XDG_CONFIG_HOME``."""
    configured = (os.environ if environ is None else environ).get("DNET_TUI_CONFIG", "")
    return expand(configured, environ) or os.path.join(_folder("XDG_CONFIG_HOME", ".config", environ), "config.toml")


def state(environ: Mapping[str, str] | None = None) -> str:
    """Returns dnet-tui's state directory, by default ``~/.local/state/dnet-tui``.

    It holds files such as the command history and logs. ``XDG_STATE_HOME`` overrides ``~/.local/state``.
    """
    return _folder("XDG_STATE_HOME", ".local/state", environ)


def cache() -> str:
    """Returns the directory for cached Python bytecode, under ``XDG_CACHE_HOME``."""
    return _folder("XDG_CACHE_HOME", ".cache", None)


def make_private(path: str) -> bool:
    """Creates a directory if needed, and returns whether this user owns it and no one else can write to it.

    If the nearest existing parent belongs to another user, returns ``False`` and creates nothing. This can happen under
    sudo, when ``HOME`` still points to the invoking user's home.
    """
    ancestor = os.path.dirname(path)
    try:
        while not os.path.exists(ancestor):
            ancestor = os.path.dirname(ancestor)
        if os.stat(ancestor).st_uid != os.geteuid():
            return False
        os.makedirs(path, mode=0o700, exist_ok=True)
        status = os.stat(path)
    except OSError:
        return False
    return status.st_uid == os.geteuid() and not status.st_mode & 0o022


def _folder(variable: str, default: str, environ: Mapping[str, str] | None) -> str:
    configured = (os.environ if environ is None else environ).get(variable, "")
    # The XDG specification requires relative paths to be ignored.
    return os.path.join(configured if os.path.isabs(configured) else os.path.join(home(environ), default), _APP_NAME)


def write_private(path: str | os.PathLike[str], text: str, *, durable: bool = False) -> None:
    """Atomically writes a file that only its owner can access. Raises ``OSError``.

    A missing parent directory is created, also with owner-only permissions. ``durable`` waits for the disk.
    """
    path = os.fspath(path)
    os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
    new = f"{path}.{os.getpid()}"
    try:
        handle = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600)
        with open(handle, "w", encoding="utf-8") as file:
            os.fchmod(handle, 0o600)
            file.write(text)
            if durable:
                file.flush()
                os.fsync(handle)
        os.replace(new, path)
        if durable:
            folder = os.open(os.path.dirname(path), os.O_RDONLY)
            try:
                os.fsync(folder)
            finally:
                os.close(folder)
    finally:
        if os.path.lexists(new):
            os.unlink(new)


def write_error_message(path: str, error: OSError) -> str:
    """Returns the message for a failed write, with a suggested fix if the file is in the state directory."""
    folder = state()
    if not path.startswith(f"{folder}/"):
        return f"{path} cannot be written: {error.strerror or error}."
    return (
        f"The state directory {folder} cannot be written: {error.strerror or error}. "
        "Set XDG_STATE_HOME to use another directory."
    )


def file_system_type(path: str, mounts: str = "/proc/self/mounts") -> str:
    """Returns the type of the file system that holds ``path``, such as ``nfs4``; empty if it is unknown."""
    try:
        with open(mounts, encoding="utf-8", errors="surrogateescape") as file:
            types = {fields[1].replace("\\040", " "): fields[2] for fields in map(str.split, file)}
    except OSError:
        return ""
    path = os.path.realpath(path)
    while path not in types and path != "/":
        path = os.path.dirname(path)
    return types.get(path, "")
