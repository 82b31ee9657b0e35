"""PostgreSQL, MariaDB and SQLite that write to themselves, and report each start, exit and acknowledged row.

Made of this machine's own packages (``packages.sh``). They are not among the seed images, which more labs load. A
server starts within a second, because an empty ``/data`` is filled from a tiny directory in the image.

The variable ``TASK`` names the server, and ``WITNESS`` is a folder for its reports. ``PACE`` is the seconds between
its rows. With the argument ``dump``, a
container checks the integrity of ``/data`` and prints its rows instead.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.lab import seed_images
from tests.lab.images import Image, Layer, cached, full_layer, which

IMAGES = {"postgres": "lab/postgres:1", "mariadb": "lab/mariadb:1", "sqlite": "lab/sqlite:1"}

#: PostgreSQL refuses to run as root.
_NOBODY = 65534
_TABLE = "CREATE TABLE orders (id VARCHAR(60) PRIMARY KEY)"

#: All nodes share a kernel, so a lock on the directory shows a second server exactly, even after a SIGKILL.
_MAIN = """\
[ -e /data/$MARKER ] || [ "$1" = dump ] || { cp -a /template/. /data; chown -R $OWNER /data; chmod 700 /data; }
if [ "$1" = dump ]; then
  serve >&2 & server=$!
  until echo 'SELECT id FROM orders;' | client 2>/tmp/error; do
    kill -0 $server && [ $SECONDS -lt 40 ] || { cat /tmp/error >&2; exit 1; }
    sleep 0.1
  done
  check >&2
  exit
