"""Passwords are recognized by their syntax or their value, and nothing else is changed."""

import json
import os
import re
import sys
import xml.etree.ElementTree as ET
from base64 import b64encode
from html import escape
from urllib.parse import quote, quote_plus

import pytest

from kactors.actors import World
from kactors.console.html_page import html_page
from kactors.console.redaction.documents import redact_data, redact_document
from kactors.console.redaction.known import KNOWN, redact
from kactors.console.redaction.logins import logins_in, without_logins
from kactors.console.redaction.redactor import Redactor
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import in_copy

pytest_plugins = "pytester"

MARK = "Zx81-plum-Qv27"
#: These syntaxes have no other use, so that they give away even a plain word.
CERTAIN = [
    "psql postgres://shop:{}@db:5432/shop",
    "redis://:{}@cache",
    "shop:{}@tcp(db:3306)/shop",
    "jdbc:mysql://db/shop?user=a&password={}&ssl=true",
    "Server=db;Password={};Port=1",
    "app --password={} -v",
    "app --db-password {} -v",
    "app --password '{}'",
    "redis-server --requirepass {}",
    "PGPASSWORD={} psql",
    "REDISCLI_AUTH={} redis-cli ping",
    "helm --set auth.rootPassword={},replicas=2",
    "redis-cli -h cache -a {} ping",
    "['redis-cli', '-a', '{}', 'ping']",
    "command:\n  - redis-cli\n  - -a\n  - {}\n  - ping",
    "mysqladmin ping -uroot -p{}",
    "mongosh -u root -p {} --eval 1",
    "('docker', 'login', '-u', 'ci', '-p', '{}', 'registry')",
    "sqlcmd -U sa -P {}",
    "htpasswd -b -c /etc/users admin {} && nginx",
    "htpasswd -nbBC 10 admin {} > users",
    "['htpasswd', '-bn', 'admin', '{}']",
    "rabbitmqctl add_user shop {}",
    "rabbitmqctl -n mq change_password 'shop' '{}'",
    "etcdctl user add root:{}",
    "echo 'shop:{}' | chpasswd",
    "mc alias set store http://minio:9000 admin {}",
    "curl -fsu admin:{} http://web",
    "curl --user 'admin:{}' http://web",
    "Authorization: Bearer {}",
    "Cookie: session={}",
    "AUTH {}",
    "redis-cli -h cache auth {}",
    "user default on >{} ~*",
    "jdbc:oracle:thin:shop/{}@db",
    "<password>{}</password>",
    "- name: DB_PASSWORD\n  value: {}",
    "{{'name': 'DB_PASSWORD', 'value': '{}'}}",
    "get(url, auth=('shop', '{}'))",
    "`AUTH shop {}`",
    "HELLO 3 AUTH default {}",
    "ALTER ROLE shop PASSWORD '{}'",
    "CREATE USER shop IDENTIFIED BY '{}'",
    '{{"user": "shop", "password": "{}"}}',
    "connect(host='db', password='{}')",
    "-----BEGIN EC PRIVATE KEY-----\n{}\n-----END EC PRIVATE KEY-----",
]
LIKELY = ["X-Api-Key: {}", "password: {}", "app --token {}", "AUTH shop {}", "/a?access_token={}"]
LIKELY += ["nats://{}@nats", "SECRET_KEY_BASE={}", "MASTER_KEY={}", '"auth" "{}"']
LIKELY += ["machine db login shop password {}", "password:{}", "/a?sv=1&sig={}&se=2"]
ORDINARY = [
    "mkdir -p data && ls -a shop",
    "redis-cli ping && ls -a shop",
    "mysql -p shop",
    "htpasswd -c users admin && nginx; rabbitmqctl list_users shop; etcdctl member add m4",
    "psql --no-password shop",
    "pytest tests/mongo/test_shop.py -p plugin",
    """kubectl patch statefulset mongo -p '[{"op": "remove"}]'""",
    "kactors run chart --set auth.existingSecret=db-x7f2k --secret k8s/secret.yaml",
    "kactors run auth deploy/a1b.yaml",
    "auth 99.95% auth digest 9f86d081884c7d65 default/auth: web-7d9f8c6b5-x2x4z",
    '{"default/auth": "1 of 3 pods (33%)"}',
    "docker://nginx:1.25@sha256:9f86d081",
    "docker run --user 1000:1000 -p 80:80 web",
    "http://web:8080/users/ann@example.org",
    "--password is required, and --password-file /run/secret is missing",
    "redis-cli -a $REDIS_PASSWORD ping; psql postgres://shop:$(PASSWORD)@db",
    "connect(password=password, token=load(name))",
    "needs the key password of Secret db; secret: db-login; token=17",
    "password authentication failed; ERR AUTH failed",
    "--accept goal-violated:reset-password:Deployment/app2go",
    "passed=3 bypass=never digest 9f86d081884c7d659a2feaa0c55ad015",
]


