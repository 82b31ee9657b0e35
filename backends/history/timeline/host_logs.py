"""The shell command that reads a node's boot time and logs, and the format of its output.

Each line of the output starts with a keyword::

    dnet-tui-logs 1
    boot 1767130000                 the last boot, in seconds since the epoch
    host worker-1 +0100             the host name and the time zone
    option log-level=warn           a dockerd setting that affects its log level
    log engine journal              starts a log, ``engine`` or ``kernel``; from ``journal``, ``file``, ``denied``
                                    or ``none``
    first 1767000000.000000 ...     the log's oldest line
    complete                        absent if the oldest of the following lines were dropped
    line 1 1767130010.500000 ...    the number of similar lines that this one represents, then the line
    end
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone

from msgspec.structs import replace

from backends.history.timeline.log_messages import ENGINE_FILTER, KERNEL_FILTER
from backends.model import Value
from backends.model.wire import rfc3339
from backends.util.errors import BadResponse
from backends.util.quoting import command_line

MARKER = "dnet-tui-logs 1"

#: An awk program that drops repetitive log lines. After 20 similar lines, it keeps only the first and last per ten
#: minutes or so, or per minute if the period is ``recent``. It shortens long lines only between words and fields,
#: because a secret that is separated from its name would not be redacted.
_THIN = """
function flush(k) { for (k in held) print "line", skipped[k], held[k]; split("", held); split("", skipped) }
BEGIN { print "complete" }
{
  period = substr($0, 1, recent + ($0 ~ /^time=/ ? 21 : $0 ~ /^[0-9]+-/ ? 15 : $0 ~ /^[0-9]/ ? 7 : 11));
  if (period != current) { flush(); split("", started); current = period }
  key = match($0, wanted) ? substr($0, RSTART, RLENGTH) : "";
  if (match($0, /(service.id|container)"?[=:]"?[a-z0-9]+|,task=[^,]*/)) key = key substr($0, RSTART, RLENGTH);
  if (length($0) > 2000) {
    rest = ($0 ~ /[Nn]o space left on device/ ? "no space left on device" : "");
    if (match($0, /( module=|","level":).*/)) rest = rest substr($0, RSTART, 400);
    $0 = substr($0, 1, 300); sub(/[^ ]*$/, ""); $0 = $0 " ... " rest
  }
  if (++seen[key] <= 20 || !(key in started)) print "line", 1, $0; else { held[key] = $0; skipped[key]++ }
  started[key] = 1
}
END { flush() }
"""
#: In dockerd's command line or in daemon.json: a log level above ``info``, and debug mode, which overrides it.
_LEVEL_OPTIONS = '(log-level"?| -l)[=: ]*"?(warn|error|fatal|panic)| -D | --debug(=true)? |"debug" *: *true'
#: Arguments: the start and end of the period, its age in minutes, ``sudo -n`` or nothing, the root directory, the two
#: filters, ``_THIN`` and ``_LEVEL_OPTIONS``. Containers that log to the journal use another transport than the engine.
#: A syslog file without a recent line may be one that nothing writes any more. Without a known PID file, the
#: engine is root's dockerd outside any container. ``hidepid`` may hide its command line.
_SCRIPT = f"""
export LC_ALL=C PATH="$PATH:/usr/bin:/bin";
since=$1 until=$2 minutes=$3 sudo=$4 logs=$5/var/log config=$5/etc/docker/daemon.json thin=$8;
echo {MARKER}; sed -n "s/^btime/boot/p" /proc/stat; echo host "$(uname -n)" "$(date +%z)";
journal() {{ $as journalctl --system -q --no-pager -a -o short-unix "$@" 2>/dev/null | grep -a "^[0-9]"; }};
show() {{
  reader=cat; [ -r "$1" ] || reader="$sudo cat";
  case $1 in *.gz) $reader "$1" | gzip -dc;; *.xz) $reader "$1" | xz -dc;; *.zst) $reader "$1" | zstd -dc;;
  *.bz2) $reader "$1" | bzip2 -dc;; *) $reader "$1";; esac 2>/dev/null;
}};
keep() {{ grep -aE "$wanted" | awk -v wanted="$wanted" -v recent=$((minutes < 35)) "$thin" | tail -c "$bytes"; }};
from_files() {{
  for name in $names; do
    files=$(ls -dtrL "$logs/$name" "$logs/$name"[.-][0-9]* 2>/dev/null); [ "$files" ] || continue;
    oldest= recent=;
    for file in $files; do
      [ -s "$file" ] || continue;
      line=$(show "$file" | head -n 1 | cut -c 1-200);
      if [ -z "$line" ]; then missing=denied oldest= recent=; continue; fi;
      oldest=${{oldest:-$line}};
      [ -z "$(find -L "$file" -mmin "-$minutes")" ] || recent="$recent $file";
    done;
    [ "$oldest" ] || continue;
    [ "$recent" ] || [ $name = docker.log ] || continue;
    case $name in docker.log|kern.log) ;; *)
      for file in $files; do show "$file"; done | grep -aqE "$program" || continue;; esac;
    echo log "$log" file; printf "first %s" "$oldest"; echo;
    for file in $recent; do show "$file"; done | keep; return 0;
  done;
  return 1;
}};
read_log() {{
  log=$1 wanted=$2 bytes=$3 program=$4 names=$5 missing=none; shift 5;
  [ "$start" ] && [ "$(journal "$@" -n 1)" ] && found=1 || found=;
  if [ "$found" ] && [ "${{start%%.*}}" -le "$since" ] || ! from_files; then
    if [ "$found" ]; then
      echo log "$log" journal; echo first "$start"; journal "$@" --since "@$since" --until "@$until" | keep;
    else
      [ "$start" ] || [ ! -d /run/systemd/journal ] || missing=denied; echo log "$log" $missing;
    fi;
  fi;
}};
engines() {{
  grep -hs . "$1"/var/run/docker.pid "$1"/var/run/snap.docker*/docker.pid;
  grep -lsx dockerd "$1"/proc/[0-9]*/comm | while read -r file; do file=${{file%/comm}};
    [ "$(grep -csE "^(Uid:.0|NSpid:.[0-9]+$)" "$file/status")" != 2 ] || echo "${{file##*/}}"; done;
}};
options=; for pid in $(engines "$5"); do
  options=$(cat "/proc/$pid/cmdline" 2>/dev/null | tr -c " -~" "|"); [ -z "$options" ] || break; done;
