"""Planted secrets never survive redaction, other text does, and no input takes more than linear time."""

from __future__ import annotations

import json
import logging
import random
import shlex
import string
import subprocess
import sys
import time
from pathlib import Path

import pytest

from backends.change.cli.secrets import has_redacted_secret, without_secret
from backends.change.line import parse_words
from backends.change.request import Request, redacted_line
from backends.change.steps import ApiCall
from backends.change.verbs import verb_of
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.trace.report import HopResult, TraceHop
from backends.util.redaction import redacted, redacted_argument, redacted_arguments, redacted_text
from tui.actions.line.history import is_safe_to_store
from tui.config.logfile import LogFile

#: Templates with a slot for a secret, and the non-alphanumeric characters that the secret may contain.
TEMPLATES = [
    ("DB_PASSWORD={}", "/@:+=!#%&,;$"),
    ("run with api.key={} and go on", "/@:+!#%&,;$"),
    ("o=username=u,password={},vers=3", "/@:+!#%"),
    ("Server=db;Pwd={};Database=x", "/@:+!#%"),
    ('JAVA_OPTS=-Xmx1g -Ddb.password="{}" -Da=b', " /@,;&='"),
    ("env 'API_TOKEN={}' app", ' /@,;&="'),
    ("password = {}", "/@:+"),
    ('CONF={{"user":"u","password":"{}"}}', " /@,;&=:'}"),
    ('{{"auth": {{"client_secret" : "{}"}}}}', " /@,;&=:'}"),
    ('"{{\\"token\\":\\"{}\\"}}"', " /@,;&=:"),
    ("{{'api_key': '{}'}}", " /@,;&=:"),
    ("db:\n  password: {}\n  user: u", " /@,;&=:"),
    ("password: >-\n  {}", " /@,;&=:"),
    ("db:\n  token: | # two lines\r\n    a: b\r\n\r\n    {}\r\n  user: u", " /@,;&=:"),
    ("db:\n  password:\n    {}\n  user: u", "/@,;&="),
    ('password = """\n{}\n"""', " /@,;&=:"),
    ("log option splunk-token: {}", "/@+="),
    ("curl -H 'Authorization: Basic {}' localhost", "/+="),
    ("curl -H 'X-Any: Bearer {}' localhost", "/+=.-"),
    ("OPTS=--password {}", "/@:+=!"),
    ("redis-server --requirepass '{}' --port 1", " /@,;&="),
    ('["redis-server", "--requirepass", "{}"]', " /@,;&="),
    ("mysqladmin ping -uroot -p{}", "/@:+=!"),
    ("/usr/bin/redis-cli -a {} ping", "/@:+=!"),
    ("curl -fsu x -u bob:{} localhost", "/@+!"),
    ("URL=postgres://u:{}@h/db", "/@:+=!#%&,;?"),
    ("go to the proxy http://bob@corp:{}@proxy:3128, which", "/@:+!#%"),
    ("redis://:{}@a:1,redis://b:2", "/:+!"),
    ("HTTP_PROXY=bob:{}@proxy:3128", "/@:+!="),
    ("https://{}@example.org/repo.git", "_-"),
    ("https://example.org/?a=1&access_token={}&b=2", "%-_"),
    ("DATA_SOURCE_NAME=exporter:{}@(db:3306)/", "/@:+!=,"),
    ("SOURCE=exporter:{}@/shop", "/@:+!="),
    ("jdbc:oracle:thin:scott/{}@db:1521/x", "/:+!"),
    ("sqlplus -s scott/{}@db", "/:+!"),
    ("gitlab_rails['smtp_password'] = '{}'", " /@,;&=:"),
    ("external_url 'http://a'; gitlab_rails['db_password']=\"{}\"; a['b'] = 1", " /@,;&=:"),
    ("$cfg['Servers'][1]['password'] = '{}';", " /@,;&=:"),
    ("define( 'DB_PASSWORD', '{}' );", " /@,;&=:"),
    ("$db = ['user' => 'u', 'password' => '{}'];", " /@,;&=:"),
    ("connect(:password => '{}')", " /@,;&=:"),
    ("[db]\npassword\t=\t{}\nuser = u", " /@,;&=:"),
    ("[db]\npassword= {}\nuser= u", " /@,;&=:"),
    ("<user><password>{}</password></user>", " /@,;&=:"),
    ('<password plain="1"><![CDATA[{}]]></password>', " /<,;&=:"),
    ('<add key="DbPassword" value="{}"/>', " /@,;&=:"),
    ("<name>db.password</name> <value>{}</value>", " /@,;&=:"),
    ('[{{"name": "DB_PASSWORD", "value": "{}"}}]', " /@,;&=:"),
    ("environment:\n  - DB_PASSWORD={}\n  - A=1", " /@,;&=:"),
    ("environment:\n  SECRET_KEY_BASE: {}", " /@,;&=:"),
    ("auth:\n  token: {}", " /@,;&=:"),
    ("port 6379\nrequirepass {}", "/@+="),
    ("user default on >{} ~* +@all", "/@+=:"),
    ("redis-cli ACL SETUSER app on '~app:*' +get '>{}'", "/@+=:"),
    ('["redis-server", "--user", "app", "on", ">{}", "+@all"]', "/@+=:"),
    ("CREATE USER a IDENTIFIED BY '{}';", " /@,;&=:"),
    ("alter role a with password '{}';", " /@,;&=:"),
    ("curl -H X-Api-Key:{} localhost", "/+="),
    ("curl -H 'Authorization:Basic {}' localhost", "/+="),
    ("wget '--header=Authorization: ApiKey {}' localhost", "/+="),
    ("echo '{}' | docker login -u bob --password-stdin", " /@+="),
    ("NOTIFY=https://hooks.slack.com/services/T0/{}", "/"),
    ("ENV['SMTP_PASSWORD'] ||= '{}'", " /@,;&=:"),
    ('db.createUser({{user: "a", pwd: "{}"}})', " /@,;&=:"),
    ('db.auth("a", "{}")', " /@,;&=:"),
    ("openssl pkcs12 -passin pass:{}", "/@+="),
    ("machine example.org login bob password {}", "/@+="),
    ("variable 'DB_PASSWORD {}' contains whitespaces", " /@,;&:"),
    ("join with SWMTKN-1-{} now", "-"),
    ("CERT=-----BEGIN RSA PRIVATE KEY-----\n{}\n-----END RSA PRIVATE KEY-----", "\n/+="),
]


