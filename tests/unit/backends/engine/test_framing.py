"""Parsing of chunks, lines, frames and log lines from arbitrarily split input."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.engine.chunks import FRAME_LIMIT, Chunked, Frames, LineSplitter
from backends.engine.loglines import CUT, LINE_LIMIT, LogParser
from backends.model.api import LogLine
from backends.util.errors import BadResponse

STAMP = b"2026-11-24T10:00:00.500000000Z "
TIME = 1795514400.5
#: Piece sizes for ``cut``, which cycles through them.
SIZES = st.lists(st.integers(1, 40), min_size=1, max_size=8)


def cut(data: bytes, sizes: list[int]) -> list[bytes]:
    pieces, index = [], 0
    while data:
        size = sizes[index % len(sizes)]
        pieces.append(data[:size])
        data, index = data[size:], index + 1
    return pieces


def frame(stream: int, payload: bytes) -> bytes:
    return bytes([stream, 0, 0, 0]) + len(payload).to_bytes(4, "big") + payload


@given(st.lists(st.binary(min_size=1, max_size=60), max_size=8), SIZES)
def test_chunked_body_is_decoded_from_any_split(parts: list[bytes], sizes: list[int]) -> None:
    body = b"".join(b"%x\r\n%s\r\n" % (len(part), part) for part in parts) + b"0\r\n\r\n"
    chunked = Chunked()
    assert b"".join(chunked.feed(piece) for piece in cut(body, sizes)) == b"".join(parts)
    assert chunked.ended


def test_truncated_chunked_body_has_not_ended() -> None:
    chunked = Chunked()
    assert chunked.feed(b"5\r\nab") == b"ab"
    assert not chunked.ended


@pytest.mark.parametrize("data", [b"zz\r\n", b"-5\r\n", b"ffffffffff\r\n", b"1" * 5000])
def test_garbled_chunks_raise_bad_response(data: bytes) -> None:
    with pytest.raises(BadResponse):
        Chunked().feed(data)


@given(st.lists(st.binary(max_size=30).map(lambda b: b.replace(b"\n", b"")), max_size=8), SIZES)
def test_lines_are_reassembled_from_any_split(texts: list[bytes], sizes: list[int]) -> None:
    data = b"".join(text + b"\n" for text in texts)
    lines = LineSplitter()
    fed = [lines.feed(piece) for piece in cut(data, sizes)]
    assert b"".join(fed) == data
    assert all(not part or part.endswith(b"\n") for part in fed)


@given(st.lists(st.tuples(st.sampled_from([1, 2]), st.binary(max_size=50)), max_size=8), SIZES)
def test_frames_are_reassembled_from_any_split(sent: list[tuple[int, bytes]], sizes: list[int]) -> None:
    data = b"".join(frame(stream, payload) for stream, payload in sent)
    frames = Frames()
    got = [parsed for piece in cut(data, sizes) for parsed in frames.feed(piece)]
    assert got == [("stdout" if stream == 1 else "stderr", payload) for stream, payload in sent]


def test_garbled_frame_raises_bad_response() -> None:
    with pytest.raises(BadResponse):
        Frames().feed(b"HTTP/1.1 500")


@given(SIZES)
def test_a_multiplexed_log(sizes: list[int]) -> None:
    data = frame(1, STAMP + b"out\n") + frame(2, STAMP + "grün\n".encode())
    parser = LogParser("c1")
    lines = [line for piece in cut(data, sizes) for line in parser.feed(piece)]
    assert lines == [LogLine(TIME, "stdout", "out", "c1"), LogLine(TIME, "stderr", "grün", "c1")]


@given(SIZES)
def test_tty_log(sizes: list[int]) -> None:
    data = STAMP + b"one\r\n" + STAMP + b"two\r\n"
    parser = LogParser("c1")
    lines = [line for piece in cut(data, sizes) for line in parser.feed(piece)]
    assert lines == [LogLine(TIME, "stdout", "one", "c1"), LogLine(TIME, "stdout", "two", "c1")]


def test_invalid_utf8_is_replaced() -> None:
    (line,) = LogParser().feed(frame(1, STAMP + b"a\xffb\n"))
    assert line.text == "a�b"


def test_a_line_in_several_frames_is_joined_and_keeps_its_first_time() -> None:
    later = b"2026-11-24T10:00:09.000000000Z "
    parser = LogParser()
    assert parser.feed(frame(1, STAMP + b"x" * 16384)) == []
    # a line of the other stream in between is not mixed in
    (other,) = parser.feed(frame(2, STAMP + b"err\n"))
    (line,) = parser.feed(frame(1, later + b"end\n"))
    assert other.text == "err"
    assert (line.text, line.time) == ("x" * 16384 + "end", TIME)


def chunked(*messages: bytes) -> bytes:
    return b"".join(b"%x\r\n%s\r\n" % (len(message), message) for message in messages)


def unchunked(parser: LogParser, data: bytes, sizes: list[int]) -> list[LogLine]:
    """Parses chunked data as a stream's thread does, in pieces of such sizes."""
    chunks, lines = Chunked(), []
    for piece in cut(data, sizes):
        body = chunks.feed(piece)
        lines += parser.feed(body, chunks.ends)
    return lines


@pytest.mark.parametrize("details", [b"", b"com.docker.swarm.task.id=c1 "])
@given(SIZES.map(lambda sizes: [size * 997 for size in sizes]))
def test_long_tty_line_is_joined(details: bytes, sizes: list[int]) -> None:
    # GIVEN a line that the engine splits into parts, each with its own timestamp and details
    parts = (b"x" * 16384, b"y" * 16384, b"end\r\n")
    parser = LogParser("c1", details=bool(details))
    (line,) = unchunked(parser, chunked(*(STAMP + details + part for part in parts)), sizes)
    assert (line.text, line.source) == ("x" * 16384 + "y" * 16384 + "end", "c1")