def bulk(*words: bytes) -> bytes:
    """Return a command of Redis."""
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


SASL = b"\0shop\0swordfish"
MQTT = b"\0\4MQTT\4\xc2\0\x3c\0\2id\0\4shop\0\x09swordfish"
LOGINS = {
    "Redis": bulk(b"AUTH", b"swordfish") + bulk(b"PING"),
    "Redis with a user": bulk(b"auth", b"shop", b"swordfish"),
    "HELLO": bulk(b"HELLO", b"3", b"AUTH", b"shop", b"swordfish", b"SETNAME", b"web"),
    "inline": b"AUTH swordfish\r\n",
    "PostgreSQL": b"p\0\0\0\x0eswordfish\0",
    "MySQL": b"\x30\0\0\1\x85\xa6\xff\1\0\0\0\1\x21" + bytes(23) + b"shop\0\x09swordfish\0",
    "MySQL in plain text": b"\x0a\0\0\3swordfish\0",
    "AMQP": b"\1\0\0\0\0\0\x2c\0\n\0\x0b\0\0\0\0\5PLAIN\0\0\0\x0f" + SASL + b"\5en_US\xce",
    "AMQPLAIN": b"\5LOGINS\0\0\0\4shop\x08PASSWORDS\0\0\0\x09swordfish\5en_US",
    "Kafka": b"\0\0\0\x1f\0\x24\0\1\0\0\0\2\0\2id\0\0\0\x0f" + SASL,
    "MQTT": b"\x10%c" % len(MQTT) + MQTT,
    "FTP": b"PASS swordfish\r\n",
    "IMAP": b"a1 LOGIN shop swordfish\r\n",
}


@pytest.mark.parametrize("syntax", CERTAIN)
def test_only_the_password_is_replaced(syntax: str) -> None:
    shown = syntax.format("<redacted>")

    assert redact(syntax.format("swordfish")) == shown
    assert redact(shown) == shown


@pytest.mark.parametrize("syntax", CERTAIN)
def test_a_password_is_found_even_if_the_words_around_it_are_secrets(syntax: str) -> None:
    redactor = Redactor()
    for word in re.findall(r"[\w-]+", syntax):
        redactor.hide(word, "SETTING")

    assert "swordfish" not in redactor.mask(syntax.format("swordfish"))


def test_a_password_is_found_by_its_position_in_a_list_without_options() -> None:
    words = ["rabbitmqctl", "add_user", "shop"]

    assert redact_data([*words, "swordfish"]) == [*words, "<redacted>"]


@pytest.mark.parametrize("syntax", [*CERTAIN[:-1], *LIKELY])
def test_a_password_is_found_in_an_escaped_or_encoded_text(syntax: str) -> None:
    text = syntax.format(MARK)

    for quoted in (text, repr(text), json.dumps(text)) if "\n" not in text else (text,):
        assert "plum" not in redact(quoted)
    for encoded in (quote(text, safe=""), b64encode(text.encode()).decode()):
        assert redact(encoded) == "<redacted>"


@pytest.mark.parametrize("text", ORDINARY)
def test_a_text_without_a_password_stays(text: str) -> None:
    assert redact(text) == text


@pytest.mark.parametrize("protocol", LOGINS)
def test_the_password_of_a_login_is_replaced(protocol: str) -> None:
    packet = LOGINS[protocol]

    assert without_logins(packet) == packet.replace(b"swordfish", b"<redacted>")


@pytest.mark.parametrize("packet", [b"AUTH PLAIN %s\r\n" % b64encode(SASL), b"c3dvcmRmaXNo\r\n"])
def test_the_password_of_a_login_is_known_afterwards(packet: bytes) -> None:
    KNOWN.add_packet(packet)

    assert redact("550 swordfish is wrong") == "550 <redacted password> is wrong"


def test_other_packets_have_no_login() -> None:
    startup = b"\0\0\0\x21\0\3\0\0user\0shop\0database\0shop\0\0"
    packets = [bulk(b"SET", b"auth", b"open"), b"AUTH LOGIN\r\n", b"FLUSHALL\r\n", startup]
    packets.append((112).to_bytes(4, "little") + b'{"term": 1}'.ljust(112))  # begins with "p"

    assert [logins_in(packet) for packet in packets] == [[]] * 5


def test_a_variable_is_replaced_in_each_spelling() -> None:
    value = 'Zx8 "plum" & <é>/\'7'
    KNOWN.add_variables({"SETTING": value})
    spellings = (str, repr, json.dumps, escape, quote, quote_plus)

    for text in (*(spell(value) for spell in spellings), b64encode(value.encode()).decode()):
        assert redact(text).strip("\"'") == "<redacted SETTING>"


