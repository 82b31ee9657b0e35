"""Traces a URL to the task that serves it: DNS, the published port, TLS, the reverse proxy and the backend."""

from backends.diagnosis.trace.url.address import TracedUrl, parse_url
from backends.diagnosis.trace.url.run import trace_url

__all__ = ["TracedUrl", "parse_url", "trace_url"]
