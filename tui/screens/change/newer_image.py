"""Checks whether the registries have newer images for the selected objects (key ``V``), and explains how to update."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Container, Image, Key, Kind, Service
from backends.operations.newer_images import compare
from backends.util.wording import listing, plural
from tui.screens.protocol import PageUi
from tui.views.details.objects import get


async def report_newer_images(ui: PageUi, keys: Sequence[Key]) -> None:
    """Checks the registries for newer images of the given services, containers or images, and shows the result."""
    objects = [get(ui.cluster.snapshot, key) for key in keys]
    candidates = [obj for obj in objects if isinstance(obj, Service | Container | Image)]
    ui.hint(f"checking the registry for {plural(len(candidates), 'image')}")
    results = await compare(ui.cluster, candidates)
    newer, unknown = (
        [result for result in results if result.newer],
        [f"{result.name}: {result.problem}" for result in results if result.problem],
    )
    ui.hint("")
    if newer:
        images = sorted({result.image for result in newer})
        names = sorted({result.name for result in newer} - {*images})
        advice = {
            Kind.SERVICE: f"update with :image {newer[0].name} {newer[0].image}",
            Kind.IMAGE: "pull it again, or run :fetch to pull it on all nodes",
        }.get(keys[0].kind, "pull it and recreate the container")
        ui.show_message(
            f"There is a newer {listing(images)}{f' for {listing(names)}' if names else ''}; {advice}.", bad=True
        )
    elif unknown:
        ui.show_message(f"{listing(unknown)}.", bad=True)
    else:
        ui.show_message(f"{listing([result.name for result in results])}: no newer image")