@pytest.mark.parametrize("terminal", [True, False])
@given(SIZES)
def test_message_without_a_newline_is_emitted_immediately(terminal: bool, sizes: list[int]) -> None:
    # GIVEN two programs that exit without a final newline, so that the next timestamp follows directly
    messages = [STAMP + text for text in (b"starting\n", b"fatal: no config", b"starting\n", b"fatal: no disk")]
    data = chunked(*(message if terminal else frame(1, message) for message in messages))
    # THEN each message is a separate line, including the last, although the log is still open
    lines = unchunked(LogParser(), data, sizes)
    assert [line.text for line in lines] == ["starting", "fatal: no config", "starting", "fatal: no disk"]
    assert {line.time for line in lines} == {TIME}


def test_chunk_boundaries_from_a_proxy_do_not_split_lines() -> None:
    parser = LogParser()
    data = STAMP + b"one line\n"
    assert parser.feed(data + data, [len(STAMP) + 3, len(data) + 10]) == [LogLine(TIME, "stdout", "one line")] * 2


@pytest.mark.parametrize(
    "stamp",
    [
        "2026-11-24T12:00:00.5+02:00",
        "2026-11-24T10:00:00.500000000Z",
        "2026-11-24T04:30:00.500-05:30",
        "2026-11-25T00:00:00.5+14:00",
    ],
)
def test_timestamp_may_have_any_time_zone(stamp: str) -> None:
    (line,) = LogParser().feed(frame(1, stamp.encode() + b" 2026-11-24T00:00:00Z x\n"))
    assert (line.time, line.nanos, line.text) == (TIME, 500_000_000, "2026-11-24T00:00:00Z x")


def test_lines_of_one_message_share_its_timestamp() -> None:
    lines = LogParser("c1").feed(frame(1, STAMP + b"one\ntwo\n"))
    assert lines == [LogLine(TIME, "stdout", "one", "c1"), LogLine(TIME, "stdout", "two", "c1")]


@pytest.mark.parametrize("terminal", [True, False])
@pytest.mark.parametrize("size", [LINE_LIMIT, LINE_LIMIT + 1, FRAME_LIMIT - 31, FRAME_LIMIT, 3 * FRAME_LIMIT])
def test_a_line_in_one_message_is_cut_at_the_limit(terminal: bool, size: int) -> None:
    messages = [STAMP + b"x" * size + b"\n", STAMP + b"next\n"]
    data = chunked(*(message if terminal else frame(1, message) for message in messages))
    texts = [line.text for line in unchunked(LogParser(), data, [50_000])]
    assert texts == ["x" * LINE_LIMIT + (CUT if size > LINE_LIMIT else ""), "next"]


def test_an_endless_line_is_shown_cut_before_it_ends() -> None:
    parser = LogParser()
    (line,) = [line for _ in range(200) for line in parser.feed(frame(1, STAMP + "€".encode() * 6000))]
    assert line.text == "€" * (LINE_LIMIT // 3) + CUT
    assert parser.finish() == []


def test_a_long_progress_bar_keeps_its_last_state() -> None:
    data = b"".join(b"\rload %d" % number for number in range(30_000)) + b"\n"
    parser = LogParser()
    lines = [line for part in cut(data, [16384]) for line in parser.feed(frame(1, STAMP + part))]
    assert max(len(line.text) for line in lines) <= LINE_LIMIT
    assert "\r".join(line.text for line in lines) + "\n" == data.decode()


def test_output_of_a_command_in_a_large_frame_is_passed_on_whole() -> None:
    payload, frames = bytes(range(256)) * 10_000, Frames()
    pieces = [piece for part in cut(frame(2, payload) + frame(1, b"end"), [50_000]) for piece in frames.feed(part)]
    assert b"".join(data for stream, data in pieces if stream == "stderr") == payload
    assert pieces[-1] == ("stdout", b"end")
    assert max(len(data) for _, data in pieces) <= FRAME_LIMIT


def test_oversized_json_line_raises_bad_response() -> None:
    lines = LineSplitter()
    lines.feed(bytes(16 * 1024 * 1024))
    with pytest.raises(BadResponse, match="over 16 MiB"):
        lines.feed(b"x")


@pytest.mark.parametrize("data", [frame(1, STAMP + b"x" * 16384), STAMP + b"unfinished"])
def test_finish_emits_the_incomplete_line(data: bytes) -> None:
    parser = LogParser()
    assert parser.feed(data) == []
    assert [line.text for line in parser.finish()] == [data.rpartition(b" ")[2].decode()]
    assert parser.finish() == []


def test_details_name_task_and_node() -> None:
    details = b"com.docker.swarm.node.id=n1,com.docker.swarm.service.id=s1,com.docker.swarm.task.id=t1,app=a%2Cb "
    data = frame(1, STAMP + details + b"hello world\n")
    assert LogParser(details=True).feed(data) == [LogLine(TIME, "stdout", "hello world", "t1", "n1")]
    (line,) = LogParser(details=True, keep_details=True).feed(data)
    assert line.text == "app=a,b hello world"


def test_a_line_without_a_stamp_has_no_time() -> None:
    (line,) = LogParser().feed(frame(1, b"error from daemon in stream\n"))
    assert (line.time, line.text) == (None, "error from daemon in stream")


def test_invalid_timestamp_stays_in_the_text() -> None:
    (line,) = LogParser().feed(frame(1, b"2026-99-99T99:99:99Z x\n"))
    assert (line.time, line.text) == (None, "2026-99-99T99:99:99Z x")
