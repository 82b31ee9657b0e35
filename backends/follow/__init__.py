"""Follows one test packet and its reply through the nodes, and finds the rule, route or link that stops it.

``collect`` runs the captures, ``journey`` puts what they saw in order, and ``explain`` names the cause.
"""
