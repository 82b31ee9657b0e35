import pytest

from backends.change.line import parse_line
from backends.change.request import Request
from backends.diagnosis.why.queries import ContainerFile, NodeOutputQuery
from backends.diagnosis.why.stages.program import RULES
from backends.model import MountSpec, Resources
from tests.unit.backends.diagnosis.why.cases import case_of


def bind(source, target="/data"):
    return {"mounts": (MountSpec(type="bind", source=source, target=target),), "user": "472"}


def ends(*args):
    return {"args": args, "error": "", "task": {"state": "complete", "exit_code": 0}}


DATA = bind("/srv/data")
CONFIG = {"configs": (("site", "/etc/a.conf"),)}
KILLED = {"task": {"exit_code": 137}, "resources": Resources(limit_memory=1 << 29)}


def explained(log, **fields):
    if (explanation := RULES[0](case_of(*log.splitlines(), **fields))) is None:
        return ""
    if str(explanation.fix).startswith("docker"):
        assert isinstance(parse_line(str(explanation.fix)), Request)
    return f"{explanation.cause} | {explanation.sentence} | {explanation.fix} | {explanation.advice}"


@pytest.mark.parametrize(
    "log",
    [
        'nginx: [emerg] open() "/a/b.c" failed (2: No such file or directory) in /etc/nginx/nginx.conf:5',
        'cannot load certificate "/a/b.c": BIO_new_file() failed (SSL: error:80000002::No such file or directory',
        "(2)No such file or directory: AH00091: httpd: could not open error log file /a/b.c.",
        "/usr/bin/python: can't open file '/a/b.c': [Errno 2] No such file or directory",
        "FileNotFoundError: [Errno 2] No such file or directory: 'a/b.c'\nStarting",
        "Error: ENOENT: no such file or directory, open './a/b.c'\n    at x (/app/i.js:1:1)\n  code: 'ENOENT',",
        "Error: Cannot find module '/a/b.c'\n  code: 'MODULE_NOT_FOUND',",
        "java.io.FileNotFoundException: a/b.c (No such file or directory)",
        "Error: Unable to access jarfile /a/b.c",
        "2024/01/02 10:00:00 open a/b.c: no such file or directory",
        "PHP Fatal error: Uncaught Error: Failed opening required 'a/b.c' (include_path='.:/php') in /i.php:3",
        "/entry.sh: line 3: /a/b.c: No such file or directory",
        "Fatal error, can't open config file '/a/b.c': No such file or directory",
    ],
)
def test_missing_path_is_found_and_checked(log):
    assert "file-missing | /a/b.c is not in the image" in explained(log, files={})
    assert not explained(log, files={"/a/b.c": ContainerFile(True)})


@pytest.mark.parametrize(
    "log",
    [
        "GF_PATHS_DATA='/data' is not writable.",
        'level=error err="open data/queries.active: permission denied"\npanic: Unable to create mmap-ed query log',
        "java.nio.file.AccessDeniedException: /data/nodes",
        "failed to obtain node locks, tried [/data]; maybe these locations are not writable",
        'initdb: error: could not change permissions of directory "/data": Operation not permitted',
        "chown: changing ownership of '.': Operation not permitted",
        "sqlite3.OperationalError: unable to open database file",
        "Can't open the append-only file: Permission denied",
        "Error: EACCES: permission denied, mkdir '/data/a'",
    ],
)
def test_owner_is_checked(log):
    assert "chown -R 472 /srv/data" in explained(log, **DATA)
    assert "| user 472 lacks" in explained(log, **DATA, files={"/data": ContainerFile(True, True, 0o755)})
    assert "chown" not in explained(log, **DATA, files={"/data": ContainerFile(True, True, 0o755, 472)})


@pytest.mark.parametrize(
    ("file", "fix"),
    [
        (ContainerFile(True, mode=0o600), "find /srv/data -path /srv/data/key -not -type l -exec chown 472 '{}' +"),
        (ContainerFile(True, uid=472), "find /srv/data -path /srv/data/key -not -type l -exec chmod u+rw '{}' +"),
        (ContainerFile(True, mode=0o644), "chown -R 472 /srv/data"),
        (ContainerFile(True, True, 0o700), "chown -R 472 /srv/data"),
    ],
)
def test_one_unreadable_file_is_fixed_alone(file, fix):
    files = {"/data": ContainerFile(True, True, 0o755), "/data/key": file}
    assert f"| {fix} |" in explained("open /data/key: permission denied", **DATA, files=files)


