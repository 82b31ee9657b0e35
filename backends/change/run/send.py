"""Sends the API requests that carry out a docker command.

Every change that dnet-tui makes goes through this module.
"""

from __future__ import annotations

import json
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace

from backends.change.request import Request
from backends.change.run.engine_errors import explain_error, explain_refusal
from backends.change.run.outcome import Outcome, OutcomeState, id_of
from backends.change.run.recording import WriteRecorder
from backends.change.run.settle import Reconnect, inconclusive_reason, poll_for_effect, recover_response, service_exists
from backends.change.service.changes import merge
from backends.change.service.logins import registry_in, with_matching_login
from backends.change.service.requests import is_rollback
from backends.change.steps import ApiCall, Compiled, Lookup, SpecChange, WriteResult, pulled_reference
from backends.change.verbs import verb_of
from backends.model.api import Json
from backends.model.spec import as_object, nested
from backends.state.feed.clock import Clock, SystemClock
from backends.util.errors import ApiError, BackendError, Conflict, NotFound, ReadOnly
from backends.util.wording import listing

#: A join, or a change without quorum, can take up to 20 s to respond.
_WRITE_TIMEOUT = 40.0
#: Maximum attempts for an update that fails because the object's version changed although its spec did not.
_TRIES = 4
#: A join that fails with this error may still complete in the background.
_JOIN_TIMED_OUT = "Timeout was reached before node joined"
_ID = re.compile(r"[0-9a-f]{64}|[0-9a-z]{25}")
#: Someone else is already removing the object.
_REMOVAL_IN_PROGRESS = "is already in progress"


#: HTTP status for a container that is already stopped or running.
_NOT_MODIFIED = 304
_RESPONSE_LOST = "Done. The response was lost, but the change was applied."
_ALREADY = "Done. It was already in that state."


Pull = Callable[[ApiCall], Awaitable[Json]]
"""Sends an image pull request, whose response is streamed."""
BeforeWrite = Callable[[ApiCall, Outcome], Awaitable[str]]
"""Callback that runs before each API request of a docker command, and may delay it.

It receives the request and the command's outcome so far. It returns ``""`` to send the request, or an error message to
stop the command.
"""


async def _nothing() -> None:
    return None


async def send(
    compiled: Compiled,
    engine: Lookup,
    *,
    readonly: bool | str = False,
    reconnect: Reconnect = _nothing,
    clock: Clock | None = None,
    pull: Pull | None = None,
    observer: WriteRecorder | None = None,
    before_write: BeforeWrite | None = None,
) -> Outcome:
    """Sends the API requests of a docker command in order. Failures are reported in the returned outcome.

    If a response is lost, calls ``reconnect`` and then checks whether the engine applied the request.

    Raises ``ReadOnly`` in read-only mode; nothing was sent then.
    """
    if readonly and compiled.writes:
        raise ReadOnly(readonly)
    return await _Sender(compiled, engine, reconnect, clock or SystemClock(), pull, observer, before_write).send()


async def recheck(outcome: Outcome, compiled: Compiled, engine: Lookup, reconnect: Reconnect, clock: Clock) -> Outcome:
    """Checks whether a change took effect even though the engine's response to it was lost.

    If it did, returns a copy of ``outcome`` that counts the unanswered API call as done. Otherwise returns ``outcome``
    unchanged. Only reads from the engine, and never sends the change again.
    """
    if outcome.unanswered_call is None:
        return outcome
    step, target = outcome.unanswered_call
    if await poll_for_effect(outcome.request, step, target, engine, reconnect, clock) is not WriteResult.DONE:
        return outcome
    done = (*outcome.done, step)
    responses = (*outcome.responses, await recover_response(step, engine))
    left = len(compiled.writes) - len(done)
    message = f"{len(done)} of {len(compiled.writes)} done; the rest was not sent." if left else _RESPONSE_LOST
    state = OutcomeState.REFUSED if left else OutcomeState.DONE
    return replace(
        outcome, state=state, message=message, done=done, responses=responses, error=None, hint="", unanswered_call=None
    )


