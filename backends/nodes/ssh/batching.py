"""Patches that make asyncssh handle runs of channel data with fewer copies and system calls."""

from __future__ import annotations

import os
import struct
from typing import Any

from asyncssh.channel import SSHChannel
from asyncssh.connection import SSHConnection
from asyncssh.constants import MSG_CHANNEL_DATA
from asyncssh.encryption import GCMEncryption
from asyncssh.misc import ProtocolError
from asyncssh.packet import PacketDecodeError, SSHPacket
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

#: Less data than this is left to asyncssh.
_MIN_BYTES = 32 * 1024
_TAG = 16
_receive_header, _flush = SSHConnection._recv_pkthdr, SSHChannel._flush_send_buf


def install() -> None:
    SSHConnection._recv_pkthdr = _receive  # type: ignore[method-assign]
    SSHChannel._flush_send_buf = _flush_at_once  # type: ignore[method-assign]


def _receive(self: Any) -> bool:
    is_plain_gcm = isinstance(self._recv_encryption, GCMEncryption) and not self._decompressor
    if len(self._inpbuf) >= _MIN_BYTES and is_plain_gcm and self._auth_final and self._kex_complete:
        _deliver_channel_data(self)
    return _receive_header(self)


def _deliver_channel_data(connection: Any) -> None:
    """Consumes the authentic data packets (RFC 5647) at the start of the input, and leaves all else to asyncssh.

    asyncssh would copy the whole remaining input twice per packet.
    """
    cipher, rest = connection._recv_encryption._cipher, memoryview(connection._inpbuf)
    decrypt = AESGCM(cipher._key).decrypt
    try:
        while (size := int.from_bytes(rest[:4])) <= min(len(rest) - 4 - _TAG, connection._max_recv_pktlen):
            packet = decrypt(cipher._iv, rest[4 : 4 + size + _TAG], rest[:4])
            channel = connection._channels.get(int.from_bytes(packet[2:6]))
            if size < 6 or packet[1] != MSG_CHANNEL_DATA or channel is None:
                break
            cipher._update_iv()
            rest, sequence = rest[4 + size + _TAG :], connection._recv_seq
            channel._process_data(MSG_CHANNEL_DATA, sequence, SSHPacket(packet[6 : -packet[0]]))
            connection._finish_recv_packet(MSG_CHANNEL_DATA, sequence)
    except InvalidTag:
        pass  # asyncssh rejects the packet too, and disconnects
    except PacketDecodeError as error:
        raise ProtocolError(str(error)) from None
    finally:
        connection._inpbuf = connection._inpbuf[len(connection._inpbuf) - len(rest) :]


def _flush_at_once(self: Any) -> None:
    """Sends a channel's packets with one write instead of one each."""
    connection = self._conn
    if self._send_buf_len <= _MIN_BYTES or connection is None or "_send" in vars(connection):
        _flush(self)
        return
    packets: list[bytes] = []
    connection._send = packets.append
    try:
        is_plain_gcm = isinstance(connection._send_encryption, GCMEncryption) and not connection._compressor
        if is_plain_gcm and connection._auth_complete and connection._kex_complete and self._send_chan is not None:
            _send_full_packets(self, connection)
        _flush(self)
    finally:
        del connection._send
        connection._send(b"".join(packets))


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