fi
exec 9</data
flock -xn 9 && company=alone || company=second
flock -s 9
echo "start $TASK $NODE $company $(cat /data/starts 2>/dev/null | xargs)" >>$WITNESS/servers
echo $TASK >>/data/starts
inserts() {
  exec 8<> <(:)
  for ((n = 1; ; n++)); do
    echo "INSERT INTO orders VALUES ('$TASK-$1-$n') RETURNING id;" || return
    read -t ${PACE:-0.2} -u 8
  done
}
serve & server=$!
trap 'kill -$STOP $server' TERM
for ((session = 1; ; session++)); do inserts $session | client >>$WITNESS/rows 2>/dev/null; done &
while kill -0 $server 2>/dev/null; do wait $server; done
echo "exit $TASK" >>$WITNESS/servers
"""

#: Without fsync, a commit still reaches the kernel before it is acknowledged. No node of the lab loses its memory.
_POSTGRES = f"""\
MARKER=PG_VERSION OWNER={_NOBODY} STOP=INT
serve() {{
  exec chroot --userspec={_NOBODY}:{_NOBODY} / $BIN/postgres -D /data -k /tmp -h 0.0.0.0 -F -B 128 -N 10 \\
    -c autovacuum=off -c jit=off -c max_logical_replication_workers=0 -c min_wal_size=2MB
}}
client() {{ $BIN/psql -qAtX -v ON_ERROR_STOP=1 -h /tmp -U postgres; }}
check() {{ $BIN/pg_amcheck -h /tmp -U postgres --install-missing --heapallindexed --parent-check postgres; }}
"""
_MARIADB_OPTIONS = (
    "--no-defaults --user=root --skip-log-bin --skip-grant-tables --innodb-log-file-size=4M --innodb-doublewrite=0"
    " --innodb-undo-tablespaces=0 --innodb-data-file-path=ibdata1:3M:autoextend --innodb-buffer-pool-size=8M"
    " --innodb-temp-data-file-path=ibtmp1:12M --innodb-flush-log-at-trx-commit=2 --innodb-use-native-aio=0"
    " --innodb-flush-method=nosync --innodb-autoextend-increment=1 --key-buffer-size=64K"
    " --aria-pagecache-buffer-size=1M"
)
_MARIADB = f"""\
MARKER=ibdata1 OWNER=0 STOP=TERM
serve() {{
  exec mariadbd {_MARIADB_OPTIONS} --datadir=/data --lc-messages-dir=/usr/share/mysql --socket=/run/mysqld/mysqld.sock
}}
client() {{ mariadb --unbuffered --skip-reconnect -N shop; }}
check() {{ echo 'CHECK TABLE orders EXTENDED;' | client | grep -x 'shop.orders.check.status.OK'; }}
"""
#: SQLite would print the row of ``RETURNING`` before it commits.
_SQLITE = """\
MARKER=shop.db OWNER=0 STOP=TERM
serve() { exec sleep 1d; }
client() {
  while read -r line; do
    echo "${line/ RETURNING id;/; SELECT id FROM orders WHERE rowid = last_insert_rowid();}"
  done | sqlite3 -bail /data/shop.db
}
check() { echo 'PRAGMA integrity_check;' | client | grep -x ok; }
"""


def archive() -> Path:
    """The archive of all images, made now if it is not in the cache. Raises ``FileNotFoundError``."""
    programs = [Path(which(program)) for program in ("busybox", "bash", "mariadbd", "mariadb", "sqlite3")]
    sources = [Path(__file__), Path(seed_images.__file__), _postgres_folder() / "postgres", *programs]
    return cached("databases", sources, _images)


def _images() -> Sequence[Image]:
    base = full_layer()
    for program in ("chroot", "flock"):
        base.links.pop(f"bin/{program}", None)
        seed_images.with_libraries(base, which(program), f"bin/{program}")
    config: dict[str, object] = {"Entrypoint": ["bash", "/main"]}
    return [
        Image(IMAGES["postgres"], [base, _postgres()], config, (f"BIN={_postgres_folder()}",)),
        Image(IMAGES["mariadb"], [base, _mariadb()], config),
        Image(IMAGES["sqlite"], [base, _sqlite()], config),
    ]


def _postgres_folder() -> Path:
    servers = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    if not servers:
        raise FileNotFoundError("postgres is not installed (tests/lab/packages.sh installs it)")
    return servers[-1].parent


def _postgres() -> Layer:
    programs = _postgres_folder()
    layer = Layer(folders={str(programs.with_name("lib")).lstrip("/"): 0o755})
    for program in ("postgres", "psql", "pg_amcheck"):
        seed_images.with_libraries(layer, programs / program)
    layer.copy(programs.with_name("lib") / "amcheck.so")
    for path in Path(f"/usr/share/postgresql/{programs.parent.name}/extension").glob("amcheck*"):
        layer.copy(path)
    layer.copy(f"/usr/share/postgresql/{programs.parent.name}/timezonesets/Default")
    layer.files["etc/passwd"] = (0o644, f"root:x:0:0::/root:\npostgres:x:{_NOBODY}:{_NOBODY}::/:\n".encode())
    layer.files["main"] = (0o644, (_POSTGRES + _MAIN).encode())
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chown(folder, _NOBODY, _NOBODY)
        initdb = [programs / "initdb", "-N", "-U", "postgres", "-A", "trust", "--no-locale", "--wal-segsize=1", folder]
        _run(initdb, user=_NOBODY)
        # The defaults need no time zone files.
        Path(folder, "postgresql.conf").write_text("")
        Path(folder, "pg_hba.conf").write_text("local all all trust\nhost all all all trust\n")
        statements = [
            _TABLE,
            "UPDATE pg_database SET datistemplate = false",
            "DROP DATABASE template0",
            "DROP DATABASE template1",
        ]
        single = [programs / "postgres", "--single", "-F", "-c", "exit_on_error=on", "-c", "min_wal_size=2MB"]
        _run([*single, "-D", folder, "postgres"], statements, user=_NOBODY)
        _add_template(layer, Path(folder))
    return layer


def _mariadb() -> Layer:
    layer = seed_images.mariadb_layer()
    layer.files["main"] = (0o644, (_MARIADB + _MAIN).encode())
    with tempfile.TemporaryDirectory() as folder:
        bootstrap = [which("mariadbd"), *_MARIADB_OPTIONS.split(), f"--datadir={folder}", "--bootstrap"]
        _run(bootstrap, ["CREATE DATABASE shop;", "USE shop;", f"{_TABLE};"])
        _add_template(layer, Path(folder))
    return layer


def _sqlite() -> Layer:
    layer = Layer()
    seed_images.with_libraries(layer, which("sqlite3"), "usr/bin/sqlite3")
    layer.files["main"] = (0o644, (_SQLITE + _MAIN).encode())
    with tempfile.TemporaryDirectory() as folder:
        _run([which("sqlite3"), f"{folder}/shop.db"], ["PRAGMA journal_mode=WAL;", f"{_TABLE};"])
        _add_template(layer, Path(folder))
    return layer


def _run(argv: Sequence[str | Path], lines: Sequence[str] = (), user: int | None = None) -> None:
    text = "".join(f"{line}\n" for line in lines)
    done = subprocess.run(argv, input=text, text=True, capture_output=True, cwd="/", user=user)
    if done.returncode:
        raise RuntimeError(f"{argv[0]}: exit {done.returncode}: {done.stderr}")


def _add_template(layer: Layer, folder: Path) -> None:
    for path in folder.rglob("*"):
        name = f"template/{path.relative_to(folder)}"
        if path.is_dir():
            layer.folders[name] = 0o700
        else:
            layer.copy(path, name)