@dataclass
class _Sender:
    """Sends the API requests of one docker command and collects the responses."""

    _compiled: Compiled
    _engine: Lookup
    _reconnect: Reconnect
    _clock: Clock
    _pull: Pull | None
    _observer: WriteRecorder | None
    _before_write: BeforeWrite | None
    _done: list[ApiCall] = field(default_factory=list)
    _responses: list[Json] = field(default_factory=list)
    _errors: list[BackendError] = field(default_factory=list)
    _warnings: list[str] = field(default_factory=list)
    _done_message: str = "Done."

    @property
    def _request(self) -> Request:
        return self._compiled.request

    async def send(self) -> Outcome:
        """Sends all API requests, then fetches the output that the docker CLI would print, such as a join token."""
        outcome = await self._send_all()
        fetch_output = verb_of(self._request).fetch_output
        describe_leftovers = verb_of(self._request).describe_leftovers
        if outcome.finding is not None and outcome.done and describe_leftovers is not None:
            leftovers = await describe_leftovers(outcome.responses, self._engine)
            message = f"{outcome.finding.message} {leftovers}".strip()
            return replace(outcome, message=message, hint=outcome.finding.suggestion)
        if outcome.state is OutcomeState.UNKNOWN and outcome.done and describe_leftovers is not None:
            leftovers = await describe_leftovers(outcome.responses, self._engine)
            return replace(outcome, message=f"{outcome.message} {leftovers}".strip())
        if outcome.state is not OutcomeState.DONE or fetch_output is None:
            return outcome
        try:
            return replace(
                outcome, output=await fetch_output(self._request, self._compiled, outcome.responses, self._engine)
            )
        except BackendError:
            return outcome  # the change itself is done

    async def _send_all(self) -> Outcome:
        for number, step in enumerate(self._compiled.writes):
            if self._before_write and (reason := await self._before_write(step, self._outcome(OutcomeState.DONE, ""))):
                return self._outcome(OutcomeState.REFUSED, reason)
            target = self._compiled.target_of(step)
            if step.preparation is not None and target is not None:
                if failed := await self._prepare(step.preparation, target):
                    return failed
                # The version is now stale. ``_on_version_conflict`` renews it, unless someone else changed the spec.
                target = replace(target, before=step.preparation.body)
                step = replace(step, preparation=None)
            ended = await self._observed(number, self._with_new_ids(step), target)
            if ended is not None:
                return ended
            if step.id_file:
                self._write_id(step.id_file, id_of(self._responses[-1]))
        if self._errors:
            return self._refusal(self._errors[0])
        return self._outcome(OutcomeState.DONE, self._done_message)

    async def _prepare(self, step: ApiCall, target: SpecChange) -> Outcome | None:
        """Sends an ``ApiCall.preparation``. Returns the command's final result if that fails."""
        compiled = Compiled(self._request, (step,), targets=(replace(target, after=step.body),))
        outcome = await send(compiled, self._engine, reconnect=self._reconnect, clock=self._clock)
        if outcome.state is OutcomeState.DONE:
            return None
        state = OutcomeState.REFUSED if outcome.state is OutcomeState.UNKNOWN else outcome.state
        message = f"{self._so_far()}The update of {target.name} could not be prepared: {outcome.message}"
        return self._outcome(state, message, error=outcome.error, hint="Run it again.")

    async def _observed(self, number: int, step: ApiCall, target: SpecChange | None) -> Outcome | None:
        if self._observer is None:
            return await self._send_one(step, target)
        done = len(self._done)
        self._observer.sending(number, step, target)
        outcome = await self._send_one(step, target)
        if len(self._done) > done:
            self._observer.accepted(step, self._responses[-1])
        elif outcome is None or outcome.state is not OutcomeState.UNKNOWN:
            self._observer.rejected()
        return outcome

    def _write_id(self, path: str, id: str) -> None:
        """Writes the new container's ID to the ``--cidfile``.

        An existing file is never overwritten. If the file cannot be created, records a warning instead of raising an
        error.
        """
        try:
            with open(path, "x", encoding="utf-8") as file:
                file.write(id)
        except OSError as error:
            self._warnings.append(f"The ID {id} was not written to {path}: {error.strerror}.")

    def _with_new_ids(self, step: ApiCall) -> ApiCall:
        """Returns a copy of an API request in which ID placeholders are replaced with real IDs.

        Each placeholder stands for an object that an earlier request created, such as a new network.
        """
        text = json.dumps(step.body)
        path = step.path
        for before, response in zip(self._done, self._responses, strict=True):
            if before.id_placeholder:
                text = text.replace(json.dumps(before.id_placeholder), json.dumps(id_of(response)))
                path = path.replace(before.id_placeholder, id_of(response))
        return replace(step, body=json.loads(text), path=path)

    async def _send_one(self, step: ApiCall, target: SpecChange | None) -> Outcome | None:
        """Sends one API request of a docker command.

        Returns ``None`` if the command can continue with its next request. Otherwise returns the command's final
        result.
        """
        if step.effects and all(effect.missing for effect in step.effects):
            self._mark_done(step, None, self._done_message)  # an object that has this name now was not in the plan
            return None
        for _ in range(_TRIES):
            try:
                response = await self._call(step)
            except BackendError as error:
                if isinstance(error, ApiError) and error.status == _NOT_MODIFIED:
                    self._mark_done(step, None, _ALREADY)
                    return None
                reason = inconclusive_reason(step, error)
                if reason:
                    return await self._on_lost_response(step, target, error, reason)
                if "out of sequence" in error.original and target is not None:
                    resolved = await self._on_version_conflict(step, target)
                    if isinstance(resolved, Outcome):
                        return resolved
                    if resolved is None:
                        self._mark_done(step, None, _ALREADY)
                        return None
                    step, target = resolved
                    continue
                # The name was free when the create was planned, so the managers probably processed the request twice.
                if isinstance(error, Conflict) and await service_exists(step, self._engine):
                    self._mark_done(step, await recover_response(step, self._engine), _ALREADY)
                    return None
                return self._on_error(step, error)
            self._mark_done(step, response, self._done_message)
            return None
        return self._outcome(
            OutcomeState.CONFLICT, "Someone else keeps changing the same resource.", hint="Try again in a moment."
        )

    async def _call(self, step: ApiCall) -> Json:
        if step.is_pull and self._pull is not None:
            return await self._pull(step)
        headers = step.headers or None
        limit = step.timeout or _WRITE_TIMEOUT
        return await self._engine.call(step.method, step.path, body=step.body, headers=headers, timeout=limit)

    def _on_error(self, step: ApiCall, error: BackendError) -> Outcome | None:
        """Decides whether a docker command continues after one of its API requests has failed.

        Returns ``None`` to continue, as when ``docker rm a b`` cannot remove ``a``. Otherwise returns the command's
        final result.
        """
        # Someone else's removal may hang, so it does not count as success for an object that the user named.
        being_removed = _REMOVAL_IN_PROGRESS in error.original and step.parsed.name not in self._request.subjects
        if step.missing_ok and (isinstance(error, NotFound) or being_removed):
            self._mark_done(step, None, self._done_message)
            return None
        if _JOIN_TIMED_OUT in error.original:
            finding = explain_error(error)
            return self._outcome(
                OutcomeState.UNKNOWN, finding.message, error=error, finding=finding, hint=finding.suggestion
            )
        self._errors.append(error)
        independent = len(self._request.subjects) > 1 or all(call.method == "DELETE" for call in self._compiled.writes)
        return None if independent else self._refusal(error, independent=False)

    def _refusal(self, error: BackendError, *, independent: bool = True) -> Outcome:
        """Builds the result of a docker command that failed with ``error``.

        Pass ``independent=False`` if the error caused the command's remaining API requests to be skipped.
        """
        finding = explain_refusal(error, self._request)
        message = finding.message
        hint = finding.suggestion
        if self._done:
            message = f"{self._so_far(names=not independent)}{message}"
            hint = hint or ("" if independent else "Fix that and run it again; completed steps are kept.")
        return self._outcome(OutcomeState.REFUSED, message, error=error, finding=finding, hint=hint)

    def _so_far(self, *, names: bool = True) -> str:
        """Returns a prefix for an error message, such as ``2 of 5 done``. It counts the API requests that succeeded.

        If ``names`` is true, the prefix also lists those requests. The prefix is empty if no request succeeded.
        """
        done = [self._described(call) for call in self._done]
        rest = f" ({listing(done, 8)}), then stopped" if names else "; failed"
        return f"{len(done)} of {len(self._compiled.writes)} done{rest}: " if done else ""

    def _described(self, call: ApiCall) -> str:
        """Names the object that a request created or updated, or else says what it did: ``create container web``."""
        if name := nested(call.body, "Name"):
            return str(name)
        path = call.parsed
        if call.is_pull:
            return f"pull {pulled_reference(path.params)}"
        name = path.params.get("name", path.name)
        if _ID.fullmatch(name):
            name = name[:12]
        return f"{path.action} {path.collection.removesuffix('s')} {name}".strip()

    def _mark_done(self, step: ApiCall, response: Json, message: str) -> None:
        self._done.append(step)
        self._responses.append(response)
        self._done_message = message

    async def _on_version_conflict(
        self, step: ApiCall, target: SpecChange
    ) -> tuple[ApiCall, SpecChange] | Outcome | None:
        """Handles Docker's "update out of sequence" error. Returns the call to retry, or a failed ``Outcome``.

        Returns ``None`` if the update went through anyway, as can happen when the swarm's leader changes.
        """
        try:
            current = as_object(await self._engine.call("GET", target.path))
        except BackendError as error:
            return self._refusal(error)
        version = int(nested(current, "Version", "Index") or 0)
        theirs = current.get("Spec")
        if theirs == target.result_of(step) != target.before:
            return None
        merged = merge(as_object(target.before), as_object(step.body), as_object(theirs))
        params = {**step.parsed.params, "version": str(version)}
        fresh = replace(step, path=target.update_path(**params), body=merged)
        renewed = replace(
            target, version=version, before=as_object(theirs), after=merged, previous=current.get("PreviousSpec")
        )
        if (theirs, renewed.previous) != (target.before, target.previous):
            is_same_registry = registry_in(merged) == registry_in(target.after)
            fresh = with_matching_login(fresh if is_same_registry else replace(fresh, headers={}), renewed)
        restores_other = "rollback" in params and renewed.previous != target.previous
        if as_object(target.before) == as_object(theirs) and not restores_other:  # a rollout also bumps the version
            return fresh, renewed
        message = f"{target.name or target.kind} was changed by someone else in the meantime."
        # A rollback that is sent as an update cannot be merged: the spec that held its login is gone.
        # Nor can a stack's change, whose retry would take no lock and record no revision.
        is_rollback_update = is_rollback(self._request) and "rollback" not in params
        if len(self._compiled.writes) > 1 or is_rollback_update or self._compiled.stack is not None:
            done = f"{len(self._done)} of {len(self._compiled.writes)} done, then stopped: " if self._done else ""
            hint = "Run it again: the plan shows what remains and what would be lost."
            return self._outcome(OutcomeState.CONFLICT, f"{done}{message}", hint=hint)
        return self._outcome(
            OutcomeState.CONFLICT,
            message,
            retry=Compiled(self._request, (fresh,), self._compiled.warnings, (renewed,)),
            hint="Review the other change, then apply yours on top of it, or cancel.",
        )

    async def _on_lost_response(
        self, step: ApiCall, target: SpecChange | None, error: BackendError, reason: str
    ) -> Outcome | None:
        """Checks whether an API request took effect although its response was lost.

        Returns ``None`` if it did, so that the docker command can continue. Otherwise returns the command's final
        outcome, with the state ``UNKNOWN``. The request is not resent.
        """
        result = await poll_for_effect(self._request, step, target, self._engine, self._reconnect, self._clock)
        if result is WriteResult.DONE:
            self._mark_done(step, await recover_response(step, self._engine), _RESPONSE_LOST)
            return None
        explanations = {
            WriteResult.NOT_YET: "The change has not been applied so far, but it still might be. It was not retried.",
            WriteResult.UNSURE: "It is unknown whether the change was applied; it was not resent.",
        }
        name = nested(step.body, "Name")
        about = f"{name}: " if self._done and isinstance(name, str) else ""
        message = f"{self._so_far()}{about}{reason} {explanations[result]}"
        hint = "Check the current state before trying again."
        return self._outcome(OutcomeState.UNKNOWN, message, error=error, hint=hint, unanswered_call=(step, target))

    def _outcome(self, state: OutcomeState, message: str, **more: object) -> Outcome:
        warnings = [*self._compiled.warnings, *self._warnings]
        for response in self._responses:
            reported = response.get("Warnings") or response.get("Warning") if isinstance(response, dict) else None
            if isinstance(reported, list):
                warnings += map(str, reported)
            elif reported:
                warnings.append(str(reported))
        outcome = Outcome(self._request, state, message, tuple(self._done), tuple(self._responses))
        return replace(outcome, warnings=tuple(warnings), **more)  # type: ignore[arg-type]
