"""Previews and runs docker commands that modify the cluster, and waits for them to take effect.

The commands come from a form, the command line or pasted text. This package does not depend on the UI, and has no side
effects other than its requests to the engine.

Flags, defaults and requests match docker CLI 28.2 (see ``cli/command/{service,network,swarm,node}`` and ``opts`` in
docker/cli). The tests check this against requests recorded from the CLI.
"""
