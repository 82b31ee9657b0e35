"""Key bindings of forms; the handlers are in ``tui.forms.keys`` and ``tui.screens.form.page``."""

from __future__ import annotations

from functools import partial

from tui.actions.keys.modes import mode_action
from tui.actions.spec import ActionContext, ActionSpec, Applies


def _is_edit_form(context: ActionContext) -> Applies:
    """Restricts a key binding to forms that edit an existing object.

    Returns ``True`` if the key is available. Otherwise returns a message that tells the user why it is not.
    """
    name = context.location.argument
    if context.location.view != "form" or not name:
        return True
    return True if context.ui.is_edit_form(name) else "only available when editing"


_form = partial(mode_action, "form")
_list = partial(mode_action, "form.list")
_find = partial(mode_action, "form.find")
_values = partial(mode_action, low_priority=True, footer=1)
_CHOOSE = "choose"
FORM_KEYS: tuple[ActionSpec, ...] = (
    _form("next", "next field", "Goes to the next field.", "tab", short="next", footer=1),
    _form("previous", "previous field", "Goes to the previous field.", "shift+tab"),
    _form("down", "down", "Goes to the next row of the field, else to the next field.", "down"),
    _form("up", "up", "Goes to the previous row of the field, else to the previous field.", "up"),
    _form("enter", "next row", "Goes to the next row or field; opens a list when editing; presses a button.", "enter"),
    _form("section", "next section", "Shows the next section of the form.", "f4", short="section", footer=2),
    _form("section-before", "previous section", "Shows the previous section.", "f3"),
    _form("find", "find a field", "Finds a field by its name, flag, Compose key or help.", "ctrl+f"),
    _form("values", "values", "Lists the possible values of the field.", "ctrl+space"),
    _form(
        "offer",
        "use suggestion",
        "Uses the value suggested below the field: a free port, a name, a subnet.",
        "ctrl+o",
        short="suggestion",
        footer=3,
    ),
    _form("error", "next error", "Goes to the next field with an error.", "ctrl+g", short="error", footer=4),
    _form("send", "submit", "Submits the form: creates or updates the object.", "ctrl+s", footer=5, changes=True),
    _form(
        "editor",
        "open editor",
        "Opens the text of the form in your editor: $VISUAL, $EDITOR, else vi or nano.",
        "ctrl+x",
    ),
    _form("copy", "copy", "Copies the form's docker command to your clipboard.", "ctrl+y"),
    _form("text", "edit as text", "Opens the form's docker command in the command line.", "ctrl+e"),
    _form("as-read", "reset field", "Resets the field, or undoes a pasted command or a form reset.", "ctrl+z"),
    _form("changed", "only changed", "Shows only changed fields, or all.", "ctrl+t", when=_is_edit_form),
    _form("anew", "reset form", "Resets the form.", "ctrl+n"),
    _form("read", "refresh", "Reloads the cluster data behind the form's suggestions and checks.", "ctrl+r"),
    _form("about", "field help", "Shows or hides docker's help for the field.", "f1", short="about", footer=6),
    _form(
        "beside",
        "checks",
        "Switches between the fields and the validation results; a wide screen shows both.",
        "f2",
        short="checks",
        footer=7,
    ),
    _form("side-down", "scroll down", "Scrolls the side panel, or the fields.", "pagedown"),
    _form("side-up", "scroll up", "Scrolls up.", "pageup"),
    mode_action(
        "form.checks", "checks-close", "fields", "Returns from the validation results to the fields.", "escape"
    ),
    _list("list-down", "next", "Selects the next value.", "down", shared=_CHOOSE),
    _list("list-up", "previous", "Selects the previous value.", "up", shared=_CHOOSE),
    mode_action("form.chosen", "list-take", "accept", "Accepts the selected value.", "tab", "enter"),
    _list("list-close", "close", "Closes the list; the typed text stays.", "escape"),
    mode_action("form.about", "about-close", "close", "Hides the field help.", "escape"),
    _values("values.row", "change", "change", "Changes the selected value; so does a variable's number.", "enter"),
    _values("values.row", "add", "add", "Adds a value to the list; so does typing it.", "plus"),
    _values("values.row", "delete", "delete", "Deletes the selected value from the list.", "ctrl+d", "delete"),
    _values("values.input", "review", "review", "Shows the changes for confirmation.", "enter", changes=True),
    _values("values.opened", "keep", "back to list", "Returns to the list; the typed text stays.", "escape", footer=2),
    _values("values.entered", "leave", "back", "Returns to the essentials; the changes stay.", "escape", footer=0),
    _find("find-down", "next", "Selects the next matching field.", "down", shared=_CHOOSE, footer=1),
    _find("find-up", "previous", "Selects the previous matching field.", "up", shared=_CHOOSE, footer=1),
    _find("find-go", "go to field", "Goes to the field.", "enter", "tab", footer=2),
    _find("find-close", "close", "Closes the search.", "escape", footer=3),
)
