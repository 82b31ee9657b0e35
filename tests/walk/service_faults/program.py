"""Where BusyBox has no such failure, a script tests the real condition and prints another program's message."""

from shlex import quote

from tests.lab.spec import NEVER_PAUSE_ROLLBACK
from tests.walk.packet_faults import M, W
from tests.walk.service_faults import ServiceFault

SOCKET = "--mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock"
LOCK = "mkdir /data/held || { echo '[ERROR] Unable to lock ./ibdata1 error: 11'; exit 1; }"
LOCK += "; trap 'rmdir /data/held; exit' TERM; sleep 999 & wait"
RUNS = "; has xapp Running.*Running; "


def app(options, script, error=""):
    """Creates a service that keeps running if the script succeeds."""
    script += f" || {{ echo {quote(error)}; exit 1; }}" if error else ""
    return f"app {options} $BOX sh -ec {quote(f'{script}; sleep 999')}"


def bound(prepare, options, script, error=""):
    """Like ``app``, with a new directory of the worker at /data."""
    create = app(f"--mount type=bind,src=/home/x/data,dst=/data {options}", script, error)
    return W, f"rm -rf /home/x; mkdir -p /home/x/data; cd /home/x/data; {prepare}", M, create


def stored(kind, name, text="value-of-it"):
    return f"echo {quote(text)} | docker {kind} create {name} -; "


