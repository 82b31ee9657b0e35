"""Records in a label which values only the deploy knows to be secrets, so that later commands hide them too.

An example is ``${ADMIN_PASSWORD}`` among a command's arguments. A change to a service label restarts no task.
Networks, secrets and configs get their own label. Volumes do not, because a changed mount would restart tasks.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.model.spec import Spec, ensure_dict, nested
from backends.util.redaction import SecretValues, secrets_of
from backends.util.redaction.objects import samples_of
from backends.util.redaction.values import FINGERPRINTS_LABEL, MAX_FINGERPRINTS, fingerprint, fingerprints_in


def add_fingerprints(specs: Sequence[Spec], variables: SecretValues) -> None:
    """Labels each spec that has one of the stack's secrets where no pattern recognizes it."""
    secrets = (variables | secrets_of(*specs)).values
    for spec in specs:
        visible = "\0".join(text for _, shown in samples_of(spec) for text in shown)
        if used := [secret for secret in secrets if SecretValues((secret,)).text(visible) != visible]:
            _store(spec, [*_stored(spec), *map(fingerprint, used)])


def keep_fingerprints(before: Spec, after: Spec) -> None:
    """Adds the fingerprints in ``before`` to ``after``, because earlier tasks and events still contain the secrets."""
    old, new = _stored(before), _stored(after)
    if old:
        _store(after, old if set(new) <= set(old) else [*(each for each in old if each not in new), *new])


def _stored(spec: Spec) -> list[str]:
    return fingerprints_in(nested(spec, "Labels", FINGERPRINTS_LABEL) or "")


def _store(spec: Spec, fingerprints: Iterable[str]) -> None:
    ensure_dict(spec, "Labels")[FINGERPRINTS_LABEL] = " ".join([*dict.fromkeys(fingerprints)][-MAX_FINGERPRINTS:])