def request_of(*words: str) -> Request:
    request = parse_words(["docker", *words])
    assert isinstance(request, Request), request
    return request


@pytest.mark.parametrize(("template", "characters"), TEMPLATES)
def test_no_part_of_a_planted_secret_survives(template: str, characters: str) -> None:
    rng = random.Random(template)
    for _ in range(25):
        # GIVEN a secret with awkward characters between two markers
        middle = "".join(rng.choices(string.digits + characters * 3, k=rng.randrange(6)))
        text = template.format(f"LEAK{middle}7KAEL")
        container = {"Env": [f"A={text}"], "Args": ["-c", text], "Labels": {"a": text}}
        # WHEN it passes through each kind of output
        outputs = [
            redacted_text(text),
            redacted_text(f"Something failed.\n{text}\nTry again."),
            redacted_line(request_of("service", "create", "-e", f"A={text}", "--health-cmd", text, "img", text)),
            json.dumps(ApiCall("POST", "/services/create", {"TaskTemplate": {"ContainerSpec": container}}).as_json()),
            repr(NetworkFault(FaultCause.HTTP_PROXY, text, evidence=(text,))),
            repr(TraceHop("port", HopResult.FAIL, text, (text,))),
        ]
        # THEN neither end of it is left, and a second pass changes nothing
        assert not [output for output in outputs if "LEAK" in output or "KAEL" in output], text
        assert redacted_text(outputs[0]) == outputs[0]
        assert not is_safe_to_store(text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("o=username=u,password=a,vers=3", "o=username=u,password=***,vers=3"),
        ('{"password":"a b","user":"u"}', '{"password":"***","user":"u"}'),
        ("--args 'redis-server --requirepass a' web", "--args 'redis-server --requirepass ***' web"),
        ("--env 'PASSWORD=a b' --env B=1", "--env 'PASSWORD=***' --env B=1"),
        ("HTTP_PROXY=http://bob:a@proxy:3128, and more", "HTTP_PROXY=http://bob:***@proxy:3128, and more"),
        ("user app on >a >b ~* +@all", "user app on >*** ~* +@all"),
        ("adduser app; su --user app id >out", "adduser app; su --user app id >out"),
    ],
)
def test_the_text_around_a_secret_stays(text: str, expected: str) -> None:
    assert redacted_text(text) == expected