FAULTS = {
    "oom": ServiceFault(
        app("--limit-memory 16m", "dd if=/dev/zero of=/dev/null bs=64M count=1"),
        "out-of-memory",
        "--limit-memory 512m",
        "16 MiB",
    ),
    "heap": ServiceFault(
        app("-e OPTS=-Xmx8m", "[ ${#OPTS} -gt 6 ]", "java.lang.OutOfMemoryError: Java heap space"),
        "heap-full",
        "OPTS=-Xmx512m",
    ),
    "pids": ServiceFault(
        app("--limit-pids 20", "for i in $(seq 30); do sleep 99 & done"), "pids-limit", "--limit-pids"
    ),
    "nofile": ServiceFault(app("--ulimit nofile=64", "paste $(yes /etc/group | head -99)"), "ulimit", "nofile=4096"),
    "shm": ServiceFault(app("", "dd if=/dev/zero of=/dev/shm/a bs=1M count=70"), "tmpfs-full", "target=/dev/shm"),
    "disk": ServiceFault(
        bound("mount -t tmpfs -o size=1m x $PWD", "", "dd if=/dev/zero of=/data/a bs=1M count=2"),
        "no-space",
        "/home/x/data",
        by_hand=(W, "mount -o remount,size=9m /home/x/data"),
        undo=(W, "umount -l /home/x/data"),
    ),
    # The lab shares the kernel, so a file stands in for the parameter.
    "map-count": ServiceFault(
        bound("", "", "[ -e /data/set ]", "vm.max_map_count [65530] is too low, increase to at least [262144]"),
        "max-map-count",
        "sysctl -w vm.max_map_count=262144",
        confirmed=False,
        values=(("sysctl", "echo >/home/x/data/set"),),
    ),
    "instruction": ServiceFault(
        app("", "grep -q 2 /www/index.html || sh -c 'kill -ILL $$'"),
        "illegal-instruction",
        "--image",
        confirmed=False,
        values=(("IMAGE", "lab/box:2"),),
    ),
    "killed": ServiceFault(
        bound("", "", "[ -e /data/spare ] || sh -c 'kill -9 $$'"),
        "killed",
        "watchdogs",
        confirmed=False,
        by_hand=(W, "touch /home/x/data/spare"),
    ),
    "unset": ServiceFault(app("", ": ${DB_PASSWORD:?}"), "variable-missing", "DB_PASSWORD="),
    "misspelled": ServiceFault(app("-e APP_MODEE=a", "set -u; : $APP_MODE"), "variable-missing", "APP_MODE=a"),
    "quoted": ServiceFault(app("""-e 'DELAY="10"'""", "sleep $DELAY"), "variable-invalid", "DELAY=10"),
    "exclusive": ServiceFault(
        app("-e A=1 -e A_FILE=/a", '[ -z "$A" ]', "error: both A and A_FILE are set (but are exclusive)"),
        "variable-invalid",
        "--env-rm A",
    ),
    "option": ServiceFault("app $BOX httpd -Z -f", "bad-argument", "--args 'httpd -f'"),
    "syntax": ServiceFault(
        stored("config", "xbad", "A=1\nfi") + app("--config src=xbad,target=/etc/app.conf", ". /etc/app.conf"),
        "config-syntax",
        "--config-rm xbad",
        "line 2",
        by_hand=stored("config", "xgood", "A=1"),
        values=(("NEW_NAME", "xgood"),),
    ),
    "no-secret": ServiceFault(
        stored("secret", "xlone") + app("", "wc /run/secrets/xlone"), "secret-not-attached", "--secret-add xlone"
    ),
    "target": ServiceFault(
        stored("secret", "xdb_v2") + app("--secret xdb_v2", "wc /run/secrets/xdb"),
        "wrong-target",
        "target=/run/secrets/xdb",
    ),
    "no-file": ServiceFault(
        app("", "cat /etc/app.yml"),
        "file-missing",
        "target=/etc/app.yml",
        by_hand=stored("config", "xyml"),
        values=(("CONFIG", "xyml"),),
    ),
    "no-directory": ServiceFault(app("", "touch /logs/a.log"), "file-missing", "type=tmpfs,target=/logs"),
    "hidden": ServiceFault(
        app("--mount src=xhides,dst=/www,volume-nocopy", "cat /www/index.html"),
        "not-in-mount",
        "--mount-rm /www",
        "hides",
    ),
    "empty-bind": ServiceFault(
        bound("", "", "cat /data/a.pem"), "not-in-mount", "/home/x/data", by_hand=(W, "touch /home/x/data/a.pem")
    ),
    "directory": ServiceFault(
        app("--mount type=bind,src=/home,dst=/a.yml", "cat /a.yml"),
        "directory-for-file",
        "--mount-rm /a.yml",
        by_hand=stored("config", "xfile"),
        values=(("CONFIG", "xfile"),),
    ),
    "workdir": ServiceFault(
        bound("touch a.txt", "-w /tmp", "cat a.txt"), "wrong-workdir", "--workdir /data", alone="file-missing"
    ),
    "moved": ServiceFault(
        "docker run --rm -v xleft:/data $BOX touch /data/db; " + app("--mount src=xleft,dst=/data", "cat /data/db"),
        "data-on-other-node",
        f"--constraint-add node.hostname=={M}",
        confirmed=False,
    ),
    "bind-owner": ServiceFault(
        bound("", "-u 472", "mkdir -p /data/a"), "permission-denied", "chown -R 472 /home/x/data"
    ),
    "volume-owner": ServiceFault(
        app("-u 472 --mount src=xowned,dst=/root", "touch /root/a"), "permission-denied", "chown -R 472"
    ),
    "image-owner": ServiceFault(app("-u 472", "touch /www/a"), "permission-denied", "--user 0"),
    "secret-owner": ServiceFault(
        stored("secret", "xroot") + app("-u 472 --secret src=xroot,mode=0400", "wc /run/secrets/xroot"),
        "permission-denied",
        "uid=472",
    ),
    "open-secret": ServiceFault(
        stored("secret", "xopen")
        + app(
            "--secret xopen", "[ $(stat -c%a /run/secrets/*) = 400 ]", "permissions on /run/secrets/xopen are too open"
        ),
        "mode-too-open",
        "mode=0400",
    ),
    "open-bind": ServiceFault(
        bound("", "", "[ $(stat -c%a /data) = 700 ]", 'FATAL: data directory "/data" has invalid permissions'),
        "mode-too-open",
        "chmod go=",
    ),
    "read-only-root": ServiceFault(app("--read-only", "touch /tmp/a"), "read-only", "--read-only=false"),
    "read-only-mount": ServiceFault(app("--mount src=xro,dst=/data,ro", "touch /data/a"), "read-only", "source=xro"),
    "dropped": ServiceFault(app("--cap-drop ALL", "chown 101 /www"), "capability", "--cap-add CHOWN"),
    "net-admin": ServiceFault(app("", "ip link set lo mtu 1400"), "capability", "--cap-add NET_ADMIN", confirmed=False),
    "device": ServiceFault(
        app("", "ls /dev/ttyUSB0"),
        "device",
        "--device /dev/ttyUSB0",
        by_hand="docker service update -d --args 'sleep 999' xapp",
    ),
    "low-port": ServiceFault("app -u 472 --network host $BOX httpd -f -p 81 -h /www", "privileged-port", "--user 0"),
    "in-use": ServiceFault(
        "app --replicas 2 --network host $BOX httpd -f -p 8181 -h /www",
        "listen-conflict",
        "--replicas-max-per-node 1",
        by_hand="docker service update -d --constraint-rm node.hostname==worker1 xapp",
    ),
    "address": ServiceFault("app $BOX httpd -f -p 192.0.2.7:80", "listen-address", "0.0.0.0:80"),
    "no-socket": ServiceFault(app("", "ls /var/run/docker.sock"), "docker-socket", "--mount-add"),
    "socket-group": ServiceFault(
        app(
            f"-u 472:472 {SOCKET}",
            "id -G | grep -w $(stat -c%g /var/run/docker.sock)",
            "dial unix /var/run/docker.sock: connect: permission denied",
        ),
        "docker-socket",
        "--group-add",
    ),
    "worker": ServiceFault(
        app("-e NODE={{.Node.Hostname}}", f"[ $NODE = {M} ]", "Error: This node is not a swarm manager."),
        "needs-manager",
        "node.role==manager",
    ),
    "api": ServiceFault(
        app(
            "-e DOCKER_API_VERSION=1.24",
            "[ $DOCKER_API_VERSION = 1.44 ]",
            "client version 1.24 is too old. Minimum supported API version is 1.44",
        ),
        "docker-api-version",
        "=1.44",
    ),
    "lock-replica": ServiceFault(bound("", "--replicas 2", LOCK), "data-locked", "--replicas 1"),
    "lock-update": ServiceFault(
        app(
            "--mount src=xfirst,dst=/data --update-order start-first --stop-grace-period 9s "
            "--health-cmd true --health-interval 2s",
            LOCK,
        )
        + RUNS
        + "docker service update -d --force xapp",
        "data-locked",
        "stop-first",
    ),
    "lock-rolled-back": ServiceFault(
        app(
            "--mount src=xundone,dst=/data --update-order start-first --stop-grace-period 9s "
            f"--update-failure-action rollback --update-monitor 9s --rollback-monitor 1s {NEVER_PAUSE_ROLLBACK}",
            "until [ $A ] || [ ! -e /data/held ]; do sleep 1; done; " + LOCK.replace("'rmdir", "'sleep 1; rmdir"),
        )
        + RUNS
        + "docker service update -d --env-add A=1 xapp; "
        "until docker service inspect xapp | grep -q rollback_completed; do sleep 1; done",
        "data-locked",
        "stop-first",
        fixed_alone=True,
    ),
    "lock-service": ServiceFault(
        f"serve xother {W} --mount src=xboth,dst=/data $BOX sh -c {quote(LOCK)}; "
        + app("--mount src=xboth,dst=/data", LOCK),
        "data-locked",
        "a volume of its own",
        "xother",
        by_hand="docker service update -d --mount-add src=xown,dst=/data xapp",
    ),
    "lock-container": ServiceFault(
        bound(f"docker run -d --name xold -v $PWD:/data $BOX sh -c {quote(LOCK)}", "", LOCK),
        "data-locked",
        "docker stop xold",
    ),
    "no-shell": ServiceFault("app -e DELAY=999 $BOX sleep '$DELAY'", "bad-argument", "sh -c"),
    "stale": ServiceFault(
        bound("touch a.pid", "", "[ ! -e /data/a.pid ]", "A server is already running. Check /data/a.pid."),
        "stale-lock",
        "/home/x/data/a.pid",
    ),
    "version": ServiceFault(
        bound(
            "echo 2 >PG_VERSION",
            "",
            "grep -qf /data/PG_VERSION /www/index.html",
            "FATAL: database files are incompatible with server\nDETAIL: It was initialized by PostgreSQL version 2",
        ),
        "data-version",
        "--image lab/box:2",
    ),
    "previous-version": ServiceFault(
        app("", "grep -qv 2 /www/index.html", "FATAL: database files are incompatible with server")
        + f"{RUNS} docker service update -d --no-resolve-image --image lab/box:2 xapp",
        "data-version",
        "--image lab/box:1",
        confirmed=False,
    ),
    "not-empty": ServiceFault(
        bound("touch a", "", "[ ! -e ${PGDATA:-/data}/a ]", 'initdb: directory "/data" exists but is not empty'),
        "data-not-empty",
        "PGDATA=/data/pgdata",
        confirmed=False,
    ),
    "daemon": ServiceFault("app $BOX httpd -p 80", "daemonizes", "httpd -p 80 -f"),
    "background": ServiceFault("app $BOX sh -c 'sleep 999 &'", "daemonizes", "& wait"),
    "shell": ServiceFault("app $BOX sh", "no-terminal", "--tty"),
    "split": ServiceFault("app $BOX sh -c sleep 999", "split-script", "sleep 999"),
    "one-off": ServiceFault("app $BOX echo migrated", "finishes", "--restart-condition on-failure", confirmed=False),
}
