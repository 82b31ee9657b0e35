"""known_hosts as OpenSSH reads and writes it: unknown, changed and revoked keys."""

from __future__ import annotations

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import asyncssh
import pytest

from backends.model.access.target import SshTarget
from backends.nodes.ssh.hostkeys import HostKeyEntry, KnownHosts, _File, hash_name, matches, remember
from backends.util.errors import HostKeyChanged, HostKeyRefused, HostKeyRevoked, HostKeyUnknown, Unreachable
from tests.unit.backends.nodes.ssh.ssh_double import key, rsa_key

MINE = key("mine").convert_to_public()


def line(host_key: asyncssh.SSHKey) -> str:
    return " ".join(host_key.export_public_key("openssh").decode().split()[:2])


def target(folder: Path, **changes: object) -> SshTarget:
    base = SshTarget(
        host="worker", user="ops", known_hosts=(str(folder / "kh"),), system_known_hosts=(str(folder / "system"),)
    )
    return replace(base, **changes)  # type: ignore[arg-type]


def verdict(where: SshTarget, shown: asyncssh.SSHKey = MINE) -> HostKeyRefused | None:
    known = KnownHosts()
    trust = known.trust(where)
    if shown in trust.keys and shown not in trust.revoked:
        return None
    return known.rejection_error(where, trust, shown)


@pytest.mark.parametrize(
    "names",
    [
        *("worker", "WORKER", "other,worker", "work*", "w?rker", "*,!other", "[worker]:2222,worker"),
        pytest.param(hash_name("worker"), id="hashed"),
    ],
)
def test_matching_host_patterns(tmp_path: Path, names: str) -> None:
    (tmp_path / "kh").write_text(f"{names} {line(MINE)}\n")
    assert verdict(target(tmp_path)) is None


@pytest.mark.parametrize(
    "names",
    [
        *("work", "*,!worker", "[worker]:2222", "|1|broken", "|2|a|b", "w.rker"),
        pytest.param(hash_name("other"), id="hashed, of another"),
    ],
)
def test_non_matching_host_patterns(tmp_path: Path, names: str) -> None:
    (tmp_path / "kh").write_text(f"{names} {line(MINE)}\n")
    assert isinstance(verdict(target(tmp_path)), HostKeyUnknown)


def test_the_system_wide_file_counts_too(tmp_path: Path) -> None:
    (tmp_path / "system").write_text(f"worker {line(MINE)}\n")
    assert verdict(target(tmp_path)) is None


def test_key_is_unknown_without_known_hosts_file(tmp_path: Path) -> None:
    error = verdict(target(tmp_path))
    assert isinstance(error, HostKeyUnknown)
    assert error.fingerprint == MINE.get_fingerprint()
    assert error.key.startswith("ssh-ed25519 AAAA")
    assert error.files == (str(tmp_path / "kh"), str(tmp_path / "system"))
    assert "ssh-keygen -lf" in error.hint


def test_a_changed_key_names_the_line_of_the_old_one(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"# mine\n\nother {line(MINE)}\nworker {line(key('old'))}\n")
    error = verdict(target(tmp_path))
    assert isinstance(error, HostKeyChanged)
    assert (error.file, error.line) == (str(tmp_path / "kh"), 4)
    assert error.old_fingerprint == key("old").get_fingerprint()
    assert error.known_as == (f"other ({tmp_path / 'kh'} line 3)",)
    assert "ssh-keygen -R worker -f " in error.hint


def test_a_key_of_another_type_is_a_change_as_well(tmp_path: Path) -> None:
    # Otherwise a man in the middle could present a key type that is not known yet.
    (tmp_path / "kh").write_text(f"worker {line(rsa_key('old'))}\n")
    assert isinstance(verdict(target(tmp_path)), HostKeyChanged)


def test_known_key_types_are_preferred(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"worker {line(rsa_key('old'))}\n")
    algorithms = KnownHosts().trust(target(tmp_path)).algorithms(())
    assert algorithms[0].startswith("rsa-sha2")
    assert "ssh-ed25519" in algorithms
    assert not any("cert" in name for name in algorithms)


@pytest.mark.parametrize("names", ["worker", "*", "@"])
def test_a_revoked_key(tmp_path: Path, names: str) -> None:
    if names == "@":
        (tmp_path / "revoked").write_text(f"# gone\n{line(MINE)}\n")
        where = target(tmp_path, revoked_keys=(str(tmp_path / "revoked"),))
    else:
        (tmp_path / "kh").write_text(f"worker {line(MINE)}\n@revoked {names} {line(MINE)}\n")
        where = target(tmp_path)
    assert isinstance(verdict(where), HostKeyRevoked)


@pytest.mark.parametrize("content", [None, b"SSHKRL\n\0rest"])
def test_unreadable_revocation_list_refuses_all_keys(tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / "revoked").write_bytes(content)
    with pytest.raises(HostKeyRefused, match="revoked"):
        verdict(target(tmp_path, revoked_keys=(str(tmp_path / "revoked"),)))