def test_a_redis_acl_password_is_hidden_in_an_argument_list() -> None:
    words = ["redis-server", "--user", "app", "on", ">a b", ">c", "+@all"]
    assert redacted_arguments(words) == ["redis-server", "--user", "app", "on", ">***", ">***", "+@all"]


@pytest.mark.parametrize(
    "text",
    [
        "docker service create --with-registry-auth --secret db --secret-add b --constraint node.labels.key==a nginx",
        "docker login --password-stdin registry:5000",
        f"registry:5000/app:1.2@sha256:{'a' * 64}",
        "ssh://ops@worker-1:2222 and http://web:8080/path",
        "net.core.somaxconn=1024",
        "MYSQL_ROOT_PASSWORD_FILE=/run/secrets/db",
        "secret not found: db; invalid join token: too short; --token is required",
        "mkdir -p data; mysql -p",
        "DB_PASSWORD: *** → ***.",
        "docker run -p 80:80 img",
        "docker run --name mongo -p 27017 -v mongo:/data img",
        "docker service create -l app=influx -v mysql:/a -p 8086:8086 -p3306:3306 -p published=1,target=2 img",
        "mongosh --eval 1 && mkdir -p /data; ssh -p 22 host",
        "sshpass -e ssh -p 22 host",
        "curl -fsS -w %{http_code} -ojunk localhost | sort -u -k 1",
        "redis-cli -p 6379 ping | grep -w PONG",
        "mosquitto_sub -p 1883 -t a",
        "influx -port 8086",
        "docker run -v db_password:/a authorization:1.2",
        "usage: login <password> [<token>] <a></a>",
        "    secrets: [db_password]",
    ],
)
def test_text_without_secrets_stays(text: str) -> None:
    assert redacted_text(text) == text


@pytest.mark.parametrize(
    "line",
    [
        "curl -fsu {} localhost",
        "curl -sSLku{} localhost",
        "cqlsh -u cassandra -p {} -e 'describe keyspaces'",
        "ldapsearch -x -D cn=admin -w {} -b dc=a",
        "mongosh -u docker --eval 'a; b' -p {}",
        "mongorestore -p {}",
        "redis-cli -h db AUTH {}",
        "keydb-cli -p 6379 -a {} ping",
        "/opt/bin/sqlcmd -U sa -P {}",
        "sshpass -p {} ssh -p 22 host",
        "mosquitto_sub -p 1883 -P {}",
        "rabbitmqadmin -u a -p {} list queues",
        "rabbitmqctl add_user bob {}",
        "influx -username a -password {} -execute 'show databases'",
        "influx ping -t {}",
        "cypher-shell -u neo4j -p {} 'RETURN 1'",
        "smbclient -L host -U {}",
        "mysqlcheck -p{} shop",
        "mysqladmin -u root password {}",
        "mc alias set local http://minio:9000 admin {}",
        "htpasswd -Bbn bob {}",
        "htpasswd -bnBC 10 bob {}",
        "htpasswd -bc /etc/users bob {}",
        "mosquitto_passwd -c -b /etc/users bob {}",
    ],
)
def test_only_the_password_of_a_client_is_hidden(line: str) -> None:
    command, expected = line.format("bob%hunter2"), line.format("***")
    assert redacted_text(command) == expected
    assert redacted_arguments(shlex.split(command)) == shlex.split(expected)
    assert "hunter2" not in redacted_text(shlex.join(["service", "update", "--health-cmd", command, "web"]))


