from glob import glob
from shlex import quote

from backends.util.redaction import HIDDEN
from tests.walk.packet_faults import OUT, M, W
from tests.walk.service_faults import ServiceFault
from tests.walk.service_faults.health import GET, QUICK, SERVER, mounting

NET = "docker network create -d overlay --subnet 10.31.0.0/24 xnet; "
#: The lab emulates a virtual IP only some time after the client has started.
XDB = "serve xdb worker1 --endpoint-mode dnsrr"
CLIENT = "$BOX sh -c 'wget -qO- $API_URL && sleep 999'"


def server(rest="$BOX"):
    return f"{NET} {XDB} --network xnet {rest}; "


def client(address, options="--network xnet"):
    return f"app -e API_URL=http://{address}/ {options} {CLIENT}"


def stand_in(options, test, error):
    return f"app {options} $BOX sh -c '{test} && sleep 999; echo \"{error}\"; exit 1'"


def waiting(name, other):
    loop = f"{SERVER} & until wget -qO- http://{other}/; do sleep 1; done; touch /up; wait"
    return f"create --name {name} --network xnet {QUICK} --health-cmd 'test -e /up' $BOX sh -c '{loop}'; "


def warning(name, other):
    """Serves only once the other's name resolves."""
    line = f"WARNING:root:Unable to lookup '{other}': [Errno -2] Name or service not known"
    loop = f'until ping -c1 {other} >/dev/null 2>&1; do echo "{line}"; sleep 1; done; {SERVER}'
    options = "--network xnet --endpoint-mode dnsrr --constraint node.hostname==worker1"
    return f"create --name {name} {options} xchecked sh -c {quote(loop)}; "


_VXLAN = "INPUT -p udp --dport 4789 -j DROP"
_POSTGRES = "initdb -N -U shop; echo host all all all trust >>$PGDATA/pg_hba.conf; exec postgres -h 0.0.0.0"
_POSTGRES_BIN = max(glob("/usr/lib/postgresql/*/bin"), default="/usr/lib/postgresql")
_WITH_POSTGRES = f"{mounting()} -e PATH=/bin:{_POSTGRES_BIN} -u 70 xpostgres"

