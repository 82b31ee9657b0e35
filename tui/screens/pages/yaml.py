"""All fields of one object, as YAML or JSON, with search and with the meaning of values."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.api import Json
from backends.errors import BackendError
from backends.redaction import redacted_body
from tui.actions.objects import name_of
from tui.details.raw import Raw, as_json, as_yaml, render
from tui.frame import titles
from tui.look.symbols import sym
from tui.places import Place
from tui.screens.pages.facts import InspectPage
from tui.tables.spec import Moment
from tui.text.ago import ago, number
from tui.text.span import Line, line


class YamlPage(InspectPage):
    """Its place's argument is ``json`` or ``yaml``. It shows, copies and saves the document without its secrets."""

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._document: Json = None
        self._raw = Raw("", ())
        self._read_at = 0.0
        self._hides = False
        self._problem = ""

    @property
    def _form(self) -> str:
        return "json" if self.place.argument == "json" else "yaml"

    def open(self, place: Place, moment: Moment) -> None:
        if (place.scope, place.argument) != (self.place.scope, self.place.argument):
            self._document, self._raw, self._problem = None, Raw("", ()), ""
        super().open(place, moment)

    def take(self, document: Json) -> None:
        self._document, self._problem = document, ""
        self._read_at = self.ui.session.clock()
        self._write()

    def refused(self, error: BackendError) -> None:
        self._problem = f"{error} {error.hint}".strip()

    def _write(self) -> None:
        if self._document is not None and self._moment is not None:
            redacted = redacted_body(self._document)
            self._hides = redacted != self._document
            self._raw = render(redacted, self._moment.snapshot, self._moment.now, form=self._form)

    def rows(self, moment: Moment, width: int) -> Sequence[Line]:
        waiting = line((self._problem, "err") if self._problem else (f"{sym('changing')} asking the engine", "chg"))
        return self._raw.lines or (waiting,)

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name == "copy-with-secrets":
            if self._document is not None:
                text = (as_json if self._form == "json" else as_yaml)(self._document)
                self.ui.copy(text, f"the {self._form.upper()} with its secrets")
            return True
        if name != "toggle-json":
            return super().act(name, arguments)
        self.place = replace(self.place, argument="json" if self._form == "yaml" else "yaml")
        self._write()
        self._show(keep=False)
        return True

    def text(self) -> str:
        return self._raw.text

    def file_name(self, moment: Moment) -> str:
        return f"{name_of(moment.snapshot, self.place.scope[-1])}.{self._form}"

    def title(self, moment: Moment) -> Line:
        return titles.path(moment.snapshot, self.place, self._form)

    def counted(self, moment: Moment) -> Line:
        if not self._raw.lines:
            return ()
        hidden = "secrets hidden" if self._hides else ""
        words = (self.hits, hidden, f"{number(len(self._raw.lines))} lines", f"read {ago(self._read_at, moment.now)}")
        return (("   ".join(filter(None, words)), ""),)

    def as_of(self, moment: Moment) -> Line:
        if self._problem and self._raw.lines:
            return ((f"{sym('look')} {self._problem}", "warn bold"),)
        return super().as_of(moment)