@pytest.mark.parametrize("value", ["a['smtp_password'] = '{}'", "define('DB_PASSWORD', '{}');", "IDENTIFIED BY '{}'"])
def test_quotes_within_the_quotes_of_a_shell_do_not_shield_a_secret(value: str) -> None:
    word = f"CONFIG={value.format('LEAK LEAK')}"
    for quoted in (shlex.quote(word), shlex.quote(word).replace("'\"'\"'", "'\\''"), f'"{word}"'):
        result = redacted_text(f"service create -e {quoted} img")
        assert "LEAK" not in result
        assert result.endswith(" img")


@pytest.mark.parametrize(
    ("program", "field"),
    [({"Path": "redis-cli"}, "Args"), ({"Command": ["redis-cli"]}, "Args"), ({"Entrypoint": ["redis-cli"]}, "Cmd")],
)
def test_arguments_are_redacted_with_their_program(program: dict[str, object], field: str) -> None:
    assert redacted({**program, field: ["-a", "hunter2", "ping"]}) == {**program, field: ["-a", "***", "ping"]}


def test_an_argument_is_hidden_as_a_whole() -> None:
    assert redacted_argument("DB_PASSWORD=a b,c=d") == "DB_PASSWORD=***"
    words = ["/bin/mysql", "-pa b", "--password", "c d", "--tls-auth", "--port", "1"]
    assert redacted_arguments(words) == ["/bin/mysql", "-p***", "--password", "***", "--tls-auth", "--port", "1"]


@pytest.mark.parametrize(
    "text", ["app --password 'a b'", 'app -Dpassword="a"', "mysql -pa", "pg://u:a/b@h", "git://ghp_a@h"]
)
def test_a_redacted_draft_is_not_sent_with_its_stars(text: str) -> None:
    assert has_redacted_secret(without_secret(text, None), None)
    assert not has_redacted_secret(text, None)


def test_a_yaml_block_is_hidden_up_to_the_next_key() -> None:
    text = "db:\n  password: |\n    {}\n  secret:\n    name: db\n  token:\n  user: u"
    assert redacted_text(text.format("a\n    b")) == text.format("***")


def test_the_log_file_has_no_secrets(tmp_path: Path) -> None:
    handler = LogFile(str(tmp_path / "log"))
    error = ValueError("cannot reach http://bob:LEAK@proxy")
    arguments = (shlex.quote("TOKEN=LEAK LEAK"),)
    handler.emit(logging.LogRecord("x", logging.ERROR, "", 0, "sent %s", arguments, (ValueError, error, None)))
    handler.close()
    text = (tmp_path / "log").read_text()
    assert "LEAK" not in text
    assert "http://bob:***@proxy" in text


def long_argument(piece: str, length: int) -> str:
    return f"-a key{piece * (length // len(piece))}@"


