"""Forms: pages for entering a verb's arguments and flags, validated while typing.

Everything here is pure (no Textual); ``tui.screens.form.page`` displays it. **To add a form**:

1. Write ``tui/forms/<noun>/<verb>.py`` with ``SPEC = FormSpec(id="network-create", verb=verb_for(NetworkCreate), …)``;
``service/create.py`` is a good example. Only ``id``, ``verb``, ``title``, ``view``, ``button`` and ``essentials`` are
required: the verb's other flags get fields automatically, with parsing, errors, completion and help from the flag
table.
2. Add it to ``tui.forms.registry.FORMS``, and to ``BY_SUBCOMMAND`` for the docker command that prefills it.
3. Open it from an ``ActionSpec`` in ``tui/actions/forms.py`` with ``context.ui.go(form_location("network-create"))``. A
form for an object has that object as its scope: ``form_location(id, key)``. ``line=`` prefills it from a docker
command.

A ``FieldSpec`` customises a field: ``verdict`` (right of the value: ``✓ free``), ``below`` (a row under it), ``offer``
(accepted with ``^o``), ``suggest`` and ``choices``. The ``FormSpec`` customises the form: ``side`` (the side panel),
``gather`` (queries the engine when the form opens), ``checks`` (diagnostics in addition to those of
``backends.change.plan``, each shown at its ``Diagnostic.flag``), ``done`` (the location to open afterwards), and
``edit`` for changing an existing object.
"""