def test_another_port_has_a_name_of_its_own(tmp_path: Path) -> None:
    where = target(tmp_path, port=2222)
    (tmp_path / "kh").write_text(f"[worker]:2222 {line(MINE)}\nworker {line(key('old'))}\n")
    assert verdict(where) is None
    # without one the name alone is good enough to trust, as for ssh
    (tmp_path / "kh").write_text(f"worker {line(MINE)}\n# changed\n")
    assert verdict(where) is None
    # but not to prove a change
    (tmp_path / "kh").write_text(f"worker {line(key('old'))}\n")
    assert isinstance(verdict(where), HostKeyUnknown)


@pytest.mark.parametrize("known", [line(key("old")), "ssh-ed25519 damaged"], ids=["different", "unreadable"])
def test_a_ports_own_key_is_not_overruled_by_the_hosts_key(tmp_path: Path, known: str) -> None:
    (tmp_path / "kh").write_text(f"[worker]:2222 {known}\nworker {line(MINE)}\n")
    assert isinstance(verdict(target(tmp_path, port=2222)), HostKeyChanged)


def test_host_key_alias_replaces_the_host_name(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"farm {line(MINE)}\n")
    assert verdict(target(tmp_path, host_key_alias="farm", port=2222)) is None
    assert isinstance(verdict(target(tmp_path)), HostKeyUnknown)


def test_malformed_lines_are_skipped(tmp_path: Path) -> None:
    (tmp_path / "kh").write_bytes(
        b"oneword\n\xff\xfe garbage\n@what worker x\nworker ssh-ed25519 notbase64\nworker unknown-type AAAA\n"
        + f"worker {line(MINE)}\n".encode()
    )
    assert verdict(target(tmp_path)) is None


#: Changes of a line by editors and tools: (the file's bytes from its text).
AS_WRITTEN = {
    "a comment in UTF-8": lambda text: text.replace("\n", " root@büro\n").encode(),
    "a comment in Latin-1": lambda text: text.replace("\n", " root@büro\n").encode("latin-1"),
    "a comment with odd characters": lambda text: text.replace("\n", " a\u2028b\x0bc\x85d\n").encode(),
    "a byte-order mark": lambda text: b"\xef\xbb\xbf" + text.encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
    "CR LF": lambda text: text.replace("\n", "\r\n").encode(),
    "tabs": lambda text: text.replace(" ", "\t").encode(),
    "several blanks": lambda text: text.replace(" ", " \t  ").encode(),
    "no-break spaces": lambda text: text.replace(" ", "\u00a0").encode(),
    "zeros of a power cut": lambda text: bytes(512) + text.encode(),
    "no line end": lambda text: text.rstrip().encode(),
}


@pytest.mark.parametrize("how", AS_WRITTEN)
@pytest.mark.parametrize("names", ["worker", "|"])
def test_entry_is_parsed_in_any_encoding_and_spacing(tmp_path: Path, how: str, names: str) -> None:
    write, file = AS_WRITTEN[how], tmp_path / "kh"
    names = hash_name("worker") if names == "|" else names
    file.write_bytes(write(f"{names} {line(MINE)}\n"))
    assert verdict(target(tmp_path)) is None
    file.write_bytes(write(f"{names} {line(key('old'))}\n"))
    assert isinstance(verdict(target(tmp_path)), HostKeyChanged)
    file.write_bytes(write(f"@revoked {names} {line(MINE)}\n"))
    (tmp_path / "system").write_text(f"worker {line(MINE)}\n")
    assert isinstance(verdict(target(tmp_path)), HostKeyRevoked)
    (tmp_path / "revoked").write_bytes(write(f"{line(MINE)}\n"))
    file.unlink()
    assert isinstance(verdict(target(tmp_path, revoked_keys=(str(tmp_path / "revoked"),))), HostKeyRevoked)


@pytest.mark.parametrize("marker", ["@Revoked", "@revokd", "@revoked @cert-authority", "@cert-authority @revoked"])
def test_unknown_marker_counts_as_revoked(tmp_path: Path, marker: str) -> None:
    (tmp_path / "kh").write_text(f"{marker} worker {line(MINE)}\nworker {line(MINE)}\n")
    assert isinstance(verdict(target(tmp_path)), HostKeyRevoked)


def test_revocation_with_unreadable_name_applies_to_all_hosts(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"@revoked |1|cut {line(MINE)}\nworker {line(MINE)}\n")
    assert isinstance(verdict(target(tmp_path)), HostKeyRevoked)


@pytest.mark.parametrize(
    "known",
    [line(MINE)[:-9], line(MINE).split()[1], "ssh-ed25519", "", "ssh-new AAAAB3NzaC1uZXc="],
    ids=lambda text: text[:11],
)
def test_unreadable_known_key_counts_as_changed(tmp_path: Path, known: str) -> None:
    (tmp_path / "kh").write_text(f"worker {known}\n")
    error = verdict(target(tmp_path))
    assert isinstance(error, HostKeyChanged)
    assert "cannot be read" in str(error)
    assert error.line == 1


