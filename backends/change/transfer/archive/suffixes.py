"""The file name endings of backups, by their compression."""

from __future__ import annotations

#: A new file in a directory gets the first ending of its codec. The empty codec is no compression.
_BY_CODEC = {"": (".tar",), "gzip": (".tar.gz", ".tgz"), "zstd": (".tar.zst", ".tzst")}

CODECS = tuple(filter(None, _BY_CODEC))
SUFFIXES = tuple(suffix for suffixes in _BY_CODEC.values() for suffix in suffixes)
NEW_SUFFIXES = {codec: suffixes[0] for codec, suffixes in _BY_CODEC.items()}


def codec_of(path: str) -> str:
    """Only the last extension counts, so that ``shop.gz`` is compressed too."""
    for codec, suffixes in _BY_CODEC.items():
        if path.endswith(tuple(suffix[suffix.rindex(".") :] for suffix in suffixes)):
            return codec
    return ""
