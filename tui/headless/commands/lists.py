"""The subcommands that print a list of the UI."""

from __future__ import annotations

from tui.config.option_types import Switch
from tui.headless.commands.spec import (
    WithFilter,
    WithTable,
)

GROUP = "List"


class ListCommand(WithFilter, WithTable):
    changes = False
    runner = "lists"
    view = ""
    """The ID of its view, if that is not its name."""
    everywhere = False
    """Whether it needs every node's engine, and not only a manager."""
    shows_health = False


class WithPast(ListCommand):
    all = Switch("include those that have stopped, as a state= filter does", "-a")


class PsCommand(WithPast):
    name = "ps"
    summary = "list the containers of all reachable nodes"
    view = "containers"
    watched = "container"
    everywhere = True


class NodesCommand(ListCommand):
    name = "nodes"
    summary = "list nodes, and how dnet-tui connects to each"
    watched = "engine"
    everywhere = True


class ServicesCommand(ListCommand):
    name = "services"
    summary = "list services with their state"
    watched = "service network"
    shows_health = True


class TasksCommand(WithPast):
    name = "tasks"
    summary = "list tasks with their errors"
    watched = "task"


class NetworksCommand(ListCommand):
    name = "networks"
    summary = "list swarm and node-local networks"
    watched = "network engine"
    everywhere = True


class StacksCommand(ListCommand):
    name = "stacks"
    summary = "list stacks and Compose projects with their state"
    notes = (
        "Only the table on a terminal includes Compose projects by default, from the nodes that respond within 2 s. "
        "In a pipe, stderr names them. --json and --filter leave them out."
    )
    projects = Switch("include the Compose projects of all nodes, as a kind= filter does")
    runner = "stacks"
    watched = "node service config secret network"
    shows_health = True

    @property
    def names_targets(self) -> bool:
        return True  # its runner decides whether the relay service may start


class ImagesCommand(ListCommand):
    name = "images"
    summary = "list all nodes' images, and their users"
    watched = "image container"
    everywhere = True


class VolumesCommand(WithPast):
    name = "volumes"
    summary = "list all nodes' volumes, and their users"
    all = Switch("include bind mounts, and copies known only from task history, as a state= filter does", "-a")
    watched = "volume container task"
    runner = "lists:run_volumes"
    everywhere = True


class ConfigsCommand(ListCommand):
    name = "configs"
    summary = "list configs, and their services"
    watched = "node service config"


class SecretsCommand(ListCommand):
    name = "secrets"
    summary = "list secrets, and their services"
    watched = "node service secret"


class RoutesCommand(ListCommand):
    name = "routes"
    summary = "list the hosts and paths of reverse proxies"
    runner = "lists:run_routes"
    watched = "node service task network container"
