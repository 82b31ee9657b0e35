"""Forms: pages for entering the arguments and flags of a docker subcommand, validated while typing.

This package does not use Textual; ``tui.screens.form.page`` displays the forms. To add a form:

1. Write ``tui/forms/<noun>/<verb>.py`` and define ``SPEC = FormSpec(…)`` in it, following ``service/create.py``. Each
   flag of the subcommand gets a field automatically, with parsing, errors, completion and help. ``FormSpec`` documents
   the options of a form, and ``FieldSpec`` those of a single field.

2. Add the form to ``tui.forms.registry.FORMS``. Also add it to the dictionary ``BY_SUBCOMMAND``, so that a docker
   command typed by the user can be opened in the form.

3. In ``tui/actions/forms.py``, add an action that opens the form. ``opens_form`` builds the usual new, edit and
   duplicate actions; any other ``ActionSpec`` takes ``run=OpensForm(form_id)``.

4. Run ``make docs`` and ``pytest tests/hygiene/test_forms.py tests/unit/tui/forms/test_typing.py``. The latter types
   into every field, and may need a sample value for a new one.

To customize a field, give its flag a ``FieldSpec`` in ``FormSpec.fields``. To add a field that has no docker flag,
declare a ``Flag`` for it in ``ExtraFields``, as ``swarm/node.py`` does.

A form that is not a docker command, such as ``ssh.py``, has no ``FormSpec.command`` and is not registered. Its own page
draws it with ``draw.field_rows``, and acts on its values.
"""
