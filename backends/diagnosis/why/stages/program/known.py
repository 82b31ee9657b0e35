"""Errors of popular servers and runtimes that name a symptom, but not the setting or command that helps."""

from __future__ import annotations

import re
from functools import partial
from typing import NamedTuple

from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.stages.program.configs import editing, places_of
from backends.diagnosis.why.stages.program.log import LogRule

_COPY_FIRST = "Stop it and copy its data first."
_RESTORE = f"{_COPY_FIRST} Then restore a backup."


class _KnownError(NamedTuple):
    pattern: str
    """Ignores case, and comes before all other rules, so it must be specific. Clients' errors never get here."""
    message: str
    advice: str
    setting: str = ""
    """The pattern of the setting to look for in the command, the variables and the configs."""


_LIMITS = (
    _KnownError(
        r"too many clients already|(^|1040\W+|08004\W+|\()too many connections|remaining connection slots are reserved",
        "the database has reached its limit of connections, max_connections",
        "Raise max_connections on the server, or shrink the connection pools of its clients.",
        "max[_-]connections",
    ),
    _KnownError("max number of clients reached", "Redis has reached maxclients", "Raise maxclients.", "maxclients"),
    _KnownError(
        "OOM command not allowed",
        "Redis has reached maxmemory, and refuses writes",
        "Raise its maxmemory. For a cache, set a maxmemory-policy such as allkeys-lru.",
        "maxmemory",
    ),
    _KnownError(
        "max_allowed_packet", "a statement exceeds max_allowed_packet", "Raise it on the server.", "max.allowed.packet"
    ),
    _KnownError(
        "worker_connections are not enough",
        "nginx has used up its worker_connections",
        "Raise worker_connections. If nginx proxies to itself, correct proxy_pass instead.",
        "worker_connections",
    ),
    _KnownError(
        "client intended to send too large",
        "requests are larger than client_max_body_size, so nginx answers with 413",
        "If they are legitimate, raise client_max_body_size.",
        "client_max_body_size",
    ),
    _KnownError(
        "upstream sent too big header",
        "the response headers do not fit into nginx's buffer, so it answers with 502",
        "Raise proxy_buffer_size and proxy_buffers, or the same settings of fastcgi.",
        "(?:proxy|fastcgi)_buffer_size",
    ),
    _KnownError(
        r"upstream timed out .* while reading",
        "the upstream server responds later than nginx's read timeout allows",
        "Find out why it is slow, or raise proxy_read_timeout or fastcgi_read_timeout.",
        "(?:proxy|fastcgi)_read_timeout",
    ),
    _KnownError(
        "server reached (pm.)?max_children",
        "all of PHP-FPM's workers are busy: it has reached pm.max_children",
        "Raise pm.max_children, as far as its memory allows.",
        r"pm\.max_children",
    ),
    _KnownError(
        r"Allowed memory size of \d+ bytes exhausted",
        "a script needs more memory than PHP's memory_limit",
        "Raise memory_limit in PHP's settings.",
        r"memory_limit\]?",
    ),
    _KnownError(
        "WORKER TIMEOUT",
        "Gunicorn kills its workers, because they stay busy for longer than its timeout",
        "Raise Gunicorn's --timeout, or make the slow request or start-up faster.",
        "(?:timeout|-t)",
    ),
    _KnownError(
        r"OutOfMemoryError: ?Metaspace|MaxMetaspaceSize is too small",
        "Java's Metaspace is too small",
        "Raise or remove -XX:MaxMetaspaceSize.",
        "MaxMetaspaceSize",
    ),
)
_DAMAGE = (
    _KnownError(
        r"(bad file format|unexpected end of file) reading the append only file",
        "Redis's append-only file (AOF) is damaged",
        f"{_COPY_FIRST} Then run redis-check-aof --fix on the file's manifest, which drops all after the damage.",
    ),
    _KnownError(
        r"wrong signature trying to load DB|short read or OOM loading DB|internal error in RDB|wrong RDB checksum",
        "Redis's snapshot (RDB file) is damaged",
        f"{_RESTORE} redis-check-rdb shows the damage. If the file is moved away, Redis starts empty.",
    ),
    _KnownError(
        r"bad magic header in tc log",
        "MariaDB's transaction coordinator log, tc.log, is damaged",
        f"{_COPY_FIRST} Then remove tc.log from the data directory; the server creates it again.",
    ),
    _KnownError(
        r"aria recovery failed|aria control file.*(damaged|checksum|wrong)|(size|checksum).* of control file",
        "the log of MariaDB's Aria engine is damaged",
        f"{_COPY_FIRST} Then move aria_log_control and aria_log.* away, and run aria_chk -r on the Aria tables.",
    ),
    _KnownError(
        r"InnoDB: .*(corrupt|invalid log header|no valid checkpoint|missing FILE_CHECKPOINT|ib_logfile0 was not found)",
        "InnoDB's data or redo log is damaged",
        f"{_RESTORE} Without one, start with innodb_force_recovery=1 or higher, and dump what can be read.",
    ),
    _KnownError("database disk image is malformed|file is not a database", "the SQLite file is damaged", _RESTORE),
    _KnownError(
        r"opening storage failed.*(magic number|corrupt|not sequential|unsequential|out of sequence|unexpected|EOF)",
        "Prometheus's storage is damaged",
        f"{_COPY_FIRST} Then move away the file or directory that the error names, which loses the samples in it.",
    ),
    _KnownError(
        "unable to restore persistent database|corrupt.* persistent database",
        "Mosquitto's persistence file is damaged",
        f"{_COPY_FIRST} Then move mosquitto.db away, which loses the retained and queued messages.",
    ),
)
_SETUP = (
    _KnownError(
        "UnsupportedClassVersionError",
        "the program was compiled for a newer Java version than the image has",
        "Use an image with a newer Java runtime, or compile it with --release for the older one.",
    ),
    _KnownError(
        "no main manifest attribute",
        "the JAR file has no Main-Class in its manifest",
        "Rebuild it as an executable JAR, or run it with java -cp JAR CLASS.",
    ),
    _KnownError(
        "could not find or load main class|NoClassDefFoundError|ClassNotFoundException|no suitable driver",
        "a Java class is not on the class path",
        "Correct the class name or the class path (-cp), or add the missing library to the image.",
    ),
    _KnownError(
        r"keystore (was tampered|password was incorrect)",
        "the password of the Java keystore is wrong",
        "Correct the password. A secret that was created with echo ends with a newline.",
    ),
    _KnownError(
        r"failed to find (attribute '\w+' in|application object)|application object must be callable",
        "the module has no application object of the name that the command gives",
        "Correct MODULE:VARIABLE in the command. For an application factory, write MODULE:FUNCTION().",
    ),
    _KnownError(
        r"ImportError: cannot import name",
        "a Python package has another version than the code expects",
        "Pin compatible versions in the requirements, and rebuild the image. In own code, look for a circular import.",
    ),
    _KnownError(
        r"import statement outside a module|ERR_REQUIRE_ESM|not defined in ES module scope",
        "Node.js loads a file as the wrong kind of module: CommonJS, or ES module",
        'For import, set "type": "module" in package.json or rename the file to .mjs. For require, rename it to .cjs.',
    ),
    _KnownError(
        r"ERR_OSSL_EVP_UNSUPPORTED|digital envelope routines::unsupported",
        "the program uses an algorithm that OpenSSL 3 in Node.js no longer offers",
        "Upgrade the package that uses it, or set NODE_OPTIONS=--openssl-legacy-provider.",
    ),
    _KnownError(
        r"key values mismatch|private key does not match|inconsistencies between private key",
        "the private key does not match the certificate",
        "Supply the key that belongs to the certificate. In a chain, the server's own certificate must come first.",
    ),
    _KnownError(
        r"no private key found|unable to load (SSL )?private key from PEM",
        "the certificate file lacks its private key",
        "Append the key to the certificate in one PEM file, and supply that file.",
    ),
    _KnownError(
        r"no start line|failed to find any PEM data",
        "a certificate or key file is empty, or not in PEM format",
        "Replace it with a PEM file, and check that certificate and key are not swapped.",
    ),
    _KnownError(
        "no pg_hba.conf entry",
        "PostgreSQL's pg_hba.conf has no entry that admits this client",
        "Add a host line for the client's network, user and database to the server's pg_hba.conf, and reload it.",
    ),
    _KnownError(
        "is not allowed to connect to this (MariaDB|MySQL)",
        "the database has no account for this client's address",
        "Create the user for the host '%' on the server, and grant it access.",
    ),
    _KnownError(
        "running in protected mode",
        "Redis is in protected mode, which admits only local clients while it has no password",
        "Set requirepass on the Redis server, or start it with --protected-mode no on a private network.",
    ),
    _KnownError(
        r"Client \S+ disconnected[,:] not authori[sz]ed",
        "Mosquitto refuses its clients: they send a wrong login, or none, and anonymous access is off",
        "Set a password_file, and give the clients a login from it. On a private network,"
        " allow_anonymous true admits everyone.",
        "(?:allow_anonymous|password_file|listener)",
    ),
    _KnownError(
        r"(?-i:\bMISCONF\b)",
        "the Redis server refuses writes, because it cannot save its snapshot",
        "Ask why of the Redis server: its disk may be full, or its directory not writable.",
    ),
    _KnownError(
        r"database locale is incompatible|invalid value for parameter .lc_|initdb.*invalid locale",
        "the database needs a locale that the image lacks",
        "Use the image that created the data, or generate the locale in this one with localedef.",
    ),
    _KnownError(
        r"recovery command file .recovery.conf. is not supported",
        "PostgreSQL 12 and later refuse to start beside a recovery.conf",
        "Move its settings to postgresql.conf, remove recovery.conf, and create standby.signal or recovery.signal.",
    ),
    _KnownError(
        r"specify user and group other than root|\[pool \S+\] user has not been defined",
        "the pool of PHP-FPM needs a user other than root",
        "Set user and group in the pool's configuration, such as www-data.",
        "user",
    ),
    _KnownError(
        "primary script unknown",
        "PHP-FPM does not find the script at the path that nginx sends",
        "Mount the code at the same path in both containers, or correct root and SCRIPT_FILENAME.",
        "SCRIPT_FILENAME",
    ),
    _KnownError(
        r"connect\(\) to unix:\S+ failed \(2:",
        "nginx connects to a Unix socket that does not exist in its container",
        "If the upstream runs in another container, use SERVICE:PORT in fastcgi_pass or proxy_pass, and make it listen"
        " on that port. Otherwise correct the socket's path.",
        "(?:fastcgi|proxy|uwsgi)_pass",
    ),
    _KnownError(
        r"is DOWN, reason: Layer7 (wrong status|invalid response)",
        "HAProxy has taken its last server out of use, because that fails the HTTP check",
        "Correct the path in option httpchk, or what http-check expects. Otherwise repair that server's health page.",
        "httpchk",
    ),
    _KnownError(
        r'"(server|upstream|map)" directive is not allowed here in /etc/nginx/nginx\.conf',
        "nginx.conf has a server, upstream or map block outside its http block",
        "If it is the file of a site, attach it at /etc/nginx/conf.d/default.conf. Or wrap it in http {}, and add"
        " events {}.",
    ),
    _KnownError(
        r'"(user|worker_processes|events|http)" directive is not allowed here in /etc/nginx/(conf\.d|sites-enabled)/',
        "a complete nginx configuration is included as the file of a site",
        "Attach it at /etc/nginx/nginx.conf, or keep only its server blocks.",
    ),
    _KnownError(
        r"module not registered: \w+\.",
        "this build of Caddy lacks a module that its configuration uses",
        "Use an image that is built with the module, with xcaddy. If its name is misspelled, correct it.",
    ),
    _KnownError(
        "no resolver defined to resolve",
        "nginx has no resolver for a host name in a variable",
        "Add Docker's DNS server to its configuration: resolver 127.0.0.11;",
        "proxy_pass",
    ),
    _KnownError(
        r"directory index of \S+ is forbidden",
        "nginx's root directory has no index file",
        "Put index.html there, or correct root, index or the mount.",
        "root",
    ),
    _KnownError(
        r"relation \S+ does not exist|no such table|table \S+ doesn't exist",
        "the database lacks a table that the program uses",
        "Run the program's migrations, or check that it uses the right database.",
    ),
)


def _explained(cause: Cause, known: _KnownError, case: Case, match: re.Match[str]) -> Explanation:
    """Only the program says so, which makes the cause probable."""
    place = next(places_of(case, known.setting), None) if known.setting else None
    if place is None:
        return Explanation(cause, known.message, advice=known.advice)
    fix, storing = editing(case, place.path) if place.path else (NO_FIX, "")
    evidence = (f"{place} has {place.setting.rstrip(']')} {place.value}",) if place.value else ()
    return Explanation(cause, known.message, evidence, fix, joined_advice(known.advice, storing))


LOG_RULES: tuple[LogRule, ...] = tuple(
    (known.pattern, partial(_explained, cause, known))
    for cause, errors in ((Cause.PROGRAM_LIMIT, _LIMITS), (Cause.DATA_DAMAGED, _DAMAGE), (Cause.PROGRAM_SETUP, _SETUP))
    for known in errors
)
