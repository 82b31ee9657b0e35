"""Lets dnet-tui reach every node without SSH, using only a manager's Docker API.

To do so, dnet-tui deploys temporary swarm services, which together are called the *relay service*. A *relay task* runs
on each node and connects to the *hub*, a container on the manager. The hub passes traffic between these tasks and
dnet-tui.

In this package, a *run* means the lifetime of one hub.

1. A node's ``SwitchingLink`` tries SSH. If that fails, the user is shown a ``RelayPlan``.
2. ``RelayProvider`` stores the ``Consent``, and a ``RelayRun`` starts the hub and the node's service.
3. dnet-tui logs in to the task through the hub (``tunnel``). If the host network does not connect, a second task tries
   an overlay network, and the first login wins (``race``).
4. ``RelayNodeLink`` dials the node's Docker socket over that connection.
5. When its input ends, the hub removes all objects; without quorum, it tries for about two minutes. ``guard`` covers a
   hub that never started, and ``leftovers`` one that died.
"""
