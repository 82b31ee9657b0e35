"""Plans, sends and watches changes, whether they come from a form, the command line or a pasted docker command.

Independent of the UI, and pure except for engine queries. Flags, defaults and requests match the docker CLI (docker/cli
28.2, ``cli/command/{service,network,swarm,node}`` and ``opts``); the tests verify this against recorded CLI requests.
"""
