"""Handles JSON requests from stdin concurrently, with one thread per request."""

import os
import threading
import traceback
from collections.abc import Callable, Iterable
from typing import Any

from backends.on_node.protocol import requests, write

#: Maximum number of concurrent requests.
MAX_CONCURRENT = 64
_slots = threading.Semaphore(MAX_CONCURRENT)


def reason(error: OSError) -> str:
    return error.strerror or str(error)


def write_part(request: "dict[str, Any]", **part: object) -> None:
    """Sends a partial response to ``request``, flagged so that the client waits for more."""
    write(dict(part, id=request["id"], more=True))


def in_parallel(function: "Callable[[Any], Any]", items: "Iterable[Any]") -> "list[Any]":
    """Calls ``function(item)`` for all items in parallel threads, and returns the results in order of completion.

    A call that raises has no result. The threads inherit the caller's network namespace.
    """
    results = []  # type: list[Any]
    threads = [threading.Thread(target=lambda one: results.append(function(one)), args=(item,)) for item in items]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return results


def serve(handle: "Callable[[dict[str, Any]], dict[str, Any]]", silence: int) -> None:
    """Calls ``handle`` for each request on stdin, and writes the result to stdout.

    ``silence`` is an idle timeout in seconds. The process exits at EOF, or when stdin has been idle for that long.
    """

    def respond(request: "dict[str, Any]") -> None:
        with _slots:
            try:
                response = handle(request)
            except OSError as error:
                response = {"problem": reason(error)}
            except Exception as error:
                response = {"problem": "%s: %s" % (type(error).__name__, error), "trace": traceback.format_exc()}
        write(dict(response, id=request["id"]))

    for request in requests(silence):
        threading.Thread(target=respond, args=(request,), daemon=True).start()
    os._exit(0)