@pytest.mark.parametrize(
    ("blocks", "inodes", "evidence"),
    [
        ("1000 950 0 100%", "80 8 72 10%", ("100% of its blocks are in use.", "10% of its inodes are in use.")),
        ("1000 500 500 50%", "80 80 0 100%", ("50% of its blocks are in use.", "100% of its inodes are in use.")),
        ("1000 500 500 50%", "0 0 0 -", None),
    ],
)
def test_a_lack_of_space_is_checked_on_the_node(blocks, inodes, evidence):
    answers = {
        NodeOutputQuery("n1", ("df", option, "/srv/data")): f"Filesystem\n/dev/sda1 {counts} /srv\n"
        for option, counts in (("-Pk", blocks), ("-Pi", inodes))
    }
    explanation = RULES[0](case_of("write /data/a: no space left on device", **DATA, answers=answers))
    assert (explanation and explanation.evidence) == evidence


@pytest.mark.parametrize("is_empty", [True, False])
def test_only_a_volume_that_may_be_empty_gets_a_directory_and_is_told_why(is_empty):
    directory = ContainerFile(True, True, 0o755)
    case = case_of(
        "mkdir /data/a/b: permission denied",
        user="472",
        mounts=(MountSpec(type="volume", source="data", target="/data"),),
        files={"/data": directory} | ({} if is_empty else {"/data/a": directory}),
    )
    fix = RULES[0](case).fix
    assert "chown -R 472" in str(fix)
    assert (".keep" in str(fix), ".keep is there because" in fix.warning) == (is_empty, is_empty)


@pytest.mark.parametrize("source", ["/", "/etc/", "/var/log", "/srv/../usr/lib", "/home/me", "/var/lib/docker/volumes"])
def test_system_directories_keep_their_owner(source):
    assert "--user" in explained("touch: /data/a: Permission denied", **bind(source))