def growth(piece: str, length: int) -> float:
    """How much longer four times the input takes: about 4 if time is linear, and up to 16 if it is quadratic."""
    seconds = []
    for argument in (long_argument(piece, length // 4), long_argument(piece, length)):
        start = time.thread_time()
        redacted_arguments([argument])
        seconds.append(time.thread_time() - start + 1e-4)
    return seconds[1] / seconds[0]


def test_long_input_takes_linear_time() -> None:
    # GIVEN long runs of each piece that a pattern looks for, and of random mixtures
    pieces = ["ab12", "a.", "a:", "://", "a://b:", "@", "=a:", "key=", "key=x'", "'key=", '"key":[', "key ", " ", "\\"]
    pieces += ["--key ", '"', "key:", "a-key: ", "\n", "SWMTKN", "-----BEGIN ", ",a", "'key='", "-key'", "a_"]
    pieces += [", data: ", ", data: pass=a: bb", ",pass=", "user=a", ",user=a%", "a://aB", "+", "a://a@/"]
    pieces += ["service create ", "service create -e ", "A", "aB", "docker login -p", " '-e=key=", " 'a,key=b "]
    pieces += [
        "<key>",
        "<key ",
        "<key><![CDATA[",
        "('key', ",
        "'key'] ",
        "echo ",
        "echo a|",
        "add_user ",
        "curl -fs",
        "x-key",
    ]
    pieces += [
        "mysqladmin ",
        "identified by '",
        "\n- key=",
        "'\"'\"'",
        ":thin:a/",
        "sqlplus -a ",
        "htpasswd -b",
        "key\t",
        "key: |\n ",
        "key:#",
        "user a on ",
    ]
    rng = random.Random(0)
    for piece in (*pieces, *("".join(rng.choices(pieces, k=3)) for _ in range(10))):
        # The measurement fails nothing. It only picks the pieces that are worth the seconds that a huge input takes.
        length = 32_000 if piece == "ab12" else 8_000
        if all(growth(piece, length) > 6.5 for _ in range(3)):
            # THEN two million characters take seconds, where a quadratic pattern would take hours
            code = "import sys; from backends.util.redaction import redacted_arguments as run; run([sys.stdin.read()])"
            huge = long_argument(piece, 2_000_000)
            subprocess.run([sys.executable, "-c", code], input=huge, text=True, timeout=600, check=True)


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("--env=PASSWORD=correct horse", "--env=PASSWORD=***"),
        ("--build-arg=TOKEN=a -b,c=d", "--build-arg=TOKEN=***"),
        ("-e=apiKey=a b", "-e=apiKey=***"),
        ("-ePASSWORD=a b", "-ePASSWORD=***"),
        ("--opt=o=user=u,password=a b,vers=3", "--opt=o=user=u,password=***,vers=3"),
        ("DB=Server=db;Pwd=a b;User Id=u", "DB=Server=db;Pwd=***;User Id=u"),
        ("OPTS=-Dpassword=a -Xmx1g", "OPTS=-Dpassword=*** -Xmx1g"),
    ],
)
def test_a_space_does_not_end_a_secret_within_an_argument(word: str, expected: str) -> None:
    assert redacted_argument(word) == expected
    assert redacted_text(f"app '{word}' next") == f"app '{expected}' next"


@pytest.mark.parametrize(
    "line",
    [
        "docker service create img app --secret {}",
        "docker service create --secret db -d img --secret {}",
        "docker service create -p80:80 --name=a -e 'A=b c' img --secret {}",
        "docker service create --health-cmd 'app --secret {}' img",
        "docker run img app service --secret {}",
        "docker run img docker login -p {}",
        "docker run img /bin/podman --root /run/x login -u bob -p{} registry",
        "docker run img helm registry login -p {}",
        "docker run img sshpass -p{} ssh",
        "docker run img curl --user={} localhost",
    ],
)
def test_the_command_of_a_container_is_redacted_as_text_and_as_a_request(line: str) -> None:
    assert redacted_text(line.format("hunter2")) == line.format("***")
    assert "hunter2" not in redacted_line(request_of(*shlex.split(line.format("hunter2"))[1:]))


def test_the_image_ends_the_options_of_a_service_after_every_flag() -> None:
    for flag in verb_of(request_of("service", "create", "img")).table.values():
        start = f"service create --{flag.name}{'' if flag.is_bool else ' is'} --secret db img --secret"
        assert redacted_text(f"{start} hunter2").endswith("--secret db img --secret ***"), flag.name


def test_a_container_named_login_keeps_its_ports() -> None:
    line = "docker run --name login -p 80:80 img"
    assert redacted_text(line) == line


def test_names_are_secret_by_their_words() -> None:
    secret = "APIKEY apiKey APIKey PGPASSWORD MYSQL_PWD AUTHTOKEN requirepass masterauth SSHPASS DB_PASS2 x-api-keys"
    secret += " SECRETKEYBASE ACCESSKEYID sessionid OAUTH Authorization CONNECTIONSTRING SENTRY_DSN DB_PW MONKEY_KEY"
    harmless = "author AUTHORS authority KEYBOARD keywords KEYCLOAK_URL monkey TURKEY passenger PASSIVE bypass compass"
    harmless += " tokenizer secretary MAX_CONNECTIONS connector basalt design"
    assert [name for name in secret.split() if redacted_text(f"{name}=a") != f"{name}=***"] == []
    assert [name for name in harmless.split() if redacted_argument(f"{name}=a") != f"{name}=a"] == []
