# ruff: noqa: E501 (the rows of a table)
from __future__ import annotations

from backends.diagnosis.why.causes import ServiceCause, TaskStage
from scripts.reference import table

_INTRODUCTION = """# Why a service does not work

[`w` and `dnet-tui why`](../troubleshooting.md#a-service-is-down) report these causes.
With `--json`, `cause` is the ID and `stage` the heading, or `running` for any cause that an examination finds.

## How a log is read

`why` reads the last 400 lines of the task's log, and splits them into records: JSON, logfmt, lines with a level, and stack traces
with their causes. It passes over shutdown messages, the errors of a server's clients, and errors that a task of the service also
logged while it ran for over a minute. It never quotes a line of your config that the error does not quote itself.

## How a running program is examined

Up to three replicas of a named service are examined, or one each of 20 members of a stack or project. Reads end after about two
seconds, or a second later than `--timeout`.

|Check|It is a problem if|It is only noticed if|
|--|--|--|
|TCP ports that are published, or in a label of Traefik or Caddy|One listens only on loopback, or nothing listens on any.|Another one works, or the program started less than a minute ago and has not said that it is ready.|
|Log of the last ten minutes|An error has come twice, and files, sockets or networks confirm its cause. Or it keeps coming, with no recovery after it.|It has stopped without a recovery, the program dismisses it, a client may be at fault, or as many requests succeed.|
|Services named in variables, the command or a config|One is down, shares no network or does not listen on that port. This is only probable.||
|Writable mounts|One is read-only, has no free inode, or has under 1% and 64 MiB free.|Under 5% is free.|
|Memory, without cached files|It uses 90% of its limit.||
|CPU|It has been throttled in half of at least ten busy seconds, and still is.|It has been throttled in a quarter.|
|Health check|It has failed twice in a row.|It has failed once.|

UDP ports and the host network are not checked. A fault that leaves none of these traces is not found; [trace](../trace.md) tests
the path to the program."""


def page() -> str:
    header, sections = ("Cause", "Symptom", "Confirmed by", "Fix"), []
    for stage in TaskStage:
        specs = (cause.spec for cause in ServiceCause if cause.spec.stage is stage)
        rows = ((f"`{spec.id}`", spec.symptom, spec.check, spec.fix) for spec in specs)
        sections.append(f"## {stage.capitalize()}\n\n{table(header, rows)}")
    return "\n\n".join((_INTRODUCTION, *sections)) + "\n"