@pytest.mark.parametrize(
    ("log", "fields", "expected"),
    [
        ("Error: superuser password is not specified.\n You must specify POSTGRES_PASSWORD to", {}, "S_PASSWORD=VALUE"),
        ("You need to specify one of the following:\n - MYSQL_ROOT_PASSWORD\n - MYSQL_ALLOW", {}, "ROOT_PASSWORD="),
        ("KeyError: 'PORT'", {"env": ("port=80",)}, "PORT=80"),
        ("FATAL: TOKEN is required", {}, "TOKEN=VALUE"),
        ("Missing required variables: DB_HOST, DB_NAME", {}, "DB_HOST=VALUE --env-add DB_NAME=VALUE"),
        ("DB_HOST and DB_NAME must be set", {"env": ("DB_HOST=a",)}, "DB_NAME=VALUE"),
        ("ValidationError: 1 validation error for Settings\ndb_url\n  Field required [type=missing]", {}, "DB_URL="),
        ("DB_PASSWORD is required", {"env": ("DB_PASWORD=hunter2",)}, "DB_PASSWORD=VALUE"),
        ("DB_URL must be set", {"env": ("DB_URL=",)}, "is empty"),
        ("cat: /run/secrets/db: No such file\nFATAL: DB_PASSWORD is empty", {}, "--secret-add db"),
        ("ValueError: invalid literal for int(): '${PORT}'", {"env": ("P=${PORT}",)}, "nothing expands"),
        ("Error: '$PORT' is not a valid port number.", {"args": ("serve", "$PORT"), "env": ("PORT=1",)}, "sh -c"),
        ("[ERROR] unknown variable 'a-b=c'.\n[ERROR] Aborting", {"args": ("--a-b=c", "--d")}, "--args --d"),
        ("flag provided but not defined: -a\nUsage:" + "\n  -b B_C is required" * 30, {"args": ("-a",)}, "option -a"),
        ('nginx: [emerg] unexpected "}" in /etc/a.conf:7', CONFIG, "config site has an error in line 7"),
        ("Reading the configuration file, at line 3\n>>> 'x'\nBad directive or wrong", CONFIG, "in line 3"),
        ("AH00526: Syntax error on line 4 of /data/a.conf:", DATA, "/srv/data/a.conf on w1 has an error in line 4"),
        ("Error: Cannot find module 'express'", bind("/srv/a", "/app") | {"workdir": "/app"}, "--mount-rm /app"),
        ("Cannot connect to the Docker daemon at unix:///var/run/docker.sock.", {}, "target=/var/run/docker.sock"),
        ("Cannot open TUN/TAP dev /dev/net/tun: No such file or directory", {}, "device |"),
        ('[emerg] chown("/var/cache/a", 101) failed (1: Operation not permitted)', {"cap_drop": ("ALL",)}, "SETUID"),
        ("10:00:00 [emerg] bind() to 0.0.0.0:80 failed (98: Address in use)", {}, "port 80 is"),
        ("[1]: memory locking requested but memory is not locked\nERROR: did not exit normally", {}, "memlock=-1"),
        ("[1]: vm.max_map_count [65530] is too low\nERROR: did not exit normally", {}, "=262144"),
        ('FATAL: lock file "postmaster.pid" is empty', DATA, "/srv/data/postmaster.pid"),
        ("Unrecognized VM option 'MaxPermSize=1m'", {"env": ("O=-XX:MaxPermSize=1m -Da",)}, "O=-Da app"),
        ("ValueError: invalid literal for int(): '80a'", {"env": ("P=80a",)}, "value of P"),
        ("error: MQ_USER_FILE is set but deprecated", {"env": ("MQ_USER_FILE=/a",)}, "--env-rm MQ_USER_FILE"),
        ("[1]: the default discovery settings are unsuitable", {}, "discovery.type=single-node"),
        ("requires a machine with at least 2000 megabytes of memory", {"resources": KILLED["resources"]}, "4000m"),
        ("[ERROR] Unable to lock ./ibdata1\n[ERROR] Cannot open datafile './ibdata1'", DATA, "data-locked"),
        ("", KILLED | {"env": ("OPTS=-Xmx2g",)}, "Probable cause: out of memory"),
        ("", KILLED | {"container": {"State": {"OOMKilled": False}}}, "killed | Probable"),
        ("", ends("/usr/sbin/nginx"), "daemon off;"),
        ("", ends("sh", "-c", "setup && service apache2 start"), "setup && apache2ctl -D FOREGROUND"),
        ("", ends("redis-server", "--daemonize", "yes"), "--args redis-server app"),
        ("", ends("nginx", "-t"), "finishes"),
        ("", ends("echo", "node"), "finishes"),
        ("[error] Error when reading /etc/a.conf: eacces", CONFIG, "uid=UID"),
        ("[error] Failed to write /a/b.c: erofs", {"read_only": True}, "--read-only=false"),
        ("[error] Failed to write /data/b.c: enospc", DATA, "no-space"),
    ],
)
def test_wordings(log, fields, expected):
    assert expected in explained(log, **fields)


@pytest.mark.parametrize(
    ("log", "fields"),
    [
        ("WARNING: SENTRY_DSN is not set\nthe gears are jammed", {}),
        ("SENTRY_DSN is not set\nFATAL: the gears are jammed", {}),
        ("cat: /etc/a.conf: No such file\nlistening on :80\npanic: nil map", {"files": {}}),
        ("/etc/a.conf not found, using defaults", {"files": {}}),
        ('[error] open() "/www/favicon.ico" failed (2: No such file), request: "GET /favicon.ico"', {"files": {}}),
        ("DB_URL must be set", {"env": ("DB_URL=a",)}),
        ("ERROR: permission denied for table users", DATA),
        ("Error: could not acquire change log lock", {}),
        ("lock file /data/../etc/a.pid exists", DATA),
        ('[emerg] host not found in upstream "api" in /etc/a.conf:7', CONFIG),
        ("exec /entry.sh: no such file or directory", {}),
        ("sh: can't fork", {}),
        ("unknown flag: --a", {"args": ("--ab",)}),
        ("", KILLED | {"error": "task: non-zero exit (137): dockerexec: unhealthy container"}),
    ],
)
def test_look_alikes(log, fields):
    assert not explained(log, **fields)