case $options in *--config-file*) config=${{options##*--config-file?}}; config=${{config%%"|"*}};
  case $config in /*) ;; *) config=/proc/$pid/cwd/$config;; esac;;
"") [ ! -e "$5/var/run/snap.docker/docker.pid" ] || config=$5/var/snap/docker/current/config/daemon.json;; esac;
{{ echo "$options"; [ ! -e "$config" ] || show "$config"; }} | tr -c " -z" " " | grep -ioE "$9" | sed "s/^/option /";
for as in "" "$sudo"; do start=$(journal | head -n 1 | cut -d " " -f 1); [ -z "$start" ] || break; done;
read_log engine "$6" 190000 " (docker.)?dockerd[^a-z]" "docker.log daemon.log syslog messages"
  _TRANSPORT=stdout SYSLOG_IDENTIFIER=dockerd SYSLOG_IDENTIFIER=docker.dockerd;
read_log kernel "$7" 60000 " kernel: " "kern.log syslog messages" _TRANSPORT=kernel;
echo end
"""
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_STAMP = re.compile(
    rf"(\d{{9,11}}\.\d+)|(\d{{4}}-\d\d-\d\dT\S+)|({'|'.join(_MONTHS)}) +(\d\d?) (\d\d):(\d\d):(\d\d)", re.ASCII
)
#: What follows the time in a syslog line. BusyBox adds the facility.
_SENDER = re.compile(r" (\S+) (?:\w+\.\w+ )?([\w.]+)(?:\[\d+\])?: ")
_OWN_STAMP = re.compile(r'^time="([^"]+)"|^\{.*"time":"([^"]+)"')
_PROGRAMS = {"engine": ("dockerd", "docker.dockerd"), "kernel": ("kernel",)}


class HostLine(Value, frozen=True, kw_only=True):
    at: float
    text: str
    count: int = 1
    """The number of log lines that this one represents: itself, plus the similar lines skipped before it."""


class HostLog(Value, frozen=True, kw_only=True):
    """The lines of a node's dockerd or kernel log that matter for the timeline. Times are by the node's clock."""

    origin: str = "none"
    """``journal`` or ``file``; ``denied`` or ``none`` if the log was not read."""
    start: float | None = None
    """The time from which ``lines`` is complete; ``None`` if unknown."""
    truncated: bool = False
    level: str = ""
    """dockerd's current log level if it hides ``info`` messages, such as ``warn``; otherwise empty."""
    lines: tuple[HostLine, ...] = ()


class HostReport(Value, frozen=True, kw_only=True):
    boot: float | None = None
    engine: HostLog = HostLog()
    kernel: HostLog = HostLog()


def log_command(since: float, until: float, now: float, *, sudo: bool, root: str = "") -> str:
    """Returns the shell command that prints a node's boot time, and its dockerd and kernel logs for a period.

    ``since``, ``until`` and ``now`` must be times on the node's clock. ``sudo`` allows the command to use sudo for logs
    that the user cannot read. ``root`` is put in front of the paths that the command searches.
    """
    script, thin = (" ".join(text.split()) for text in (_SCRIPT, _THIN))
    period = max(0, int(since)), int(until) + 1, int(max(0, now - since) / 60) + 2
    options = "sudo -n" if sudo else "", root, ENGINE_FILTER, KERNEL_FILTER, thin, _LEVEL_OPTIONS
    return command_line("sh -c", script, "dnet-tui-logs", *period, *options)


def parse_report(output: bytes, now: float) -> HostReport:
    """Parses the output of ``log_command``. Raises ``BadResponse`` if the output is incomplete."""
    rows = output.decode(errors="replace").split("\n")
    if MARKER not in rows or "end" not in rows:
        raise BadResponse("The command that reads the logs did not finish.")
    boot, host, zone = None, "", UTC
    sections: dict[str, list[str]] = {}
    section: list[str] = []
    for row in rows[rows.index(MARKER) :]:
        if match := re.fullmatch(r"boot (\d{1,11})", row, re.ASCII):
            boot = float(match[1])
        elif match := re.fullmatch(r"host (\S*) ([+-])([01]\d)([0-5]\d)", row, re.ASCII):
            offset = timedelta(hours=int(match[3]), minutes=int(match[4]))
            host, zone = match[1], timezone(offset if match[2] == "+" else -offset)
        elif match := re.fullmatch(r"log (engine|kernel) (\w+)", row):
            section = sections[match[1]] = [match[2]]
        else:
            section.append(row)
    engine, kernel = (
        _log(name, sections.get(name, ["none"]), host, datetime.fromtimestamp(now, zone)) for name in _PROGRAMS
    )
    if level := _raised_level(rows):
        engine = replace(engine, start=None, level=level)
    return HostReport(boot=boot, engine=engine, kernel=kernel)


def _raised_level(rows: list[str]) -> str:
    options = " ".join(row.lower() for row in rows if row.startswith("option "))
    level = re.search("warn|error|fatal|panic", options)
    return level[0] if level and " -d " not in options and "debug" not in options else ""


def _log(name: str, rows: list[str], host: str, now: datetime) -> HostLog:
    origin, start, lines = rows[0], None, []
    for row in rows[1:]:
        if row.startswith("first "):
            start = _split(row.removeprefix("first "), now)[0]
        elif match := re.fullmatch(r"line (\d{1,9}) (.*)", row, re.ASCII):
            at, text = _split(match[2], now)
            if sender := _SENDER.match(text):
                # A syslog server's files also hold the lines of other machines.
                is_foreign = origin == "file" and _short(sender[1]) not in (_short(host), "localhost")
                if is_foreign or sender[2] not in _PROGRAMS[name]:
                    continue
                text = text[sender.end() :]
                at = _split(text, now)[0] or at if _OWN_STAMP.match(text) else at
            elif name == "kernel" or not _OWN_STAMP.match(text):
                continue
            if at is not None:
                lines.append(HostLine(at=at, text=text, count=int(match[1])))
    lines.sort(key=lambda line: line.at)
    truncated = origin in ("journal", "file") and "complete" not in rows
    if truncated or start is None:
        start = lines[0].at if lines else None
    return HostLog(origin=origin, start=start, truncated=truncated, lines=tuple(lines))


def _short(host: str) -> str:
    return host.partition(".")[0].lower()


def _split(line: str, now: datetime) -> tuple[float | None, str]:
    """Splits a log line into (timestamp, rest of the line). The timestamp is ``None`` if it cannot be parsed.

    A line in dockerd's own format (``time="…" level=…``, or JSON) is returned whole.
    """
    if own := _OWN_STAMP.match(line):
        return rfc3339.parse(own[1] or own[2]), line
    stamp = _STAMP.match(line)
    if stamp is None:
        return None, line
    rest = line[stamp.end() :]
    if not stamp[3]:
        return float(stamp[1]) if stamp[1] else rfc3339.parse(stamp[2]), rest
    day, hour, minute, second = map(int, stamp.groups()[3:])
    for year in (now.year, now.year - 1):  # traditional syslog lines have neither a year nor a zone
        try:
            at = datetime(year, _MONTHS.index(stamp[3]) + 1, day, hour, minute, second, tzinfo=now.tzinfo)
        except ValueError:
            continue
        if at <= now + timedelta(days=1):
            return at.timestamp(), rest
    return None, rest