@pytest.mark.parametrize(
    "revoked", [line(MINE)[:-9], line(MINE).split()[1], "ssh-ed25591 AAAA", "worker"], ids=lambda text: text[:11]
)
def test_unreadable_revoked_key_refuses_all_keys(tmp_path: Path, revoked: str) -> None:
    (tmp_path / "kh").write_text(f"worker {line(MINE)}\n@revoked * {revoked}\n")
    with pytest.raises(HostKeyRefused, match=r"Line 2 of .*kh revokes a key that cannot be read"):
        verdict(target(tmp_path))
    (tmp_path / "kh").write_text(f"worker {line(MINE)}\n")
    (tmp_path / "revoked").write_text(f"\n{revoked}\n")
    with pytest.raises(HostKeyRefused, match=r"Line 2 of .*revoked revokes a key that cannot be read"):
        verdict(target(tmp_path, revoked_keys=(str(tmp_path / "revoked"),)))


def test_revoked_key_of_unsupported_type_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"worker {line(MINE)}\n@revoked * ssh-new AAAAB3NzaC1uZXc=\n")
    assert verdict(target(tmp_path)) is None


@pytest.mark.parametrize("what", ["folder", "circle"])
def test_unreadable_known_hosts_does_not_make_key_unknown(tmp_path: Path, what: str) -> None:
    if what == "folder":
        (tmp_path / "kh").mkdir()
    else:
        (tmp_path / "kh").symlink_to("kh")
    with pytest.raises(Unreachable, match=r"Cannot verify the host key of .*: .*kh: "):
        verdict(target(tmp_path))
    # THEN not even with a certificate authority
    (tmp_path / "system").write_text(f"@cert-authority worker {line(key('ca'))}\n")
    assert type(verdict(target(tmp_path))) is HostKeyRefused
    # AND what is known elsewhere counts, as for ssh
    (tmp_path / "system").write_text(f"worker {line(MINE)}\n# known\n")
    assert verdict(target(tmp_path)) is None


def test_an_edited_file_is_read_again(tmp_path: Path) -> None:
    known, where = KnownHosts(), target(tmp_path)
    assert not known.trust(where).keys
    (tmp_path / "kh").write_text(f"worker {line(MINE)}\n")
    assert MINE in known.trust(where).keys


@pytest.mark.parametrize("hash_it", [False, True])
def test_a_remembered_key_is_found_by_us_and_by_ssh(tmp_path: Path, hash_it: bool) -> None:
    where = target(tmp_path, known_hosts=(str(tmp_path / "ssh" / "kh"),), port=2222, hash_known_hosts=hash_it)
    assert remember(where, line(MINE)) == str(tmp_path / "ssh" / "kh")
    assert verdict(where) is None
    assert (tmp_path / "ssh").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "ssh" / "kh").stat().st_mode & 0o777 == 0o600
    assert ("worker" in (tmp_path / "ssh" / "kh").read_text()) is not hash_it
    if shutil.which("ssh-keygen"):
        command = ["ssh-keygen", "-F", "[worker]:2222", "-f", str(tmp_path / "ssh" / "kh")]
        assert subprocess.run(command, capture_output=True).returncode == 0


def test_key_is_appended_on_new_line_and_mode_is_kept(tmp_path: Path) -> None:
    (tmp_path / "kh").write_text(f"other {line(key('old'))}")
    os.chmod(tmp_path / "kh", 0o644)
    remember(target(tmp_path), line(MINE))
    assert (tmp_path / "kh").read_text().splitlines() == [f"other {line(key('old'))}", f"worker {line(MINE)}"]
    assert (tmp_path / "kh").stat().st_mode & 0o777 == 0o644


@pytest.mark.parametrize("path", ["/dev/null", "/proc/nothing/kh"])
def test_unwritable_known_hosts_is_reported(tmp_path: Path, path: str) -> None:
    with pytest.raises(Unreachable, match="Cannot save the key"):
        remember(target(tmp_path, known_hosts=(path,)), line(MINE))


@pytest.mark.parametrize("alias", ["a b", "a,b", "*", "!a", "@revoked", "a\nb"])
def test_alias_with_special_characters_is_not_written(tmp_path: Path, alias: str) -> None:
    with pytest.raises(Unreachable):
        remember(target(tmp_path, host_key_alias=alias), line(MINE))
    assert not (tmp_path / "kh").exists()


@pytest.mark.parametrize("names", ["10.0.0.*", "10.0.0.7", "*.7,!10.1.*"])
def test_addresses_are_names_as_well(names: str) -> None:
    assert matches(names, "10.0.0.7")


def test_candidate_entries_keep_file_order() -> None:
    names = ["other", "work*", hash_name("worker"), hash_name("other"), "a,WORKER,worker", "|1|damaged"]
    file = _File(HostKeyEntry("file", line, "", name, "") for line, name in enumerate(names))
    assert [entry.line for entry in file.candidates("Worker")] == [1, 2, 4, 5]
