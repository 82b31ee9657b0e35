"""Builds the tiny, statically linked executables that are the entrypoints of dnet-tui's own tasks.

A relay task runs ``entry ROOT PROGRAM [ARG…]``, which calls ``chroot(ROOT)``, then runs ``PROGRAM`` with an empty
environment. If that fails, it exits with ``EXEC_FAILED``. The task of a guard service only sleeps.

A relay task reuses an image that is already on the node. The image is untrusted, so none of its code may run. This
rules out the node's own ``chroot`` command, whose dynamic loader would read the image's ``/etc/ld.so.preload``.
Mounting over that file does not help: an image can defeat the mount with a symlink and a ``VOLUME``.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

EXEC_FAILED = 126
_LOAD_ADDRESS = 0x400000


class _Processor(NamedTuple):
    number: int
    """ELF ``e_machine``."""
    bits: int
    flags: int
    code: str
    """The machine code as a hex string, with the bytes in memory order."""
    idle_code: str
    """Likewise, for a program that sleeps until it is killed."""


_X86_64 = _Processor(
    62,
    64,
    0,
    "488b7c2410"  # mov rdi, [rsp+16]   argv[1]
    "b8a1000000"  # mov eax, 161        chroot
    "0f05"  # syscall
    "85c0"  # test eax, eax
    "7511"  # jnz exit
    "488d742418"  # lea rsi, [rsp+24]   &argv[2]
    "488b3e"  # mov rdi, [rsi]
    "31d2"  # xor edx, edx              no environment
    "b83b000000"  # mov eax, 59         execve
    "0f05"  # syscall
    "bf7e000000"  # exit: mov edi, 126
    "b83c000000"  # mov eax, 60         exit
    "0f05",  # syscall
    "b822000000"  # again: mov eax, 34  pause
    "0f05"  # syscall
    "ebf7",  # jmp again
)
_AARCH64 = _Processor(
    183,
    64,
    0,
    "e00b40f9"  # ldr x0, [sp, 16]
    "680680d2"  # mov x8, 51            chroot
    "010000d4"  # svc 0
    "c00000b5"  # cbnz x0, exit
    "e1630091"  # add x1, sp, 24
    "200040f9"  # ldr x0, [x1]
    "020080d2"  # mov x2, 0
    "a81b80d2"  # mov x8, 221           execve
    "010000d4"  # svc 0
    "c00f80d2"  # exit: mov x0, 126
    "a80b80d2"  # mov x8, 93            exit
    "010000d4",  # svc 0
    "000080d2"  # again: mov x0, 0      no descriptors
    "010080d2"  # mov x1, 0
    "020080d2"  # mov x2, 0             no timeout
    "030080d2"  # mov x3, 0             no signal mask
    "280980d2"  # mov x8, 73            ppoll, since there is no pause
    "010000d4"  # svc 0
    "faffff17",  # b again
)
_ARM = _Processor(
    40,
    32,
    0x05000000,  # EABI version 5
    "08009de5"  # ldr r0, [sp, 8]
    "3d70a0e3"  # mov r7, 61            chroot
    "000000ef"  # svc 0
    "000050e3"  # cmp r0, 0
    "0400001a"  # bne exit
    "0c108de2"  # add r1, sp, 12
    "000091e5"  # ldr r0, [r1]
    "0020a0e3"  # mov r2, 0
    "0b70a0e3"  # mov r7, 11            execve
    "000000ef"  # svc 0
    "7e00a0e3"  # exit: mov r0, 126
    "0170a0e3"  # mov r7, 1             exit
    "000000ef",  # svc 0
    "1d70a0e3"  # again: mov r7, 29     pause
    "000000ef"  # svc 0
    "fcffffea",  # b again
)
#: The machine code for each architecture. The keys are what a node reports, which is the output of ``uname -m``.
MACHINES = {"x86_64": _X86_64, "aarch64": _AARCH64, "armv6l": _ARM, "armv7l": _ARM, "armv8l": _ARM}


def executable(architecture: str) -> bytes:
    """Returns the relay task's entrypoint for ``architecture``, a key of ``MACHINES``."""
    machine = MACHINES[architecture]
    return _elf_file(machine, bytes.fromhex(machine.code))


def idle_executable(architecture: str) -> bytes:
    machine = MACHINES[architecture]
    return _elf_file(machine, bytes.fromhex(machine.idle_code))


def _elf_file(machine: _Processor, code: bytes) -> bytes:
    """See elf(5)."""
    wide = machine.bits == 64
    header = struct.Struct("<4s3B9xHHI3QI6H" if wide else "<4s3B9xHHI3II6H")
    segment = struct.Struct("<2I6Q" if wide else "<8I")
    start = header.size + 2 * segment.size

    def describe(kind: int, permissions: int, address: int, size: int) -> bytes:
        extent = (0, address, address, size, size)
        return segment.pack(kind, *((permissions, *extent) if wide else (*extent, permissions)), 0x10000)

    identity = (b"\x7fELF", 2 if wide else 1, 1, 1, 2, machine.number, 1)  # little-endian, version 1, ET_EXEC
    layout = (_LOAD_ADDRESS + start, header.size, 0, machine.flags, header.size, segment.size, 2, 0, 0, 0)
    program = describe(1, 5, _LOAD_ADDRESS, start + len(code))  # PT_LOAD: the whole file, readable and executable
    stack = describe(0x6474E551, 6, 0, 0)  # PT_GNU_STACK: not executable
    return header.pack(*identity, *layout) + program + stack + code
