"""A patch that makes asyncssh send runs of channel data with fewer copies and system calls."""

from __future__ import annotations

import os
import struct
from typing import Any

from asyncssh.channel import SSHChannel
from asyncssh.constants import MSG_CHANNEL_DATA
from asyncssh.encryption import GCMEncryption
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

#: Less data than this is left to asyncssh.
_MIN_BYTES = 32 * 1024
_flush = SSHChannel._flush_send_buf


def install() -> None:
    SSHChannel._flush_send_buf = _flush_at_once  # type: ignore[method-assign]


def _flush_at_once(self: Any) -> None:
    """Sends a channel's packets with one write instead of one each."""
    connection = self._conn
    if self._send_buf_len <= _MIN_BYTES or connection is None or "_send" in vars(connection):
        _flush(self)
        return
    packets: list[bytes] = []
    connection._send = packets.append
    try:
        if self._send_chan is not None and _can_send_directly(connection):
            _send_full_packets(self, connection)
        _flush(self)
    finally:
        del connection._send
        connection._send(b"".join(packets))


def _can_send_directly(connection: Any) -> bool:
    if not isinstance(connection._send_encryption, GCMEncryption) or connection._compressor:
        return False
    if not connection._auth_complete or not connection._kex_complete:
        return False
    # asyncssh queues packets while the socket is full. Ours must not overtake them.
    return not (connection._deferred_packets or connection._send_paused or connection._send_yielded)


def _send_full_packets(channel: Any, connection: Any) -> None:
    """Sends the first buffer except for its last packet, with which asyncssh starts a key exchange if one is due."""
    (buffer, datatype), size = channel._send_buf[0], channel._send_pktsize
    if datatype is not None or not size:
        return
    count = max(min(len(buffer), channel._send_window) - 1, 0) // size
    padding = 4 + -(10 + size + 4) % 16
    length = (10 + size + padding).to_bytes(4)
    header = struct.pack(">BBLL", padding, MSG_CHANNEL_DATA, channel._send_chan, size)
    cipher, noise = connection._send_encryption._cipher, os.urandom(count * padding)
    encrypt = AESGCM(cipher._key).encrypt
    with memoryview(buffer) as view:
        for n in range(count):
            packet = b"".join((header, view[n * size : (n + 1) * size], noise[n * padding : (n + 1) * padding]))
            connection._send(length)
            connection._send(encrypt(cipher._iv, packet, length))
            cipher._update_iv()
    del buffer[: count * size]
    channel._send_buf_len -= count * size
    channel._send_window -= count * size
    connection._send_seq = (connection._send_seq + count) & 0xFFFFFFFF
    connection._rekey_bytes_sent += count * int.from_bytes(length)
    connection._rekey_packets_sent += count
