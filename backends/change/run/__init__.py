"""Runs a change that the user has confirmed.

``executor`` runs every change, as a list of steps. These modules list the steps of each kind:

- ``command``: one docker command.
- ``deploy``: a command that changes a stack, with its lock, its revision and ``--rollback-on-failure``.
- ``takeover``: a deploy that replaces a Compose project.
- ``procedure``: a command that does other work between its writes. Its verb supplies the steps.
- ``batch`` and ``atomic``: several commands. The second undoes them after a failure.
- ``resuming``: the commands that finish or undo an interrupted change.

The UI and the subcommands get a ``PlannedChange`` from ``Changer``, and call its ``execute``.
"""
