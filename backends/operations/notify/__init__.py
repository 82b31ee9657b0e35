"""Tells someone about alarms, through a webhook or the user's command.

``notifier`` runs one channel of the recorder. It groups the alarms by what is broken (``symptoms``), decides what is
news (``incidents``), adds the cause and fix (``explaining``), saves the messages (``stored``) and delivers them
(``webhook``, ``command``). The UI uses only ``command``.
"""
