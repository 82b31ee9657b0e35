"""The steps of an image copy. A node's tag moves only once the new image has passed its checks there."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator

from backends.change.cli.image_reference import name_and_tag
from backends.change.run.executor import Step
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.steps import ApiCall, image_segments, inspect, query
from backends.change.transfer.image.state import ImageCopyState, build_of
from backends.change.transfer.image.tasks import report_tasks
from backends.model.api import Engine, Json
from backends.model.relay import HELPER, NAME_PREFIX
from backends.state.data.advice import advised_update
from backends.util.errors import BackendError, NotFound
from backends.util.wording import listing

type _Run = ProcedureRun[ImageCopyState]


class _SourceFailed(BackendError):
    """No further node can get the image."""


def procedure(state: ImageCopyState) -> ProcedureSteps[ImageCopyState]:
    return [
        Step("copying the image", _copy_to_all, undo=_tidy_up),
        Step("waiting for rejected tasks", report_tasks),
        Step("checking the source", _conclude),
    ]


async def _copy_to_all(run: _Run) -> str:
    """A node that fails does not keep the others from getting the image."""
    problems = []
    for node_id in [id for id in run.state.targets if id not in run.state.checked]:
        try:
            await _copy(run, node_id)
        except _SourceFailed:
            raise
        except BackendError as error:
            problems.append(f"{run.cluster.snapshot.node_name(node_id)}: {error.with_hint.rstrip('.')}.")
        else:
            run.try_save(checked=(*run.state.checked, node_id))
    if problems:
        raise BackendError(" ".join(problems))
    return f"Copied {run.state.reference} to {_checked_names(run)}, and checked that Docker can use it there."


async def _copy(run: _Run, node_id: str) -> None:
    state, name = run.state, run.cluster.snapshot.node_name(node_id)
    engine = await run.cluster.engine_at(node_id)
    if build_of(await inspect(engine, "images", state.reference)) != state.build:
        async with contextlib.aclosing(_read(run, name)) as chunks:
            loaded = await engine.load_image(chunks)
        run.progress(f"checking the image on {name}")
        await _check(run, engine, loaded)
        present = build_of(await inspect(engine, "images", state.reference))
        if present not in ("", state.targets[node_id], state.build):
            raise BackendError(f"{state.reference} was built or pulled there meanwhile, and keeps its tag.")
        await run.send(tag_call(loaded, state.reference), node=node_id)
    await _check(run, engine, state.reference)


async def _read(run: _Run, target_name: str) -> AsyncGenerator[bytes]:
    state, source_name = run.state, run.cluster.snapshot.node_name(run.state.source)
    try:
        source = await run.cluster.engine_at(state.source)
        async with contextlib.aclosing(source.save_image(state.image_id)) as chunks:
            async for chunk in run.metered(chunks, f"copying to {target_name}", state.size):
                yield chunk
    except NotFound as error:
        raise _SourceFailed(f"The image was removed from {source_name} meanwhile.", hint="Copy it again.") from error
    except BackendError as error:
        raise _SourceFailed(f"{source_name}: {error}", hint=error.hint) from error
    run.progress(f"unpacking the image on {target_name}")


def tag_call(image_id: str, reference: str) -> ApiCall:
    repository, tag = name_and_tag(reference)
    return ApiCall("POST", f"/images/{image_segments(image_id)}/tag{query(repo=repository, tag=tag)}")


async def _check(run: _Run, engine: Engine, reference: str) -> None:
    """Does what Swarm's executor does after a failed pull: it looks the reference up, and creates a container from it.

    The container is never started, and its entrypoint is not the user's program.
    """
    build = build_of(await inspect(engine, "images", reference))
    if build != run.state.build:
        raise BackendError("The copy differs from the original." if build else "The copy was removed, as by a prune.")
    spec: Json = {
        "Image": reference,
        "Entrypoint": ["/dnet-tui-image-check"],
        "Labels": {HELPER: "1"},
        "HostConfig": {"NetworkMode": "none"},
    }
    await _remove_container(run, engine)  # a killed run may have left it
    await engine.call("POST", "/containers/create", params={"name": _container_name(run)}, body=spec)
    await _remove_container(run, engine)


def _container_name(run: _Run) -> str:
    return f"{NAME_PREFIX}image-{run.id}"  # the prefix hides it from dnet-tui's lists


async def _remove_container(run: _Run, engine: Engine) -> None:
    with contextlib.suppress(NotFound):
        await engine.call("DELETE", f"/containers/{_container_name(run)}", params={"v": "1"})


async def _tidy_up(run: _Run) -> str:
    """Complete copies stay. An engine discards an incomplete one by itself."""
    for node_id in run.state.targets.keys() - run.state.checked:
        with contextlib.suppress(BackendError):  # the next helper container on that node sweeps it up
            await _remove_container(run, await run.cluster.engine_at(node_id))
    return f"The copy on {_checked_names(run)} is complete, and stays." if run.state.checked else ""


def _checked_names(run: _Run) -> str:
    return listing([run.cluster.snapshot.node_name(id) for id in run.state.checked])


async def _conclude(run: _Run) -> str:
    state, snapshot = run.state, run.cluster.snapshot
    with contextlib.suppress(BackendError):  # the copies no longer depend on the source
        latest = build_of(await inspect(await run.cluster.engine_at(state.source), "images", state.reference))
        if latest not in ("", state.build):
            source_name = snapshot.node_name(state.source)
            run.warn(f"{state.reference} was rebuilt on {source_name} meanwhile. The copies are of the earlier build.")
    service = snapshot.services.get(state.service)
    if service is not None and any(state.targets.values()) and not run.hint:
        command = advised_update(service.name, service, snapshot, "--force")
        run.hint = f"To restart the tasks that run another build, run {command}"
    return (
        "A prune removes an unused copy. After a new build under this tag, these nodes start the old one until you "
        "copy it again. A registry solves both."
    )
