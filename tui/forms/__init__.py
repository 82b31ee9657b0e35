"""Forms: pages for entering the arguments and flags of a docker subcommand, validated while typing.

This package does not use Textual; ``tui.screens.form.page`` displays the forms. To add a form:

1. Write ``tui/forms/<noun>/<verb>.py`` and define ``SPEC = FormSpec(…)`` in it, following ``service/create.py``. Only
   ``id``, ``verb`` (the subcommand), ``title``, ``view``, ``button`` and ``essentials`` (the main fields) are required.
   The subcommand's other flags get fields automatically, with parsing, errors, completion and help.

2. Add the form to ``tui.forms.registry.FORMS``. Also add it to ``BY_SUBCOMMAND``, under the docker command that
   prefills it.

3. Add an ``ActionSpec`` in ``tui/actions/forms.py`` that calls ``context.ui.go(form_location(id))``. Use
   ``form_location(id, key)`` for a form about an existing object. Pass ``line=`` to prefill the form from a docker
   command.

To customise a field, give it a ``FieldSpec``. ``verdict`` is a hint to the right of the value, such as ``✓ free``.
``below`` is a hint under the field. ``offer`` is a proposed value that ``ctrl+o`` accepts. ``suggest`` and ``choices``
supply values to pick from.

``FormSpec`` has further options. ``side`` renders the side panel. ``gather`` queries the engine when the form opens.
``checks`` adds to the diagnostics of ``backends.change.plan``; each appears at the field named by ``Diagnostic.flag``.
``done`` gives the page to open afterwards. ``edit`` is for forms that change an existing object.
"""