FAULTS = {
    "network": ServiceFault(server() + client("xdb", ""), "no-shared-network", "--network-add xnet xapp"),
    "no-networks": ServiceFault(f"{XDB} $BOX; " + client("xdb", ""), "no-shared-network", "network create"),
    "container-name": ServiceFault(server() + client("shop-xdb-1"), "unknown-name", "API_URL=http://xdb/"),
    "typo-in-file": ServiceFault(
        server() + "app --network xnet $BOX sh -c 'wget -qO- $(echo bbdx | rev) && sleep 999'",
        "unknown-name",
        "alias=xdbb",
    ),
    "desktop": ServiceFault(
        "app $BOX sh -c 'ping -c1 host.docker.internal && sleep 999'", "desktop-host-name", "host-gateway"
    ),
    "localhost": ServiceFault(server() + client("localhost:80"), "connects-to-localhost", "http://xdb:80/"),
    "old-address": ServiceFault(server() + client("10.31.0.99:80"), "fixed-address", "http://xdb:80/"),
    "published": ServiceFault(
        server("-p mode=host,published=8080,target=80 $BOX") + client("xdb:8080"), "dependency-port", "xdb:80/"
    ),
    "loopback": ServiceFault(
        server(f"$BOX {SERVER} -p 127.0.0.1:80") + client("xdb"),
        "dependency-on-loopback",
        "0.0.0.0:80",
        alone="unreachable",
    ),
    "down": ServiceFault(
        f"{NET} create --name xdb --endpoint-mode dnsrr --network xnet --health-cmd true --health-interval 1h $BOX; "
        + client("xdb"),
        "dependency-down",
        "--health-interval 10s xdb",
    ),
    "deadlock": ServiceFault(NET + waiting("xapp", "xdb") + waiting("xdb", "xapp"), "health-deadlock", "--no-health"),
    "own-name": ServiceFault(NET + waiting("xapp", "xapp"), "own-name", "--hostname xapp"),
    "too-early": ServiceFault(
        NET + client("xdb", "--network xnet --restart-max-attempts 1") + "; has xapp '_ xapp'; sleep 8;"
        f"{XDB} --network xnet $BOX",
        "started-too-early",
        "--force",
    ),
    "internal": ServiceFault(
        (
            OUT,
            "echo >/run/index.html; busybox httpd -p 8068 -h /run",
            M,
            "docker network create -d overlay --internal xnet; " + client("$OUT:8068"),
        ),
        "internal-network",
        "xapp-egress",
    ),
    "dns": ServiceFault(
        stand_in("--dns 127.0.0.9", "! grep -q 0.0.9 /etc/resolv.conf", "getaddrinfo EAI_AGAIN api.test"),
        "own-dns-server",
        "--dns-rm",
        confirmed=False,
    ),
    "outside": ServiceFault(
        server() + client("$OUT:9"),
        "unreachable",
        "dnet-tui trace worker1",
        confirmed=False,
        by_hand="docker service update -d --env-add API_URL=http://xdb/ xapp",
    ),
    "password": ServiceFault(
        server("-e POSTGRES_PASSWORD=tr0ub4dor $BOX")
        + stand_in(
            "--network xnet -e DB_HOST=xdb -e DB_PASSWORD=hunter22", "[ ${#DB_PASSWORD} = 9 ]", "authentication failed"
        ),
        "login-rejected",
        "DB_PASSWORD=VALUE",
        values=(("VALUE", "tr0ub4dor"),),
    ),
    "database": ServiceFault(
        server("-e POSTGRES_DB=shop $BOX")
        + stand_in(
            "--network xnet -e DB_HOST=xdb -e DB_NAME=shp",
            "[ $DB_NAME = shop ]",
            r"database \"$DB_NAME\" does not exist",
        ),
        "unknown-database",
        "DB_NAME=shop",
    ),
    "no-ca": ServiceFault(
        stand_in("", "[ -d /etc/ssl/certs ]", "x509: certificate signed by unknown authority"),
        "no-ca-bundle",
        "--mount-add",
        alone="untrusted-certificate",
    ),
    "private-ca": ServiceFault(
        stand_in("", "[ $SSL_CERT_FILE ]", "self-signed certificate in certificate chain"),
        "untrusted-certificate",
        "SSL_CERT_FILE",
        confirmed=False,
        by_hand="docker service update -d --env-add SSL_CERT_FILE=/ca.pem xapp",
    ),
    "server-detached": ServiceFault(f"{NET} {XDB} $BOX; " + client("xdb"), "no-shared-network", "xnet xdb"),
    "warned-deadlock": ServiceFault(
        (
            W,
            f"derive xchecked true 'HEALTHCHECK --interval=2s --retries=2 CMD {GET}'",
            M,
            NET + warning("xapp", "xdb") + warning("xdb", "xapp") + "has xapp unhealthy; has xdb unhealthy",
        ),
        "health-deadlock",
        "--no-healthcheck",
        confirmed=False,
    ),
    "own-tasks": ServiceFault(NET + waiting("xapp", "tasks.xapp"), "own-name", "--no-healthcheck"),
    "alias-of-virtual-ip": ServiceFault(
        f"{NET} serve xdb worker1 --network xnet $BOX; "
        "app --network xnet $BOX sh -c 'nc -w1 $(echo bbdx | rev) 80 2>&1 | grep bad && exit 1; sleep 999'",
        "unknown-name",
        "alias=xdbb",
    ),
    "network-of-alias": ServiceFault(
        f"{NET} {XDB} --network name=xnet,alias=store $BOX; " + client("store", ""),
        "no-shared-network",
        "--network-add xnet xapp",
    ),
    "second-alias": ServiceFault(
        f"{NET} {XDB} --network name=xnet,alias=store $BOX; "
        # With `store` first, a task could reach for the server that the fix is stopping, and hang as if it were well.
        "app --network xnet $BOX sh -c 'wget -qO- $(echo bbdx | rev) store && sleep 999'",
        "unknown-name",
        "alias=store,alias=xdbb",
    ),
    "address-elsewhere": ServiceFault(
        server() + "docker network create -d overlay xfront; "
        "app --network xfront -e API_URL=http://localhost:80/ -l com.docker.stack.namespace=x "
        + CLIENT
        + "; docker service update -d --label-add com.docker.stack.namespace=x xdb",
        "connects-to-localhost",
        "xdb:80/ --network-add xnet",
    ),
    "url-password": ServiceFault(
        server() + client("a:tr0ub4dor@localhost:80"),
        "connects-to-localhost",
        "@xdb:80/",
        values=((HIDDEN, "tr0ub4dor"),),
    ),
    "port-in-entrypoint": ServiceFault(
        server() + """app --network xnet --entrypoint 'sh -c "wget -qO- http://xdb:81/ && sleep 999"' $BOX""",
        "dependency-port",
        "--entrypoint",
        alone="unreachable",
    ),
    "gunicorn": ServiceFault(
        server(f"-e GUNICORN_CMD_ARGS=--bind=127.0.0.1:80 $BOX sh -c '{SERVER} -p ${{GUNICORN_CMD_ARGS#*=}}'")
        + client("xdb"),
        "dependency-on-loopback",
        "--bind=0.0.0.0:80",
        alone="unreachable",
    ),
    "other-address": ServiceFault(
        server(f"$BOX sh -c 'set -- $(ip route get $0); {SERVER} -p $7:80' $OUT") + client("xdb:80"),
        "unreachable",
        "listen on 0.0.0.0",
        "listens only on",
        by_hand=f"docker service update -d --args '{SERVER}' xdb",
    ),
    "never-restarted": ServiceFault(
        NET
        + client("xdb", "--network xnet --restart-condition none")
        + f"; has xapp Failed; {XDB} --network xnet $BOX",
        "started-too-early",
        "--force xapp",
    ),
    "vxlan": ServiceFault(
        f"iptables -I {_VXLAN}; "
        + server().replace(W, M)
        + stand_in("--network xnet", "nc -w 2 xdb 80 </dev/null", "dial tcp xdb:80: i/o timeout"),
        "unreachable",
        "dnet-tui firewall",
        "UDP 4789",
        confirmed=False,
        by_hand=f"iptables -D {_VXLAN}",
    ),
    "role": ServiceFault(
        server("-e POSTGRES_USER=shop $BOX")
        + stand_in(
            "--network xnet -e DB_HOST=xdb -e DB_USER=shp", "[ $DB_USER = shop ]", r"role \"$DB_USER\" does not exist"
        ),
        "unknown-database",
        "DB_USER=shop",
    ),
    "createdb": ServiceFault(
        (
            W,
            "derive xpostgres 'echo pg:x:70:70::/: >>/etc/passwd; mkdir -pm 777 /db /var/run/postgresql'",
            M,
            server(
                "-e POSTGRES_DB=orders -e POSTGRES_USER=shop -e PGDATA=/db/a "
                "--health-cmd pg_isready --health-interval 2s --health-retries 60 "
                f"{_WITH_POSTGRES} sh -c '{_POSTGRES}'"
            )
            + f"app --network xnet -e URL=postgres://shop@xdb/orders {_WITH_POSTGRES} sh -c 'psql $URL && sleep 999'",
        ),
        "unknown-database",
        "createdb -U shop orders",
        confirmed=False,
        needs=(f"{_POSTGRES_BIN}/initdb",),
    ),
}
