"""Lets dnet-tui reach every node without SSH, using only a manager's Docker API.

To do so, dnet-tui deploys temporary swarm services, which together are called the *relay service*. A *relay task* runs
on each node and connects to the *hub*, a container on the manager. The hub passes traffic between these tasks and
dnet-tui.

In this package, a *run* means the lifetime of one hub.
"""