def test_ordinary_variables_blank_nothing(monkeypatch) -> None:
    monkeypatch.setenv("CI_PROJECT", "k8s-shop")
    values = ["true", "8080", "web", "production", "order_service", "m1:2380,m2:2380", "/tmp/x7y/a"]
    variables = {f"V{number}": value for number, value in enumerate(values)}
    variables |= {"CI_PROJECT": "k8s-shop", "POSTGRES_PASSWORD": "postgres", "A_TOKEN": "orders"}
    KNOWN.add_variables(variables)
    text = f"{' '.join(values)} k8s-shop postgres tests/orders/test_orders.py orders-db"

    assert redact(text) == text
    assert redact("wrong: orders.") == "wrong: <redacted A_TOKEN>."


@pytest.mark.parametrize("order", [("db1a", "web"), ("web", "db1a")])
def test_the_name_of_a_host_stays_whichever_program_starts_first(order: tuple[str, str]) -> None:
    with World() as world:
        for name in order:
            variables = {"DB_HOST": "shop-db1a"} if name == "web" else {}
            world.add_host(f"shop-{name}").run_program(int, environment=variables)

    assert redact("shop-db1a") == "shop-db1a"


@pytest.mark.parametrize(
    ("start", "unit"),
    [
        ("key ", ".-"),
        ("password=", "."),
        ("password=", "\\"),
        ("cookie", " "),
        ("a%", "25"),
        ("chpasswd ", "k:v,"),
    ],
)
def test_a_long_line_is_searched_in_linear_time(start: str, unit: str) -> None:
    """At this length, a quadratic search takes minutes."""
    assert redact(f"{start}{unit * 100_000}a").startswith(start)


@pytest.mark.slow
@pytest.mark.own_copy  # pytester would unload the modules that the run imports
def test_pytest_s_arguments_and_properties_are_redacted(pytester, monkeypatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(
        test_broken="import kactors.runtime, os; raise OSError('db://a:sword' + 'fish@db')",
        test_login="""
        import json

        def login(password):
            raise OSError

        def test_login(request):
            verdict = json.dumps({"text": "--password='sword", "id": "a'"})
            request.node.user_properties.append(("verdict", verdict))
            login("sword" + "fish")
        """,
    )
    options = ("-p", "kactors.pytest_plugin", "--continue-on-collection-errors", "--junitxml=out")

    result = pytester.runpytest_inprocess(*options)

    result.assert_outcomes(failed=1, errors=1)
    assert "swordfish" not in str(result.stdout)
    (verdict,) = ET.parse(pytester.path / "out").findall(".//property[@name='verdict']")
    assert json.loads(verdict.attrib["value"])["id"] == "a'"


def test_the_secrets_that_a_worker_has_learned_come_with_its_result() -> None:
    in_copy(lambda: KNOWN.add_variables({"SETTING": MARK}))

    assert redact(MARK) == "<redacted SETTING>"


def test_an_id_has_no_password_and_is_the_same_for_any() -> None:
    ids = {Notice("violation", "", url=f"db://a:{word}@db").id for word in (MARK, "swordfish")}

    (only,) = ids
    assert "redacted" in only
    assert redact(only) == only


def test_a_quote_within_a_password_does_not_end_it() -> None:
    text, shown = (json.dumps({"password": value}) for value in ('sword"fish', "<redacted>"))

    assert redact(text) == shown
    assert redact(json.dumps(text)) == json.dumps(shown)


def test_documents_stay_well_formed() -> None:
    KNOWN.add_variables({"B_PASSWORD": "summary", "C_PASSWORD": 'x", "y<1'})
    text = 'used x", "y<1 and --password="a b"'
    shown = 'used <redacted C_PASSWORD> and --password="<redacted>"'
    data = json.dumps({"summary": text, "pair": ["x", "y<1"]})
    xml = f'<?xml version="1.0"?><a message="{escape(text)}">{escape(text)}</a>'

    assert json.loads(redact_document(data)) == {"summary": shown, "pair": ["x", "y<1"]}
    assert redact_document(f"{data}\n{data}\n").split("\n") == [redact_document(data)] * 2 + [""]
    element = ET.fromstring(redact_document(xml))
    assert element.text == element.get("message") == shown
    assert f"<pre>{escape(shown)}</pre>" in html_page("", f"<pre>{escape(text)}</pre>")


def test_a_word_of_a_command_is_replaced_as_a_whole() -> None:
    words = ["app", "--password", "two 'words'", "-v"]

    assert redact_data(words) == ["app", "--password", "<redacted>", "-v"]


def test_a_program_s_output_is_redacted_on_the_terminal_only(capsys, monkeypatch) -> None:
    monkeypatch.setattr(sys, "__stdout__", sys.stdout)

    with World() as world:
        program = world.add_host("a").run_program(
            lambda: sys.stdout.write(os.environ["SETTING"]), environment={"SETTING": MARK}
        )
        world.run_for(1)

    assert capsys.readouterr().out == "<redacted SETTING>"
    assert program.output == MARK
