"""Saving and loading an image when the engine or the connection fails."""

from __future__ import annotations

import pytest

from backends.util.errors import BackendError, Disconnected
from tests.unit.backends.engine.engine_double import engine_double


async def endless():
    while True:
        yield b"x" * 65536


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        (b'{"errorDetail":{"message":"write /layer: no space left on device"}}\n', "The disk is full"),
        (b'{"errorDetail":{"message":"unexpected EOF"}}\n', "nexpected EOF"),
        (b'{"stream":"Loaded image ID: sha256:abc\\n"}\n{"stream":"Error unpacking image"}\n', "Error unpacking"),
    ],
)
async def test_a_load_ends_with_the_cause_although_the_engine_stops_reading(lines, cause):
    async def refuse(exchange):
        await exchange.reply(lines)
        await exchange.drop()

    async with engine_double() as double, double.engine() as engine:
        double.on("POST /images/load", refuse)
        with pytest.raises(BackendError, match=cause):
            await engine.load_image(endless())


async def test_a_cut_save_is_not_passed_on_as_a_complete_image():
    # GIVEN an engine whose connection ends in the middle of an image
    async def cut(exchange):
        await exchange.start_chunked("application/x-tar")
        await exchange.chunk(b"half")
        await exchange.drop()

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /images/sha256:abc/get", cut)
        double.on("POST /images/load", lambda exchange: exchange.hang())
        # WHEN it is loaded THEN that fails, instead of waiting for the other engine
        with pytest.raises(Disconnected):
            await engine.load_image(engine.save_image("sha256:abc"))
